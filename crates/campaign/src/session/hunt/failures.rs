//! The failures, misuses and uses of freed blocks that a hunt's runs showed without being directed at them.

mod timing;

use super::{Extent, Work};
use crate::predict::phase_one::{Ending, PhaseOne};
use deadheat_confirm::candidate::BadRun;
use deadheat_confirm::ends::stalled::is_stalled_failure;
use deadheat_confirm::misuse::SeenMisuse;
use deadheat_confirm::{BadEnd, Outcome};
use deadheat_report::Trouble;

impl Work<'_> {
    /// Repeats the failures of the search's runs that are new.
    pub(super) fn judge_failures(&mut self, phase: &PhaseOne) {
        let judge = self.judge;
        let mut found = std::mem::take(&mut self.failures_found);
        let new = &phase.endings[std::mem::replace(&mut self.endings_judged, phase.endings.len())..];
        let judged = std::mem::replace(&mut self.double_frees_judged, phase.double_frees.len());
        for plan in &phase.double_frees[judged..] {
            match judge.freed_use_under(plan) {
                Ok(bad) => found.extend(bad.filter(|bad| !bad.is_among(&found))),
                Err(error) => self.trouble = self.trouble.take().or(Some(Trouble::of(error))),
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
            && !std::mem::replace(&mut self.tried_reuse, true)
        {
            match judge.failure_with_reuse(&self.baseline.fifo_plan, true) {
                Ok(bad) => found.extend(bad.filter(|bad| !bad.is_among(&found))),
                Err(error) => self.trouble = self.trouble.take().or(Some(Trouble::of(error))),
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
                Err(error) => self.trouble = self.trouble.take().or(Some(Trouble::of(error))),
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
        self.examine_new_stalls(&mut found, phase);
        self.found_ends(&found, phase);
        self.failures_found = found;
    }

    /// The misuses of synchronisation that all runs so far showed, each repeated.
    pub(super) fn judge_misuses(&mut self) -> Vec<SeenMisuse> {
        let judge = self.judge;
        let stage = self.stage;
        judge.misuses(&|| stage.stopped()).unwrap_or_else(|error| {
            self.trouble = self.trouble.take().or(Some(Trouble::of(error)));
            Vec::new()
        })
    }

    /// Repeats the runs of those uses of freed blocks in ordinary runs that have no entry yet.
    pub(super) fn judge_ordinary_uses(&mut self, judged: &mut Vec<Option<BadRun>>) {
        for seen in self.stage.freed_uses.told().iter().skip(judged.len()) {
            if self.stop() || self.options.extent == Extent::Detect {
                return;
            }
            judged.push(self.judge.ordinary_use(seen).unwrap_or_else(|error| {
                self.trouble = self.trouble.take().or(Some(Trouble::of(error)));
                None
            }));
        }
    }
}
