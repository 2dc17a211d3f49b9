//! Minimisation: the fewest switches that still show a finding, and the two events whose swap makes it go away.
//!
//! Delta debugging (Zeller and Hildebrandt, TSE 2002) over the switches of the recorded run, each named by the thread
//! that loses the turn and its own count of points, so that the others keep their meaning when one is left out (policy
//! `deviations`); in between the schedule is ordinary. First the decisive ones are looked for: mostly there are few, and of
//! thousands of switches those take a dozen runs each. Then removals are tried, in halves, quarters and so on: what
//! stays is needed, each switch by itself, unless the bound of runs was reached; then each of these alone, to any of
//! their threads. Each attempt is a run, as bounded by
//! the caller. The result counts only if it repeats with the same schedule hash.
//!
//! A switch by which a thread that could go on loses the turn is a preemption; the others choose who goes on where one
//! waits.

mod assumption;
mod attempts;
mod stall;
mod story;
mod waiters;
mod window;

pub use crate::outcome::story::{Story, Swap};
pub use crate::run::plans::walk;
pub use story::averted;

use crate::outcome::Outcome;
use crate::outcome::bad_end::BadEnd;
use crate::outcome::stall::is_stalled_failure;
use crate::run::plans::{deviations, with};
use crate::run::{Run, RunError};
use crate::stage::Executor;
use crate::verdict::candidate::{meetings, unordered};
use crate::verdict::cause;
use crate::verdict::deadlock::is_at;
use crate::verdict::hang;
use crate::verdict::judge::with_torn;
use crate::verdict::orders;
use crate::verdict::proof::{Proof, repeat_traced};
use attempts::{Attempts, targets};
use deadheat_model::{Evidence, Harm};
use deadheat_wire::plan::{CyclePlace, Deviation, Plan, Switch, Targets};
use deadheat_wire::record::{Meeting, Step};
use story::{of_meeting, of_switch};

/// Threads to which a switch is tried instead.
const THREADS: usize = 4;

/// Long interruptions that are tried alone.
const LONGEST: usize = 24;
/// Beginnings that are tried with a last switch that goes elsewhere.
const SHORTCUTS: usize = 4;
/// Decisive switches that are looked for one by one, before parts of all are left out.
const DECISIVE: usize = 8;

/// Switches that are left out, one per run, to find one that the failure needs.
const MAX_LEFT_OUT: usize = 64;

/// What a run must show.
#[derive(Clone, Debug)]
pub enum Showing {
    /// It ends like this.
    Ends(BadEnd),
    /// It ends in the deadlock of these places.
    Cycle(Vec<CyclePlace>),
    /// The pair meets.
    Meets(Targets),
    /// The pair meets, and the run ends like this.
    MeetsAndEnds(Targets, BadEnd),
    /// The pair's accesses are made in no order.
    Unordered(Targets),
}

impl Showing {
    /// Whether a run shows it.
    pub fn by(&self, run: &Run) -> bool {
        let outcome = Outcome::of(run);
        let meets = |pair: &Targets| meetings(pair, run).next().is_some();
        match self {
            Showing::Ends(end) => BadEnd::of(run).same(end) && !crate::outcome::long_timeout::may_be_polling(run),
            Showing::Cycle(places) => {
                let deadlock = run.records.deadlock.as_ref();
                outcome == Outcome::Deadlock && deadlock.is_some_and(|d| is_at(places, d))
            }
            Showing::Meets(pair) => meets(pair) && !outcome.inconclusive(),
            Showing::MeetsAndEnds(pair, end) => meets(pair) && BadEnd::of(run).same(end),
            Showing::Unordered(pair) => unordered(pair, run).is_some() && !outcome.inconclusive(),
        }
    }
}

impl Showing {
    /// Index of the process in which a run shows it.
    fn process(&self, run: &Run) -> usize {
        let records = &run.records;
        let process = match self {
            Showing::Ends(_) => records.worst_end().map(|e| e.process),
            Showing::Cycle(_) => records.deadlock.as_ref().map(|d| d.process),
            Showing::Meets(pair) | Showing::MeetsAndEnds(pair, _) => meetings(pair, run).next().map(|m| m.process),
            Showing::Unordered(pair) => unordered(pair, run).map(|u| u.process),
        };
        process.unwrap_or(0)
    }
}

/// Leaves only these switches, if they still show it.
fn retain(
    attempts: &mut Attempts<'_>,
    switches: &mut Vec<Switch>,
    keeps: impl Fn(&Switch) -> bool,
) -> Result<(), RunError> {
    let fewer: Vec<Switch> = switches.iter().filter(|s| keeps(s)).copied().collect();
    if fewer.len() < switches.len() && attempts.run(&deviations(&fewer))?.is_some() {
        *switches = fewer;
    }
    Ok(())
}

/// A minimised execution and its story.
#[derive(Clone, Debug)]
pub struct Minimal {
    /// The execution. Its meeting is set if it shows a pair.
    pub proof: Proof,
    /// Its events.
    pub story: Story,
}

impl From<Minimal> for Proof {
    fn from(Minimal { mut proof, story }: Minimal) -> Proof {
        proof.story = Some(story);
        proof
    }
}

/// Minimises runs of one program.
#[derive(Clone, Copy)]
pub struct Minimiser<'a> {
    /// Starts runs.
    pub executor: Executor<'a>,
    /// Most runs for one finding.
    pub runs: u32,
    /// Says when to stop.
    pub stop: &'a (dyn Fn() -> bool + Sync),
    /// Whether the run that is minimised passes, so that a run that is stuck can be its contrast.
    pub averts: bool,
    /// What harms.
    pub harm: &'a (dyn Fn(&Outcome) -> Option<Harm> + Sync),
    /// Whether a step of a run's process only serves to run the code under test.
    pub is_harness: &'a (dyn Fn(&Run, usize, &Step) -> bool + Sync),
}

impl Minimiser<'_> {
    /// The fewest switches of `run` that still show it; none if the run does not show it in this form.
    pub fn minimise(&self, plan: &Plan, run: &Run, showing: &Showing) -> Result<Option<Minimal>, RunError> {
        let mut attempts = Attempts::new(self.executor, plan, showing, self.runs);
        attempts.avoids_stalls = matches!(showing, Showing::Ends(_)) && !is_stalled_failure(run);
        let mut switches = run.records.switches.to_vec();
        if attempts.run(&deviations(&switches))?.is_none() {
            return Ok(None);
        }
        if attempts.run(&[])?.is_some() {
            switches.clear();
        }
        // Mostly other processes have no part in it, and a meeting needs nothing of what comes after it.
        let own = run.records.name(showing.process(run));
        retain(&mut attempts, &mut switches, |s| s.process == own)?;
        if let Showing::Meets(pair) = showing
            && let Some(met) = meetings(pair, run).next()
        {
            retain(&mut attempts, &mut switches, |s| s.process != own || s.step <= met.step)?;
        }
        let mut kept = deviations(&switches);
        self.longest(&mut attempts, &switches, &mut kept)?;
        self.decisive(&mut attempts, &mut kept)?;
        let mut size = kept.len().div_ceil(2);
        while size > 0 && !(self.stop)() {
            let before = kept.len();
            // From the end: what follows the decisive switch is rarely needed.
            let mut end = kept.len();
            while end > 0 && attempts.longer() && !(self.stop)() {
                let start = end.saturating_sub(size);
                let fewer = [&kept[..start], &kept[end..]].concat();
                if attempts.run(&fewer)?.is_some() {
                    kept = fewer;
                }
                end = start;
            }
            size = match size {
                1 if kept.len() < before && attempts.left > 0 => 1,
                size => size.min(kept.len().max(1)) / 2,
            };
        }
        self.shortcut(&mut attempts, &mut kept)?;
        if kept.len() > 1
            && let Some(one) = self.single(&mut attempts, run, &kept)?
        {
            kept = vec![one];
        }
        while self.detour(&mut attempts, &mut kept)? {}
        let is_stuck = matches!(showing, Showing::Ends(_)) && Outcome::of(run) == Outcome::Deadlock;
        if (self.averts || is_stuck) && let [only] = &mut kept[..] {
            self.postpone(&mut attempts, only)?;
        }
        let minimal = self.told(&mut attempts, &kept)?;
        if let Some(failing) = minimal.as_ref().filter(|minimal| minimal.proof.meeting.is_none())
            && self.leave_harness(&mut attempts, &mut kept, failing)?
        {
            return Ok(self.told(&mut attempts, &kept)?.or(minimal));
        }
        Ok(minimal)
    }

    /// Moves a preemption that averts a failure, or leaves all threads waiting, to the last point at which it still does. An earlier one only delays its thread, at
    /// an operation that has no part in the failure.
    fn postpone(&self, attempts: &mut Attempts<'_>, preemption: &mut Deviation) -> Result<(), RunError> {
        let (mut distance, mut grows) = (u64::from(!preemption.waits), true);
        while distance > 0 && attempts.longer() && !(self.stop)() {
            let later = Deviation {
                point: preemption.point + distance,
                ..*preemption
            };
            let suffices = attempts.run(&[later])?.is_some();
            if suffices {
                *preemption = later;
            }
            grows &= suffices;
            distance = if grows { 2 * distance } else { distance / 2 };
        }
        Ok(())
    }

    /// Of few switches, leaves out two that only make up for each other, or joins two in a row; whether there were such.
    fn detour(&self, attempts: &mut Attempts<'_>, kept: &mut Vec<Deviation>) -> Result<bool, RunError> {
        let all = kept.clone();
        if !(3..=DECISIVE).contains(&all.len()) {
            return Ok(false);
        }
        let pairs = (1..all.len()).flat_map(|b| (0..b).rev().map(move |a| (a, b)));
        let without = pairs.map(|(a, b)| [&all[..a], &all[a + 1..b], &all[b + 1..]].concat());
        let joined = (1..all.len()).map(|b| {
            [
                &all[..b - 1],
                &[Deviation {
                    to: all[b].to,
                    ..all[b - 1]
                }],
                &all[b + 1..],
            ]
            .concat()
        });
        for fewer in joined.chain(without) {
            if !attempts.longer() || (self.stop)() {
                break;
            }
            if attempts.run(&fewer)?.is_some() {
                *kept = fewer;
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Of many switches, the one that does alone, if it is among those after which a thread did not run for longest: a
    /// random walk interrupts a thread for a moment, directed runs hold it back for as long as it takes.
    fn longest(
        &self,
        attempts: &mut Attempts<'_>,
        switches: &[Switch],
        kept: &mut Vec<Deviation>,
    ) -> Result<(), RunError> {
        let ranked = attempts::by_length(switches);
        for one in ranked.into_iter().take(LONGEST.min(kept.len() / 2)) {
            if !attempts.longer() || (self.stop)() {
                break;
            }
            if attempts.run(&kept[one..=one])?.is_some() {
                *kept = vec![kept[one]];
                break;
            }
        }
        Ok(())
    }

    /// Of many switches, the shortest beginning that does, by halving: its last one is decisive, as what comes later is
    /// ordinary. Then, with that one, the shortest beginning of the rest, and so on.
    fn decisive(&self, attempts: &mut Attempts<'_>, kept: &mut Vec<Deviation>) -> Result<(), RunError> {
        let mut decisive: Vec<Deviation> = Vec::new();
        let mut rest = kept.len();
        while rest > 0 && decisive.len() < DECISIVE && attempts.longer() && !(self.stop)() {
            let mut too_few = 0;
            while rest - too_few > 1 && attempts.longer() && !(self.stop)() {
                let middle = usize::midpoint(rest, too_few);
                match attempts.run(&[&kept[..middle], &decisive].concat())? {
                    Some(_) => rest = middle,
                    None => too_few = middle,
                }
            }
            rest -= 1;
            decisive.insert(0, kept[rest]);
            if rest > 0 && attempts.run(&decisive)?.is_some() {
                rest = 0;
            }
        }
        kept.truncate(rest);
        kept.extend(decisive);
        Ok(())
    }

    /// The shortest beginning that does if its last switch goes straight to whom the last of all let run: where many threads
    /// are held back one after another, the first may do.
    fn shortcut(&self, attempts: &mut Attempts<'_>, kept: &mut Vec<Deviation>) -> Result<(), RunError> {
        let Some(&Deviation { process, to, .. }) = kept.last() else {
            return Ok(());
        };
        for at in 0..kept.len().saturating_sub(1).min(SHORTCUTS) {
            let elsewhere = kept[at].process == process && kept[at].of != to;
            if !elsewhere || !attempts.longer() || (self.stop)() {
                continue;
            }
            let shorter = [&kept[..at], &[Deviation { to, ..kept[at] }]].concat();
            if attempts.run(&shorter)?.is_some() {
                *kept = shorter;
                break;
            }
        }
        Ok(())
    }

    /// One of the switches that does alone what all do, if the turn goes to another thread by it: a detour by a third
    /// thread takes several that are needed each. `run` is the one that is minimised.
    fn single(
        &self,
        attempts: &mut Attempts<'_>,
        run: &Run,
        kept: &[Deviation],
    ) -> Result<Option<Deviation>, RunError> {
        for (process, to) in targets(run, kept, THREADS) {
            let others = |switch: &&Deviation| switch.process == process && switch.of != to;
            for switch in kept.iter().rev().filter(others) {
                if !attempts.longer() || (self.stop)() {
                    return Ok(None);
                }
                let one = Deviation { to, ..*switch };
                if attempts.run(&[one])?.is_some() {
                    return Ok(Some(one));
                }
            }
        }
        Ok(None)
    }

    /// The minimal run once more with its events, if it repeats, and with the decisive events swapped.
    fn told(&self, attempts: &mut Attempts<'_>, kept: &[Deviation]) -> Result<Option<Minimal>, RunError> {
        attempts.left = attempts.left.max(1);
        let Some(run) = attempts.run(kept)? else {
            return Ok(None);
        };
        let plan = with(&attempts.plan, kept);
        if Outcome::of(&run) == Outcome::Hang && hang::lasts(self.executor, &plan, &run)? != Some(true) {
            return Ok(None);
        }
        let repeated = repeat_traced(self.executor, &plan, &run)?.filter(|repeated| attempts.showing.by(&repeated.again));
        let proven = repeated.and_then(|repeated| Some((repeated.proof(Evidence::Happened, |_| false)?, repeated.again)));
        let Some((mut proof, again)) = proven else {
            return Ok(None);
        };
        // Only a traced run is sure to know the heap blocks of its locks.
        for (process, traced) in proof.run.records.processes.iter_mut().zip(&again.records.processes) {
            process.objects.extend(traced.objects.clone());
        }
        let mut minimal = Minimal {
            story: Story::of(&again, attempts.showing.process(&run), attempts.made + 1),
            proof,
        };
        let (pair, harms) = match attempts.showing {
            Showing::Meets(pair) => (pair, false),
            Showing::MeetsAndEnds(pair, _) => (pair, true),
            _ => {
                self.leave_out(attempts, kept, &again, &mut minimal)?;
                minimal.story.ready = self.ready_threads(&minimal.proof.plan, &minimal.proof.run)?;
                return Ok(Some(minimal));
            }
        };
        self.turn(attempts, pair, harms, &mut minimal)?;
        // Harm is laid to an order only if the other one is clean.
        if harms && minimal.proof.other.is_none() {
            return Ok(None);
        }
        Ok(Some(minimal))
    }

    /// How a run ends, if that is no harm.
    fn clean(&self, run: &Run) -> Option<Outcome> {
        let outcome = Outcome::of(run);
        let calm = !outcome.inconclusive() && (self.harm)(&outcome).is_none();
        (calm && (self.averts || !matches!(outcome, Outcome::Deadlock | Outcome::Hang))).then_some(outcome)
    }

    /// The meeting of the pair resolved the other way.
    fn turn(
        &self,
        attempts: &Attempts<'_>,
        pair: &Targets,
        harms: bool,
        minimal: &mut Minimal,
    ) -> Result<(), RunError> {
        minimal.proof.meeting = meetings(pair, &minimal.proof.run).next().map(|m| m.number);
        if let Some(torn) = meetings(pair, &minimal.proof.run).find(|m| m.torn) {
            let other = self.executor.run(&with_torn(&minimal.proof.plan, false))?;
            if let (Some(outcome), true) = (self.clean(&other), harms) {
                // The read of the one came before what the other did.
                let early = Meeting {
                    arriving_first: !torn.arriving_first,
                    ..torn.record.clone()
                };
                minimal.proof.meeting = Some(early.number);
                minimal.proof.other = Some(other);
                minimal.story.swap = of_meeting(&minimal.story.steps, &early, outcome);
            }
            return Ok(());
        }
        for meeting in orders::ends(pair, &minimal.proof.run).into_iter().rev() {
            // Without harm any way to go on will do.
            let ends_badly = |run: &Run| self.clean(run).is_none();
            let asked = harms.then_some(cause::Asked {
                ends_badly: &ends_badly,
                suspicious: &[],
            });
            let swapped = cause::swapped(
                self.executor,
                &attempts.plan,
                pair,
                &minimal.proof.run,
                meeting,
                asked.as_ref(),
            )?;
            let (other, turned) = match swapped {
                Some(other) => (other, true),
                None => {
                    let plan = orders::plan(&attempts.plan, &minimal.proof.run, meeting, !meeting.arriving_first, false);
                    let other = self.executor.run(&plan)?;
                    let resolved = orders::resolved(&other, &minimal.proof.run, meeting);
                    (other, resolved.is_some_and(|first| first != meeting.arriving_first))
                }
            };
            // Where all ordinary runs end like this one, that is no harm by itself.
            let clean = self
                .clean(&other)
                .filter(|end| !harms || !end.alike(&Outcome::of(&minimal.proof.run)));
            if turned && (clean.is_some() || !harms) {
                minimal.proof.meeting = Some(meeting.number);
                minimal.proof.other = Some(other);
                if let Some(outcome) = clean.filter(|_| harms) {
                    minimal.story.swap = of_meeting(&minimal.story.steps, meeting, outcome);
                }
                return Ok(());
            }
        }
        Ok(())
    }

    /// The run without one of its switches that it needs: the last, unless one parts two uses of an object.
    fn leave_out(
        &self,
        attempts: &Attempts<'_>,
        kept: &[Deviation],
        traced: &Run,
        minimal: &mut Minimal,
    ) -> Result<(), RunError> {
        let (mut clean, mut passing) = (0, None);
        // Costly runs leave most switches in place, and cannot try many of those either.
        let most = (DECISIVE * self.runs.max(1) as usize).min(MAX_LEFT_OUT);
        for (n, needed) in kept.iter().enumerate().rev().take(most) {
            if (self.stop)() {
                break;
            }
            let without = [&kept[..n], &kept[n + 1..]].concat();
            let other = self.executor.run(&with(&attempts.plan, &without))?;
            let Some(outcome) = self.clean(&other) else { continue };
            let process = traced.records.processes.iter().position(|p| p.name == needed.process);
            let mut story = Story::of(traced, process.unwrap_or(minimal.story.process), minimal.story.runs);
            story.swap = of_switch(&story, needed, outcome, &|step| (self.is_harness)(traced, story.process, step));
            // An earlier preemption that has left the other thread's step pending may explain more.
            let replaces = minimal.story.swaps_pending_steps() && story.is_unserialisable() && rank(&story).0;
            let is_better = minimal.story.swap.is_none() || replaces || rank(&story) > rank(&minimal.story);
            let is_final = rank(&story).0;
            if is_better && story.is_unserialisable() {
                story.window = self.window(&attempts.plan, kept, n, &story)?;
                story.fails_later = self.fails_later(attempts, kept, n)? || self.fails_if_atomic(attempts, &story)?;
            }
            if is_better {
                minimal.story = story;
                passing = Some((without, other.records.schedule_hash()));
            }
            clean += usize::from(is_final);
            if is_final && minimal.story.is_unserialisable() && !minimal.story.swaps_pending_steps() || clean == DECISIVE {
                break;
            }
        }
        if let Some((switches, hash)) = passing.filter(|_| minimal.story.swap.is_some() && !(self.stop)()) {
            let other = self.executor.run(&Plan {
                trace: true,
                ..with(&attempts.plan, &switches)
            })?;
            let name = traced.records.name(minimal.story.process);
            let process = other.records.processes.iter().position(|p| p.name == name);
            let process = process.filter(|_| other.records.schedule_hash() == hash && self.clean(&other).is_some());
            minimal.story.passing = process.map(|process| Box::new(Story::of(&other, process, 1)));
        }
        Ok(())
    }
}

/// How well a swap explains a failure. Python's `threading` takes locks to start a thread, so a swap at a Python lock comes last.
fn rank(story: &Story) -> (bool, bool, bool) {
    let pending = story.swap.as_ref().map(|swap| &story.steps[swap.second]);
    let at_lock = pending.filter(|step| step.object.is_some_and(|(kind, _)| kind == deadheat_model::ObjectKind::PythonLock));
    let is_in_worker = at_lock.is_some_and(|step| step.thread != deadheat_model::ThreadId::MAIN);
    (at_lock.is_none(), is_in_worker, story.is_unserialisable())
}
