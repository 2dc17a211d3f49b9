//! Decides whether a check that failed after a long stall needs one.
//!
//! As soon as such a failure is seen, its run is reduced to the shortest stall, and random schedules with stalls limited look for it
//! again. If either shows it without a long stall, it is a failure like any other. Otherwise it is a timing assumption. The rest of
//! the hunt goes on as if those runs had passed.

use crate::findings::bad_end;
use crate::findings::describe::Names;
use crate::predict::phase_one::PhaseOne;
use crate::search::exploration::{self, Allowed, Explored};
use crate::session::hunt::results::{Found, Judged};
use crate::session::hunt::{Extent, Work};
use deadheat_confirm::candidate::{BadRun, Rules, Shown};
use deadheat_confirm::ends::stalled::{Search, StalledFailure, has_long_stall};
use deadheat_confirm::judge::Judge;
use deadheat_confirm::minimise::Minimiser;
use deadheat_confirm::{BadEnd, Outcome, RunError};
use deadheat_report::Trouble;

/// The most runs of one minimisation, before the minimiser extends them.
const MINIMISING_RUNS: u32 = 32;

impl Work<'_> {
    /// Examines the stalled failures that are new, and adds to `found` what needs no long stall.
    pub(super) fn examine_new_stalls(&mut self, found: &mut Vec<BadRun>, phase: &PhaseOne) {
        let known = found.iter().chain(&self.early.explored.bad).map(BadRun::end).collect();
        let mut explored = self.examine_stalls(known, phase, |failure| failure.search == Search::Due);
        found.append(&mut explored.bad);
        self.early.explored.take_in(explored);
    }

    /// The same at the end of a hunt, with all the examples that it has seen.
    pub(in crate::session::hunt) fn conclude_stalls(&mut self, judged: &mut Judged, phase: &PhaseOne) {
        let mut explored = self.examine_stalls(judged.ends(), phase, |failure| !failure.examples.is_empty());
        if !explored.bad.is_empty() {
            self.minimise(&mut [], &mut [], &mut explored.bad);
            self.progress.finish();
        }
        judged.bad.append(&mut explored.bad);
        judged.inconclusive += explored.inconclusive;
    }

    /// The findings of the failures that were shown only with a long stall.
    pub(in crate::session::hunt) fn timing_findings(&self, names: &mut Names<'_>, judged: &Judged) -> Vec<Found> {
        let failures = self.open_stalls(&judged.ends());
        let shortest = failures
            .into_iter()
            .filter_map(|(_, failure)| self.bad_run(failure.shortest?));
        let found = shortest.map(|bad| (bad_end::timing(names, &bad), Some(self.execution(&bad.shown))));
        found.collect()
    }

    /// How many of those failures may need no stall after all, because the budget ended their search.
    pub(in crate::session::hunt) fn undecided_stalls(&self, judged: &Judged) -> usize {
        let failures = self.open_stalls(&judged.ends());
        failures
            .iter()
            .filter(|(_, failure)| failure.search != Search::Done)
            .count()
    }

    /// The stalled failures that are not among the `known` ones, with their indices.
    fn open_stalls(&self, known: &[BadEnd]) -> Vec<(usize, StalledFailure)> {
        let all = self.stage.ends.stalled.all();
        let is_open = |failure: &StalledFailure| !known.iter().any(|end| end.same(&failure.end));
        let open = all.iter().enumerate().filter(|(_, failure)| is_open(failure));
        open.map(|(index, failure)| (index, failure.clone())).collect()
    }

    fn bad_run(&self, shown: Shown) -> Option<BadRun> {
        let outcome = Outcome::of(&shown.run);
        Some(BadRun {
            harm: self.baseline.harm(&outcome)?,
            outcome,
            shown,
            met: false,
        })
    }

    /// The failures without a long stall that come of examining those stalled ones which are `wanted`.
    fn examine_stalls(
        &mut self,
        known: Vec<BadEnd>,
        phase: &PhaseOne,
        wanted: fn(&StalledFailure) -> bool,
    ) -> Explored {
        let stalled = &self.stage.ends.stalled;
        if self.options.extent == Extent::Detect || !stalled.all().iter().any(wanted) {
            return Explored::default();
        }
        let mut failures = self.open_stalls(&known);
        failures.retain(|(_, failure)| wanted(failure));
        self.try_without_stalls(&failures, known, phase)
            .unwrap_or_else(|error| {
                self.trouble = self.trouble.take().or(Some(Trouble::of(error)));
                Explored::default()
            })
    }

    fn try_without_stalls(
        &self,
        failures: &[(usize, StalledFailure)],
        mut known: Vec<BadEnd>,
        phase: &PhaseOne,
    ) -> Result<Explored, RunError> {
        let (stalled, baseline) = (&self.stage.ends.stalled, self.baseline);
        let minimiser = Minimiser {
            stage: self.stage,
            runs: self.search.effort().at_most(MINIMISING_RUNS),
            stop: &self.until(self.after_share(1, 4)),
            harm: &|outcome| baseline.harm(outcome),
        };
        let (mut explored, mut due) = (Explored::default(), Vec::new());
        for (index, failure) in failures {
            let shortest = minimiser.shortest_stall(self.judge, failure)?;
            let mut all = stalled.all();
            all[*index].examples.clear();
            match shortest {
                Some(shown) if !has_long_stall(&shown.run) => {
                    known.push(failure.end.clone());
                    explored.bad.extend(self.bad_run(shown));
                }
                shortest => {
                    all[*index].shortest = shortest;
                    due.extend((failure.search == Search::Due).then_some(*index));
                }
            }
        }
        if !due.is_empty() {
            let stop = self.until(self.after_share(1, 3));
            if self.options.extent == Extent::Hunt && !stop() {
                explored.take_in(self.explore_without_stalls(known, phase, &stop)?);
            }
            let search = if stop() { Search::Cut } else { Search::Done };
            due.into_iter().for_each(|index| stalled.all()[index].search = search);
        }
        Ok(explored)
    }

    /// The hunt's random schedules, with stalls limited.
    fn explore_without_stalls(
        &self,
        known: Vec<BadEnd>,
        phase: &PhaseOne,
        stop: &(dyn Fn() -> bool + Sync),
    ) -> Result<Explored, RunError> {
        let (usual, ordinary) = (self.judge.rules, &self.baseline.run);
        let rules = &Rules {
            plan: usual.plan.clone().with_stall_limit(self.judge.stall_limit(ordinary)),
            ..usual.clone()
        };
        let allowed = Allowed {
            undirected: self.walks(exploration::runs(&ordinary.records, None)),
            at_accesses: 0,
            races: 0,
            effort: self.search.effort(),
        };
        let unordered = phase.candidates.iter().filter(|candidate| !candidate.is_ordered);
        let explored = exploration::explore(
            Judge { rules, ..self.judge },
            &exploration::watched(unordered.map(|candidate| &candidate.targets)),
            &phase.sites,
            &self.options.earlier.places,
            (allowed, known),
            self.jobs(),
            stop,
        )?;
        // The hunt's own exploration reports what was tried.
        Ok(Explored {
            runs: explored.runs,
            inconclusive: explored.inconclusive,
            bad: explored.bad,
            ..Explored::default()
        })
    }
}
