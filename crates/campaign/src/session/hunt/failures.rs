//! The failures, misuses and uses of freed blocks that a hunt's runs showed without being directed at them.

mod timing;

use super::freed_blocks::FreedUseProofs;
use super::subject::Subject;
use crate::options::Extent;
use crate::predict::phase_one::{Ending, PhaseOne};
use deadheat_confirm::candidate::{BadRun, Shown};
use deadheat_confirm::ends::stalled::is_stalled_failure;
use deadheat_confirm::misuse::SeenMisuse;
use deadheat_confirm::{BadEnd, Outcome, RunError};

/// See the module.
#[derive(Default)]
pub(super) struct Failures {
    /// Those that were repeated.
    pub proven: Vec<BadRun>,
    /// How many of them random schedules found.
    pub by_random: usize,
    /// A repeated run that passes, if every baseline run fails.
    pub passing: Option<Shown>,
    /// The crash of every baseline run, repeated.
    pub ordinary_crash: Option<BadRun>,
    /// For each use of a freed block in the baseline runs, the repetition that showed it, if it did.
    pub ordinary_uses: Vec<Option<BadRun>>,
    pub freed_uses: FreedUseProofs,
    /// The baseline runs, or a misuse, wait to be judged.
    has_unjudged_runs: bool,
    has_seen_misuse: bool,
    has_judged_baseline: bool,
    /// How many of detection's failures and double frees are judged.
    endings_judged: usize,
    double_frees_judged: usize,
    /// Whether the baseline schedule has run with immediate reuse of freed blocks.
    tried_reuse: bool,
}

impl Failures {
    /// Whether a run has had a misuse, or a failure is proven.
    pub fn has_any(&self) -> bool {
        self.has_seen_misuse || !self.proven.is_empty()
    }

    pub fn note_misuse(&mut self) {
        self.has_unjudged_runs |= !std::mem::replace(&mut self.has_seen_misuse, true);
    }

    /// The baseline runs were made.
    pub fn take_baseline(&mut self, subject: &Subject<'_>, phase: &PhaseOne) -> Result<(), RunError> {
        self.has_unjudged_runs = true;
        self.run_first_schedule(subject, phase)
    }

    /// Keeps a failure that was repeated, and hands it to the session.
    pub fn add(&mut self, subject: &Subject<'_>, bad: BadRun, phase: &PhaseOne) {
        subject.found_ends(std::slice::from_ref(&bad), phase);
        self.proven.push(bad);
    }

    /// Whether [`Failures::judge`] has work.
    pub fn has_new(&self, subject: &Subject<'_>, phase: &PhaseOne) -> bool {
        let fails =
            |ending: &Ending| !is_stalled_failure(&ending.run) && subject.baseline.harm(&ending.outcome).is_some();
        self.has_unjudged_runs
            || self.endings_judged < phase.endings.len()
            || self.double_frees_judged < phase.double_frees.len()
            || self.ordinary_uses.len() < subject.stage.freed_uses.told().len()
            || !self.tried_reuse && phase.ordinary.as_ref().is_some_and(fails)
            || phase.has_stalled()
    }

    /// Keeps the deadlock and the misuses of the baseline runs. A deadlock is one although they show it too.
    pub fn judge_baseline(&mut self, subject: &Subject<'_>, phase: &PhaseOne) {
        let is_due = subject.options.extent != Extent::Detect && subject.has_baseline();
        if is_due && !std::mem::replace(&mut self.has_judged_baseline, true) {
            let examined = subject.examine_stopped_baseline();
            let mut deadlock = subject.or_note(examined.and_then(|()| subject.judge().ordinary_deadlock()));
            deadlock.iter_mut().for_each(|bad| subject.shorten(bad, phase));
            self.proven.extend(deadlock);
            self.ordinary_crash = subject.repeat_ordinary_crash(phase);
        }
    }

    /// Repeats the failures of the search's runs that are new, and the misuses and the uses of freed blocks.
    pub fn judge(&mut self, subject: &Subject<'_>, phase: &PhaseOne) {
        self.judge_baseline(subject, phase);
        if std::mem::take(&mut self.has_unjudged_runs) {
            subject.judge_misuses();
        }
        self.judge_ordinary_uses(subject);
        let (judge, mut found) = (subject.judge(), std::mem::take(&mut self.proven));
        let new = &phase.endings[std::mem::replace(&mut self.endings_judged, phase.endings.len())..];
        let judged = std::mem::replace(&mut self.double_frees_judged, phase.double_frees.len());
        for plan in &phase.double_frees[judged..] {
            match judge.freed_use_under(plan) {
                Ok(bad) => found.extend(bad.filter(|bad| !bad.is_among(&found))),
                Err(error) => subject.note_error(error),
            }
        }
        // Detecting bodies have frames and addresses of their own: what they come to under `fifo` too is no schedule's doing.
        let ordinary = phase
            .ordinary
            .as_ref()
            .filter(|ending| !is_stalled_failure(&ending.run));
        let anyway = ordinary.map(|ending| &ending.outcome);
        let schedules =
            |ending: &&Ending| anyway.is_none_or(|end| *end == Outcome::Deadlock || !end.alike(&ending.outcome));
        // Those runs have no quarantine either.
        if anyway.is_some_and(|end| subject.baseline.harm(end).is_some())
            && !std::mem::replace(&mut self.tried_reuse, true)
        {
            match judge.failure_with_reuse(&subject.baseline.fifo_plan, true) {
                Ok(bad) => found.extend(bad.filter(|bad| !bad.is_among(&found))),
                Err(error) => subject.note_error(error),
            }
        }
        for ending in new.iter().filter(schedules) {
            let Some(harm) = subject.baseline.harm(&ending.outcome) else {
                continue;
            };
            let end = BadEnd::of(&ending.run);
            if subject.stop() || found.iter().any(|b| b.end().same(&end)) {
                continue;
            }
            match judge.as_freed_use(&ending.portable, &harm) {
                Ok(Some(bad)) => {
                    if !bad.is_among(&found) {
                        found.push(bad);
                    }
                    continue;
                }
                Ok(None) => {}
                Err(error) => subject.note_error(error),
            }
            found.extend(judge.failure(&ending.plan, &ending.run).ok().flatten());
        }
        for stalled in phase.take_stalled() {
            let end = BadEnd::of(&stalled.run);
            if !found.iter().any(|known| known.end().same(&end)) {
                let bad = judge.failure(&stalled.plan, &stalled.run).ok().flatten();
                found.extend(bad.filter(|bad| !bad.is_among(&found)));
            }
        }
        subject.found_ends(&found, phase);
        self.proven = found;
    }

    /// Repeats the runs of those uses of freed blocks in ordinary runs that have no entry yet.
    pub fn judge_ordinary_uses(&mut self, subject: &Subject<'_>) {
        for seen in subject.stage.freed_uses.told().iter().skip(self.ordinary_uses.len()) {
            if subject.stop() || subject.options.extent == Extent::Detect {
                return;
            }
            self.ordinary_uses
                .push(subject.or_note(subject.judge().ordinary_use(seen)));
        }
    }
}

impl Subject<'_> {
    /// The misuses of synchronisation that all runs so far showed, each repeated.
    pub(super) fn judge_misuses(&self) -> Vec<SeenMisuse> {
        self.or_note(self.judge().misuses(&|| self.stage.stopped()))
    }
}
