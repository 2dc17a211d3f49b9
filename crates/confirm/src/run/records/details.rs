//! The accessed values, held locks and async tasks of the steps in a process's trace.

use deadheat_wire::details::StepDetail;
use deadheat_wire::record::{Held, Memory};
use std::collections::BTreeMap;

/// The recorded details of one step of a trace.
#[derive(Clone, Debug, Default)]
pub struct StepFacts {
    /// The value of the accessed scalar before the access.
    pub before: Option<u64>,
    /// The value of the accessed scalar after a write.
    pub after: Option<u64>,
    /// The locks that the step's thread holds.
    pub locks: Vec<Held>,
    /// The start address of the heap block of the async task that made the step.
    pub task: Option<u64>,
    /// Whether a signal has interrupted the step's wait, so that the call failed with `EINTR`.
    pub is_interrupted: bool,
}

/// The recorded details of all steps of a process's trace.
#[derive(Clone, Debug, Default)]
pub struct StepDetails {
    /// The details of each step, by the index of the step.
    pub steps: BTreeMap<usize, StepFacts>,
    /// The heap blocks of async tasks, in the order of the tasks' first steps.
    pub tasks: Vec<Memory>,
}

impl StepDetails {
    /// Whether a signal has made the call of this step fail.
    pub fn is_interrupted(&self, step: usize) -> bool {
        self.steps.get(&step).is_some_and(|facts| facts.is_interrupted)
    }

    pub(super) fn add(&mut self, details: Vec<(u32, StepDetail)>) {
        for (index, detail) in details {
            let facts = self.steps.entry(index as usize).or_default();
            match detail {
                StepDetail::Before(value) => facts.before = Some(value),
                StepDetail::After(value) => facts.after = Some(value),
                StepDetail::Holds(locks) => facts.locks = locks,
                StepDetail::Task(start) => facts.task = Some(start),
                StepDetail::Interrupted => facts.is_interrupted = true,
            }
        }
    }
}
