//! Makes every proof. A run proves what it shows once a fresh process has repeated it with the same schedule.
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
    hash: u64,
    /// Whether the repetition had a different schedule, because of another process.
    pub varies: bool,
    /// The number of the race's occurrence at which both threads were paused at the accesses, if the evidence is `created`.
    pub meeting: Option<u32>,
    /// The execution in which the two accesses of the race's occurrence `meeting` have the opposite order.
    pub other: Option<Run>,
    /// The trace of the execution, if it has been minimised.
    pub story: Option<Story>,
    /// The change of locking that has removed the proven race in further runs.
    pub lock_remedy: Option<LockRemedy>,
}

impl Proof {
    /// The hash of the proven execution's schedule.
    pub fn hash(&self) -> u64 {
        self.hash
    }

    /// Replaces the execution by a simpler one that shows the same finding, and that has been reproduced too.
    pub fn replace_run(&mut self, simpler: Proof) {
        (self.plan, self.run, self.hash, self.story) = (simpler.plan, simpler.run, simpler.hash, simpler.story);
        if simpler.meeting.is_some() {
            (self.meeting, self.other) = (simpler.meeting, simpler.other);
        }
    }
}

/// A change of locking that removes a race.
#[derive(Clone, Debug)]
pub struct LockRemedy {
    /// The thread whose access has to change.
    pub thread: ThreadId,
    /// The lock that has to protect the access.
    pub lock: Held,
    /// The stack of the unlock that has to move after the access. `None` if the thread has to take the lock instead.
    pub unlock: Option<Stack>,
    /// Where the other thread took the lock that it holds at its access, if the trace shows that.
    pub taken: Option<Stack>,
}

/// A run and its repetition. One run can prove many races.
#[derive(Debug)]
pub struct Repeated<'a> {
    plan: &'a Plan,
    run: &'a Run,
    hash: u64,
    /// The second run of the same plan.
    pub again: Run,
    has_other_processes: bool,
}

/// Repeats a run in a fresh process with kernel threads. Returns `None` if the run has no conclusive outcome that could be compared.
pub fn repeat<'a>(executor: Executor<'_>, plan: &'a Plan, run: &'a Run) -> Result<Option<Repeated<'a>>, RunError> {
    compare(executor, plan, run, || executor.repeat(plan))
}

/// Repeats a minimised run and records a trace. No fresh process is needed, because the finding has already been reproduced in one.
pub(crate) fn repeat_traced<'a>(
    executor: Executor<'_>,
    plan: &'a Plan,
    run: &'a Run,
) -> Result<Option<Repeated<'a>>, RunError> {
    let traced = Plan {
        trace: true,
        ..plan.clone()
    };
    compare(executor, plan, run, || executor.run(&traced))
}

fn compare<'a>(
    executor: Executor<'_>,
    plan: &'a Plan,
    run: &'a Run,
    again: impl FnOnce() -> Result<Run, RunError>,
) -> Result<Option<Repeated<'a>>, RunError> {
    let Some(hash) = run.records.schedule_hash().filter(|_| !Outcome::of(run).inconclusive()) else {
        return Ok(None);
    };
    Ok(Some(Repeated {
        plan,
        run,
        hash,
        again: again()?,
        has_other_processes: executor.has_client() || !run.records.children.is_empty(),
    }))
}

impl Repeated<'_> {
    /// The proof of a finding that the first run shows, if the repetition agrees. If another process has changed the repetition, `shows`
    /// decides whether it still shows the finding.
    pub fn proof(&self, evidence: Evidence, shows: impl FnOnce(&Run) -> bool) -> Option<Proof> {
        let has_same_schedule = self.again.records.schedule_hash() == Some(self.hash);
        let is_same = has_same_schedule && Outcome::of(&self.again).alike(&Outcome::of(self.run));
        (is_same || self.has_other_processes && shows(&self.again)).then(|| Proof {
            evidence,
            plan: self.plan.clone(),
            run: self.run.clone(),
            hash: self.hash,
            varies: !is_same,
            meeting: None,
            other: None,
            story: None,
            lock_remedy: None,
        })
    }
}
