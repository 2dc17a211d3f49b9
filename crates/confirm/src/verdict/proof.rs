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

/// An execution that shows a finding, and that has repeated.
#[derive(Clone, Debug)]
pub struct Proof {
    /// How it shows the finding.
    pub evidence: Evidence,
    /// Its plan.
    pub plan: Plan,
    /// The execution.
    pub run: Run,
    hash: u64,
    /// Its repetition had another schedule, because of another process.
    pub varies: bool,
    /// The number of the meeting, if the evidence is `created`.
    pub meeting: Option<u32>,
    /// The execution in which that meeting has the other order.
    pub other: Option<Run>,
    /// Its trace, if it is minimised.
    pub story: Option<Story>,
    /// The use of a lock that has removed its race in further runs.
    pub lock_remedy: Option<LockRemedy>,
}

impl Proof {
    /// The hash of its schedule.
    pub fn hash(&self) -> u64 {
        self.hash
    }

    /// Replaces the execution by a simpler one that shows the same finding, and that has repeated too.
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
    /// The lock.
    pub lock: Held,
    /// The unlock that has to come after the access. None if the thread has to take the lock.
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
    /// The repetition.
    pub again: Run,
    has_other_processes: bool,
}

/// Repeats a run in a fresh process with kernel threads. None if the run has no end that could be compared.
pub fn repeat<'a>(executor: Executor<'_>, plan: &'a Plan, run: &'a Run) -> Result<Option<Repeated<'a>>, RunError> {
    compare(executor, plan, run, || executor.repeat(plan))
}

/// Repeats a minimised run with a trace. The finding has had its repetition in a fresh process already.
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
    /// The proof of something that the first run shows. `shows` is asked about a repetition that another process has changed.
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
