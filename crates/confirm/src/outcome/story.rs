//! The trace of a minimised execution.

use crate::outcome::Outcome;
use crate::run::Run;
use crate::run::records::StepDetails;
use deadheat_model::ThreadId;
use deadheat_wire::details::SuspendedTask;
use deadheat_wire::plan::Switch;
use deadheat_wire::record::{Step, StepKind};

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

    /// Whether a signal has ended the wait that begins with this step, or with its thread's next one at the same object.
    pub fn is_wait_interrupted(&self, index: usize) -> bool {
        let step = &self.steps[index];
        let mut own = (index..self.steps.len()).filter(|at| self.steps[*at].thread == step.thread);
        let wait = own.find(|at| self.steps[*at].kind == StepKind::Waits);
        wait.is_some_and(|at| self.steps[at].object == step.object && self.details.is_interrupted(at))
    }

    /// When a step takes effect, in half scheduling points. A thread that is preempted before a step makes it when it runs again.
    pub(crate) fn time(&self, step: &Step) -> u64 {
        let mut later = self.switches[self.switches.partition_point(|switch| switch.step < step.step)..].iter();
        match later.next() {
            Some(lost) if lost.preempts && (lost.step, lost.of) == (step.step, step.thread) => {
                let back = later.find(|switch| switch.to == step.thread);
                back.map_or(u64::MAX, |switch| 2 * switch.step + 1)
            }
            _ => 2 * step.step,
        }
    }

    /// Whether both threads of the swap were preempted before its steps, that of the first step earlier.
    pub(crate) fn swaps_pending_steps(&self) -> bool {
        let was_pending = |index: usize| self.time(&self.steps[index]) != 2 * self.steps[index].step;
        (self.swap.as_ref())
            .is_some_and(|swap| swap.first < swap.second && was_pending(swap.first) && was_pending(swap.second))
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
        // A step that was pending since before the first use is made when its thread runs again.
        let until = if between.step < before.step {
            self.time(between).div_ceil(2)
        } else {
            between.step
        };
        let interrupts = |s: &Switch| s.preempts && (before.step..until).contains(&s.step);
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
