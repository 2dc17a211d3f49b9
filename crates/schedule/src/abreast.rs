//! `abreast`: [`Fifo`], but that each thread goes to the end of the queue before the first lock that it takes. So all are past
//! what they test without a lock before any changes it, and the code behind a double-checked flag runs in several threads.
//! Deterministic.

use crate::{Answer, Cause, Fifo, Policy, Question};
use alloc::collections::BTreeSet;
use deadheat_model::{Operation, ThreadId};

/// Lets threads come to their first locks together.
#[derive(Clone, Debug)]
pub struct Abreast {
    pub(crate) turns: Fifo,
    arrived: BTreeSet<ThreadId>,
}

impl Abreast {
    /// With the `quantum` of [`Fifo::new`].
    pub fn new(quantum: u32) -> Abreast {
        Abreast {
            turns: Fifo::new(quantum),
            arrived: BTreeSet::new(),
        }
    }
}

fn takes(next: &Operation) -> bool {
    matches!(next, Operation::Acquire(..))
}

impl Policy for Abreast {
    fn choose(&mut self, q: &Question<'_>) -> Answer {
        let comes = q.cause == Cause::Point && q.entry(q.running).is_some_and(|e| takes(&e.next));
        let cause = if comes && self.arrived.insert(q.running) {
            Cause::Yield
        } else {
            q.cause
        };
        self.turns.choose(&Question { cause, ..*q })
    }

    fn stays(&mut self, step: u64, next: &Operation) -> bool {
        !takes(next) && self.turns.stays(step, next)
    }
}
