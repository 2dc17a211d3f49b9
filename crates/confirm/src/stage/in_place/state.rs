//! What is known about runs in place: in this process, for a host, and for a stage.

use crate::run::Run;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{LazyLock, Mutex, PoisonError};

#[derive(PartialEq, Eq)]
pub(super) enum Setting {
    Off,
    On,
    /// Each host prints how its runs were made.
    Count,
    /// Every reset is verified, more runs are repeated, and a difference is an error.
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

/// Why runs are not made in place at all, as far as the workers so far have shown.
pub fn obstacle() -> Option<&'static str> {
    match () {
        () if *SETTING == Setting::Off => Some("DEADHEAT_SWITCHING is set to kernel"),
        () if IS_UNSUPPORTED.load(Relaxed) => Some("the system refuses syscall user dispatch (Linux 5.11)"),
        () if CANNOT_RESTORE.load(Relaxed) => Some("the system does not show which pages were written (Linux 6.7)"),
        () => None,
    }
}

/// What has become of a stage's runs in place.
#[derive(Debug, Default)]
pub(in crate::stage) struct Experience {
    pub is_off: AtomicBool,
    pub has_failed: AtomicBool,
    pub made: AtomicU64,
    pub abandoned: AtomicU64,
    /// The runs that have ended a worker which could have made more.
    pub spent: AtomicU64,
    /// Runs are expected to come to the end of a start-up.
    pub has_start_up: AtomicBool,
    /// A worker has executed a start-up and kept no snapshot of it.
    pub lacks_snapshot: AtomicBool,
}

/// What has become of a request for a run.
pub(in crate::stage) struct Attempt {
    /// It is none if the run must be made in another way.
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

/// How the runs of a host were made, for the setting that prints that.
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
