//! The directories, output files and environment that the tool sets up before it starts a run.

use crate::run::output::Growing;
use crate::run::scratch::RunDirectory;
use deadheat_wire::record::Module;
use std::ffi::OsString;
use std::fs::File;
use std::path::PathBuf;

/// The directories, output files and environment that were set up for one run before it starts.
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
    /// The files that capture the run's standard output and standard error, which grow while it runs.
    pub(crate) fn outputs(&self) -> [Growing<'_>; 2] {
        [&self.stdout, &self.stderr].map(Growing::new)
    }
}
