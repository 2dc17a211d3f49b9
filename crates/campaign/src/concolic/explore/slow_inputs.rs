//! Postpones explored inputs that run much longer than the input that the user gave.
//!
//! The solver and the edits soon reach numbers such as a thread count or a number of rounds, and each such input would take
//! the whole time limit in each of its runs. So a new input first gets a short limit. If it needs more, it waits until nothing
//! else is left, or until slow inputs are due their share of the time.

use super::running::{Traced, TracedRun};
use super::{Explorer, Prune};
use deadheat_confirm::Program;
use deadheat_explore::Next;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// A new input first gets a time limit of this many times the run time of the user's input, and at least [`MIN_SHORT_TIMEOUT`].
const SHORT_TIMEOUT_FACTOR: u32 = 20;
const MIN_SHORT_TIMEOUT: Duration = Duration::from_secs(1);
/// While other inputs are left, slow ones get at most 1/N of the time.
const SLOW_INPUT_TIME_DIVISOR: u32 = 4;

#[derive(Default)]
pub(super) struct SlowInputs {
    /// The short time limit for the first run of a new input, or `None` if all inputs get the full limit.
    pub limit: Option<Duration>,
    /// The postponed inputs, each with the branch flip that it was generated for, if any.
    waiting: VecDeque<(Program, Option<Next>)>,
    spent: Duration,
}

impl SlowInputs {
    pub fn postponed_count(&self) -> usize {
        self.waiting.len()
    }

    /// The branch flips whose inputs are postponed.
    pub fn flips(&self) -> impl Iterator<Item = &Next> {
        self.waiting.iter().filter_map(|(_, flip)| flip.as_ref())
    }
}

impl Explorer<'_> {
    /// The generated inputs that have not been run yet: postponed slow ones and queued argument combinations. Inputs from branch flips are
    /// left out, because the solver search can generate them again.
    pub(super) fn waiting_inputs(&self) -> impl Iterator<Item = &Program> {
        let edited = self.slow.waiting.iter().filter(|(_, flip)| flip.is_none());
        edited.map(|(program, _)| program).chain(&self.editing.combinations.due)
    }

    /// Whether slow inputs may be postponed. A search that is bounded by a count must not depend on the clock, and pruning needs the paths
    /// in their original order.
    pub(super) fn may_postpone(&self) -> bool {
        self.budget.deadline().is_some() && self.how.inputs.is_none() && self.how.prune == Prune::Off
    }

    /// Derives the short time limit for new inputs from the run time of the user's input.
    pub(super) fn set_short_limit(&mut self, given: &Traced) {
        let limit = given
            .iter()
            .flatten()
            .next()
            .map(|run| run.elapsed * SHORT_TIMEOUT_FACTOR);
        let limit = limit.map(|limit| limit.max(MIN_SHORT_TIMEOUT));
        self.slow.limit = limit.filter(|limit| self.may_postpone() && *limit < self.symbolic.limit());
    }

    /// Postpones an input if the short limit has stopped its run, and returns whether it did.
    pub(super) fn postpone(&mut self, program: &Program, traced: &Traced, flip: Option<&Next>) -> bool {
        let is_slow = self.slow.limit.is_some() && matches!(traced, Ok(Some(TracedRun { timed_out: true, .. })));
        if is_slow {
            self.slow.waiting.push_back((program.clone(), flip.cloned()));
        }
        is_slow
    }

    /// Runs one postponed input if no other work is `left` or slow inputs are below their share of the time. Returns whether it did.
    pub(super) fn run_slow_input(&mut self, left: bool) -> bool {
        // One symbolic run and two for detection.
        let cost = self.symbolic.limit() * 3;
        if self.stop() || left && (self.slow.spent + cost) * SLOW_INPUT_TIME_DIVISOR > self.budget.elapsed() {
            return false;
        }
        let Some((program, flip)) = self.slow.waiting.pop_front() else {
            return false;
        };
        let start = Instant::now();
        let traced = self.runner().trace(&program);
        self.runs += 1;
        if flip.is_none() && matches!(traced, Ok(None)) {
            self.slow.waiting.push_front((program, None));
            return false;
        }
        let new = self.add(program, traced, flip);
        self.failures += u64::from(new.is_err());
        self.detect(&Vec::from_iter(new.ok().flatten()));
        self.slow.spent += start.elapsed();
        true
    }
}
