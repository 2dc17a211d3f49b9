//! The trace of a minimised execution.

use crate::outcome::Outcome;
use crate::run::Run;
use crate::run::records::StepDetails;
use deadheat_model::ThreadId;
use deadheat_wire::details::SuspendedTask;
use deadheat_wire::plan::Switch;
use deadheat_wire::record::{Step, StepKind};

/// The trace of a minimised execution, for the process that the finding concerns.
#[derive(Clone, Debug)]
pub struct Story {
    /// The index of the traced process in the run's records.
    pub process: usize,
    /// The events of the process, in order.
    pub steps: Vec<Step>,
    /// The accessed values, held locks and async tasks of the steps.
    pub details: StepDetails,
    /// The async tasks that were suspended when the process got stuck.
    pub suspended: Vec<SuspendedTask>,
    /// Whether the trace is truncated, because the run had more events than are kept.
    pub is_cut: bool,
    /// The thread switches of the process.
    pub switches: Vec<Switch>,
    /// The two events whose reordering makes the finding go away.
    pub swap: Option<Swap>,
    /// The range of steps in which the preemption causes the failure, if it begins at another object than the one that the events of `swap`
    /// use.
    pub window: Option<VulnerableWindow>,
    /// Whether the run also fails if the preemption comes after the second of the two events whose order decides the failure. If so, it is
    /// not enough to make that event atomic with its thread's previous use of the object.
    pub fails_later: bool,
    /// In a stuck run, the threads that make progress if they are woken spuriously. `None` if that was not tried.
    pub ready: Option<Vec<ThreadId>>,
    /// The trace of the run in which the two events of `swap` occur in the opposite order, if that run was traced.
    pub passing: Option<Box<Story>>,
    /// The number of runs that the minimisation took.
    pub runs: u32,
}

impl Story {
    /// Builds the trace of one process from a run that recorded its events. `runs` is the number of runs that the minimisation took.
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

    /// Whether a signal has interrupted the wait that begins with this step, or with its thread's next wait if that is on the same object.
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

    /// Whether the two steps whose order decides the failure were both delayed by a preemption of their threads, and the thread of the
    /// first step was preempted earlier.
    pub(crate) fn swaps_pending_steps(&self) -> bool {
        let was_pending = |index: usize| self.time(&self.steps[index]) != 2 * self.steps[index].step;
        (self.swap.as_ref())
            .is_some_and(|swap| swap.first < swap.second && was_pending(swap.first) && was_pending(swap.second))
    }

    /// Whether the trace shows an atomicity violation: a thread was preempted between two uses of an object, another thread used the object
    /// in between, and the run passes without that interleaving.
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

    /// The number of switches away from a thread that could have continued.
    pub fn preemptions(&self) -> u32 {
        self.switches.iter().filter(|s| s.preempts).count() as u32
    }
}

/// Two events in the order that leads to the finding, and the outcome of the run with the opposite order.
#[derive(Clone, Debug)]
pub struct Swap {
    /// Index of the event that comes first in the finding.
    pub first: usize,
    /// Index of the event that comes second in the finding, or would have come second.
    pub second: usize,
    /// How the run ends if the second event happens before the first.
    pub outcome: Outcome,
}

/// A vulnerable window, as two step indices. The run passes if a thread is preempted before the step `opens`, and fails if it is preempted
/// after that step.
#[derive(Clone, Copy, Debug)]
pub struct VulnerableWindow {
    /// The index of the preempted thread's step that opens the window.
    pub opens: usize,
    /// The index of the other thread's next step that uses the same object as the step `opens`.
    pub observes: usize,
}

pub(crate) fn at_one_object(a: &Step, b: &Step) -> bool {
    match (&a.access, &b.access) {
        (Some(x), Some(y)) => x.bytes.overlaps(y.bytes),
        _ => a.object.is_some() && a.object == b.object,
    }
}
