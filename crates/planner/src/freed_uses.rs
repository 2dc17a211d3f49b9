//! The runs that look for uses after free that are not data races.

use crate::effort::{RunBudget, SAMPLE_RUNS};
use crate::item::{RunSchedule, Scope, WorkItem};
use crate::policies::Policies;
use crate::search::{FindingsView, RunLimits, SearchContext, SearchStrategy, SharedProgress};

/// The search for uses after free. It runs the default schedule, then alternates recorded schedules with ones that reorder critical
/// sections. Recorded schedules reverse two sections only if one reads what the other wrote, and a `free` is no such write.
#[derive(Debug, Default)]
pub(crate) struct UseAfterFreeSearch {
    has_checked_baseline: bool,
    /// The runs so far that replayed a schedule recorded by another search. `overtaking` counts those that reordered critical sections.
    recorded: u32,
    overtaking: u32,
}

impl SearchStrategy for UseAfterFreeSearch {
    fn budget_weight(&self, _: &FindingsView) -> u64 {
        1
    }

    fn run_limit(&self, of: &RunLimits) -> RunBudget {
        of.others.cap_by_executions(of.detecting)
    }

    fn share_progress(&self, runs: u32, others: &mut SharedProgress) {
        others.runs += runs;
    }

    fn next_items(&mut self, context: &SearchContext<'_>) -> Vec<WorkItem> {
        let SearchContext { settings, scope, .. } = *context;
        if scope == Scope::Whole && !std::mem::replace(&mut self.has_checked_baseline, true) {
            return vec![WorkItem::FreedUses(scope, RunSchedule::Baseline)];
        }
        let runs = settings.cap_optional_runs(context.allowance.max_runs());
        if !context.traits.frees || context.view.has_harmful_race {
            return Vec::new();
        }
        let mut choices = Vec::new();
        let overtaking = SAMPLE_RUNS.min(runs / 2);
        let recorded = context.recorded.get(self.recorded as usize);
        if let Some(schedule) = recorded.filter(|_| self.recorded < runs - overtaking) {
            choices.push(RunSchedule::Search(schedule.clone()));
            self.recorded += 1;
        }
        if self.overtaking < overtaking {
            let policies = Policies::new(settings.seed, settings.switch, &context.first.thread_steps);
            choices.push(RunSchedule::Policy(policies.overtaken(!self.overtaking)));
            self.overtaking += 1;
        }
        Vec::from_iter(choices.into_iter().map(|choice| WorkItem::FreedUses(scope, choice)))
    }
}
