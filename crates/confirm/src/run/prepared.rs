//! What the tool has prepared for a run.

use crate::run::output::Growing;
use crate::run::scratch::RunDirectory;
use deadheat_wire::record::Module;
use std::ffi::OsString;
use std::fs::File;
use std::path::PathBuf;

/// The files of a run, and its environment.
#[derive(Debug)]
pub(crate) struct Prepared {
    /// The instrumented modules that are known when the run begins.
    pub modules: Vec<Module>,
    pub directory: RunDirectory,
    /// The working directory.
    pub work: PathBuf,
    pub record: Option<File>,
    pub environment: Vec<(OsString, OsString)>,
    pub stdout: File,
    pub stderr: File,
}

impl Prepared {
    /// The standard output and the standard error.
    pub(crate) fn outputs(&self) -> [Growing<'_>; 2] {
        [&self.stdout, &self.stderr].map(Growing::new)
    }
}
