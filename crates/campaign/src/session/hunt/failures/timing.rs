//! Decides whether a check that failed after a long stall needs one.
//!
//! As soon as such a failure is seen, its run is reduced to the shortest stall, and random schedules with stalls limited look for it
//! again. If either shows it without a long stall, it is a failure like any other. Otherwise it is a timing assumption. The rest of
//! the hunt goes on as if those runs had passed.

use crate::findings::bad_end;
use crate::findings::describe::Names;
use crate::session::hunt::findings::Findings;
use crate::session::hunt::results::{Found, Judged};
use crate::session::hunt::subject::Subject;
use deadheat_confirm::candidate::{BadRun, Shown};
use deadheat_confirm::ends::stalled::{MAX_EXAMPLES, Search, StalledFailure, has_long_stall};
use deadheat_confirm::limits::MINIMISING_RUNS;
use deadheat_confirm::minimise::Minimiser;
use deadheat_confirm::{BadEnd, Outcome};
use deadheat_planner::{Allowance, Cost};

impl Findings {
    /// Whether [`Findings::shorten_new_stalls`] has work.
    pub(in crate::session::hunt) fn has_new_stalls(&self, subject: &Subject<'_>) -> bool {
        !self.stalls(subject, |failure| failure.search == Search::Due).is_empty()
    }

    /// Reduces the new stalled failures to their shortest stall. Returns the indices of those that still have a long one.
    pub(in crate::session::hunt) fn shorten_new_stalls(
        &mut self,
        subject: &Subject<'_>,
        allowance: Allowance,
    ) -> Vec<usize> {
        let new = self.stalls(subject, |failure| failure.search == Search::Due);
        new.iter()
            .for_each(|(index, _)| subject.stage.ends.stalled.all()[*index].search = Search::Cut);
        self.shorten(subject, &new, allowance)
    }

    /// Examines the examples that later runs have added, at the end of a hunt.
    pub(in crate::session::hunt) fn conclude_stalls(&mut self, subject: &Subject<'_>, allowance: Allowance) {
        self.shorten(
            subject,
            &self.stalls(subject, |failure| !failure.examples.is_empty()),
            allowance,
        );
    }

    /// The `wanted` stalled failures that no run has shown without a long stall.
    fn stalls(&self, subject: &Subject<'_>, wanted: fn(&StalledFailure) -> bool) -> Vec<(usize, StalledFailure)> {
        // The directed runs of a verification are about a race. The hunt that follows them examines the stalls.
        if subject.options.first_schedule.is_some() && !subject.options.warnings.is_empty() {
            return Vec::new();
        }
        if !subject.stage.ends.stalled.all().iter().any(wanted) {
            return Vec::new();
        }
        let mut failures = subject.open_stalls(&self.proven_ends());
        failures.retain(|(_, failure)| wanted(failure));
        failures
    }

    /// Keeps the failures that need no long stall after all. Returns the indices of the others.
    fn shorten(
        &mut self,
        subject: &Subject<'_>,
        failures: &[(usize, StalledFailure)],
        allowance: Allowance,
    ) -> Vec<usize> {
        let (stalled, baseline) = (&subject.stage.ends.stalled, &subject.baseline);
        let mut still_long = Vec::new();
        for (index, failure) in failures {
            let examples = failure.examples.iter();
            let costs = examples.map(|example| example.run.records.counts().plain_cost());
            let allowance = costs.fold(allowance, |most, cost| subject.stall_allowance(cost, most));
            let minimiser = Minimiser {
                executor: subject.executor(),
                // Each example is minimised, and so is each shorter stall. With a price, they share one allowance.
                runs: match subject.share {
                    Some(_) => (allowance.runs() / MAX_EXAMPLES as u32).clamp(1, MINIMISING_RUNS / 2),
                    None => allowance.at_most(MINIMISING_RUNS / 2),
                },
                stop: &subject.stopper(),
                averts: false,
                is_harness: &|_, _, _| false,
                harm: &|outcome| baseline.harm(outcome),
            };
            let shortest = subject.or_note(minimiser.shortest_stall(subject.judge(), failure));
            stalled.all()[*index].examples.clear();
            match shortest {
                Some(shown) if !has_long_stall(&shown.run) => {
                    let bad = subject.bad_run(shown);
                    bad.into_iter()
                        .for_each(|bad| self.failures.add(subject, bad, &self.phase));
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

impl Subject<'_> {
    /// The allowance for examining a stalled failure with runs of this cost, if the usual one is `most`. Hundreds of a suite's tests
    /// may make the same assumption, so the runs of a step must fit into the test's share.
    pub(in crate::session::hunt) fn stall_allowance(&self, cost: Cost, most: Allowance) -> Allowance {
        let Some(share) = self.share else { return most };
        let runs = [Allowance::of(share, cost), Allowance::usual(cost), most].map(Allowance::runs);
        Allowance::Limited(runs.into_iter().fold(u32::MAX, u32::min))
    }

    /// The search without stalls is finished for the failures with these indices.
    pub(in crate::session::hunt) fn end_stall_search(&self, failures: &[usize]) {
        failures
            .iter()
            .for_each(|index| self.stage.ends.stalled.all()[*index].search = Search::Done);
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
}
