//! Programs built with the installation in `./dist` (or `$DEADHEAT_DIST`), and the tool run on them.

mod clock;
pub mod guide;

use clock::Clock;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

/// A directory of one test, removed at its end.
pub struct Place(PathBuf, Option<Clock>);

impl Place {
    /// A fresh directory.
    pub fn new(name: &str) -> Place {
        static MADE: AtomicU32 = AtomicU32::new(0);
        let (process, number) = (std::process::id(), MADE.fetch_add(1, Relaxed));
        let path = std::env::temp_dir().join(format!("dh-test-{process}-{number}-{name}"));
        let _ = std::fs::remove_dir_all(&path);
        std::fs::create_dir_all(&path).expect("a directory");
        Place(path, None)
    }

    /// The same, where programs advance the tool's [`Clock`].
    pub fn with_clock(name: &str) -> Place {
        let mut place = Place::new(name);
        place.1 = Some(Clock::new(&place.0));
        place
    }

    /// A file in it.
    pub fn join(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Writes a file in it.
    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.join(name);
        std::fs::create_dir_all(path.parent().expect("a directory")).expect("a directory");
        std::fs::write(&path, text).expect("a file");
        path
    }

    /// Builds a C program at `-O1`.
    pub fn build(&self, name: &str, source: &str) -> PathBuf {
        self.build_with("cc", &format!("{name}.c"), source, &["-O1"])
    }

    /// Builds a program with one of deadheat's compilers; its name is that of the source without its ending.
    pub fn build_with(&self, compiler: &str, file: &str, source: &str, flags: &[&str]) -> PathBuf {
        self.write(file, source);
        let name = file.split('.').next().unwrap_or(file);
        let mut compiler = self.tool(&[compiler, "-g", "-pthread", file, "-o", name]);
        compiler.args(flags);
        if let Some(clock) = &self.1 {
            clock.include_in(&mut compiler);
        }
        let output = compiler.output().expect("the compiler driver starts");
        assert!(output.status.success(), "{}", text(&output));
        self.join(name)
    }

    /// The tool, to be run in this directory, with an empty standard input.
    pub fn tool(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(tool());
        command.args(arguments).current_dir(&self.0).stdin(Stdio::null());
        command.env("DEADHEAT_LIB", dist().join("lib/deadheat"));
        if let Some(clock) = &self.1 {
            clock.preload_into(&mut command);
        }
        command
    }

    /// Runs the tool: its exit status, and all that it wrote.
    pub fn run(&self, arguments: &[&str]) -> (i32, String) {
        let output = self.tool(arguments).output().expect("the tool starts");
        (output.status.code().unwrap_or(-1), text(&output))
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// The tool under test: the installed one under `cargo xtask test`, else the one that cargo has built.
pub fn tool() -> PathBuf {
    std::env::var_os("DEADHEAT_TEST_TOOL").map_or_else(debug_tool, PathBuf::from)
}

/// The tool that cargo has built. It gets the other names that an installation has, since builds call it by them.
fn debug_tool() -> PathBuf {
    let tool = PathBuf::from(env!("CARGO_BIN_EXE_deadheat"));
    for installed in std::fs::read_dir(dist().join("bin")).into_iter().flatten().flatten() {
        match std::os::unix::fs::symlink("deadheat", tool.with_file_name(installed.file_name())) {
            Err(error) if error.kind() != std::io::ErrorKind::AlreadyExists => panic!("no link to the tool: {error}"),
            _ => {}
        }
    }
    tool
}

/// Says that the test cannot run on this machine. `cargo xtask test` counts it as skipped.
pub fn skip(reason: &str) {
    // The harness would capture `eprintln!`.
    writeln!(std::io::stderr(), "skipped: {reason}").expect("standard error is open");
}

/// Standard output, then standard error.
pub fn text(output: &Output) -> String {
    format!(
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )
}

/// The installation that programs are built with.
pub fn dist() -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let dist = std::env::var_os("DEADHEAT_DIST").map_or_else(|| root.join("dist"), PathBuf::from);
    assert!(
        dist.join("lib/deadheat").is_dir(),
        "{} is missing: `cargo xtask build` makes it",
        dist.display()
    );
    dist
}
