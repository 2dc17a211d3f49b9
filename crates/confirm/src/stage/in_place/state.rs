//! The settings and statistics of runs in place (in a reused worker process): for the whole tool, for a suite, and for one program.

use crate::run::Run;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{LazyLock, Mutex, PoisonError};

#[derive(PartialEq, Eq)]
pub(super) enum WorkerReuseMode {
    Off,
    On,
    /// Worker processes are reused, and each suite prints how many of its runs were made in a reused process and how many in other ways.
    Count,
    /// Every reset of a reused worker process is verified, more runs are repeated in a fresh process, and a difference is an error.
    Check,
}

pub(super) static WORKER_REUSE_MODE: LazyLock<WorkerReuseMode> = LazyLock::new(|| {
    let is = |name: &str, value: &str| std::env::var_os(name).is_some_and(|given| given == value);
    match () {
        () if is("DEADHEAT_SWITCHING", "kernel") => WorkerReuseMode::Off,
        () if is("DEADHEAT_IN_PLACE", "count") => WorkerReuseMode::Count,
        () if is("DEADHEAT_IN_PLACE", "check") => WorkerReuseMode::Check,
        () => WorkerReuseMode::On,
    }
});
pub(super) static LACKS_SYSCALL_USER_DISPATCH: AtomicBool = AtomicBool::new(false);
pub(super) static LACKS_DIRTY_PAGE_TRACKING: AtomicBool = AtomicBool::new(false);

/// The reason why no run can be made in a reused worker process, if the settings or the workers so far have shown one.
pub fn why_worker_reuse_is_unavailable() -> Option<&'static str> {
    match () {
        () if *WORKER_REUSE_MODE == WorkerReuseMode::Off => Some("DEADHEAT_SWITCHING is set to kernel"),
        () if LACKS_SYSCALL_USER_DISPATCH.load(Relaxed) => {
            Some("the system refuses syscall user dispatch (Linux 5.11)")
        }
        () if LACKS_DIRTY_PAGE_TRACKING.load(Relaxed) => {
            Some("the system does not show which pages were written (Linux 6.7)")
        }
        () => None,
    }
}

/// Statistics and learned facts about one program's runs in place, that is, in a reused worker process.
#[derive(Debug, Default)]
pub(in crate::stage) struct Experience {
    pub is_off: AtomicBool,
    pub has_failed: AtomicBool,
    pub made: AtomicU64,
    pub abandoned: AtomicU64,
    /// The number of runs that have ended a worker process which could otherwise have made more runs.
    pub runs_that_ended_worker: AtomicU64,
    /// Whether runs are expected to reach the end of a start-up phase, where a snapshot can be taken.
    pub has_start_up: AtomicBool,
    /// Whether a worker has executed the program's start-up without keeping a snapshot of it.
    pub lacks_snapshot: AtomicBool,
}

/// The result of asking a worker process for a run.
pub(in crate::stage) struct WorkerRunAttempt {
    /// The finished run, or `None` if the run must be made in another way.
    pub run: Option<Run>,
    /// The flags of the worker's answer.
    pub flags: u32,
}

impl WorkerRunAttempt {
    /// Whether the worker's answer has one of these flags of [`deadheat_wire::worker::answer`].
    pub fn has_any_flag(&self, flags: u32) -> bool {
        self.flags & flags != 0
    }
}

/// Counts how many runs were made in a reused worker process and in each other way, and prints the counts when dropped. Only used with
/// `DEADHEAT_IN_PLACE=count`.
#[derive(Debug, Default)]
pub(in crate::stage) struct RunMethodCounts(Mutex<BTreeMap<String, u64>>);

impl RunMethodCounts {
    pub(super) fn count_run(&self, way: impl FnOnce() -> String) {
        if *WORKER_REUSE_MODE == WorkerReuseMode::Count {
            *self
                .0
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .entry(way())
                .or_default() += 1;
        }
    }
}

impl Drop for RunMethodCounts {
    fn drop(&mut self) {
        for (way, count) in self.0.get_mut().unwrap_or_else(PoisonError::into_inner) {
            eprintln!("deadheat: runs {way}: {count}");
        }
    }
}
