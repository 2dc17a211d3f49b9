//! The successive searches (hunts) that check whether a new build has fixed a finding.
//!
//! The runs specific to the finding come first: its schedule, and directed runs at the statements of a race in the new build. Without them
//! there is no answer. A schedule carries over only roughly, and a wrong fix often only moves a bug, so a whole hunt follows. A failure
//! that nothing predicts gets the full search whatever a run costs, with further seeds until there are several times as many runs as were
//! needed to find it. A long test has no complete search, so it gets the default budget that it would have in a suite of its own.

use super::default_run::DefaultScheduleRun;
use super::{FindingToVerify, VerifyError};
use crate::options::{Extent, Options};
use crate::session::Session;
use crate::store::Execution;
use deadheat_confirm::candidate::Rules;
use deadheat_confirm::{Baseline, Program, replay};
use deadheat_planner::{Cost, Scope, price};
use deadheat_report::Notice;
use deadheat_report::verification::{BuildComparison, FixStatus, VerificationResult, is_found_only_in_failing_runs};
use deadheat_wire::plan::Plan;
use std::time::{Duration, Instant};

/// The search for a failure gets this many times the old build's runs, in at most [`MAX_VERIFY_HUNTS`] hunts, or this many times the default
/// budget.
const FAILURE_SEARCH_BUDGET_FACTOR: u64 = 3;
const MAX_VERIFY_HUNTS: u64 = 8;
/// A run aimed at a stored race may have this many times the steps of the race's proof, or of the shortest run that counts as long.
const TARGETED_RUN_STEP_LIMIT_FACTOR: u64 = 4;
/// The maximum number of scheduling points in a directed run that also switches threads at random. Those switches make a stress test
/// several times as slow as its detection run.
const MAX_STEPS_PER_DIRECTED_RUN: u64 = 1 << 20;
/// The scheduling points that all directed runs of a long test may have together. Each racing pair gets at least one run.
const MAX_TOTAL_DIRECTED_STEPS: u64 = 2 * MAX_STEPS_PER_DIRECTED_RUN;

/// The hunts that check whether one new build has fixed a finding.
pub(super) struct FixVerifier<'a> {
    pub target: &'a FindingToVerify,
    pub program: &'a Program,
    pub options: &'a Options,
    pub comparison: BuildComparison<'a>,
    pub default_run: Option<&'a DefaultScheduleRun>,
    /// Whether a long test gets the default budget of work that it would have in a suite, instead of the time budget.
    pub uses_default_budget: bool,
    /// When the verification's time budget began.
    pub begun: Instant,
}

/// The result of a verification's hunts.
pub(super) struct FixSearchResult {
    pub result: VerificationResult,
    /// Whether a directed run has executed the statements of the race.
    pub has_reached_race: bool,
}

impl FixVerifier<'_> {
    pub fn search_for_finding(&self) -> Result<FixSearchResult, VerifyError> {
        let aims = self.target.races_in_new_build(self.program);
        let has_aims = !aims.is_empty();
        let own = self.make_targeted_runs(aims)?;
        let has_reached =
            |own: &VerificationResult| own.answer != FixStatus::Unknown && !were_race_statements_unreached(own);
        let has_reached_race = has_aims && own.as_ref().is_some_and(has_reached);
        Ok(FixSearchResult {
            has_reached_race,
            result: match own {
                // The rest of a long test's hunt would mostly find consequences of the same bug.
                Some(own) if own.answer == FixStatus::StillThere && self.search_budget_for_long_test().is_some() => own,
                own => self.hunt_with_more_seeds(self.run_full_hunt(own)?)?,
            },
        })
    }

    fn needs_only_failure_search(&self) -> bool {
        self.target.entries.iter().all(is_found_only_in_failing_runs)
    }

    /// The estimated cost that the search of a long test may spend. None if the test is short or a time budget applies.
    fn search_budget_for_long_test(&self) -> Option<Cost> {
        let run = self
            .default_run
            .filter(|run| self.uses_default_budget && run.exceeded_time_limit().is_none())?;
        let first = price::FirstRunStats {
            counts: run.operation_counts(),
            skipped: run.fast_path_steps(),
            ..price::FirstRunStats::default()
        };
        let factor = if self.needs_only_failure_search() {
            FAILURE_SEARCH_BUDGET_FACTOR
        } else {
            1
        };
        let share = first.reserved_budget().saturating_add(price::SUITE_POOL_BUDGET);
        (first.counts.steps >= Scope::LONG_RUN_STEPS).then_some(share.saturating_mul(factor))
    }

    fn time_left(&self) -> Option<Duration> {
        let budget = self
            .options
            .budget
            .filter(|_| self.search_budget_for_long_test().is_none());
        budget.map(|budget| budget.saturating_sub(self.begun.elapsed()))
    }

    fn unknown_result(&self) -> VerificationResult {
        VerificationResult::with_unknown_fix_status(&self.target.entries[0], self.target.old_build_runs)
    }

    /// For a race, the number of scheduling points after which the runs aimed at it end, which is well beyond the length of its proof.
    /// After a fix, directed runs pause threads in vain, and a whole stress test could take hours.
    fn targeted_run_step_limit(&self) -> Option<u64> {
        let switches = self.target.execution.iter().flat_map(|execution| &execution.switches);
        let steps = switches.map(|switch| switch.step).fold(Scope::LONG_RUN_STEPS, u64::max);
        let is_affordable = |steps: &u64| *steps <= MAX_STEPS_PER_DIRECTED_RUN || !self.is_test_very_long();
        let bound = Some(steps.saturating_mul(TARGETED_RUN_STEP_LIMIT_FACTOR)).filter(is_affordable);
        (self.target.entries[0].accesses.len() == 2)
            .then_some(bound.unwrap_or(Scope::LONG_RUN_STEPS * TARGETED_RUN_STEP_LIMIT_FACTOR))
    }

    fn is_test_very_long(&self) -> bool {
        self.default_run
            .is_some_and(|run| run.operation_counts().steps > MAX_STEPS_PER_DIRECTED_RUN)
    }

    /// The number of directed runs at each of these racing pairs, if the test is too long for the usual number.
    fn directed_runs_per_pair(&self, bound: Option<u64>, pairs: usize) -> Option<u32> {
        let steps = self
            .default_run?
            .operation_counts()
            .steps
            .min(bound.unwrap_or(u64::MAX));
        let tries = (MAX_TOTAL_DIRECTED_STEPS / (steps * pairs as u64).max(1)).max(1) as u32;
        let is_long = self.search_budget_for_long_test().is_some() || self.is_test_very_long();
        (is_long && tries < Rules::new(self.options.seed).tries && self.options.runs.is_none()).then_some(tries)
    }

    /// Makes the runs aimed at the finding: its old schedule, and directed runs at `aims`. The answer is unknown unless all finish. Returns
    /// None for a finding of a generated test, whose scenario is instead the first that the hunt tries.
    fn make_targeted_runs(
        &self,
        aims: Vec<deadheat_report::Finding>,
    ) -> Result<Option<VerificationResult>, VerifyError> {
        if self.options.first_scenario.is_some() {
            return Ok(None);
        }
        let schedule = |execution: &Execution| match execution.switches.is_empty() {
            true => execution.plan.clone(),
            false => {
                // A stress test has millions of switches, and its bounded runs need only the first.
                let bound = self
                    .targeted_run_step_limit()
                    .filter(|_| self.is_test_very_long())
                    .unwrap_or(u64::MAX);
                let switches = execution.switches.iter().filter(|switch| switch.step <= bound);
                replay::schedule_plan(&execution.plan, &Vec::from_iter(switches.cloned()))
            }
        };
        let old = self.target.execution.as_ref().map_or_else(Baseline::plan, schedule);
        let within = |bound: Option<u64>, schedule: Plan| Options {
            extent: Extent::Verify {
                schedule: schedule.into(),
                max_steps: bound.unwrap_or(0),
            },
            warnings: aims.clone().into(),
            tries: self.directed_runs_per_pair(bound, aims.len()),
            budget: self.time_left(),
            ..self.options.clone()
        };
        let own = self.hunt_requiring_completion(&within(self.targeted_run_step_limit(), old.clone()))?;
        let steps = self.default_run.map_or(u64::MAX, |run| run.operation_counts().steps);
        if !were_race_statements_unreached(&own) || self.targeted_run_step_limit().is_none_or(|bound| bound >= steps) {
            return Ok(Some(own));
        }
        // Statements that come later than the bound get whole runs. Those of a very long test switch threads only at the statements.
        let whole = match self.is_test_very_long() {
            true => Options {
                switch: 0,
                ..within(None, Baseline::plan())
            },
            false => within(None, old),
        };
        let mut whole = self.hunt_requiring_completion(&whole)?;
        whole.stats.runs += own.stats.runs;
        Ok(Some(whole))
    }

    /// Makes one hunt. Unless it shows the finding, the answer is unknown if any run was stopped.
    fn hunt_requiring_completion(&self, options: &Options) -> Result<VerificationResult, VerifyError> {
        let is_finished = |own: &VerificationResult| own.stats.stopped.is_none() && own.stats.inconclusive == 0;
        Ok(match self.hunt_and_compare(options) {
            Ok(own) if is_finished(&own) || own.answer != FixStatus::NotReproduced => own,
            Err(error) if !error.is_out_of_time() => return Err(error),
            _ => self.unknown_result(),
        })
    }

    fn full_hunt_options(&self) -> Options {
        let is_lifted = self.needs_only_failure_search()
            && self.options.runs.is_none()
            && self.search_budget_for_long_test().is_none();
        Options {
            budget: self.time_left(),
            share: self.search_budget_for_long_test(),
            // A number of tries lifts the limits that the price of a run sets.
            tries: is_lifted.then(|| Rules::new(self.options.seed).tries),
            ..self.options.clone()
        }
    }

    /// Makes the full hunt that follows the runs aimed at the finding, and merges its result with theirs (`own`).
    fn run_full_hunt(&self, own: Option<VerificationResult>) -> Result<VerificationResult, VerifyError> {
        Ok(match (self.hunt_and_compare(&self.full_hunt_options()), own) {
            (Ok(mut result), Some(own)) => {
                result.stats.runs += own.stats.runs;
                result
                    .notices
                    .extend(were_race_statements_unreached(&own).then_some(Notice::StatementsNotReached));
                let lacks_detection =
                    self.is_test_very_long() && !result.stats.record.is_some_and(|record| record.has_ended);
                if (own.answer == FixStatus::Unknown || lacks_detection) && result.answer == FixStatus::NotReproduced {
                    (result.answer, result.complete) = (FixStatus::Unknown, false);
                }
                result
            }
            (Ok(result), None)
                if result.answer == FixStatus::NotReproduced
                    && result.stats.scenarios.is_none_or(|all| all.tried == 0) =>
            {
                self.unknown_result()
            }
            (Err(error), own) if error.is_out_of_time() => {
                // Runs that were bounded need the hunt's detection for the rest of the program, and only the hunt explains a failure.
                let needs_hunt = self.targeted_run_step_limit().is_some() || self.comparison.failure.is_some();
                let suffices = |own: &VerificationResult| own.answer != FixStatus::NotReproduced || !needs_hunt;
                own.filter(suffices).unwrap_or_else(|| self.unknown_result())
            }
            (result, _) => result?,
        })
    }

    /// Repeats the search for a failure with other seeds.
    fn hunt_with_more_seeds(&self, mut result: VerificationResult) -> Result<VerificationResult, VerifyError> {
        for number in 1..MAX_VERIFY_HUNTS {
            let left = self.time_left().filter(|_| self.options.runs.is_none());
            let has_time = left.is_some_and(|left| left.as_secs_f64() > result.stats.seconds);
            let wants_more = self.needs_only_failure_search()
                && result.stats.runs < FAILURE_SEARCH_BUDGET_FACTOR * self.target.old_build_runs;
            if !(wants_more && has_time && result.complete && result.answer == FixStatus::NotReproduced) {
                break;
            }
            let next = self.hunt_and_compare(&Options {
                seed: self.options.seed.wrapping_add(number << 32),
                ..self.full_hunt_options()
            })?;
            let runs = result.stats.runs + next.stats.runs;
            if next.answer != FixStatus::NotReproduced || next.hidden_by.is_some() {
                result = next;
            }
            result.stats.runs = runs;
        }
        Ok(result)
    }

    /// Makes one hunt, and compares its findings with the finding that is being verified.
    fn hunt_and_compare(&self, options: &Options) -> Result<VerificationResult, VerifyError> {
        let mut hunt = Session::start(options).run_one(self.program.clone())?;
        hunt.report.notices.retain_mut(|notice| match notice {
            Notice::StaticWarnings(aimed)
                if aimed.unreached > 0 && aimed.tried + aimed.predicted + aimed.proven == 0 =>
            {
                *notice = Notice::StatementsNotReached;
                true
            }
            Notice::StaticWarnings(_) | Notice::Fixed { .. } => false,
            Notice::UnusedSuppression(_) | Notice::MoreUnusedSuppressions(_) => false,
            _ => true,
        });
        let result = self.comparison.check_fix(hunt.report);
        match hunt.trouble {
            _ if result.answer != FixStatus::NotReproduced => Ok(result),
            Some(trouble) => Err(VerifyError::Trouble(trouble)),
            None if hunt.interrupted => Err(VerifyError::Interrupted),
            None => Ok(result),
        }
    }
}

fn were_race_statements_unreached(own: &VerificationResult) -> bool {
    own.notices.contains(&Notice::StatementsNotReached)
}
