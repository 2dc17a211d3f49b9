//! The values, locks and tasks of a process's steps.

use deadheat_wire::details::StepDetail;
use deadheat_wire::record::{Held, Memory};
use std::collections::BTreeMap;

/// What is known about one step.
#[derive(Clone, Debug, Default)]
pub struct StepFacts {
    /// The accessed scalar before the access.
    pub before: Option<u64>,
    /// The scalar after a write.
    pub after: Option<u64>,
    /// The locks that its thread holds.
    pub locks: Vec<Held>,
    /// The start of its task's heap block.
    pub task: Option<u64>,
    /// A signal has ended its wait, and the call has failed with `EINTR`.
    pub is_interrupted: bool,
}

/// What is known about all steps.
#[derive(Clone, Debug, Default)]
pub struct StepDetails {
    /// By the index of the step.
    pub steps: BTreeMap<usize, StepFacts>,
    /// The heap blocks of tasks, in order of their first steps.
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
