//! `newest` is the mirror image of [`Fifo`], and deterministic too. A thread that is created or woken runs before the next operation of
//! the thread that has done that, and the newest thread runs whenever the running one waits or ends. Threads that are created in a row
//! therefore begin in reverse order. Threads take turns before each lock and each atomic write, so that their work overlaps as on several cores.

use crate::{Answer, Cause, Fifo, Policy, Question};
use alloc::vec::Vec;
use deadheat_model::{Operation, ThreadId};

/// The questions of a run that look for woken threads. Each needs a list of all threads, and may cost a switch.
const EAGER_QUESTIONS: u32 = 1 << 15;

/// Prefers the threads that [`Fifo`] runs last.
#[derive(Clone, Debug)]
pub struct Newest {
    pub(crate) turns: Fifo,
    /// The threads that could run at the last switch or operation, ascending.
    runnable: Vec<ThreadId>,
    /// The last thread that was woken, until it has taken a lock. It keeps the turn for that one.
    without_lock: Option<ThreadId>,
    questions: u32,
}

impl Newest {
    /// A thread loses the turn to the first in the queue after `quantum` scheduling points in a row; 0: never for that
    /// reason.
    pub fn new(quantum: u32) -> Newest {
        Newest {
            turns: Fifo::new(quantum),
            runnable: Vec::new(),
            without_lock: None,
            questions: 0,
        }
    }

    /// Whether it must be asked before each operation.
    pub(crate) fn is_eager(&self) -> bool {
        self.questions < EAGER_QUESTIONS
    }

    fn preempts_before(&self, next: &Operation) -> bool {
        self.is_eager() && !matches!(next, Operation::Continue | Operation::Create | Operation::Access(_))
    }
}

impl Policy for Newest {
    fn choose(&mut self, q: &Question<'_>) -> Answer {
        let usual = self.turns.choose(q);
        let others = || q.enabled.iter().filter(|e| !e.timeout && e.thread != q.running).map(|e| e.thread);
        let (own, mut woken) = (q.entry(q.running), None);
        if self.is_eager() && (q.cause != Cause::Point || own.is_some_and(|e| self.preempts_before(&e.next))) {
            let takes_lock = |thread| q.entry(thread).is_some_and(|e| matches!(e.next, Operation::Acquire(..)));
            let is_later_lock = takes_lock(q.running) && self.without_lock.take() != Some(q.running);
            let writes = own.is_some_and(|e| matches!(e.next, Operation::Atomic(access) if access.kind.writes()));
            let oldest = || q.oldest(|e| (is_later_lock || writes) && !e.timeout && e.thread != q.running);
            let new = others().filter(|thread| self.runnable.binary_search(thread).is_err()).max();
            self.without_lock = new.filter(|thread| !takes_lock(*thread)).or(self.without_lock);
            woken = new.or_else(oldest);
            self.runnable.clear();
            self.runnable.extend(q.enabled.iter().filter(|e| !e.timeout).map(|e| e.thread));
            self.questions += 1;
        }
        // Who gives way, or used its turns up, makes room for whoever has waited for longest, or some would starve.
        let next = match q.cause {
            Cause::Blocked | Cause::Ended => others().max(),
            _ if own.is_none() => others().max(),
            Cause::Point => woken,
            Cause::Yield | Cause::Spin => None,
        };
        next.map_or(usual, Answer::run)
    }

    #[inline]
    fn stays(&mut self, step: u64, next: &Operation) -> bool {
        !self.preempts_before(next) && self.turns.stays(step, next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Enabled;
    use deadheat_model::ThreadId;

    #[test]
    fn the_newest_follows_who_leaves_and_the_oldest_who_gives_way() {
        let entry = |thread, stamp| Enabled {
            place: 0,
            thread: ThreadId(thread),
            next: Operation::Yield,
            stamp,
            timeout: false,
        };
        let enabled = [entry(1, 7), entry(2, 3), entry(3, 5)];
        let mut policy = Newest::new(3);
        let mut ask = |running, cause| {
            let running = ThreadId(running);
            policy
                .choose(&Question {
                    step: 0,
                    running,
                    cause,
                    enabled: &enabled,
                })
                .run
                .0
        };
        assert_eq!(ask(0, Cause::Blocked), 3);
        assert_eq!(ask(3, Cause::Point), 3);
        assert_eq!(ask(3, Cause::Yield), 2);
        assert_eq!(ask(0, Cause::Ended), 3);
    }

    #[test]
    fn threads_take_turns_before_locks() {
        let object = deadheat_model::ObjectId { address: 8, generation: 0 };
        let entry = |thread: u32| Enabled {
            place: 0,
            thread: ThreadId(thread),
            next: Operation::Acquire(deadheat_model::ObjectKind::Mutex, object),
            stamp: 0,
            timeout: false,
        };
        let (mut policy, mut running) = (Newest::new(0), ThreadId(0));
        let turns = [(); 4].map(|()| {
            let question = Question {
                step: 0,
                running,
                cause: Cause::Point,
                enabled: &[0, 1, 2].map(entry),
            };
            running = policy.choose(&question).run;
            running.0
        });
        assert_eq!(turns, [2, 0, 1, 0]);
    }

    #[test]
    fn a_woken_thread_runs_before_the_next_operation_that_creates_no_thread() {
        let mut policy = Newest::new(0);
        let mut ask = |next, threads: &[u32]| {
            let entry = |thread: &u32| Enabled {
                place: 0,
                thread: ThreadId(*thread),
                next,
                stamp: 0,
                timeout: false,
            };
            let question = Question {
                step: 0,
                running: ThreadId(0),
                cause: Cause::Point,
                enabled: &Vec::from_iter(threads.iter().map(entry)),
            };
            policy.choose(&question).run.0
        };
        assert_eq!(ask(Operation::Create, &[0, 1]), 0);
        assert_eq!(ask(Operation::External, &[0, 1, 2]), 2);
        assert_eq!(ask(Operation::External, &[0, 1]), 0);
        assert_eq!(ask(Operation::External, &[0, 1, 2]), 2);
    }
}
