//! Proves many races at once, by replaying the schedule in which the race detector saw them.
//!
//! The detector says that happens-before leaves two accesses unordered, but the compiler pass merges and hoists its checks, so that is no
//! proof. The proof is one run of the same schedule that monitors the exact accesses of all these pairs, once it has been reproduced.
//!
//! A run that was stopped has no schedule hash to compare. It is made again, and told to end at its last observation.

mod freed_accesses;

use crate::outcome::Outcome;
use crate::run::{Run, RunError};
use crate::verdict::candidate::{Case, meetings};
use crate::verdict::judge::Judge;
use crate::verdict::proof::repeat;
use crate::verdict::together::joined;
use deadheat_model::Evidence;
use deadheat_wire::plan::{Mode, Plan, Scheduling, Targets};

impl Judge<'_> {
    /// The plan of a run that follows this schedule and monitors the statements in `targets`.
    fn plan_monitoring_targets(&self, schedule: &Scheduling, targets: Targets) -> Plan {
        self.rules.plan.scheduled(Mode::Confirm(targets), schedule.clone())
    }

    /// Returns the run itself if it ended by itself or recorded no observation (such as a race or a use after free). Otherwise makes the
    /// run again, so that it ends at its last observation and can be reproduced.
    pub(super) fn with_end(&self, mut plan: Plan, run: Run) -> Result<(Plan, Run), RunError> {
        let has_ended = run.records.ended.is_some() && !Outcome::of(&run).inconclusive();
        if has_ended || run.records.observations == 0 {
            return Ok((plan, run));
        }
        plan.extension.second.ends_after = run.records.observations;
        let run = self.executor.run(&plan)?;
        Ok((plan, run))
    }

    /// Finds out whether one access of a proven race waits for the other, and stores that in `case`. Makes a run that tries to pause both
    /// threads at the accesses and ends as soon as it shows the pair. Its other settings are those of the plan `rest`.
    pub fn check_if_accesses_are_sequential(&self, case: &mut Case, rest: &Plan) -> Result<(), RunError> {
        let directed = self.rules.directed(&case.targets, 0);
        let mut plan = Plan {
            mode: directed.mode,
            policy: directed.policy,
            ..rest.clone()
        };
        plan.extension.second.ends_after = 1;
        let is_sequential = |run: Run| {
            let has_both = run.records.ended.as_ref().is_some_and(|ended| ended.target_hits > 1);
            has_both && meetings(&case.targets, &run).next().is_none()
        };
        case.is_sequential = self.executor.try_run(&plan)?.is_some_and(is_sequential);
        Ok(())
    }

    /// Proves those candidate races whose accesses a run with this schedule leaves unordered. For the others, this does not count as an
    /// attempt.
    ///
    /// A run that ends early may leave some candidates for a later call. If it has made two thirds of the `whole` steps of a complete run,
    /// one more run that shows them all costs less than a repetition for each.
    pub fn prove_races_by_replay(
        &self,
        cases: &mut [&mut Case],
        schedule: &Scheduling,
        whole: Option<u64>,
    ) -> Result<(), RunError> {
        let mut plan = self.plan_monitoring_targets(schedule, joined(cases));
        let Some(mut run) = self.executor.try_run(&plan)? else {
            return Ok(());
        };
        let shows = |case: &Case, run: &Run| case.unordered(run).is_some();
        let ends_after = plan.extension.second.ends_after;
        let is_whole = (ends_after == 0 || run.records.observations < ends_after) && !Outcome::of(&run).inconclusive();
        for case in cases.iter_mut() {
            case.note_unseen(&run);
            // Unseen code has spoilt this schedule, so no try repeats it.
            if is_whole && !shows(case, &run) && !case.unseen.is_empty() && !case.is_cut {
                case.seen = None;
            }
        }
        let shown = |run: &Run| cases.iter().filter(|case| shows(case, run)).count();
        if shown(&run) == 0 {
            return Ok(());
        }
        let is_late = whole.is_some_and(|whole| run.records.counts().steps / 2 > whole / 3);
        let has_ended_late = is_late && run.records.observations == ends_after;
        if has_ended_late && shown(&run) < cases.len() {
            let mut longer = plan.clone();
            longer.extension.second.ends_after = 0;
            if let Some(more) = self.executor.try_run(&longer)?.filter(|more| shown(more) > shown(&run)) {
                (plan, run) = (longer, more);
            }
        }
        cases.iter_mut().for_each(|case| case.note_unseen(&run));
        let (plan, run) = self.with_end(plan, run)?;
        let Some(repeated) = repeat(self.executor, &plan, &run)? else {
            return Ok(());
        };
        for case in cases.iter_mut().filter(|case| shows(case, &run)) {
            if let Some(proof) = repeated.proof(Evidence::Unordered, |again| shows(case, again)) {
                (case.tries, case.hits, case.reached) = (case.tries + 1, case.hits + 1, true);
                case.shown = Some(proof);
            }
        }
        Ok(())
    }
}
