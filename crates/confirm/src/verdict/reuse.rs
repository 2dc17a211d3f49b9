//! Failures that need the allocator to reuse a freed block at once, which the quarantine otherwise prevents.

use crate::run::RunError;
use crate::verdict::candidate::BadRun;
use crate::verdict::judge::Judge;
use deadheat_wire::plan::Plan;

impl Judge<'_> {
    /// The failure of a run under this plan with or without reuse, if it has one that repeats.
    pub fn failure_with_reuse(&self, plan: &Plan, reuses_blocks: bool) -> Result<Option<BadRun>, RunError> {
        let mut plan = plan.clone();
        plan.extension.reuses_blocks = reuses_blocks;
        self.failure(&plan, &self.executor.run(&plan)?)
    }
}
