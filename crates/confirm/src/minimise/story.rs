//! What happens in a minimised execution, and the two events whose swap makes its finding go away.

use super::{Minimal, deviations};
use crate::outcome::Outcome;
use crate::stage::Run;
use deadheat_model::ThreadId;
use deadheat_wire::plan::{Deviation, Switch};
use deadheat_wire::record::{Meeting, Step, StepKind};

/// What happens in a minimised execution, in the process that it is about.
#[derive(Clone, Debug)]
pub struct Story {
    /// Index of the process.
    pub process: usize,
    /// Its events in order.
    pub steps: Vec<Step>,
    /// Its switches.
    pub switches: Vec<Switch>,
    /// The two events whose swap makes the finding go away.
    pub swap: Option<Swap>,
    /// Runs that the minimisation took.
    pub runs: u32,
}

impl Story {
    /// What happens in a process of a run that told its events.
    pub(super) fn of(run: &Run, process: usize, runs: u32) -> Story {
        let records = &run.records;
        Story {
            process,
            steps: records
                .processes
                .get(process)
                .map(|p| p.steps.clone())
                .unwrap_or_default(),
            switches: records.switches_of(records.name(process)).copied().collect(),
            swap: None,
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

/// The two events whose order in `averting`, a minimised run that ends well, keeps it from ending as `failing` does, in
/// the order that they have there.
pub fn averted(failing: &Story, averting: &Minimal) -> Option<Swap> {
    let story = &averting.story;
    let swap = story.swap.as_ref()?;
    let same = |a: &Step, b: &Step| {
        let site = |s: &Step| s.access.map(|access| access.site);
        (a.thread, a.kind, a.object, site(a)) == (b.thread, b.kind, b.object, site(b))
    };
    // The same event is the one that comes as often before.
    let there = |at: usize| {
        let event = &story.steps[at];
        let times = story.steps[..at].iter().filter(|s| same(s, event)).count();
        let mut all = failing.steps.iter().enumerate().filter(|(_, s)| same(s, event));
        all.nth(times).map(|(n, _)| n)
    };
    let (first, second) = (there(swap.second)?, there(swap.first)?);
    let outcome = Outcome::of(&averting.run);
    (first < second).then_some(Swap { first, second, outcome })
}

/// The two accesses of a meeting.
pub(super) fn of_meeting(steps: &[Step], meeting: &Meeting, outcome: Outcome) -> Option<Swap> {
    let (a, p) = (&meeting.arriving.access, &meeting.postponed.access);
    let last = |thread: ThreadId| {
        let at = |s: &Step| s.thread == thread && s.step <= meeting.step && s.access.is_some();
        steps.iter().rposition(at)
    };
    let (arriving, postponed) = (last(a.thread)?, last(p.thread)?);
    let (first, second) = if meeting.arriving_first {
        (arriving, postponed)
    } else {
        (postponed, arriving)
    };
    Some(Swap { first, second, outcome })
}

/// What the thread that lost the turn was about to do, and what another did first.
pub(super) fn of_switch(story: &Story, needed: &Deviation, outcome: Outcome) -> Option<Swap> {
    let turns: Vec<Deviation> = deviations(&story.switches);
    // The turn may have gone to another thread than the one that is named.
    let at_point = |d: &Deviation| (d.process, d.of, d.point, d.waits);
    let at = turns.iter().position(|d| at_point(d) == at_point(needed))?;
    let step = story.switches[at].step;
    // Where the turn was lost behind an operation, what the thread was about to do comes later.
    let own = |s: &Step| s.thread == needed.of;
    let there = story.steps.iter().position(|s| own(s) && s.step == step);
    let later_own = || story.steps.iter().position(|s| own(s) && s.step > step);
    let second = match there.or_else(later_own) {
        Some(at) => at,
        None => story.steps.iter().rposition(own)?,
    };
    let pending = &story.steps[second];
    let later = || {
        story
            .steps
            .iter()
            .enumerate()
            .filter(|(_, s)| s.step > step && s.thread != needed.of)
    };
    let first = later()
        .find(|(_, s)| at_one_object(s, pending))
        .or_else(|| later().next())?
        .0;
    Some(Swap { first, second, outcome })
}

fn at_one_object(a: &Step, b: &Step) -> bool {
    match (&a.access, &b.access) {
        (Some(x), Some(y)) => x.bytes.overlaps(y.bytes),
        _ => a.object.is_some() && a.object == b.object,
    }
}
