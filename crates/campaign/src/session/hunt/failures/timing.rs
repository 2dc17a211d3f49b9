//! Decides whether a check that failed after a long stall needs one.
//!
//! As soon as such a failure is seen, its run is reduced to the shortest stall, and random schedules with stalls limited look for it
//! again. If either shows it without a long stall, it is a failure like any other. Otherwise it is a timing assumption. The rest of
//! the hunt goes on as if those runs had passed.

use crate::findings::bad_end;
use crate::findings::describe::Names;
use crate::options::Extent;
use crate::predict::phase_one::PhaseOne;
use crate::session::hunt::proving::Trials;
use crate::session::hunt::results::{Found, Judged, proven_ends};
use crate::session::hunt::work::Work;
use deadheat_confirm::candidate::{BadRun, Shown};
use deadheat_confirm::ends::stalled::{Search, StalledFailure, has_long_stall};
use deadheat_confirm::minimise::Minimiser;
use deadheat_confirm::{BadEnd, Outcome};
use deadheat_planner::Allowance;

/// The most runs of one minimisation, before the minimiser extends them.
const MINIMISING_RUNS: u32 = 32;

impl Work<'_> {
    /// Whether [`Work::shorten_new_stalls`] has work.
    pub(in crate::session::hunt) fn has_new_stalls(&self, trials: &Trials) -> bool {
        !self.stalls(trials, |failure| failure.search == Search::Due).is_empty()
    }

    /// Reduces the new stalled failures to their shortest stall. Those that still have a long one need the search without stalls.
    pub(in crate::session::hunt) fn shorten_new_stalls(
        &mut self,
        trials: &Trials,
        allowance: Allowance,
        phase: &PhaseOne,
    ) {
        let new = self.stalls(trials, |failure| failure.search == Search::Due);
        new.iter()
            .for_each(|(index, _)| self.stage.ends.stalled.all()[*index].search = Search::Cut);
        let still_long = self.shorten(&new, allowance, phase);
        self.state.stall_searches.extend(still_long);
    }

    /// The search without stalls is finished.
    pub(in crate::session::hunt) fn end_stall_search(&mut self) {
        for index in self.state.stall_searches.drain(..) {
            self.stage.ends.stalled.all()[index].search = Search::Done;
        }
    }

    /// Examines the examples that later runs have added, at the end of a hunt.
    pub(in crate::session::hunt) fn conclude_stalls(
        &mut self,
        trials: &Trials,
        allowance: Allowance,
        phase: &PhaseOne,
    ) {
        self.shorten(
            &self.stalls(trials, |failure| !failure.examples.is_empty()),
            allowance,
            phase,
        );
    }

    /// The findings of the failures that were shown only with a long stall.
    pub(in crate::session::hunt) fn timing_findings(&self, names: &mut Names<'_>, judged: &Judged) -> Vec<Found> {
        // The first runs of a verification make no search for a shorter stall. The hunt that follows them does.
        if self.options.first_schedule.is_some() {
            return Vec::new();
        }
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

    /// The `wanted` stalled failures that no run has shown without a long stall.
    fn stalls(&self, trials: &Trials, wanted: fn(&StalledFailure) -> bool) -> Vec<(usize, StalledFailure)> {
        if self.options.extent == Extent::Detect || !self.stage.ends.stalled.all().iter().any(wanted) {
            return Vec::new();
        }
        let mut failures = self.open_stalls(&proven_ends(&self.state.failures, &trials.cases, &trials.rings));
        failures.retain(|(_, failure)| wanted(failure));
        failures
    }

    /// Keeps the failures that need no long stall after all. Returns the indices of the others.
    fn shorten(&mut self, failures: &[(usize, StalledFailure)], allowance: Allowance, phase: &PhaseOne) -> Vec<usize> {
        let (stalled, baseline) = (&self.stage.ends.stalled, self.baseline);
        let minimiser = Minimiser {
            stage: self.stage,
            runs: allowance.at_most(MINIMISING_RUNS),
            stop: &self.stopper(),
            harm: &|outcome| baseline.harm(outcome),
        };
        let mut still_long = Vec::new();
        for (index, failure) in failures {
            let shortest = minimiser.shortest_stall(self.judge, failure).unwrap_or_else(|error| {
                self.note_error(error);
                None
            });
            stalled.all()[*index].examples.clear();
            match shortest {
                Some(shown) if !has_long_stall(&shown.run) => {
                    let bad = self.bad_run(shown);
                    self.found_ends(bad.as_slice(), phase);
                    self.state.failures.extend(bad);
                }
                shortest => {
                    stalled.all()[*index].shortest = shortest;
                    still_long.push(*index);
                }
            }
        }
        still_long
    }
}
