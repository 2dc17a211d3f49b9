//! Runs the tool as in a container without privileges: under Docker's seccomp rules, and not as root.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{install, layout, process};

/// A temporary directory that every user can reach, with a copy of the installation.
pub struct Container {
    root: PathBuf,
}

impl Container {
    /// Creates the temporary directory, and copies into it the deadheat installation that the executable `tool` belongs to.
    pub fn new(tool: &Path) -> Result<Container, Box<dyn std::error::Error>> {
        let root = std::env::temp_dir().join(format!("deadheat-cases-{}", std::process::id()));
        fs::create_dir(&root)?;
        let container = Container { root };
        let prefix = tool.ancestors().nth(2).ok_or("the tool is in no installation")?;
        install::copy(prefix, &container.root)?;
        let source = layout::root().join("crates/deadheat/tests/containers/restricted.c");
        let mut compiler = Command::new("cc");
        process::run(compiler.arg(source).arg("-o").arg(container.root.join("restricted")))?;
        process::run(Command::new("chmod").args(["-R", "a+rX"]).arg(&container.root))?;
        Ok(container)
    }

    /// The directory in which test cases are built and hunted.
    pub fn scratch(&self) -> PathBuf {
        self.root.join("cases")
    }

    /// A command that runs deadheat under the container's restrictions. `directory` is made writable for it.
    pub fn tool(&self, directory: &Path) -> std::io::Result<Command> {
        fs::set_permissions(directory, fs::Permissions::from_mode(0o777))?;
        let mut command = Command::new(self.root.join("restricted"));
        command.arg(self.root.join(layout::part::TOOL));
        Ok(command)
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.root);
    }
}
