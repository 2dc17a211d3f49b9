//! `delayed`: [`Fifo`](crate::Fifo), but that whoever comes to one place is held back until another thread was at the same
//! object of synchronisation from elsewhere. Deterministic: each place of a program gives one schedule, in which what is done
//! there comes late, and all else as usual (delay-bounded scheduling, Emmi, Qadeer and Rakamarić, POPL 2011, with one delay
//! for a place instead of a moment). Where two critical sections of one thread must not be parted, or two threads' come in
//! one order, one place that is late is enough to show it.
//!
//! Held back for no longer than others work, and [`PATIENCE`] points at most.

use crate::overtaken::object;
use crate::{Answer, Cause, Enabled, Fifo, PATIENCE, Policy, Question};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use deadheat_model::{Operation, ThreadId};

/// How often a thread is held back.
const DELAYS: u32 = 20;
/// Points at which others give way, for each of them, before who is held back goes on.
const COURTESY: u64 = 8;

/// A thread that is held back.
#[derive(Clone, Copy, Debug)]
struct Held {
    thread: ThreadId,
    object: u64,
    since: u64,
}

/// Lets what is done at a place come late.
#[derive(Clone, Debug)]
pub struct Delayed {
    place: u64,
    /// Goes before the others until somebody was held back, or they would be done by then.
    first: ThreadId,
    turns: Fifo,
    held: Vec<Held>,
    delays: BTreeMap<ThreadId, u32>,
    /// Those that were overtaken: they come next, not last, and before anybody else is at their object.
    overtaken: Vec<Held>,
    /// Points in a row at which a thread gave way.
    ways: u64,
}

impl Delayed {
    /// At this place, to which `first` comes; a thread loses the turn after `quantum` scheduling points in a row
    /// (0: never for that reason).
    pub fn new(place: u64, first: ThreadId, quantum: u32) -> Delayed {
        Delayed {
            first,
            place,
            turns: Fifo::new(quantum),
            held: Vec::new(),
            delays: BTreeMap::new(),
            overtaken: Vec::new(),
            ways: 0,
        }
    }

    fn comes(&mut self, q: &Question<'_>, object: u64, place: u64) {
        if place != self.place {
            let passed = self.held.iter().filter(|held| held.object == object);
            self.overtaken.extend(passed);
            self.held.retain(|held| held.object != object);
            return;
        }
        let delays = self.delays.entry(q.running).or_default();
        // Alone, a thread would go on at once: that is no delay.
        if *delays < DELAYS && q.enabled.len() > 1 {
            *delays += 1;
            self.held.push(Held {
                thread: q.running,
                object,
                since: q.step,
            });
        }
    }
}

impl Policy for Delayed {
    fn choose(&mut self, q: &Question<'_>) -> Answer {
        let place = self.place;
        self.held.retain(|held| {
            let entry = q.entry(held.thread).filter(|_| held.thread != q.running);
            entry.and_then(object) == Some((held.object, place)) && q.step.saturating_sub(held.since) <= PATIENCE
        });
        let arriving = q.entry(q.running).filter(|_| q.cause == Cause::Point).and_then(object);
        self.overtaken
            .retain(|held| held.thread != q.running && q.entry(held.thread).is_some());
        let leaves = matches!(q.cause, Cause::Blocked | Cause::Ended);
        let is_due = |held: &Held| leaves || arriving.is_some_and(|(object, _)| object == held.object);
        if let Some(at) = self.overtaken.iter().position(is_due) {
            self.turns.switched();
            return Answer::run(self.overtaken.remove(at).thread);
        }
        if let Some((object, place)) = arriving {
            self.comes(q, object, place);
        }
        self.ways = if q.cause.gives_way() { self.ways + 1 } else { 0 };
        if leaves && self.delays.is_empty() && q.step <= PATIENCE && q.entry(self.first).is_some_and(|e| !e.timeout) {
            self.turns.switched();
            return Answer::run(self.first);
        }
        if self.held.is_empty() {
            return self.turns.choose(q);
        }
        let held = |e: &&Enabled| self.held.iter().any(|held| held.thread == e.thread);
        let others: Vec<Enabled> = q.enabled.iter().filter(|e| !held(e)).copied().collect();
        let ready = others.iter().filter(|e| !e.timeout).count() as u64;
        if ready == 0 || self.ways > COURTESY * ready {
            let first = self.held.remove(0);
            self.ways = 0;
            self.turns.switched();
            return Answer::run(first.thread);
        }
        self.turns.choose(&Question { enabled: &others, ..*q })
    }

    fn stays(&mut self, step: u64, next: &Operation) -> bool {
        let anywhere = matches!(
            next,
            Operation::Acquire(..) | Operation::Release(..) | Operation::Part(_) | Operation::Atomic(_)
        );
        !anywhere && self.held.is_empty() && self.turns.stays(step, next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use deadheat_model::{ObjectId, ObjectKind};

    fn entry(thread: u32, place: u64) -> Enabled {
        let lock = ObjectId {
            address: 64,
            generation: 0,
        };
        Enabled {
            place,
            thread: ThreadId(thread),
            next: Operation::Acquire(ObjectKind::Mutex, lock),
            stamp: thread.into(),
            timeout: false,
        }
    }

    fn ask(policy: &mut Delayed, running: u32, cause: Cause, enabled: &[Enabled]) -> u32 {
        let running = ThreadId(running);
        let question = Question {
            step: 1,
            running,
            cause,
            enabled,
        };
        policy.choose(&question).run.0
    }

    #[test]
    fn who_comes_there_waits_until_another_came_from_elsewhere() {
        let mut policy = Delayed::new(7, ThreadId::MAIN, 0);
        assert_eq!(
            ask(&mut policy, 0, Cause::Point, &[entry(0, 7), entry(1, 7), entry(2, 8)]),
            1
        );
        assert_eq!(
            ask(&mut policy, 1, Cause::Point, &[entry(0, 7), entry(1, 7), entry(2, 8)]),
            2
        );
        assert_eq!(
            ask(&mut policy, 2, Cause::Point, &[entry(0, 7), entry(1, 7), entry(2, 8)]),
            2
        );
        assert_eq!(ask(&mut policy, 2, Cause::Ended, &[entry(0, 7), entry(1, 7)]), 0);
    }

    #[test]
    fn who_was_overtaken_comes_next() {
        let mut policy = Delayed::new(7, ThreadId::MAIN, 0);
        let mut late = entry(0, 7);
        late.stamp = 9;
        assert_eq!(ask(&mut policy, 0, Cause::Point, &[late, entry(1, 8), entry(2, 8)]), 1);
        assert_eq!(ask(&mut policy, 1, Cause::Point, &[late, entry(1, 8), entry(2, 8)]), 1);
        assert_eq!(ask(&mut policy, 1, Cause::Ended, &[late, entry(2, 8)]), 0);
    }

    #[test]
    fn who_is_left_alone_goes_on() {
        let mut policy = Delayed::new(7, ThreadId::MAIN, 0);
        assert_eq!(ask(&mut policy, 0, Cause::Point, &[entry(0, 7), entry(1, 8)]), 1);
        assert_eq!(ask(&mut policy, 1, Cause::Blocked, &[entry(0, 7)]), 0);
    }
}
