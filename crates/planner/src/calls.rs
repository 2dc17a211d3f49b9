//! Reverses conflicting calls (edges) that use the C library's shared state: the working directory, files, streams and the environment.
//!
//! Such calls are scheduling points only in these runs and in the exhaustive search, since a run takes longer to start with them.
//! One run lists the edges, and most programs have none.

use crate::effort::PlannerSettings;
use crate::frontier::{EdgeFrontier, EdgeTest};
use crate::item::{ItemResult, RandomRun, RunSchedule, WorkItem};
use crate::schedules::PauseSchedule;
use crate::search::{FindingsView, HuntProgress, SearchContext, SearchStrategy};

/// The search that reverses the order of conflicting C library calls in different threads, such as those on files or the environment.
#[derive(Debug, Default)]
pub(crate) struct LibcCallSearch {
    frontier: EdgeFrontier,
    /// The pauses by which the current run tries to reverse conflicting calls.
    test: EdgeTest,
    runs: u32,
}

impl SearchStrategy for LibcCallSearch {
    fn budget_weight(&self, _: &FindingsView) -> u64 {
        2
    }

    fn add_coverage(&self, context: &SearchContext<'_>, progress: &mut HuntProgress) {
        if !context.others.has_made_all {
            let calls = self.frontier.coverage();
            progress.untested += calls.edges - calls.tested_count();
            let all = &mut progress.edges;
            (all.edges, all.forced) = (all.edges + calls.edges, all.forced + calls.forced);
            (all.reversed, all.occurrences) = (all.reversed + calls.reversed, all.occurrences + calls.occurrences);
            all.occurrences_tested += calls.occurrences_tested;
        }
    }

    fn next_items(&mut self, context: &SearchContext<'_>) -> Vec<WorkItem> {
        let frontier = &mut self.frontier;
        let is_affordable = self.runs < context.allowance.max_runs();
        let test = match self.runs {
            _ if !context.traits.can_enumerate || context.view.fails_test || context.others.has_made_all => None,
            runs if runs >= context.settings.cap_optional_runs(u32::MAX) => None,
            0 => Some(EdgeTest::default()),
            _ => frontier
                .next_multi_edge_test()
                .or_else(|| is_affordable.then(|| frontier.next_single_test())?),
        };
        let Some(test) = test else { return Vec::new() };
        self.test = test.clone();
        let schedule = RunSchedule::Search(PauseSchedule::for_libc_calls(test, context.first));
        vec![WorkItem::Random(RandomRun::new(context.scope, schedule))]
    }

    fn apply_result(&mut self, _: &PlannerSettings, _: &WorkItem, result: &ItemResult) {
        let processes = Vec::from_iter(result.run.processes.iter().map(|(name, observed)| (*name, observed)));
        self.frontier.record_run(&self.test, &processes);
        self.runs += 1;
    }
}
