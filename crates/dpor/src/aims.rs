//! Proposes targeted runs for a search that cannot finish: each lets one access see one intermediate value of another thread.
//!
//! Such a run takes three preemptions, so the search itself comes to it late. A value is *intermediate* if its writer replaces it before
//! another thread has accessed the location, as with a hazard pointer or a busy state.

use deadheat_model::ThreadId;
use deadheat_model::execution::{Action, Aim, Log, Operation};
use std::collections::BTreeMap;

/// The maximum number of targeted runs (aims) that are derived from the log of one run.
const MAX_AIMS: usize = 256;

/// The targeted runs that a log suggests, each of which lets an access see an intermediate value of another thread. The flag is false for a
/// compare-exchange, which matters more than a load, since it acts on the value.
pub fn of(log: &Log) -> Vec<(bool, Aim)> {
    #[derive(Default)]
    struct Location {
        /// The thread and event key of the last write, if no other thread has accessed the location since.
        unseen: Option<(ThreadId, u32)>,
        intermediate: Vec<(ThreadId, u32)>,
        reads: Vec<(ThreadId, u32, bool)>,
    }
    fn add<T: PartialEq>(all: &mut Vec<T>, new: T) {
        if !all.contains(&new) && all.len() < MAX_AIMS {
            all.push(new);
        }
    }
    let mut locations: BTreeMap<u32, Location> = BTreeMap::new();
    for event in &log.events {
        let Action::Access(access) = &event.action else {
            continue;
        };
        if matches!(access.operation, Operation::Primitive(_) | Operation::Conditional) {
            continue;
        }
        let location = locations.entry(access.location).or_default();
        location.unseen.take_if(|(writer, _)| *writer != event.thread);
        if access.operation != Operation::Store {
            add(
                &mut location.reads,
                (event.thread, event.key, access.operation != Operation::Exchange),
            );
        }
        if access.written.is_some_and(|value| value != access.found)
            && let Some(earlier) = location.unseen.replace((event.thread, event.key))
        {
            add(&mut location.intermediate, earlier);
        }
    }
    let mut aims = Vec::new();
    for location in locations.values() {
        for &(writer, write) in &location.intermediate {
            for &(_, read, is_load) in location.reads.iter().filter(|(reader, ..)| *reader != writer) {
                add(&mut aims, (is_load, Aim { writer, write, read }));
            }
        }
    }
    aims
}
