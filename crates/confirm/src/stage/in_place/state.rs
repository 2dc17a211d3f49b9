//! The settings and statistics of runs in place (in a reused worker process): for the whole tool, for a suite, and for one program.

use crate::run::Run;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{LazyLock, Mutex, PoisonError};

#[derive(PartialEq, Eq)]
pub(super) enum Setting {
    Off,
    On,
    /// Worker processes are reused, and each `Host` prints how many of its runs were made in each way.
    Count,
    /// Every reset of a reused worker process is verified, more runs are repeated in a fresh process, and a difference is an error.
    Check,
}

pub(super) static SETTING: LazyLock<Setting> = LazyLock::new(|| {
    let is = |name: &str, value: &str| std::env::var_os(name).is_some_and(|given| given == value);
    match () {
        () if is("DEADHEAT_SWITCHING", "kernel") => Setting::Off,
        () if is("DEADHEAT_IN_PLACE", "count") => Setting::Count,
        () if is("DEADHEAT_IN_PLACE", "check") => Setting::Check,
        () => Setting::On,
    }
});
pub(super) static IS_UNSUPPORTED: AtomicBool = AtomicBool::new(false);
pub(super) static CANNOT_RESTORE: AtomicBool = AtomicBool::new(false);

/// The reason why no run can be made in a reused worker process, if the settings or the workers so far have shown one.
pub fn obstacle() -> Option<&'static str> {
    match () {
        () if *SETTING == Setting::Off => Some("DEADHEAT_SWITCHING is set to kernel"),
        () if IS_UNSUPPORTED.load(Relaxed) => Some("the system refuses syscall user dispatch (Linux 5.11)"),
        () if CANNOT_RESTORE.load(Relaxed) => Some("the system does not show which pages were written (Linux 6.7)"),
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
    pub spent: AtomicU64,
    /// Whether runs are expected to reach the end of a start-up phase, where a snapshot can be taken.
    pub has_start_up: AtomicBool,
    /// Whether a worker has executed the program's start-up without keeping a snapshot of it.
    pub lacks_snapshot: AtomicBool,
}

/// The result of asking a worker process for a run.
pub(in crate::stage) struct Attempt {
    /// The finished run, or `None` if the run must be made in another way.
    pub run: Option<Run>,
    /// The flags of the worker's answer.
    pub flags: u32,
}

impl Attempt {
    /// Whether the answer has one of these flags of [`deadheat_wire::worker::answer`].
    pub fn has(&self, flags: u32) -> bool {
        self.flags & flags != 0
    }
}

/// Counts how many runs were made in each way, and prints the counts when dropped. Only used with `DEADHEAT_IN_PLACE=count`.
#[derive(Debug, Default)]
pub(in crate::stage) struct Tally(Mutex<BTreeMap<String, u64>>);

impl Tally {
    pub(super) fn add(&self, way: impl FnOnce() -> String) {
        if *SETTING == Setting::Count {
            *self
                .0
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .entry(way())
                .or_default() += 1;
        }
    }
}

impl Drop for Tally {
    fn drop(&mut self) {
        for (way, count) in self.0.get_mut().unwrap_or_else(PoisonError::into_inner) {
            eprintln!("deadheat: runs {way}: {count}");
        }
    }
}
