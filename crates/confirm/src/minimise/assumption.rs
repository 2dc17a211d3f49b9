//! Distinguishes a test's timing assumption from a bug that needs a long stall of a thread.
//!
//! A timing assumption says that some work is done by some time, so the test fails if a thread stalls anywhere before that work. A bug has
//! a vulnerable window (a gap): the program tolerates the same stall a little earlier.
//!
//! The earlier stall is tried only if the failed check follows the end of both threads, or if all threads were stuck until a long timeout.
//! Otherwise, and whenever in doubt, a failure counts as a timing assumption, since a false finding is worse than one assumption too many.

use super::{Minimiser, Showing};
use crate::baseline::Baseline;
use crate::outcome::bad_end::BadEnd;
use crate::outcome::stall::{has_long_stall, is_stalled_failure};
use crate::outcome::story::{Story, at_one_object};
use crate::outcome::{Outcome, failed_checks};
use crate::run::plans::with;
use crate::run::{Run, RunError};
use crate::verdict::proof::Proof;
use deadheat_model::{SiteKind, ThreadId};
use deadheat_wire::plan::{Deviation, Plan, Policy, Switch};
use deadheat_wire::record::{Step, StepKind};

/// A run whose threads are all idle for this many nanoseconds longer than under the default schedule was stuck until a timeout expired.
const STUCK_IDLE_THRESHOLD_NS: u64 = 2_000_000_000;
/// The maximum number of preemptions that are moved to test a minimised run. With more, the failure counts as a timing assumption.
const MAX_PREEMPTIONS_TO_MOVE: usize = 3;

/// Parts of the names of exceptions that the C++ standard library throws, and that a test's own checks do not throw.
const STD_EXCEPTION_NAME_PARTS: [&str; 5] = [
    "::bad_",
    "::out_of_range",
    "::length_error",
    "::future_error",
    "::system_error",
];

/// The virtual time, in nanoseconds, during which no thread of a run was runnable.
fn all_threads_idle_ns(run: &Run) -> u64 {
    let ended = run.records.ended.as_ref();
    ended.map_or(0, |ended| ended.virtual_ns.saturating_sub(ended.hurried_ns))
}

/// Whether the run died of an exception that the C++ standard library threw on misuse, which counts as a crash rather than a failed check.
/// A thread that has slept or timed out is exempt, since a test may check its results with `at` or `value`.
fn dies_of_library_exception(proof: &Proof, story: &Story) -> bool {
    let thrower = proof.run.records.worst_end().and_then(|ended| ended.at.as_ref());
    let has_slept = |thread: ThreadId| {
        let sleeps = |step: &Step| step.thread == thread && step.kind == StepKind::Waits && step.object.is_none();
        story.steps.iter().any(sleeps)
            || story
                .switches
                .iter()
                .any(|switch| switch.timeout && switch.to == thread)
    };
    let is_misuse = |message: &str| STD_EXCEPTION_NAME_PARTS.iter().any(|name| message.contains(name));
    matches!(Outcome::of(&proof.run), Outcome::UncaughtException(message) if is_misuse(&message))
        && thrower.is_some_and(|(thread, _)| !has_slept(*thread))
}

impl Minimiser<'_> {
    /// Whether the failure in a minimised proof is caused by a timing assumption of the test, rather than by a bug.
    pub fn is_timing_assumption(&self, proof: &Proof, baseline: &Baseline) -> Result<bool, RunError> {
        if !is_stalled_failure(&proof.run) {
            return Ok(false);
        }
        let (Some(story), Policy::Deviations { switches }) = (&proof.story, &proof.plan.policy) else {
            return Ok(true);
        };
        if (0..story.steps.len()).any(|step| story.details.is_interrupted(step))
            && !self.has_eintr_in_default_run(baseline)?
            || dies_of_library_exception(proof, story)
        {
            return Ok(false);
        }
        let was_stuck = all_threads_idle_ns(&proof.run)
            >= all_threads_idle_ns(&baseline.run).saturating_add(STUCK_IDLE_THRESHOLD_NS);
        let preemptions = Vec::from_iter(story.switches.iter().filter(|switch| switch.preempts));
        if preemptions.len() > MAX_PREEMPTIONS_TO_MOVE
            || !was_stuck && !self.did_check_fail_after_threads_finish(proof, story, baseline)?
        {
            return Ok(true);
        }
        let mut has_gap = false;
        for preemption in preemptions {
            match self.passes_with_earlier_preemption(proof, (story, switches), preemption)? {
                Some(true) => has_gap = true,
                Some(false) => return Ok(true),
                None => {}
            }
        }
        Ok(!has_gap)
    }

    /// Whether signals interrupt calls under the default schedule too, which shows that the program copes with interrupted calls.
    fn has_eintr_in_default_run(&self, baseline: &Baseline) -> Result<bool, RunError> {
        let traced = Plan {
            trace: true,
            ..baseline.fifo_plan.clone()
        };
        let processes = self.executor.run(&traced)?.records.processes;
        Ok((processes.iter().flat_map(|process| process.details.steps.values())).any(|facts| facts.is_interrupted))
    }

    /// Whether another thread ran between one thread's two uses of an object, and the failed check came after both threads finished their
    /// work.
    fn did_check_fail_after_threads_finish(
        &self,
        proof: &Proof,
        story: &Story,
        baseline: &Baseline,
    ) -> Result<bool, RunError> {
        let Some(swap) = story.swap.as_ref().filter(|_| story.is_unserialisable()) else {
            return Ok(false);
        };
        let (between, again) = (&story.steps[swap.first], &story.steps[swap.second]);
        let only_reads = |step: &Step| step.access.is_some_and(|access| !access.kind.writes());
        let stores = |step: &Step| step.access.is_some_and(|access| access.kind == SiteKind::AtomicStore);
        let own = |step: &&Step| step.thread == again.thread && at_one_object(step, again);
        // No later check could see an update that is overwritten, so its time does not matter.
        let has_read = story.steps[..swap.second].iter().rfind(own).is_some_and(only_reads);
        if has_read && between.access.is_some_and(|access| access.kind.writes()) && stores(again) {
            return Ok(true);
        }
        let ended = proof.run.records.worst_end().and_then(|ended| ended.at.as_ref());
        let last = (story.steps.last().filter(|step| step.kind != StepKind::Ends)).map(|step| step.thread);
        let checker = ended.map(|(thread, _)| *thread).or(last).unwrap_or(ThreadId::MAIN);
        // The test's own thread may keep what it has read after a sleep, and check that later.
        let mut during = story.steps[swap.first..]
            .iter()
            .filter(|step| step.thread == checker && at_one_object(step, between));
        if between.thread == checker && only_reads(between) && during.all(only_reads) {
            return Ok(false);
        }
        let end_of = |thread: ThreadId| {
            story
                .steps
                .iter()
                .find(|step| step.thread == thread && step.kind == StepKind::Ends)
        };
        let workers = [between.thread, again.thread]
            .into_iter()
            .filter(|thread| *thread != checker);
        let Some(ends) = workers.map(end_of).collect::<Option<Vec<_>>>() else {
            return Ok(false);
        };
        let usual = failed_checks::failure_lines(&baseline.run).len();
        if failed_checks::failure_lines(&proof.run).len() <= usual {
            return Ok(true);
        }
        // A test framework goes on after a failed check, so its message tells when that was.
        let created = story.steps.iter().find(|step| step.kind == StepKind::Creates);
        let last_end = ends.iter().map(|step| step.step).max().unwrap_or(0);
        // A traced run flushes its output at the bound.
        let mut plan = Plan {
            trace: true,
            ..proof.plan.clone()
        };
        plan.extension.second.max_steps = last_end.saturating_sub(created.map_or(0, |step| step.step)).max(1);
        let until_ends = self.executor.run(&plan)?;
        Ok(failed_checks::failure_lines(&until_ends).len() <= usual)
    }

    /// Moves a preemption back to the earliest point since its thread last waited at which the thread is still delayed for long (stalls),
    /// and returns whether that run passes. Returns `None` if there is no such point.
    fn passes_with_earlier_preemption(
        &self,
        proof: &Proof,
        (story, deviations): (&Story, &[Deviation]),
        preemption: &Switch,
    ) -> Result<Option<bool>, RunError> {
        let is_it = |own: &Deviation| {
            (own.process, own.of, own.point, own.waits) == (preemption.process, preemption.of, preemption.point, false)
        };
        let Some(at) = deviations.iter().position(is_it) else {
            return Ok(None);
        };
        let earlier = story
            .switches
            .iter()
            .filter(|switch| switch.of == preemption.of && switch.step < preemption.step);
        let (mut low, mut high) = (
            earlier.map(|switch| switch.point + 1).max().unwrap_or(1),
            preemption.point,
        );
        let (failure, mut moved, mut passes) = (Showing::Ends(BadEnd::of(&proof.run)), deviations.to_vec(), None);
        // The stall needs a thread that sleeps, and that may have begun to sleep only because of this one.
        let mut point = low;
        while low < high && !(self.stop)() {
            moved[at].point = point;
            let run = self.executor.run(&with(&proof.plan, &moved))?;
            if has_long_stall(&run) || failure.by(&run) {
                (passes, high) = (Some(Outcome::of(&run) == Outcome::Exit(0)), point);
            } else {
                low = point + 1;
            }
            point = low.midpoint(high);
        }
        Ok(passes)
    }
}
