//! The runs without detection that look for failures which no candidate points at.
//!
//! The statements of the candidates are scheduling points, since a failure may need several racing accesses in a certain order.
//! Samples of all policies follow each other while they show new orders, or until one repeats a failure and shows no new one. Where cost
//! limits no step, runs at groups of objects follow: a thread that returns to an object of a group is paused until others have used it.

mod groups;
mod orders;

use crate::effort::{Allowance, BATCH, Effort, MAX_RUNS, SAMPLE, Settings};
use crate::item::{Choice, Item, Observation, RandomRun, RunEnd, Watch};
use crate::policies::Policies;
use crate::search::{Context, Search};
use deadheat_wire::plan::Policy;
use deadheat_wire::record::Visited;
use orders::Orders;

/// The runs at groups of objects.
#[derive(Debug)]
struct Tried {
    groups: Vec<Vec<u64>>,
    /// The runs at each.
    tries: u32,
    /// The runs of the search after the last of them.
    end: u32,
}

/// See the module.
#[derive(Debug)]
pub struct RandomSearch {
    /// The runs whose results are known.
    pub(crate) runs: u32,
    /// The groups of objects that got no run.
    pub(crate) groups_left_out: usize,
    tried: Option<Tried>,
    settings: Settings,
    /// A run with the usual values.
    template: RandomRun,
    allowance: Allowance,
    policies: Policies,
    wakes: bool,
    /// The number of the next random schedule.
    number: u32,
    orders: Orders,
    places: Vec<Visited>,
    has_failed: bool,
    /// Whether the last batch showed a new failure.
    has_news: bool,
    is_over: bool,
}

impl Search for RandomSearch {
    fn next(&mut self, context: &Context<'_>) -> Vec<Item> {
        self.is_over |= self.has_failed && !std::mem::take(&mut self.has_news);
        let runs = match () {
            () if self.is_over => Vec::new(),
            // One run counts the scheduling points with the candidates' statements.
            () if self.runs == 0 && context.found.watched_statements > 0 => vec![self.template.clone()],
            () => match self.more(self.settings.optional(self.allowance.runs()), context) {
                runs if runs.is_empty() && self.tried.is_none() && !context.settings.counts_cost() => self.at_groups(),
                runs => runs,
            },
        };
        runs.into_iter().map(Item::Random).collect()
    }

    fn apply(&mut self, _: &Settings, item: &Item, result: &Observation) {
        let Item::Random(item) = item else { return };
        let run = &result.run;
        self.runs += 1;
        self.has_failed |= run.end == RunEnd::Failed;
        self.has_news |= result.news > 0;
        self.places.extend_from_slice(&run.places);
        self.policies.busy.extend_from_slice(&run.busy);
        match &item.schedule {
            Choice::Baseline if !run.thread_steps.is_empty() => {
                let settings = &self.settings;
                self.policies = Policies::new(settings.seed, settings.switch, &run.thread_steps);
                // All racing statements together can cost much more than any one pair.
                let by_price = settings.allowance(run.counts.plain_cost());
                self.allowance = std::cmp::min_by_key(self.allowance, by_price, |allowance| allowance.runs());
            }
            // A run that aims at some objects is no sample of all orders.
            Choice::Policy(Policy::Overtaken { places, .. }) if !places.is_empty() => {}
            Choice::Baseline | Choice::Search(_) => {}
            Choice::Policy(_) => self.orders.add(run.order),
        }
    }
}

impl RandomSearch {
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
            groups_left_out: 0,
            tried: None,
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
            places: Vec::new(),
            has_failed: false,
            has_news: false,
            is_over: false,
        }
    }

    /// A batch beyond the normal effort. The thorough effort makes them while they show new orders.
    pub(crate) fn extend(&mut self, context: &Context<'_>) -> Vec<Item> {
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

    /// The next batch of random schedules below the number `end`.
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
                records_places: number == 0,
                // A third of the runs, spread evenly over the policies.
                reuses_blocks: (number.wrapping_mul(0x9E37_79B9) >> 16) % 3 == 1,
                ..self.run(self.policies.undirected(number))
            },
        };
        numbers.map(run).collect()
    }

    /// The runs at groups of objects, each group in turn. Those that earlier inputs have tried share their runs.
    fn at_groups(&mut self) -> Vec<RandomRun> {
        let revisited = self.places.iter().filter(|visited| visited.again.is_some());
        let mut groups = groups::groups(revisited.map(|visited| visited.places.as_slice()));
        let is_known = |place: &u64| self.settings.earlier_places.binary_search(place).is_ok();
        let mut shared: Vec<u64> = groups
            .extract_if(.., |places| places.iter().all(is_known))
            .flatten()
            .collect();
        shared.sort_unstable();
        let capacity = self.allowance.runs();
        let tried = groups.len().min(capacity as usize / 2);
        let tries = self.settings.optional(BATCH.min(capacity / tried.max(1) as u32));
        self.groups_left_out = groups.len() - tried;
        groups.truncate(tried);
        let aims = || groups.iter().chain([&shared]).filter(|places| !places.is_empty());
        let runs = (0..tries).flat_map(|number| aims().map(move |places| (number, places.clone())));
        let runs: Vec<RandomRun> = runs
            .map(|(number, places)| self.run(self.policies.overtaken(number, places)))
            .collect();
        let end = self.runs + runs.len() as u32;
        self.tried = Some(Tried { groups, tries, end });
        runs
    }

    /// The groups that have had all their runs without a failure.
    fn harmless(&self) -> impl Iterator<Item = &Vec<u64>> {
        let tried = self
            .tried
            .iter()
            .filter(|tried| self.runs >= tried.end && !self.has_failed);
        tried.flat_map(|tried| &tried.groups)
    }

    /// Their places.
    pub(crate) fn tried_places(&self) -> impl Iterator<Item = u64> {
        self.harmless().flatten().copied()
    }

    /// For each of those groups, the stack of a thread that returned to one of its objects, and the number of its runs.
    pub(crate) fn harmless_groups(&self) -> Vec<(Vec<u64>, u32)> {
        let stack = |group: &Vec<u64>| {
            let mut objects = self
                .places
                .iter()
                .rev()
                .filter(|visited| visited.places.first() == group.first());
            objects.find_map(|visited| visited.again.clone())
        };
        let tries = self.tried.as_ref().map_or(0, |tried| tried.tries);
        self.harmless().filter_map(stack).map(|stack| (stack, tries)).collect()
    }
}
