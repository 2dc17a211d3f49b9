//! The runs without detection that look for failures which no candidate points at.
//!
//! The statements of the candidates are scheduling points, since a failure may need several racing accesses in a certain order.
//! Samples of all policies follow each other while they show new orders, or until one repeats a failure and shows no new one.

mod orders;

use crate::directed;
use crate::effort::{Allowance, Effort, MAX_RUNS, MINOR_SHARE, SAMPLE, Settings};
use crate::item::{Choice, Item, Observation, RandomRun, RunEnd, Watch};
use crate::policies::Policies;
use crate::search::{Allowances, Context, Others, Progress, Search, URGENT_WEIGHT, View};
use deadheat_wire::plan::Policy;
use orders::Orders;

/// One series of random schedules.
#[derive(Debug)]
pub struct RandomSearch {
    /// The number of runs whose results have been applied.
    runs: u32,
    settings: Settings,
    /// The run from which all others of this search are derived by changing some fields.
    template: RandomRun,
    allowance: Allowance,
    policies: Policies,
    wakes: bool,
    /// The number of the next random schedule.
    number: u32,
    orders: Orders,
    has_failed: bool,
    /// Whether the last batch showed a new failure.
    has_news: bool,
    is_over: bool,
}

/// The random search of a planner. It starts on its first turn, and restarts if a higher effort allows more runs.
#[derive(Debug, Default)]
pub(crate) struct RandomSchedules {
    /// The current search, and the run limit that it started with.
    search: Option<(RandomSearch, Allowance)>,
    effort: Option<Effort>,
    /// The number of runs made before the effort was raised.
    earlier_runs: u32,
}

impl Search for RandomSchedules {
    fn next(&mut self, context: &Context<'_>) -> Vec<Item> {
        let is_raised = self.effort.replace(context.settings.effort) != Some(context.settings.effort);
        if let Some((search, _)) =
            (self.search).take_if(|(_, before)| is_raised && before.runs() < context.allowance.runs())
        {
            self.earlier_runs += search.runs;
        }
        if !context.seeks_failures() {
            return Vec::new();
        }
        let (search, _) = (self.search).get_or_insert_with(|| (RandomSearch::new(context, false), context.allowance));
        let may_extend = context.others.is_finished && context.view.stale_failure_on_x86.is_none();
        match search.next(context) {
            items if items.is_empty() && may_extend => search.extend(context),
            items => items,
        }
    }

    fn apply(&mut self, _: &Settings, item: &Item, result: &Observation) {
        self.search
            .iter_mut()
            .for_each(|(search, _)| search.apply(item, result));
    }

    fn weight(&self, view: &View) -> u64 {
        match view.has_passing_run {
            Some(false) => URGENT_WEIGHT,
            // Random schedules find most of the failures that need several racing accesses.
            _ if view.races > 0 => directed::WEIGHT,
            _ => 0,
        }
    }

    fn allowance(&self, of: &Allowances) -> Allowance {
        // After every execution, random schedules add only what that search leaves out, such as blocks that another thread reuses.
        match of.others.has_made_all {
            true => of.others.repeats(of.watching.scaled(MINOR_SHARE)),
            false => of.watching,
        }
    }

    fn detects(&self) -> bool {
        false
    }

    fn inform(&self, runs: u32, others: &mut Others) {
        others.runs += runs;
    }

    fn add_coverage(&self, _: &Context<'_>, progress: &mut Progress) {
        progress.random_runs += self.earlier_runs + self.search.as_ref().map_or(0, |(search, _)| search.runs);
    }
}

impl RandomSearch {
    /// The next batch of runs; empty if the search has none to make.
    pub fn next(&mut self, context: &Context<'_>) -> Vec<Item> {
        self.is_over |= self.has_failed && !std::mem::take(&mut self.has_news);
        let runs = match () {
            () if self.is_over => Vec::new(),
            // One run counts the scheduling points with the candidates' statements.
            () if self.runs == 0 && context.view.watched_statements > 0 => vec![self.template.clone()],
            () => self.more(self.settings.optional(self.allowance.runs()), context),
        };
        runs.into_iter().map(Item::Random).collect()
    }

    /// Takes in the result of a run.
    pub fn apply(&mut self, item: &Item, result: &Observation) {
        let Item::Random(item) = item else { return };
        let run = &result.run;
        self.runs += 1;
        self.has_failed |= run.end == RunEnd::Failed;
        self.has_news |= result.news > 0;
        self.policies.busy.extend_from_slice(&run.busy);
        match &item.schedule {
            Choice::Baseline if !run.thread_steps.is_empty() => {
                let settings = &self.settings;
                self.policies = Policies::new(settings.seed, settings.switch, &run.thread_steps);
                // All racing statements together can cost much more than any one pair.
                let by_price = settings.allowance(run.counts.plain_cost());
                self.allowance = std::cmp::min_by_key(self.allowance, by_price, |allowance| allowance.runs());
            }
            Choice::Baseline | Choice::Search(_) => {}
            Choice::Policy(_) => self.orders.add(run.order),
        }
    }

    /// A search that has made no run. With `limits_stalls`, no thread stalls for long in its runs.
    pub fn new(context: &Context<'_>, limits_stalls: bool) -> RandomSearch {
        let Context {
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
                ..RandomRun::new(scope, Choice::Baseline)
            },
            allowance,
            policies: Policies::new(settings.seed, settings.switch, &first.thread_steps),
            wakes: first.wakes,
            number: 0,
            orders: Orders::default(),
            has_failed: false,
            has_news: false,
            is_over: false,
        }
    }

    /// A batch beyond the usual run limit. Only the thorough effort makes such batches, while they show new orders of events.
    fn extend(&mut self, context: &Context<'_>) -> Vec<Item> {
        if context.settings.effort != Effort::Thorough || self.is_over {
            return Vec::new();
        }
        let runs = self.more(self.settings.optional(u32::MAX), context);
        runs.into_iter().map(Item::Random).collect()
    }

    fn run(&self, policy: Policy) -> RandomRun {
        RandomRun {
            schedule: Choice::Policy(policy),
            ..self.template.clone()
        }
    }

    /// The next batch of random schedules. Schedules are numbered consecutively, and the batch stops before number `end`.
    fn more(&mut self, end: u32, context: &Context<'_>) -> Vec<RandomRun> {
        if self.number > 0 && !self.wakes && !self.orders.are_promising() {
            return Vec::new();
        }
        let numbers = self.number..end.min(self.number.saturating_add(SAMPLE));
        self.number = self.number.max(numbers.end);
        let run = |number: u32| match context.traits.has_few_statements && number > MAX_RUNS && number % 2 == 1 {
            // An algorithm without locks may race in its failing schedule alone, so that no candidate has its statements.
            true => RandomRun {
                watch: Watch::All,
                ..self.run(self.policies.stale(number))
            },
            false => RandomRun {
                lists_busy_objects: number == 0,
                // A third of the runs, spread evenly over the policies.
                reuses_blocks: (number.wrapping_mul(0x9E37_79B9) >> 16) % 3 == 1,
                ..self.run(self.policies.undirected(number))
            },
        };
        numbers.map(run).collect()
    }
}
