//! Builds the proofs of all findings. A run proves what it shows once a fresh process has repeated it with the same schedule.
//!
//! A client or a child process is outside the scheduler's control, and may be faster or slower the next time. If the schedule of such
//! a run differs in its repetition, it is enough that both runs show the same thing.

use crate::outcome::Outcome;
use crate::outcome::story::Story;
use crate::run::{Run, RunError};
use crate::stage::Executor;
use deadheat_model::{Evidence, ThreadId};
use deadheat_wire::plan::Plan;
use deadheat_wire::record::{Held, Stack};

/// An execution that shows a finding, and that has been reproduced.
#[derive(Clone, Debug)]
pub struct Proof {
    /// The way in which the execution shows the finding.
    pub evidence: Evidence,
    /// The plan that produces the execution.
    pub plan: Plan,
    /// The result and the records of the execution.
    pub run: Run,
    schedule_hash: u64,
    /// Whether the repetition had a different schedule, because of another process.
    pub varies: bool,
    /// Which occurrence of the race is proven, counted within the run. Only set if the evidence is `created`: both threads were paused at
    /// the racing accesses.
    pub meeting: Option<u32>,
    /// An execution in which the two accesses of the proven occurrence of the race (`meeting`) have the opposite order.
    pub other: Option<Run>,
    /// The trace of the execution, if it has been minimised.
    pub story: Option<Story>,
    /// The change of locking that has removed the proven race in further runs.
    pub lock_remedy: Option<ProvenLockingFix>,
}

impl Proof {
    /// The hash of the proven execution's schedule.
    pub fn schedule_hash(&self) -> u64 {
        self.schedule_hash
    }

    /// Replaces the execution by a simpler one that shows the same finding, and that has been reproduced too.
    pub fn replace_run(&mut self, simpler: Proof) {
        (self.plan, self.run, self.schedule_hash, self.story) =
            (simpler.plan, simpler.run, simpler.schedule_hash, simpler.story);
        if simpler.meeting.is_some() {
            (self.meeting, self.other) = (simpler.meeting, simpler.other);
        }
    }
}

/// A change of locking that removes a race.
#[derive(Clone, Debug)]
pub struct ProvenLockingFix {
    /// The thread whose access has to change.
    pub thread: ThreadId,
    /// The lock that has to protect the access.
    pub lock: Held,
    /// The stack of the unlock that has to move after the access. `None` if the thread has to take the lock instead.
    pub unlock: Option<Stack>,
    /// Where the other thread took the lock that it holds at its access, if the trace shows that.
    pub acquired_at: Option<Stack>,
}

/// A run and its repetition. One run can prove many races.
#[derive(Debug)]
pub struct OriginalAndRepeatedRun<'a> {
    plan: &'a Plan,
    run: &'a Run,
    schedule_hash: u64,
    /// The second run of the same plan.
    pub again: Run,
    has_other_processes: bool,
}

/// Repeats a run in a fresh process with kernel threads. Returns `None` if the run has no conclusive outcome that could be compared.
pub fn repeat<'a>(
    executor: Executor<'_>,
    plan: &'a Plan,
    run: &'a Run,
) -> Result<Option<OriginalAndRepeatedRun<'a>>, RunError> {
    repeat_run_if_conclusive(executor, plan, run, || executor.repeat(plan))
}

/// Repeats a minimised run and records a trace. No fresh process is needed, because the finding has already been reproduced in one.
pub(crate) fn repeat_traced<'a>(
    executor: Executor<'_>,
    plan: &'a Plan,
    run: &'a Run,
) -> Result<Option<OriginalAndRepeatedRun<'a>>, RunError> {
    let traced = Plan {
        trace: true,
        ..plan.clone()
    };
    repeat_run_if_conclusive(executor, plan, run, || executor.run(&traced))
}

fn repeat_run_if_conclusive<'a>(
    executor: Executor<'_>,
    plan: &'a Plan,
    run: &'a Run,
    again: impl FnOnce() -> Result<Run, RunError>,
) -> Result<Option<OriginalAndRepeatedRun<'a>>, RunError> {
    let Some(hash) = run.records.schedule_hash().filter(|_| !Outcome::of(run).inconclusive()) else {
        return Ok(None);
    };
    Ok(Some(OriginalAndRepeatedRun {
        plan,
        run,
        schedule_hash: hash,
        again: again()?,
        has_other_processes: executor.has_client() || !run.records.children.is_empty(),
    }))
}

impl OriginalAndRepeatedRun<'_> {
    /// The proof of a finding that the first run shows, if the repetition agrees. If another process has changed the repetition, `shows`
    /// decides whether it still shows the finding.
    pub fn proof(&self, evidence: Evidence, shows: impl FnOnce(&Run) -> bool) -> Option<Proof> {
        let has_same_schedule = self.again.records.schedule_hash() == Some(self.schedule_hash);
        let is_same = has_same_schedule && Outcome::of(&self.again).alike(&Outcome::of(self.run));
        (is_same || self.has_other_processes && shows(&self.again)).then(|| Proof {
            evidence,
            plan: self.plan.clone(),
            run: self.run.clone(),
            schedule_hash: self.schedule_hash,
            varies: !is_same,
            meeting: None,
            other: None,
            story: None,
            lock_remedy: None,
        })
    }
}
