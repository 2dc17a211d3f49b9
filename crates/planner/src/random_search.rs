//! The runs without race detection that look for failures which no race candidate points at.
//!
//! The statements of the candidates are scheduling points, since a failure may need several racing accesses in a certain order.
//! Samples of all policies follow each other while they show new orders, or until one repeats a failure and shows no new one.

mod orders;

use crate::directed;
use crate::effort::{Effort, MAX_BUDGETED_RUNS, PlannerSettings, RERUN_BUDGET_SHARE, RunBudget, SAMPLE_RUNS};
use crate::item::{ItemResult, RandomRun, RunEnd, RunSchedule, WatchedStatements, WorkItem};
use crate::policies::Policies;
use crate::search::{
    FindingsView, HuntProgress, RunLimits, SearchContext, SearchStrategy, SharedProgress, URGENT_WEIGHT,
};
use deadheat_wire::plan::Policy;
use orders::EventOrderCounts;

/// The state of one series of runs under random schedules, which look for failures without race detection.
#[derive(Debug)]
pub struct RandomSearch {
    /// The number of runs whose results have been applied.
    runs: u32,
    settings: PlannerSettings,
    /// The run from which all others of this search are derived by changing some fields.
    template: RandomRun,
    allowance: RunBudget,
    policies: Policies,
    wakes: bool,
    /// The number of the next random schedule.
    number: u32,
    orders: EventOrderCounts,
    has_failed: bool,
    /// Whether the last batch showed a new failure.
    has_new_failure: bool,
    is_over: bool,
}

/// The planner's wrapper around a `RandomSearch`. It starts one when first asked for runs, and again if a higher effort allows more.
#[derive(Debug, Default)]
pub(crate) struct LazyRandomSearch {
    /// The current search, and the run limit that it started with.
    search: Option<(RandomSearch, RunBudget)>,
    effort: Option<Effort>,
    /// The number of runs made before the effort was raised.
    earlier_runs: u32,
}

impl SearchStrategy for LazyRandomSearch {
    fn next_items(&mut self, context: &SearchContext<'_>) -> Vec<WorkItem> {
        let is_raised = self.effort.replace(context.settings.effort) != Some(context.settings.effort);
        if let Some((search, _)) =
            (self.search).take_if(|(_, before)| is_raised && before.max_runs() < context.allowance.max_runs())
        {
            self.earlier_runs += search.runs;
        }
        if !context.should_seek_failures() {
            return Vec::new();
        }
        let (search, _) = (self.search).get_or_insert_with(|| (RandomSearch::new(context, false), context.allowance));
        let may_extend = context.others.is_finished && context.view.stale_failure_on_x86.is_none();
        match search.next_items(context) {
            items if items.is_empty() && may_extend => search.extra_batch(context),
            items => items,
        }
    }

    fn apply_result(&mut self, _: &PlannerSettings, item: &WorkItem, result: &ItemResult) {
        self.search
            .iter_mut()
            .for_each(|(search, _)| search.apply_result(item, result));
    }

    fn budget_weight(&self, view: &FindingsView) -> u64 {
        match view.has_passing_run {
            Some(false) => URGENT_WEIGHT,
            // Random schedules find most of the failures that need several racing accesses.
            _ if view.races > 0 => directed::SEARCH_WEIGHT,
            _ => 0,
        }
    }

    fn run_limit(&self, of: &RunLimits) -> RunBudget {
        // After every execution, random schedules add only what that search leaves out, such as blocks that another thread reuses.
        match of.others.has_made_all {
            true => of.others.cap_by_executions(of.watching.scaled_by(RERUN_BUDGET_SHARE)),
            false => of.watching,
        }
    }

    fn has_detection_cost(&self) -> bool {
        false
    }

    fn share_progress(&self, runs: u32, others: &mut SharedProgress) {
        others.runs += runs;
    }

    fn add_coverage(&self, _: &SearchContext<'_>, progress: &mut HuntProgress) {
        progress.random_runs += self.earlier_runs + self.search.as_ref().map_or(0, |(search, _)| search.runs);
    }
}

impl RandomSearch {
    /// The next batch of runs; empty if the search has none to make.
    pub fn next_items(&mut self, context: &SearchContext<'_>) -> Vec<WorkItem> {
        self.is_over |= self.has_failed && !std::mem::take(&mut self.has_new_failure);
        let runs = match () {
            () if self.is_over => Vec::new(),
            // One run counts the scheduling points with the candidates' statements.
            () if self.runs == 0 && context.view.watched_statements > 0 => vec![self.template.clone()],
            () => self.next_runs(self.settings.cap_optional_runs(self.allowance.max_runs()), context),
        };
        runs.into_iter().map(WorkItem::Random).collect()
    }

    /// Records the result of one run under a random schedule: whether it failed, and which order of events it showed.
    pub fn apply_result(&mut self, item: &WorkItem, result: &ItemResult) {
        let WorkItem::Random(item) = item else { return };
        let run = &result.run;
        self.runs += 1;
        self.has_failed |= run.end == RunEnd::Failed;
        self.has_new_failure |= result.news > 0;
        self.policies.busy.extend_from_slice(&run.busy);
        match &item.schedule {
            RunSchedule::Baseline if !run.thread_steps.is_empty() => {
                let settings = &self.settings;
                self.policies = Policies::new(settings.seed, settings.switch, &run.thread_steps);
                // All racing statements together can cost much more than any one pair.
                let by_price = settings.run_budget(run.counts.cost_no_detector());
                self.allowance = std::cmp::min_by_key(self.allowance, by_price, |allowance| allowance.max_runs());
            }
            RunSchedule::Baseline | RunSchedule::Search(_) => {}
            RunSchedule::Policy(_) => self.orders.record_order(run.order),
        }
    }

    /// A search that has made no run. With `limits_stalls`, no thread stalls for long in its runs.
    pub fn new(context: &SearchContext<'_>, limits_stalls: bool) -> RandomSearch {
        let SearchContext {
            settings,
            scope,
            first,
            allowance,
            ..
        } = *context;
        RandomSearch {
            runs: 0,
            settings: settings.clone(),
            template: RandomRun {
                limits_stalls,
                ..RandomRun::new(scope, RunSchedule::Baseline)
            },
            allowance,
            policies: Policies::new(settings.seed, settings.switch, &first.thread_steps),
            wakes: first.wakes,
            number: 0,
            orders: EventOrderCounts::default(),
            has_failed: false,
            has_new_failure: false,
            is_over: false,
        }
    }

    /// A batch beyond the usual run limit. Only the thorough effort makes such batches, while they show new orders of events.
    fn extra_batch(&mut self, context: &SearchContext<'_>) -> Vec<WorkItem> {
        if context.settings.effort != Effort::Thorough || self.is_over {
            return Vec::new();
        }
        let runs = self.next_runs(self.settings.cap_optional_runs(u32::MAX), context);
        runs.into_iter().map(WorkItem::Random).collect()
    }

    fn run_with_policy(&self, policy: Policy) -> RandomRun {
        RandomRun {
            schedule: RunSchedule::Policy(policy),
            ..self.template.clone()
        }
    }

    /// The next batch of random schedules. Schedules are numbered consecutively, and the batch stops before number `end`.
    fn next_runs(&mut self, end: u32, context: &SearchContext<'_>) -> Vec<RandomRun> {
        if self.number > 0 && !self.wakes && !self.orders.is_new_order_likely() {
            return Vec::new();
        }
        let numbers = self.number..end.min(self.number.saturating_add(SAMPLE_RUNS));
        self.number = self.number.max(numbers.end);
        let run = |number: u32| match context.traits.has_few_statements && number > MAX_BUDGETED_RUNS && number % 2 == 1
        {
            // An algorithm without locks may race in its failing schedule alone, so that no candidate has its statements.
            true => RandomRun {
                watch: WatchedStatements::All,
                ..self.run_with_policy(self.policies.stale(number))
            },
            false => RandomRun {
                lists_busy_objects: number == 0,
                // A third of the runs, spread evenly over the policies.
                reuses_blocks: (number.wrapping_mul(0x9E37_79B9) >> 16) % 3 == 1,
                ..self.run_with_policy(self.policies.undirected(number))
            },
        };
        numbers.map(run).collect()
    }
}
