//! Tests the edges between calls that use the C library's shared state: the working directory, files, streams and the environment.
//!
//! Such calls are scheduling points only in these runs and in the exhaustive search, since a run takes longer to start with them.
//! One run lists the edges, and most programs have none.

use crate::effort::Settings;
use crate::frontier::{Frontier, Test};
use crate::item::{Choice, Item, Observation, RandomRun};
use crate::schedules::Schedule;
use crate::search::{Context, Progress, Search, View};

/// The search that reverses the order of conflicting C library calls in different threads, such as those on files or the environment.
#[derive(Debug, Default)]
pub(crate) struct CallEdges {
    frontier: Frontier,
    /// The edge test that the current run makes.
    test: Test,
    runs: u32,
}

impl Search for CallEdges {
    fn weight(&self, _: &View) -> u64 {
        2
    }

    fn add_coverage(&self, context: &Context<'_>, progress: &mut Progress) {
        if !context.others.has_made_all {
            let calls = self.frontier.coverage();
            progress.untested += calls.edges - calls.tested();
            let all = &mut progress.edges;
            (all.edges, all.forced) = (all.edges + calls.edges, all.forced + calls.forced);
            (all.reversed, all.occurrences) = (all.reversed + calls.reversed, all.occurrences + calls.occurrences);
            all.occurrences_tested += calls.occurrences_tested;
        }
    }

    fn next(&mut self, context: &Context<'_>) -> Vec<Item> {
        let frontier = &mut self.frontier;
        let is_affordable = self.runs < context.allowance.runs();
        let test = match self.runs {
            _ if !context.traits.can_enumerate || context.view.fails_test || context.others.has_made_all => None,
            runs if runs >= context.settings.optional(u32::MAX) => None,
            0 => Some(Test::default()),
            _ => frontier
                .test_source()
                .or_else(|| is_affordable.then(|| frontier.test_alone())?),
        };
        let Some(test) = test else { return Vec::new() };
        self.test = test.clone();
        let schedule = Choice::Search(Schedule::at_calls(test, context.first));
        vec![Item::Random(RandomRun::new(context.scope, schedule))]
    }

    fn apply(&mut self, _: &Settings, _: &Item, result: &Observation) {
        let processes = Vec::from_iter(result.run.processes.iter().map(|(name, observed)| (*name, observed)));
        self.frontier.observe(&self.test, &processes);
        self.runs += 1;
    }
}
