//! The runs without detection that look for failures which no candidate points at.
//!
//! The statements of the candidates are scheduling points, since a failure may need several racing accesses in a certain order.
//! The steps of [`Step`] follow each other until a batch repeats a failure and shows no new one.

mod groups;
mod orders;

use crate::effort::{Allowance, Effort, Settings};
use crate::item::{Choice, Item, Observation, RandomRun, RunEnd, Watch};
use crate::policies::Policies;
use crate::schedules::{FIXED, Schedules};
use crate::search::{Context, Search};
use deadheat_model::cost::Cost;
use deadheat_wire::plan::Policy;
use deadheat_wire::record::Visited;
use orders::Orders;
use std::collections::VecDeque;

/// The runs of a batch.
const BATCH: u32 = 40;
/// The same in the edge search over racing accesses, whose runs build on each other.
const ACCESS_BATCH: u32 = 8;
/// The most random schedules at the normal effort, and the scheduling points of all of them.
const MAX_RUNS: u32 = 320;
const MAX_STEPS: u64 = 200_000;
/// Runs directed at each group of objects.
const GROUP_TRIES: u32 = 8;
/// The scheduling points of all those runs, and the limits of their number.
const GROUP_STEPS: u64 = 2_000_000;
const GROUP_RUNS: (u64, u64) = (16, 800);
/// The most runs that delay one place each.
const DELAYS: u32 = 8;
/// Runs that check every access against the freed blocks.
const FREED_RUNS: u32 = 24;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// One run counts the scheduling points with the candidates' statements.
    Measure,
    /// Where races are proven, their accesses have edges like atomic operations.
    Accesses,
    /// A first batch of all policies, which also records where threads use objects.
    First,
    /// Where threads use an object a few times each, delaying one place after another visits the orders of their critical sections.
    Delays,
    /// A thread that returns to an object of a group is paused until others have used it.
    Groups,
    /// One run counts the scheduling points with all statements.
    MeasureAll,
    /// A use and a `free` under one lock are no candidate, and may need a rare order.
    FreedUses,
    /// Further batches, while they show new orders. A lost signal may be rare, so a program that signals gets all.
    More,
    Done,
}

/// See the module.
#[derive(Debug)]
pub struct RandomSearch {
    /// The runs whose results are known.
    pub(crate) runs: u32,
    /// The groups of objects that got no run.
    pub(crate) groups_left_out: usize,
    /// The groups that have had their runs, and how many each had.
    tried: (Vec<Vec<u64>>, u32),
    settings: Settings,
    step: Step,
    /// A run with the usual values.
    template: RandomRun,
    allowance: Allowance,
    policies: Policies,
    wakes: bool,
    accesses: Option<(Schedules, u32)>,
    /// The rest of the current step.
    queue: VecDeque<RandomRun>,
    /// The number of the next random schedule.
    number: u32,
    /// The cost of a run that watches all statements.
    all_price: Cost,
    orders: Orders,
    places: Vec<Visited>,
    has_failed: bool,
    /// Whether the last batch showed a new failure.
    has_news: bool,
}

impl Search for RandomSearch {
    fn next(&mut self, context: &Context<'_>) -> Vec<Item> {
        let has_news = std::mem::take(&mut self.has_news);
        if self.has_failed && (!has_news || self.step == Step::Accesses) {
            self.step = Step::Done;
            self.queue.clear();
        }
        while self.queue.is_empty() && self.step != Step::Done {
            self.advance(context);
        }
        let size = self.queue.len().min(BATCH as usize);
        self.queue.drain(..size).map(Item::Random).collect()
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
            Choice::Baseline if item.watch == Watch::EachAccess => self.all_price = run.counts.plain_cost(),
            Choice::Baseline if !run.thread_steps.is_empty() => {
                let settings = &self.settings;
                self.policies = Policies::new(settings.seed, settings.switch, &run.thread_steps);
                self.accesses =
                    (!item.limits_stalls).then(|| (Schedules::new(settings.seed, settings.switch, run, true), 0));
                // All racing statements together can cost much more than any one pair.
                let by_price = settings.allowance(run.counts.plain_cost());
                self.allowance = std::cmp::min_by_key(self.allowance, by_price, |allowance| allowance.runs());
            }
            Choice::Search(schedule) => {
                if let Some((schedules, runs)) = &mut self.accesses {
                    schedules.observe(schedule, run, *runs);
                }
            }
            // A run that aims at some objects is no sample of all orders.
            Choice::Policy(Policy::Overtaken { places, .. }) if !places.is_empty() => {}
            Choice::Baseline | Choice::Policy(Policy::Delayed { .. }) => {}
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
            tried: (Vec::new(), 0),
            settings: settings.clone(),
            step: Step::Measure,
            template: RandomRun {
                scope,
                schedule: Choice::Baseline,
                watch: Watch::Candidates,
                records_places: false,
                reuses_blocks: false,
                limits_stalls,
            },
            allowance,
            policies: Policies::new(settings.seed, settings.switch, &first.thread_steps),
            wakes: first.wakes,
            accesses: None,
            queue: VecDeque::new(),
            number: 0,
            all_price: 0,
            orders: Orders::default(),
            places: Vec::new(),
            has_failed: false,
            has_news: false,
        }
    }

    /// The random schedules of the normal effort.
    fn usual_runs(&self) -> u32 {
        let by_length = (MAX_STEPS / self.policies.steps).clamp(BATCH.into(), MAX_RUNS.into()) as u32;
        self.allowance.at_most(self.settings.optional(by_length))
    }

    /// A batch beyond the normal effort. The thorough effort makes them while they show new orders.
    pub(crate) fn extend(&mut self, context: &Context<'_>) -> Vec<Item> {
        let has_news = std::mem::take(&mut self.has_news);
        if context.settings.effort != Effort::Thorough || self.has_failed && !has_news {
            return Vec::new();
        }
        let runs = self.more(self.settings.optional(u32::MAX), context);
        runs.into_iter().map(Item::Random).collect()
    }

    /// Queues the runs of the current step, and goes to the next step if it has no further ones.
    fn advance(&mut self, context: &Context<'_>) {
        let first = self.usual_runs().min(BATCH);
        let checks_all = context.traits.frees
            && context.traits.has_few_statements
            && self.allowance.affords(FREED_RUNS as usize)
            && first > 0;
        let (runs, next) = match self.step {
            Step::Measure => (
                Vec::from_iter(context.found.has_watched_statements.then(|| self.template.clone())),
                Step::Accesses,
            ),
            Step::Accesses => match self.at_accesses(context) {
                runs if runs.is_empty() => (runs, Step::First),
                runs => (runs, Step::Accesses),
            },
            Step::First => (self.more(first, context), Step::Delays),
            Step::Delays => (self.delays(), Step::Groups),
            Step::Groups => (self.at_groups(first), Step::MeasureAll),
            Step::MeasureAll if checks_all => (vec![self.checking_all(Choice::Baseline)], Step::FreedUses),
            Step::MeasureAll => (Vec::new(), Step::More),
            Step::FreedUses => {
                let runs = self.settings.allowance(self.all_price).at_most(first.min(FREED_RUNS));
                let run = |number: u32| self.checking_all(Choice::Policy(self.policies.overtaken(!number, Vec::new())));
                ((0..runs).map(run).collect(), Step::More)
            }
            Step::More | Step::Done => match self.more(self.usual_runs(), context) {
                runs if runs.is_empty() => (runs, Step::Done),
                runs => (runs, Step::More),
            },
        };
        (self.queue, self.step) = (runs.into(), next);
    }

    fn run(&self, policy: Policy) -> RandomRun {
        RandomRun {
            schedule: Choice::Policy(policy),
            ..self.template.clone()
        }
    }

    fn checking_all(&self, schedule: Choice) -> RandomRun {
        RandomRun {
            schedule,
            watch: Watch::EachAccess,
            ..self.template.clone()
        }
    }

    /// The next batch of the edge search over racing accesses. The costlier a run, the fewer races count.
    fn at_accesses(&mut self, context: &Context<'_>) -> Vec<RandomRun> {
        let races = context.found.races.min(self.allowance.runs().div_ceil(2));
        let limit = self.settings.optional(self.allowance.runs_per_object() * races);
        let Some((schedules, runs)) = self.accesses.as_mut().filter(|_| limit > FIXED) else {
            return Vec::new();
        };
        *runs = limit;
        let size = match schedules.made() {
            made if made >= limit || !schedules.has_tests(limit) => 0,
            made if made < FIXED => 1,
            made => ACCESS_BATCH.min(limit - made),
        };
        // What racing threads do depends on values that no edge shows, so half of the schedules are random.
        let next = |n: u32| {
            if n % 2 == 1 {
                schedules.random()
            } else {
                schedules.next(limit)
            }
        };
        let run = |schedule| RandomRun {
            schedule: Choice::Search(schedule),
            ..self.template.clone()
        };
        (0..size).map(next).map(run).collect()
    }

    /// The next batch of random schedules below the number `end`.
    fn more(&mut self, end: u32, context: &Context<'_>) -> Vec<RandomRun> {
        if self.number > 0 && !self.wakes && !self.orders.are_promising() {
            return Vec::new();
        }
        let numbers = self.number..end.min(self.number.saturating_add(BATCH));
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

    /// Delays the places of objects that threads use from several, first those that a thread reaches in the middle of its work.
    fn delays(&self) -> Vec<RandomRun> {
        let mut places = Vec::new();
        for visited in self.places.iter().filter(|visited| visited.places.len() > 1) {
            let all = visited.places.iter().zip(&visited.by);
            places.extend(all.map(|(place, thread)| (!visited.later.contains(place), *place, *thread)));
        }
        places.sort_by_key(|(is_first, ..)| *is_first);
        let runs = self.settings.optional(DELAYS.min(self.allowance.runs() / 4));
        let delay = |(_, place, first)| self.run(Policy::Delayed { place, first });
        places.into_iter().take(runs as usize).map(delay).collect()
    }

    /// The runs at groups of objects, each group in turn. Those that earlier inputs have tried share their runs.
    fn at_groups(&mut self, max_tries: u32) -> Vec<RandomRun> {
        let revisited = self.places.iter().filter(|visited| visited.again.is_some());
        let mut groups = groups::groups(revisited.map(|visited| visited.places.as_slice()));
        let is_known = |place: &u64| self.settings.earlier_places.binary_search(place).is_ok();
        let mut shared: Vec<u64> = groups
            .extract_if(.., |places| places.iter().all(is_known))
            .flatten()
            .collect();
        shared.sort_unstable();
        let capacity = (GROUP_STEPS / self.policies.steps).clamp(GROUP_RUNS.0, GROUP_RUNS.1) as u32;
        let capacity = self.allowance.at_most(capacity);
        let tried = groups.len().min(capacity as usize / 2);
        let tries = GROUP_TRIES.min(capacity / tried.max(1) as u32).min(max_tries);
        self.groups_left_out = groups.len() - tried;
        groups.truncate(tried);
        let aims = || groups.iter().chain([&shared]).filter(|places| !places.is_empty());
        let runs = (0..tries).flat_map(|number| aims().map(move |places| (number, places.clone())));
        let runs = runs
            .map(|(number, places)| self.run(self.policies.overtaken(number, places)))
            .collect();
        self.tried = (groups, tries);
        runs
    }

    fn has_tried_groups(&self) -> bool {
        self.queue.is_empty() && !self.has_failed
    }

    /// The places of the groups that have had all their runs.
    pub(crate) fn tried_places(&self) -> Vec<u64> {
        if self.has_tried_groups() {
            self.tried.0.concat()
        } else {
            Vec::new()
        }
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
        let groups = self.tried.0.iter().filter(|_| self.has_tried_groups());
        groups.filter_map(stack).map(|stack| (stack, self.tried.1)).collect()
    }
}
