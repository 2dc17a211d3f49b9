//! Reduces the stale reads of a run to the fewest that a finding needs.

use crate::run::{Run, RunError};
use crate::verdict::judge::Judge;
use crate::verdict::limits::MINIMISING_RUNS;
use deadheat_model::weak::WeakBehaviourChoice;
use deadheat_wire::plan::Plan;
use deadheat_wire::weak::Choices;

/// A copy of a plan that makes exactly these stale reads.
pub fn plan_with_exact_stale_reads(plan: &Plan, choices: &[WeakBehaviourChoice]) -> Plan {
    let mut plan = plan.clone();
    if let Some(weak) = &mut plan.extension.weak {
        weak.choices = Choices::Listed(choices.to_vec());
    }
    plan
}

/// The stale reads that a run made.
pub fn choices(run: &Run) -> &[WeakBehaviourChoice] {
    run.records.weak.as_ref().map_or(&[], |weak| &weak.choices)
}

impl Judge<'_> {
    /// Finds a run of `plan` for which `shows` holds, with as few of the stale reads in `all` as the search can reach. Returns `None` if
    /// `shows` does not hold even with all of them.
    pub fn minimise_stale_reads(
        &self,
        plan: &Plan,
        all: &[WeakBehaviourChoice],
        shows: &dyn Fn(&Run) -> bool,
    ) -> Result<Option<(Plan, Run)>, RunError> {
        let mut best = self.executor.run(&plan_with_exact_stale_reads(plan, all))?;
        if !shows(&best) {
            return Ok(None);
        }
        let (mut kept, mut runs) = (choices(&best).to_vec(), 0);
        let mut chunk = kept.len();
        while chunk > 0 {
            let mut end = kept.len();
            while end > 0 && runs < MINIMISING_RUNS && !self.executor.stopped() {
                let start = end.saturating_sub(chunk);
                let run = self.executor.run(&plan_with_exact_stale_reads(
                    plan,
                    &[&kept[..start], &kept[end..]].concat(),
                ))?;
                runs += 1;
                if shows(&run) {
                    (kept, best) = (choices(&run).to_vec(), run);
                }
                end = start.min(kept.len());
            }
            chunk = if chunk == 1 {
                0
            } else {
                chunk.div_ceil(2).min(kept.len())
            };
        }
        Ok(Some((plan_with_exact_stale_reads(plan, &kept), best)))
    }
}
