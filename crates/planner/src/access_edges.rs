//! The edge search over the accesses of proven races, which looks for failures that need several of them in a certain order.
//!
//! Its runs have no detection. What racing threads do depends on values that no edge shows, so half of its schedules have ranked pauses.

use crate::effort::{Allowance, BATCH, Settings};
use crate::item::{Choice, Item, Observation, RandomRun, RunEnd};
use crate::schedules::{FIXED, Schedules};
use crate::search::{Allowances, Context, Others, Progress, Search, View};
use deadheat_model::cost::Cost;

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct AccessEdges {
    /// The runs whose results are known.
    runs: u32,
    /// One of them has failed.
    has_failed: bool,
    /// The statements that the first run of `schedules` has watched. With others, the recorded time slices no longer fit.
    statements: usize,
    schedules: Option<Schedules>,
    /// The cost of that run. All racing statements together can cost much more than any one pair.
    price: Cost,
    limit: u32,
}

impl Search for AccessEdges {
    fn weight(&self, _: &View) -> u64 {
        8
    }

    fn allowance(&self, of: &Allowances) -> Allowance {
        of.watching
    }

    fn detects(&self) -> bool {
        false
    }

    fn inform(&self, runs: u32, others: &mut Others) {
        others.runs += runs;
        others.has_failed |= self.has_failed;
    }

    fn add_coverage(&self, _: &Context<'_>, progress: &mut Progress) {
        progress.random_runs += self.runs;
    }

    fn next(&mut self, context: &Context<'_>) -> Vec<Item> {
        let Context { settings, view, .. } = *context;
        let allowance = std::cmp::min_by_key(context.allowance, settings.allowance(self.price), |one| one.runs());
        self.limit = settings.optional(runs(allowance, view.races));
        if !context.seeks_failures() || self.limit <= FIXED.max(self.runs) {
            return Vec::new();
        }
        let item = |schedule| Item::Random(RandomRun::new(context.scope, schedule));
        if std::mem::replace(&mut self.statements, view.watched_statements) != view.watched_statements {
            return vec![item(Choice::Baseline)];
        }
        let Some(schedules) = self
            .schedules
            .as_mut()
            .filter(|schedules| schedules.has_tests(self.limit))
        else {
            return Vec::new();
        };
        let size = if schedules.made() < FIXED {
            1
        } else {
            BATCH.min(self.limit - self.runs)
        };
        let next = |_| item(Choice::Search(schedules.next(self.limit)));
        (0..size).map(next).collect()
    }

    fn apply(&mut self, settings: &Settings, item: &Item, result: &Observation) {
        let (Item::Random(item), run) = (item, &result.run) else {
            return;
        };
        self.runs += 1;
        self.has_failed |= run.end == RunEnd::Failed;
        match (&item.schedule, &mut self.schedules) {
            (Choice::Search(schedule), Some(schedules)) => drop(schedules.observe(schedule, run, self.limit)),
            _ => {
                let has_ended = !run.thread_steps.is_empty();
                self.schedules = has_ended.then(|| Schedules::new(settings, run, true));
                self.price = run.counts.plain_cost();
            }
        }
    }
}

/// The runs for this many races. The costlier a run, the fewer races count.
fn runs(allowance: Allowance, races: u32) -> u32 {
    allowance.runs_per_object() * races.min(allowance.runs().div_ceil(2))
}
