//! Collects the functions, files and environment variables that each run of a program has used.

use super::{Usage, host_path_of_run_path, may_have_unrecorded_dependencies};
use crate::run::{End, Run, StopReason};
use crate::stage::Stage;
use deadheat_wire::usage::Use;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::PoisonError;

impl Stage {
    /// The functions, files and variables that the runs have used. `None` if there was no run, or if something outside deadheat's control
    /// took part.
    pub fn used_functions_files_and_env_vars(&self) -> Option<Usage> {
        let options = &self.options;
        let has_commands = options.client.is_some() || options.setup.is_some() || options.oracle.check.is_some();
        let usage = self.usage.lock().ok()?;
        (usage.has_runs && !usage.is_incomplete && !has_commands).then(|| usage.clone())
    }

    /// The hashes of the files that a run has written and left behind, if its plan asked for them.
    pub(in crate::stage) fn written_file_hashes(&self, run: &Run) -> BTreeMap<PathBuf, u64> {
        let real = |path: &[u8]| host_path_of_run_path(Path::new(OsStr::from_bytes(path)), self.scratch.root());
        let files = run.records.used.iter().filter_map(|used| match &used.record {
            Use::Written(path, hash) => Some((real(path)?, *hash)),
            _ => None,
        });
        files.collect()
    }

    /// Adds the functions, files and variables that a controlled run used. A run that the end of the search cut short is ignored.
    pub(in crate::stage) fn note_usage(&self, run: &Run) {
        if matches!(run.end, End::Stopped(StopReason::TimeLimit | StopReason::Interrupted)) && self.stopped() {
            return;
        }
        let mut usage = self.usage.lock().unwrap_or_else(PoisonError::into_inner);
        usage.has_runs = true;
        usage.is_incomplete |= may_have_unrecorded_dependencies(&run.records);
        if !usage.is_incomplete {
            usage.add_dependencies_from_records(&run.records, self.scratch.root());
        }
    }
}
