//! The failures, misuses and uses of freed blocks that a hunt's runs showed without being directed at them.

mod timing;

use super::work::Work;
use crate::options::Extent;
use crate::predict::phase_one::{Ending, PhaseOne};
use deadheat_confirm::ends::stalled::is_stalled_failure;
use deadheat_confirm::misuse::SeenMisuse;
use deadheat_confirm::{BadEnd, Outcome};

impl Work<'_> {
    /// Whether [`Work::judge_failures`] has work.
    pub(super) fn has_new_failures(&self, phase: &PhaseOne) -> bool {
        let state = &self.state;
        let default_fails = phase
            .ordinary
            .as_ref()
            .is_some_and(|ending| !is_stalled_failure(&ending.run) && self.baseline.harm(&ending.outcome).is_some());
        state.has_unjudged_runs
            || state.endings_judged < phase.endings.len()
            || state.double_frees_judged < phase.double_frees.len()
            || state.ordinary_uses.len() < self.stage.freed_uses.told().len()
            || default_fails && !state.tried_reuse
            || phase.has_stalled()
    }

    /// Keeps the deadlock and the misuses of the baseline runs. A deadlock is one although they show it too.
    pub(super) fn judge_baseline(&mut self) {
        if self.options.extent != Extent::Detect
            && self.state.has_baseline
            && !std::mem::replace(&mut self.state.has_judged_baseline, true)
        {
            match self
                .examine_stopped_baseline()
                .and_then(|()| self.judge.ordinary_deadlock())
            {
                Ok(ordinary) => self.state.failures.extend(ordinary),
                Err(error) => self.note_error(error),
            }
        }
    }

    /// Repeats the failures of the search's runs that are new, and the misuses and the uses of freed blocks.
    pub(super) fn judge_failures(&mut self, phase: &PhaseOne) {
        self.judge_baseline();
        if std::mem::take(&mut self.state.has_unjudged_runs) {
            self.judge_misuses();
        }
        self.judge_ordinary_uses();
        let judge = self.judge;
        let mut found = std::mem::take(&mut self.state.failures);
        let new = &phase.endings[std::mem::replace(&mut self.state.endings_judged, phase.endings.len())..];
        let judged = std::mem::replace(&mut self.state.double_frees_judged, phase.double_frees.len());
        for plan in &phase.double_frees[judged..] {
            match judge.freed_use_under(plan) {
                Ok(bad) => found.extend(bad.filter(|bad| !bad.is_among(&found))),
                Err(error) => self.note_error(error),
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
        if anyway.is_some_and(|end| self.baseline.harm(end).is_some())
            && !std::mem::replace(&mut self.state.tried_reuse, true)
        {
            match judge.failure_with_reuse(&self.baseline.fifo_plan, true) {
                Ok(bad) => found.extend(bad.filter(|bad| !bad.is_among(&found))),
                Err(error) => self.note_error(error),
            }
        }
        for ending in new.iter().filter(schedules) {
            let Some(harm) = self.baseline.harm(&ending.outcome) else {
                continue;
            };
            let end = BadEnd::of(&ending.run);
            if self.stop() || found.iter().any(|b| b.end().same(&end)) {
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
                Err(error) => self.note_error(error),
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
        self.found_ends(&found, phase);
        self.state.failures = found;
    }

    /// The misuses of synchronisation that all runs so far showed, each repeated.
    pub(super) fn judge_misuses(&mut self) -> Vec<SeenMisuse> {
        let judge = self.judge;
        let stage = self.stage;
        judge.misuses(&|| stage.stopped()).unwrap_or_else(|error| {
            self.note_error(error);
            Vec::new()
        })
    }

    /// Repeats the runs of those uses of freed blocks in ordinary runs that have no entry yet.
    pub(super) fn judge_ordinary_uses(&mut self) {
        for seen in self.stage.freed_uses.told().iter().skip(self.state.ordinary_uses.len()) {
            if self.stop() || self.options.extent == Extent::Detect {
                return;
            }
            let shown = self.judge.ordinary_use(seen).unwrap_or_else(|error| {
                self.note_error(error);
                None
            });
            self.state.ordinary_uses.push(shown);
        }
    }
}
