//! Proposes targeted runs for a search that cannot finish: each lets one access see one intermediate value of another thread.
//!
//! Such a run takes three preemptions, so the search itself comes to it late. A value is *intermediate* if its writer replaces it before
//! another thread has accessed the location, as with a hazard pointer or a busy state.

use deadheat_model::ThreadId;
use deadheat_model::execution::{Log, LoggedEventAction, SyncAccessKind, WriteThenAccessGoal};
use std::collections::BTreeMap;

/// The maximum number of targeted runs (aims) that are derived from the log of one run.
const MAX_TARGETED_RUNS_PER_LOG: usize = 256;

/// The targeted runs that a log suggests, each of which lets an access see an intermediate value of another thread. The flag is false for a
/// compare-exchange, which matters more than a load, since it acts on the value.
pub fn propose_targeted_runs(log: &Log) -> Vec<(bool, WriteThenAccessGoal)> {
    #[derive(Default)]
    struct LocationAccessSummary {
        /// The thread and event key of the last write, if no other thread has accessed the location since.
        last_unobserved_write: Option<(ThreadId, u32)>,
        intermediate: Vec<(ThreadId, u32)>,
        reads: Vec<(ThreadId, u32, bool)>,
    }
    fn push_unique_up_to_limit<T: PartialEq>(all: &mut Vec<T>, new: T) {
        if !all.contains(&new) && all.len() < MAX_TARGETED_RUNS_PER_LOG {
            all.push(new);
        }
    }
    let mut locations: BTreeMap<u32, LocationAccessSummary> = BTreeMap::new();
    for event in &log.events {
        let LoggedEventAction::Access(access) = &event.action else {
            continue;
        };
        if matches!(
            access.operation,
            SyncAccessKind::Primitive(_) | SyncAccessKind::Conditional
        ) {
            continue;
        }
        let location = locations.entry(access.location).or_default();
        location
            .last_unobserved_write
            .take_if(|(writer, _)| *writer != event.thread);
        if access.operation != SyncAccessKind::Store {
            push_unique_up_to_limit(
                &mut location.reads,
                (event.thread, event.key, access.operation != SyncAccessKind::Exchange),
            );
        }
        if access.written.is_some_and(|value| value != access.found)
            && let Some(earlier) = location.last_unobserved_write.replace((event.thread, event.key))
        {
            push_unique_up_to_limit(&mut location.intermediate, earlier);
        }
    }
    let mut aims = Vec::new();
    for location in locations.values() {
        for &(writer, write) in &location.intermediate {
            for &(_, read, is_load) in location.reads.iter().filter(|(reader, ..)| *reader != writer) {
                push_unique_up_to_limit(&mut aims, (is_load, WriteThenAccessGoal { writer, write, read }));
            }
        }
    }
    aims
}
