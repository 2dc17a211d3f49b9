//! The runs in which timers expire early, and signals arrive inside critical sections.
//!
//! Each run covers every lock and every wait at once. The schedules differ, since they decide which thread has a signal pending.

use crate::effort::{BATCH_SIZE, PlannerSettings, SAMPLE_RUNS};
use crate::item::{ItemResult, RandomRun, RunSchedule, WorkItem};
use crate::policies::Policies;
use crate::search::{FindingsView, SearchContext, SearchStrategy};
use deadheat_wire::plan::Policy;

/// The search that makes the runs with early timers and signals, in a program that handles signals.
#[derive(Debug, Default)]
pub(crate) struct EarlySignalSearch {
    runs: u32,
}

impl SearchStrategy for EarlySignalSearch {
    fn budget_weight(&self, _: &FindingsView) -> u64 {
        2
    }

    fn has_detection_cost(&self) -> bool {
        false
    }

    fn next_items(&mut self, context: &SearchContext<'_>) -> Vec<WorkItem> {
        let SearchContext { settings, first, .. } = *context;
        if !first.handles_signals || context.view.has_failure {
            return Vec::new();
        }
        let policies = Policies::new(settings.seed, settings.switch, &first.thread_steps);
        let run = |number| {
            let policy = match number {
                0 => Policy::Fifo,
                1 => Policy::Newest,
                _ => policies.undirected(number),
            };
            WorkItem::Random(RandomRun {
                has_early_signals: true,
                ..RandomRun::new(context.scope, RunSchedule::Policy(policy))
            })
        };
        let wanted = settings.cap_optional_runs(context.allowance.cap_runs(SAMPLE_RUNS));
        (self.runs..wanted.min(self.runs + BATCH_SIZE)).map(run).collect()
    }

    fn apply_result(&mut self, _: &PlannerSettings, _: &WorkItem, _: &ItemResult) {
        self.runs += 1;
    }
}
