//! A clock for the tool that the program under test advances.
//!
//! A test of a time limit sets a limit that no machine reaches, and its program calls `advance_clock` at the point where
//! the limit is to expire. The run then stops there at any speed, and nobody waits. Such a test needs `-j 1`, since the
//! clock advances for all runs.

use super::text;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::NamedTempFile;

pub struct Clock {
    /// Its length is the number of seconds that the clock is ahead.
    file: NamedTempFile,
    library: PathBuf,
    header: PathBuf,
}

impl Clock {
    /// Builds the library in a directory.
    pub fn new(directory: &Path) -> Clock {
        let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/programs");
        let clock = Clock {
            // Isolated runs share this directory with the tool.
            file: NamedTempFile::new_in("/dev/shm").unwrap(),
            library: directory.join("clock.so"),
            header: sources.join("clock.h"),
        };
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", &clock.definition(), "-o"]);
        let output = compiler.arg(&clock.library).arg(sources.join("clock.c")).output();
        let output = output.unwrap();
        assert!(output.status.success(), "{}", text(&output));
        clock
    }

    fn definition(&self) -> String {
        format!("-DCLOCK_FILE=\"{}\"", self.file.path().display())
    }

    /// Gives the program that this command compiles the function `advance_clock`.
    pub fn include_in(&self, compiler: &mut Command) {
        compiler.arg(self.definition()).arg("-include").arg(&self.header);
    }

    /// Makes the tool read this clock.
    pub fn preload_into(&self, tool: &mut Command) {
        tool.env("LD_PRELOAD", &self.library);
    }
}
