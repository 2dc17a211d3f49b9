//! Proof of many races at once, in the schedule in which detection saw them.
//!
//! Detection says that happens-before leaves two accesses unordered, but its checks are merged and hoisted, so that is
//! no proof. One run of the same schedule that watches the exact accesses of all these pairs is, once it is repeated.

use crate::outcome::Outcome;
use crate::outcome::shown::Shown;
use crate::run::{Run, RunError};
use crate::verdict::candidate::Case;
use crate::verdict::judge::Judge;
use crate::verdict::together::joined;
use deadheat_model::Evidence;
use deadheat_wire::plan::{Mode, Plan, Scheduling};

impl Judge<'_> {
    /// Proves those of the cases that a run with this schedule leaves unordered. The others are unchanged.
    pub fn prove_recorded(&self, cases: &mut [&mut Case], schedule: &Scheduling) -> Result<(), RunError> {
        let plan = Plan {
            mode: Mode::Confirm(joined(cases)),
            policy: schedule.policy.clone(),
            quantum: schedule.quantum,
            back_edges: schedule.back_edges,
            ..self.rules.plan.clone()
        };
        let run = match self.stage.run(&plan) {
            Err(RunError::NoRuntime(_)) => return Ok(()),
            other => other?,
        };
        cases.iter_mut().for_each(|case| case.note_unseen(&run));
        let shows = |case: &Case, run: &Run| case.unordered(run).is_some();
        if Outcome::of(&run).inconclusive() || !cases.iter().any(|case| shows(case, &run)) {
            return Ok(());
        }
        let Some(hash) = self.repeated(&plan, &run)? else {
            return Ok(());
        };
        for case in cases.iter_mut().filter(|case| shows(case, &run)) {
            (case.tries, case.hits, case.reached) = (case.tries + 1, case.hits + 1, true);
            case.shown = Some(Shown {
                evidence: Evidence::Unordered,
                plan: plan.clone(),
                run: run.clone(),
                hash,
                varies: false,
                meeting: None,
                other: None,
                story: None,
            });
        }
        Ok(())
    }
}
