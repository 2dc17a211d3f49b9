//! `newest`: [`Fifo`], but that the newest thread runs whenever the running one waits or ends. So threads do their work in
//! the reverse of the order in which they were created, where nothing else orders them: what `fifo` lets come last comes
//! first. Deterministic.

use crate::{Answer, Cause, Fifo, Policy, Question};
use deadheat_model::Operation;

/// Runs a thread for as long as it can, then the newest.
#[derive(Clone, Debug)]
pub struct Newest {
    pub(crate) turns: Fifo,
}

impl Newest {
    /// A thread loses the turn to the first in the queue after `quantum` scheduling points in a row; 0: never for that
    /// reason.
    pub fn new(quantum: u32) -> Newest {
        Newest {
            turns: Fifo::new(quantum),
        }
    }
}

impl Policy for Newest {
    fn choose(&mut self, q: &Question<'_>) -> Answer {
        let usual = self.turns.choose(q);
        // Who gives way, or used its turns up, makes room for whoever has waited for longest, or some would starve.
        let leaves = matches!(q.cause, Cause::Blocked | Cause::Ended) || q.entry(q.running).is_none();
        let others = q.enabled.iter().filter(|e| !e.timeout && e.thread != q.running);
        let newest = others.map(|e| e.thread).max().filter(|_| leaves);
        newest.map_or(usual, Answer::run)
    }

    #[inline]
    fn stays(&mut self, step: u64, next: &Operation) -> bool {
        self.turns.stays(step, next)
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
}
