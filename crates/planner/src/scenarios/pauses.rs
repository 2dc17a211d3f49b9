//! Runs in which one thread is paused before an access, while the others run as far as they can.
//!
//! Many bugs need only this one preemption. The exhaustive search has those executions too, but may come to them late.

use deadheat_model::ThreadId;
use deadheat_model::execution::{Log, LoggedEventAction, TargetedRunThreadOrder, WriteThenAccessGoal};
use std::collections::{BTreeSet, HashMap, HashSet};

/// A key that no access has. It is used as the target of the other threads, so that they do not stop.
const NO_ACCESS_KEY: u32 = 0;

/// A thread and the access before which it is paused, with the order in which the other threads run.
pub(super) type AccessPause = (WriteThenAccessGoal, TargetedRunThreadOrder);

/// The pauses (each holds one thread before one access) that the schedule search of one test case can still try.
#[derive(Debug, Default)]
pub(super) struct PendingPauses {
    waiting: Vec<AccessPause>,
    /// The access key of each pause added so far, with the order of the other threads. It prevents duplicates.
    added_keys: HashSet<(u32, TargetedRunThreadOrder)>,
}

impl PendingPauses {
    /// Adds a pause for each access that conflicts with another thread's. Skips the main thread, which runs only set-up and final checks.
    pub fn add_from_log(&mut self, log: &Log) {
        let accesses = log.events.iter().filter_map(|event| match &event.action {
            LoggedEventAction::Access(access) if event.thread != ThreadId::MAIN => Some((event, access)),
            _ => None,
        });
        let mut users: HashMap<u32, HashSet<(ThreadId, bool)>> = HashMap::new();
        for (event, access) in accesses.clone() {
            users
                .entry(access.location)
                .or_default()
                .insert((event.thread, access.written.is_some()));
        }
        let threads = BTreeSet::from_iter(users.values().flatten().map(|(thread, _)| *thread));
        let wake_ups = waker_waiter_pairs(log);
        for (event, access) in accesses {
            let conflicts =
                |(thread, writes): &(ThreadId, bool)| *thread != event.thread && (*writes || access.written.is_some());
            if !users[&access.location].iter().any(conflicts) {
                continue;
            }
            let others = threads.iter().copied().filter(|other| *other != event.thread);
            // A thread that runs first and ends would leave nothing to run in the pause, unless there is a third.
            let before = others
                .clone()
                .filter(|other| threads.len() > 2 || wake_ups.contains(&(event.thread, *other)));
            let orders = [(None, None)]
                .into_iter()
                .chain(others.skip(1).map(|other| (None, Some(other))))
                .chain(before.map(|other| (Some(other), None)));
            let aim = WriteThenAccessGoal {
                writer: event.thread,
                write: event.key,
                read: NO_ACCESS_KEY,
            };
            let orders = orders.map(|(before, during)| TargetedRunThreadOrder { before, during });
            let new = orders.filter(|order| self.added_keys.insert((event.key, *order)));
            self.waiting.extend(new.map(|order| (aim, order)));
        }
    }

    /// Takes a pause in which the other threads run in their default order.
    pub fn take_default_order(&mut self) -> Option<AccessPause> {
        Some(self.waiting.remove(self.waiting.iter().position(has_default_order)?))
    }

    /// Takes the pause with the lowest `count`. Ties go to one in which the other threads run in their default order.
    pub fn take_least_tried(&mut self, count: impl Fn(&AccessPause) -> u32) -> Option<AccessPause> {
        let rank = |pause: &AccessPause| (count(pause), !has_default_order(pause));
        let next = (0..self.waiting.len()).min_by_key(|at| rank(&self.waiting[*at]))?;
        Some(self.waiting.remove(next))
    }
}

fn has_default_order((_, order): &AccessPause) -> bool {
    *order == TargetedRunThreadOrder::default()
}

/// The pairs of a thread that ended another thread's wait, and the thread that waited.
fn waker_waiter_pairs(log: &Log) -> HashSet<(ThreadId, ThreadId)> {
    let wakers = log.events.iter().flat_map(|event| match &event.action {
        LoggedEventAction::After(sources) => sources.iter().map(|source| (*source, event.thread)).collect(),
        _ => Vec::new(),
    });
    wakers
        .filter_map(|(source, waiter)| Some((log.events.get(source as usize)?.thread, waiter)))
        .collect()
}
