//! `fifo`: the running thread goes on until it blocks, ends, gives way or has used its quantum of scheduling
//! points; then the first in the queue runs. Deterministic, and close to what a program does by itself on one
//! core. Without a quantum a thread that polls under a lock would starve the thread that it polls for.
//!
//! What a thread does after its own operation ([`Operation::Continue`]) counts nothing. Whoever arrives at a target
//! uses up its quantum as any other, or a loop that polls there would starve the others; it has twice the quantum.
//!
//! A thread that polls under a lock uses a whole quantum for each item that it waits for. So its quantum shrinks each time
//! that it ends at a lock. The first n of them cost O(log n) full ones, and a loop that works under a lock is switched often
//! only after millions of rounds. It is halved at once if it has ended outside the lock and the next thread has little to do. Locks that are made of atomics, such as Rust's, look like any work on atomics. So a quantum that
//! ends at an atomic shrinks only if the next thread blocks after a small part of it. The next lengths vary by a fixed random
//! sequence, or they could end inside the lock every time. A test may start its poller anew in each round, so a thread begins with the
//! quantum of an older one that has ended.
//!
//! A thread may also poll with writes, as the reader of a spin lock does. So whenever a quantum ends at an atomic, all later ones are halved,
//! until a switch costs a noticeable part of them.
//!
//! A timed wait runs out only when nothing else can run.

use crate::{Answer, Cause, Policy, Question, Rng};
use alloc::collections::BTreeMap;
use deadheat_model::{Operation, ThreadId};

/// A thread's quantum is halved after it has ended at a lock this often, and a third after twice as often.
const HALVING: u64 = 8;
/// A quantum shrinks to this, at which a switch still costs much less than the points between two.
const SHORTEST: u32 = 64;
/// It shrinks to this after a thread that has given way, since the two probably wait for each other.
const SHORTEST_AFTER_YIELD: u32 = 16;
/// The quantum of all threads shrinks to this while they work on atomics.
const SHORTEST_COMMON: u32 = 2048;
/// A turn is brief if this many of them, and of the shortest quantum, fit into the quantum before it.
const BRIEF: u32 = 8;

/// Runs a thread for as long as it can.
#[derive(Clone, Debug)]
pub struct Fifo {
    usual: u32,
    /// That of the running thread.
    quantum: u32,
    used: u32,
    /// How often each thread's quantum has ended at a lock while another thread could run.
    ended_at_locks: BTreeMap<ThreadId, u64>,
    /// The last thread that has ended with such a count, and that count.
    inherited: Option<(ThreadId, u64)>,
    /// The previous thread and its quantum, if that has ended before it took a lock.
    ended_before_lock: Option<(ThreadId, u32)>,
    /// The previous thread and its quantum, if that has ended at an atomic operation or in a loop of many scheduling points.
    ended_at_atomic: Option<(ThreadId, u32)>,
    /// By how much the next quantum varies.
    variation: u32,
    rng: Rng,
}

impl Fifo {
    /// A thread loses the turn after `quantum` scheduling points in a row; 0: never for that reason.
    pub fn new(quantum: u32) -> Fifo {
        Fifo {
            usual: quantum,
            quantum,
            used: 0,
            ended_at_locks: BTreeMap::new(),
            inherited: None,
            ended_before_lock: None,
            ended_at_atomic: None,
            variation: 0,
            rng: Rng::new(0),
        }
    }

    /// Another decided that a thread gets the turn.
    pub(crate) fn switched(&mut self) {
        (self.used, self.quantum) = (0, self.usual);
        (self.ended_before_lock, self.ended_at_atomic) = (None, None);
    }

    fn polls(&self, thread: ThreadId) -> Option<u64> {
        let inherited = self.inherited.filter(|(older, _)| *older < thread).map(|(_, count)| count);
        self.ended_at_locks.get(&thread).copied().or(inherited)
    }

    fn count_poll(&mut self, thread: ThreadId) {
        self.ended_at_locks.insert(thread, self.polls(thread).unwrap_or(0) + 1);
    }

    fn quantum_of(&self, thread: ThreadId, cause: Cause) -> u32 {
        let Some(ended) = self.polls(thread) else {
            return self.usual - self.variation.min(self.usual / SHORTEST);
        };
        let shortened = (u64::from(self.usual) * HALVING / (HALVING + ended)) as u32;
        let shortest = match cause {
            Cause::Yield | Cause::Spin => SHORTEST_AFTER_YIELD,
            _ => SHORTEST,
        };
        (shortened.max(shortest) + self.variation).min(self.usual)
    }

    /// Whether a thread that comes to `next` has turns left; counts this one if so.
    #[inline]
    fn counts(&mut self, next: Option<&Operation>) -> bool {
        if next == Some(&Operation::Continue) {
            return true;
        }
        // A thread that stands before a target makes every other's arrival a question, so the turn is rather
        // taken elsewhere, if the thread comes elsewhere.
        let before_target = matches!(next, Some(Operation::Access(_)));
        // A thread that polls must not lose its turn while it holds the lock, or nobody can change what it waits for.
        let before_unlock = self.quantum < self.usual && matches!(next, Some(Operation::Release(..)));
        let quantum = self.quantum.saturating_mul(1 + u32::from(before_target || before_unlock));
        let left = quantum == 0 || self.used + 1 < quantum;
        self.used += u32::from(left && quantum != 0);
        left
    }
}

impl Policy for Fifo {
    fn choose(&mut self, q: &Question<'_>) -> Answer {
        let goes_on = q.cause == Cause::Point && q.can_go_on();
        let next = goes_on.then(|| q.entry(q.running).map(|e| &e.next)).flatten();
        if goes_on && self.counts(next) {
            return Answer::run(q.running);
        }
        let other = q.oldest(|e| e.thread != q.running && !e.timeout);
        if other.is_some() && matches!(next, Some(Operation::Acquire(..) | Operation::Release(..))) {
            self.count_poll(q.running);
        }
        if let Some((thread, quantum)) = self.ended_at_atomic {
            self.variation = self.rng.bits() as u32 % SHORTEST;
            if matches!(q.cause, Cause::Blocked | Cause::Ended) && self.used.saturating_add(SHORTEST) < quantum / BRIEF {
                self.count_poll(thread);
            }
        }
        if let Some((thread, quantum)) = self.ended_before_lock
            && matches!(q.cause, Cause::Blocked | Cause::Ended)
            && self.used < quantum / BRIEF
            && quantum > 2 * SHORTEST
        {
            self.ended_at_locks.entry(thread).and_modify(|count| *count = 2 * *count + HALVING);
        }
        let is_before_lock = other.is_some() && matches!(next, Some(Operation::Acquire(..)));
        self.ended_before_lock = is_before_lock.then_some((q.running, self.quantum));
        if q.cause == Cause::Ended
            && let Some(count) = self.ended_at_locks.remove(&q.running)
        {
            self.inherited = Some((q.running, count));
        }
        // A loop that polls may use up its back edges before its quantum.
        let is_busy_loop = q.cause == Cause::Spin && self.used >= BRIEF * SHORTEST;
        let is_at_atomic = other.is_some() && (is_busy_loop || matches!(next, Some(Operation::Atomic(_))));
        self.ended_at_atomic = is_at_atomic.then_some((q.running, if is_busy_loop { self.used } else { self.quantum }));
        if is_at_atomic && self.usual > SHORTEST_COMMON {
            self.usual = (self.usual / 2).max(SHORTEST_COMMON);
        }
        let run = other.unwrap_or_else(|| q.oldest_or_running());
        (self.used, self.quantum) = (0, self.quantum_of(run, q.cause));
        Answer::run(run)
    }

    #[inline]
    fn stays(&mut self, _: u64, next: &Operation) -> bool {
        self.counts(Some(next))
    }

    fn spare(&self) -> [u32; 2] {
        let left = |quantum: u32| quantum.saturating_sub(self.used + 1);
        match self.quantum {
            0 => [u32::MAX; 2],
            quantum => [left(quantum), left(quantum.saturating_mul(2))],
        }
    }

    fn passed(&mut self, points: u32) {
        if self.quantum != 0 {
            self.used += points;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Enabled;
    use deadheat_model::{ObjectId, ObjectKind};

    fn entry(thread: u32, stamp: u64, timeout: bool) -> Enabled {
        Enabled {
            place: 0,
            thread: ThreadId(thread),
            next: Operation::Yield,
            stamp,
            timeout,
        }
    }

    fn ask(policy: &mut Fifo, running: u32, cause: Cause, enabled: &[Enabled]) -> u32 {
        policy
            .choose(&Question {
                step: 0,
                running: ThreadId(running),
                cause,
                enabled,
            })
            .run
            .0
    }

    #[test]
    fn goes_on_until_the_quantum_is_used() {
        let enabled = [entry(0, 1, false), entry(1, 2, false)];
        let mut policy = Fifo::new(3);
        let runs: alloc::vec::Vec<u32> = (0..4).map(|_| ask(&mut policy, 0, Cause::Point, &enabled)).collect();
        assert_eq!(runs, [0, 0, 1, 0]);
    }

    /// The lengths of thread 0's turns, if it always comes to `next` and thread 1 yields at once.
    fn turns(quantum: u32, next: Operation, count: usize) -> alloc::vec::Vec<u32> {
        let enabled = [Enabled { next, ..entry(0, 1, false) }, entry(1, 2, false)];
        let mut policy = Fifo::new(quantum);
        let turn = |_| {
            let points = 1 + (0..).take_while(|_| ask(&mut policy, 0, Cause::Point, &enabled) == 0).count();
            assert_eq!(ask(&mut policy, 1, Cause::Yield, &enabled), 0);
            points as u32
        };
        (0..count).map(turn).collect()
    }

    #[test]
    fn only_a_quantum_that_ends_at_locks_shrinks() {
        let lock = Operation::Acquire(ObjectKind::Mutex, ObjectId { address: 8, generation: 0 });
        let polling = turns(900, lock, 500);
        assert_eq!([0, 1, 8, 16, 499].map(|turn| polling[turn]), [900, 800, 450, 300, SHORTEST_AFTER_YIELD]);
        assert_eq!(turns(900, Operation::Yield, 20), [900; 20]);
        assert_eq!(turns(12, lock, 20), [12; 20]);
    }

    #[test]
    fn a_new_thread_begins_with_the_quantum_of_a_poller_that_has_ended() {
        let next = Operation::Acquire(ObjectKind::Mutex, ObjectId { address: 8, generation: 0 });
        let mut policy = Fifo::new(900);
        let round = |poller| {
            let enabled = [entry(0, 1, false), Enabled { next, ..entry(poller, 2, false) }];
            assert_eq!(ask(&mut policy, 0, Cause::Blocked, &enabled[1..]), poller);
            let quantum = policy.quantum;
            while ask(&mut policy, poller, Cause::Point, &enabled) == poller {}
            assert_eq!(ask(&mut policy, poller, Cause::Ended, &enabled[..1]), 0);
            (quantum, policy.quantum)
        };
        let rounds: alloc::vec::Vec<(u32, u32)> = (1..10).map(round).collect();
        assert_eq!([rounds[0], rounds[1], rounds[8]], [(900, 900), (400, 900), (86, 900)]);
    }

    #[test]
    fn a_quantum_is_halved_when_the_next_thread_has_little_to_do() {
        let next = Operation::Acquire(ObjectKind::Mutex, ObjectId { address: 8, generation: 0 });
        let enabled = [Enabled { next, ..entry(0, 1, false) }, entry(1, 2, false)];
        let third_quantum = |work: u32| {
            let mut policy = Fifo::new(8000);
            for _ in 0..2 {
                while ask(&mut policy, 0, Cause::Point, &enabled) == 0 {}
                policy.passed(work);
                assert_eq!(ask(&mut policy, 1, Cause::Blocked, &enabled[..1]), 0);
            }
            policy.quantum
        };
        assert_eq!([third_quantum(5), third_quantum(4000)], [8000 * 8 / 38, 8000 * 8 / 10]);
    }

    #[test]
    fn a_quantum_that_ends_at_atomics_shrinks_only_if_the_next_thread_blocks_soon() {
        use deadheat_model::{Access, ByteRange, SiteId, SiteKind};
        let next = Operation::Atomic(Access {
            thread: ThreadId(0),
            site: SiteId { module: 0, index: 0 },
            kind: SiteKind::AtomicUpdate,
            bytes: ByteRange { start: 8, len: 4 },
        });
        let enabled = [Enabled { next, ..entry(0, 1, false) }, entry(1, 2, false)];
        let last_quanta = |work: u32, end: Cause| {
            let mut policy = Fifo::new(8000);
            let turn = |_| {
                while ask(&mut policy, 0, Cause::Point, &enabled) == 0 {}
                policy.passed(work);
                assert_eq!(ask(&mut policy, 1, end, &enabled[..1]), 0);
                policy.quantum
            };
            (0..500).map(turn).collect::<alloc::vec::Vec<u32>>().split_off(490)
        };
        let polling = last_quanta(36, Cause::Blocked);
        assert!(polling[0] < 900 && polling.iter().any(|quantum| *quantum != polling[0]), "{polling:?}");
        let working = [last_quanta(1000, Cause::Blocked), last_quanta(36, Cause::Yield)].concat();
        assert!(working.iter().all(|quantum| *quantum > SHORTEST_COMMON - SHORTEST), "{working:?}");
    }

    #[test]
    fn all_quanta_are_halved_while_they_end_at_atomics() {
        use deadheat_model::{Access, ByteRange, SiteId, SiteKind};
        let update = Operation::Atomic(Access {
            thread: ThreadId(0),
            site: SiteId { module: 0, index: 0 },
            kind: SiteKind::AtomicUpdate,
            bytes: ByteRange { start: 8, len: 4 },
        });
        let hundreds = turns(16_000, update, 6).into_iter().map(|points| points.div_ceil(100));
        assert!(hundreds.take(3).eq([160, 80, 40]));
        assert!((SHORTEST_COMMON - SHORTEST..=SHORTEST_COMMON).contains(&turns(16_000, update, 20)[19]));
    }

    #[test]
    fn continuing_uses_nothing_up() {
        let mut policy = Fifo::new(2);
        assert!((0..5).all(|_| policy.stays(0, &Operation::Continue)));
        assert!(policy.stays(0, &Operation::Yield) && !policy.stays(0, &Operation::Yield));
    }

    #[test]
    fn what_is_passed_unasked_counts_as_what_is_asked() {
        for quantum in [0, 1, 2, 7] {
            for asked in 0..quantum {
                let (mut one, mut other) = (Fifo::new(quantum), Fifo::new(quantum));
                for _ in 0..asked {
                    one.stays(0, &Operation::Yield);
                    other.stays(0, &Operation::Yield);
                }
                let [spare, _] = one.spare();
                assert!((0..spare).all(|_| one.stays(0, &Operation::Yield)));
                other.passed(spare);
                assert!(!one.stays(0, &Operation::Yield) && !other.stays(0, &Operation::Yield));
            }
        }
        assert_eq!(Fifo::new(0).spare(), [u32::MAX; 2]);
    }

    #[test]
    fn lowest_stamp_when_blocked() {
        let enabled = [entry(1, 7, false), entry(2, 5, false), entry(3, 1, true)];
        assert_eq!(ask(&mut Fifo::new(0), 0, Cause::Blocked, &enabled), 2);
    }

    #[test]
    fn a_spinner_loses_the_turn_though_it_is_first() {
        let enabled = [entry(0, 1, false), entry(1, 9, false)];
        assert_eq!(ask(&mut Fifo::new(0), 0, Cause::Spin, &enabled), 1);
    }

    #[test]
    fn time_runs_out_only_when_nothing_else_can_run() {
        let spinner = [entry(0, 9, false), entry(1, 1, true)];
        assert_eq!(ask(&mut Fifo::new(0), 0, Cause::Yield, &spinner), 0);
        let sleepers = [entry(1, 8, true), entry(2, 3, true)];
        assert_eq!(ask(&mut Fifo::new(0), 0, Cause::Blocked, &sleepers), 2);
    }
}
