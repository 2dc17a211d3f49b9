//! An execution that shows a finding, with its trace if it was minimised.

use crate::outcome::Outcome;
use crate::run::Run;
use crate::run::records::StepDetails;
use deadheat_model::{Evidence, ThreadId};
use deadheat_wire::details::SuspendedTask;
use deadheat_wire::plan::{Plan, Switch};
use deadheat_wire::record::{Held, Stack, Step, StepKind};

/// An execution that shows something, repeated once with the same schedule hash, unless another process [varies](Shown::varies) it.
#[derive(Clone, Debug)]
pub struct Shown {
    /// On what ground.
    pub evidence: Evidence,
    /// Its plan.
    pub plan: Plan,
    /// The execution.
    pub run: Run,
    /// Hash of its schedule.
    pub hash: u64,
    /// Its repetition had another schedule, since the speed of a client or a child process differs. Both showed the finding.
    pub varies: bool,
    /// Number of the meeting (for `created`).
    pub meeting: Option<u32>,
    /// The execution with that meeting resolved the other way.
    pub other: Option<Run>,
    /// What happens in it, if it is minimised.
    pub story: Option<Story>,
    /// The use of a lock that has removed its race in further runs.
    pub lock_remedy: Option<LockRemedy>,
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

impl Shown {
    /// An execution that has repeated with this hash, and is not explained yet.
    pub fn new(evidence: Evidence, plan: Plan, run: Run, hash: u64) -> Shown {
        Shown {
            evidence,
            plan,
            run,
            hash,
            varies: false,
            meeting: None,
            other: None,
            story: None,
            lock_remedy: None,
        }
    }
}

/// What happens in a minimised execution, in the process that it is about.
#[derive(Clone, Debug)]
pub struct Story {
    /// Index of the process.
    pub process: usize,
    /// Its events in order.
    pub steps: Vec<Step>,
    /// Their values, locks and tasks.
    pub details: StepDetails,
    /// The tasks that were suspended when it got stuck.
    pub suspended: Vec<SuspendedTask>,
    /// Whether the run had more events than are kept.
    pub is_cut: bool,
    /// Its switches.
    pub switches: Vec<Switch>,
    /// The two events whose swap makes the finding go away.
    pub swap: Option<Swap>,
    /// Where the window of the preemption opens, if that is at another object.
    pub window: Option<Window>,
    /// The run also fails if the preemption comes after the swap's second event, so joining that with its thread's previous use
    /// of the object is not enough.
    pub fails_later: bool,
    /// In a run that is stuck, the threads that go on if they wake up spuriously. None if that was not tried.
    pub ready: Option<Vec<ThreadId>>,
    /// The run in which they are swapped, if it was traced.
    pub passing: Option<Box<Story>>,
    /// Runs that the minimisation took.
    pub runs: u32,
}

impl Story {
    /// What happens in a process of a run that told its events.
    pub(crate) fn of(run: &Run, process: usize, runs: u32) -> Story {
        let records = &run.records;
        Story {
            process,
            steps: records
                .processes
                .get(process)
                .map(|p| p.steps.clone())
                .unwrap_or_default(),
            details: records
                .processes
                .get(process)
                .map(|p| p.details.clone())
                .unwrap_or_default(),
            suspended: Vec::from_iter(
                records
                    .suspended
                    .iter()
                    .filter(|of| of.process == process)
                    .map(|of| of.record.clone()),
            ),
            fails_later: false,
            is_cut: records
                .processes
                .get(process)
                .is_some_and(|p| p.steps.len() as u64 >= deadheat_wire::details::MAX_STEPS),
            switches: records.switches_of(records.name(process)).copied().collect(),
            swap: None,
            window: None,
            ready: None,
            passing: None,
            runs,
        }
    }

    /// Whether a thread used an object, was interrupted before it used it again, another thread used it in between, and
    /// without that the run ends well: the two uses were to be one (an atomicity violation, shown as created).
    pub fn is_unserialisable(&self) -> bool {
        let Some(swap) = &self.swap else { return false };
        let (between, again) = (&self.steps[swap.first], &self.steps[swap.second]);
        let takes = matches!(again.kind, StepKind::Takes | StepKind::Accesses);
        let own = |s: &&Step| s.thread == again.thread && at_one_object(s, again);
        let Some(before) = self.steps[..swap.second].iter().rfind(own) else {
            return false;
        };
        let interrupts = |s: &Switch| s.preempts && (before.step..between.step).contains(&s.step);
        takes && at_one_object(between, again) && self.switches.iter().any(interrupts)
    }

    /// Switches by which a thread lost the turn that could have gone on.
    pub fn preemptions(&self) -> u32 {
        self.switches.iter().filter(|s| s.preempts).count() as u32
    }
}

/// Two events in the order of the finding, and what comes of it the other way round.
#[derive(Clone, Debug)]
pub struct Swap {
    /// Index of the event that comes first in the finding.
    pub first: usize,
    /// Index of the one that comes second, or would come.
    pub second: usize,
    /// How the run ends if the second comes first.
    pub outcome: Outcome,
}

/// Two steps by their indices: the run passes if a thread is preempted before the first, and fails if it is preempted after it.
#[derive(Clone, Copy, Debug)]
pub struct Window {
    /// The preempted thread's step.
    pub opens: usize,
    /// The other thread's next step at the same object.
    pub observes: usize,
}

pub(crate) fn at_one_object(a: &Step, b: &Step) -> bool {
    match (&a.access, &b.access) {
        (Some(x), Some(y)) => x.bytes.overlaps(y.bytes),
        _ => a.object.is_some() && a.object == b.object,
    }
}
