//! How runs switch between threads: in user space, where that is safe, or by the kernel.

use super::{Run, Stage};
use deadheat_wire::plan::Plan;

/// Environment variable: how runs switch between threads.
const SWITCHING_VARIABLE: &str = "DEADHEAT_SWITCHING";

impl Stage {
    /// Further runs of the program at this path, without links, exchange its threads in user space: all of its code, and
    /// of the libraries it loads, is known. Not where the environment asks for switches by the kernel, to compare.
    pub fn exchange_threads(&mut self, program: String) {
        if std::env::var_os(SWITCHING_VARIABLE).is_none_or(|way| way != "kernel") {
            (self.exchanges, self.is_known) = (Some(program), None);
        }
    }

    /// The same before any run has shown what the program loads. `is_known` says whether all code of the file at a path is
    /// known. A run that loads another file is made again with switches by the kernel, as are all later ones.
    pub fn try_exchanging_threads(&mut self, is_known: fn(&str) -> bool) {
        if let Some(program) = self.program.file.to_str().filter(|path| is_known(path)) {
            self.exchange_threads(program.into());
            self.is_known = Some(is_known);
        }
    }

    pub(super) fn has_failed_trial(&self) -> bool {
        self.is_known.is_some() && self.host.with_unknown_code.contains(&self.program.file)
    }

    /// Whether the run exchanged threads on trial and should not have. The host then remembers that.
    pub(super) fn fails_trial(&self, given: &Plan, run: &Run) -> bool {
        let Some(is_known) = self.is_known.filter(|_| given.exchanges.is_some()) else {
            return false;
        };
        // With an opaque library the runtime itself leaves the switches to the kernel.
        let has_exchanged = run.records.started.as_ref().is_some_and(|s| s.opaque_libraries.is_empty());
        let fails = has_exchanged && run.records.modules.iter().any(|module| module.calls || !is_known(&module.path));
        if fails {
            self.host.with_unknown_code.add(&self.program.file);
        }
        fails
    }
}
