//! Kills an instrumented program that never ends, so that the real run of its test command can go on.
//!
//! The time counts from the last start of any instrumented program, and the youngest one is killed. So a runner that lives as
//! long as its tests is spared. A server is spared too, since the command ends it.

use super::invocation::{RecordedInvocation, TIMED_OUT_MARKER_FILE};
use deadheat_confirm::run::tied;
use std::cell::Cell;
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

pub(super) struct HungProgramWatchdog {
    /// The directory in which each instrumented program records its invocation.
    directory: PathBuf,
    /// The id of the process from which all processes of the test command descend.
    supervisor: u32,
    limit: Duration,
    /// The last modification time of the invocations' directory, and when that value was first seen.
    last_activity: Cell<(Option<SystemTime>, Instant)>,
}

impl HungProgramWatchdog {
    pub fn new(directory: PathBuf, supervisor: u32, limit: Duration) -> HungProgramWatchdog {
        HungProgramWatchdog {
            directory,
            supervisor,
            limit,
            last_activity: Cell::new((None, Instant::now())),
        }
    }

    /// Kills the youngest running program if none has started within the time limit. The caller repeats this while the command runs.
    pub fn kill_program_if_hung(&self) {
        let modified = self
            .directory
            .metadata()
            .and_then(|directory| directory.modified())
            .ok();
        let (known, since) = self.last_activity.get();
        if modified == known && since.elapsed() <= self.limit {
            return;
        }
        if let Some(stuck) = (modified == known).then(|| self.youngest_running_program()).flatten() {
            // Without the file, the test is still hunted, and fails there.
            let _ = std::fs::write(stuck.directory.join(TIMED_OUT_MARKER_FILE), "");
            tied::kill_process_tree(stuck.command.process);
        }
        self.last_activity.set((modified, Instant::now()));
    }

    fn youngest_running_program(&self) -> Option<RecordedInvocation> {
        let entries = std::fs::read_dir(&self.directory).ok()?.flatten();
        let all = entries.filter_map(|entry| RecordedInvocation::read_from_directory(entry.path()).ok().flatten());
        let tests = all.filter(|own| own.status.is_none() && own.bound.is_subset(&own.connected));
        let running = tests.filter(|own| tied::is_running_under_supervisor(self.supervisor, own.command.process));
        running.max_by_key(|own| own.command.started)
    }
}
