//! Proves uses of freed blocks that are not data races, so that no candidate race points at them.
//!
//! One run with detection lists the statements that access a freed block under a schedule. Its checks are merged and hoisted, so the proof
//! is a second run of that schedule, directed at those statements.

use crate::run::{Run, RunError};
use crate::stage::Executor;
use crate::verdict::failure::ProvenFailure;
use crate::verdict::judge::Judge;
use deadheat_model::SiteId;
use deadheat_wire::plan::{Mode, Plan, Scheduling, Targets};

impl Executor<'_> {
    /// Runs the schedule of a plan with every access checked against the freed blocks. The run's `freed_uses` are candidates.
    pub fn list_freed_accesses(self, plan: &Plan) -> Result<Run, RunError> {
        self.run(&Executor::plan_checking_freed_accesses(plan))
    }

    /// The plan for a run with the same schedule as `plan` that checks every memory access against the freed heap blocks.
    pub fn plan_checking_freed_accesses(plan: &Plan) -> Plan {
        let mut plan = plan.clone();
        plan.mode = Mode::Statements {
            granules: Vec::new(),
            lock_words: Vec::new(),
        };
        plan.extension.second.keeps_freed_blocks = true;
        plan
    }
}

impl Judge<'_> {
    /// Makes a run under this schedule that lists its accesses to freed heap blocks, with [`Executor::list_freed_accesses`].
    pub fn list_freed_accesses(&self, schedule: &Scheduling) -> Result<Run, RunError> {
        self.executor
            .list_freed_accesses(&self.plan_monitoring_targets(schedule, Targets::default()))
    }

    /// Proves the first use after free in the run `listing` that depends on the schedule. Uses that also occur under the default schedule
    /// go to the executor's log instead.
    pub fn prove_freed_accesses(
        &self,
        schedule: &Scheduling,
        listing: &Run,
    ) -> Result<Option<ProvenFailure>, RunError> {
        let accesses = listing.records.freed_uses.iter().filter_map(|used| used.access);
        let mut sites: Vec<SiteId> = accesses.map(|access| access.site).collect();
        sites.sort_unstable();
        sites.dedup();
        let targets = Targets {
            first: sites.clone(),
            second: sites,
            atomics: true,
            ..Targets::default()
        };
        let mut plan = self.plan_monitoring_targets(schedule, targets);
        plan.extension.second.keeps_freed_blocks = true;
        let run = self.executor.run(&plan)?;
        if run.records.freed_uses.is_empty() {
            // A run from a checkpoint misses the uses before the first thread is created.
            self.executor.learn_default_schedule_freed_uses(&plan)?;
            return Ok(None);
        }
        let (plan, run) = self.with_end(plan, run)?;
        self.reproduce_use_after_free(&plan, &run)
    }
}
