//! The search with detection on, and its stopping rule.
//!
//! It is finished when every edge is tested and enough schedules in a row showed no new edge, candidate, lock cycle or failure.
//! Edges that other tests have tested, and those inside an async runtime, are *background*: a few runs pause at all of them
//! together. The share of the other edges scales the optional steps, so a test that repeats what is tested costs a few runs.

use crate::cost::Cost;
use crate::coverage::{EdgeClass, Novelty};
use crate::effort::{Allowance, Effort, Settings, Share, WHOLE_SHARE};
use crate::frontier::Frontier;
use crate::item::{Facts, Item, Observation, Passes, RunEnd, RunSummary, Scope};
use crate::schedules::{FIXED, Schedule, Schedules, Singles};
use std::collections::{BTreeMap, BTreeSet};

/// Schedules that are kept for the runs with stale reads and for those that look for uses of freed blocks.
const KEPT_SCHEDULES: usize = 64;
/// The schedules of a batch, when runs are cheap and when they are not. A batch cannot use what its own runs show.
const BATCH: [u32; 2] = [4, 2];
/// The search gives up after this many runs that a limit stopped.
const MAX_STOPPED: u32 = 3;
/// The runs that pause at background edges: if all are tested already, and if some are new.
const BACKGROUND_RUNS: [u32; 2] = [1, 6];
/// The runs that may test a single edge, for each edge that is new to the suite.
const RUNS_PER_NEW_EDGE: u32 = 4;
/// The beginning of a run gets this share of the allowance, since the whole run is searched too.
const BEGINNING_SHARE: Share = WHOLE_SHARE / 4;

/// A program with this many edges gets the whole allowance. So does one whose runs cost no more than starting a small program.
const MANY_EDGES: u64 = 16;
const START_COST: Cost = 3_000;

/// The figures of an edge search.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EdgeCounts {
    /// The edges that it had to test.
    pub edges: u32,
    /// Those that were reversed.
    pub reversed: u32,
    /// Those that were forced.
    pub forced: u32,
    /// Their occurrences.
    pub occurrences: u64,
    /// The occurrences that were tested.
    pub occurrences_tested: u64,
    /// Further edges, which other tests had tested.
    pub shared: u32,
    /// Further edges inside an async runtime, which were tested together.
    pub in_runtime: u32,
    /// The most operations of one run whose edges are unknown.
    pub operations_skipped: u64,
}

/// See the module.
#[derive(Debug)]
pub(crate) struct EdgeSearch {
    /// The first schedules that tested edges.
    pub edge_tests: Vec<Schedule>,
    /// The fixed schedules and the first tests of edges, as they were recorded.
    pub recorded: Vec<Schedule>,
    /// The schedules in a row that showed nothing new.
    pub quiet: u32,
    /// The cost of its runs.
    pub spent: Cost,
    /// The cost of the cheapest fixed schedule, with detection and without.
    pub price: (Cost, Cost),
    scope: Scope,
    schedules: Schedules,
    classes: BTreeMap<u64, Novelty>,
    /// The locations that the search of the beginning has seen, and whether it reversed them.
    in_beginning: BTreeMap<u64, bool>,
    follows_beginning: bool,
    background: BTreeSet<u64>,
    background_runs: u32,
    stopped: u32,
    operations_skipped: u64,
}

impl EdgeSearch {
    /// The search that follows this first run.
    pub fn new(settings: &Settings, scope: Scope, first: &Observation, beginning: Option<&EdgeSearch>) -> EdgeSearch {
        let mut in_beginning = BTreeMap::new();
        if let Some(search) = beginning.filter(|search| search.schedules.has_full_stacks()) {
            in_beginning.extend(search.schedules.frontier.tested().map(|location| (location, false)));
            in_beginning.extend(search.schedules.frontier.reversed().map(|location| (location, true)));
        }
        let counts = &first.run.counts;
        let mut search = EdgeSearch {
            edge_tests: Vec::new(),
            recorded: Vec::new(),
            quiet: settings.earlier_quiet,
            spent: first.cost,
            price: (counts.detection_cost(), counts.plain_cost()),
            scope,
            schedules: Schedules::new(settings.seed, settings.switch, &first.run, false),
            classes: BTreeMap::new(),
            in_beginning,
            follows_beginning: beginning.is_some(),
            background: BTreeSet::new(),
            background_runs: 0,
            stopped: u32::from(first.run.end == RunEnd::Stopped),
            operations_skipped: 0,
        };
        if search.observe(settings, &Schedule::first(), &first.run) > 0 {
            search.quiet = 0;
        }
        // The first run lists no hand-offs, so cheap programs repeat its schedule.
        if !search.allowance(settings, search.price.0).is_cheap() {
            search.schedules.skip_first();
        }
        search
    }

    /// The share of the edges that is new, with less weight for one whose code other tests have searched.
    fn share(&self) -> Share {
        let weights = |(location, novelty): (&u64, &Novelty)| match novelty {
            _ if self.in_beginning.contains_key(location) => (0, 16),
            Novelty::New => (16, 16),
            Novelty::Familiar => (4, 16),
            Novelty::NewCaller => (1, 16),
            Novelty::Shared => (0, 16),
            Novelty::Runtime => (0, 4),
        };
        let (new, all) = self
            .classes
            .iter()
            .map(weights)
            .fold((0, 0), |sum: (u64, u64), w| (sum.0 + w.0, sum.1 + w.1));
        let share = (new * u64::from(WHOLE_SHARE)).checked_div(all);
        // The allowance is rounded down, which should not halve it for one known edge.
        share.map_or(WHOLE_SHARE, |share| (share as Share * 5 / 4).min(WHOLE_SHARE))
    }

    /// The allowance of runs at this price, whatever other tests have done.
    fn unshared(&self, settings: &Settings, price: Cost) -> Allowance {
        match self.scope {
            Scope::Beginning => Allowance::of(settings.effort.table().allowance, price).scaled(BEGINNING_SHARE),
            _ => {
                // Threads with few edges have few orders, so work beside them is not worth repeating as often.
                let edges = (self.classes.len() as u64 + 1).min(MANY_EDGES);
                let beyond_start = price.saturating_sub(START_COST);
                settings.allowance(price - beyond_start + beyond_start.saturating_mul(MANY_EDGES) / edges)
            }
        }
    }

    /// The allowance of an optional step whose runs have this price.
    pub fn allowance(&self, settings: &Settings, price: Cost) -> Allowance {
        self.unshared(settings, price).scaled(self.share())
    }

    fn singles(&self, settings: &Settings) -> Singles {
        let max = settings.optional(u32::MAX).saturating_add(FIXED);
        let limit = |allowance: Allowance| allowance.search_runs(self.schedules.has_full_stacks()).min(max);
        let pairs = limit(self.allowance(settings, self.price.0));
        // Known edges with a new caller are tested together once the test's own share is spent.
        let for_new = FIXED + RUNS_PER_NEW_EDGE * self.count(Novelty::New) + 2 * self.count(Novelty::Familiar);
        Singles {
            edges: limit(self.unshared(settings, self.price.0)).min(pairs + for_new),
            pairs,
            known: self.count(Novelty::NewCaller),
        }
    }

    fn count(&self, wanted: Novelty) -> u32 {
        self.classes.values().filter(|novelty| **novelty == wanted).count() as u32
    }

    /// The quiet schedules that a complete search needs.
    fn quiet_needed(&self, settings: &Settings) -> u32 {
        let usual = Effort::Normal.table().quiet;
        let allowance = self.unshared(settings, self.price.0);
        if allowance == Allowance::Unlimited {
            return usual;
        }
        // Threads with few edges have few orders, so costly runs are not repeated to confirm that.
        let by_edges = FIXED - 1 + 2 * self.classes.len().min(usual as usize) as u32;
        let wanted = if allowance.is_cheap() {
            usual
        } else {
            by_edges.min(usual)
        };
        (wanted * self.share()).div_ceil(WHOLE_SHARE).max(FIXED - 1)
    }

    fn quiet_wanted(&self, settings: &Settings) -> u32 {
        match settings.effort == Effort::Thorough && settings.max_optional_runs.is_none() && self.scope == Scope::Whole
        {
            true => settings.effort.table().quiet,
            false => self.quiet_needed(settings),
        }
    }

    fn has_background_tests(&self) -> bool {
        let is_new = |location| self.classes.get(location) == Some(&Novelty::Runtime);
        let wanted = BACKGROUND_RUNS[usize::from(self.background.iter().any(is_new))];
        !self.background.is_empty() && self.schedules.has_full_stacks() && self.background_runs < wanted
    }

    /// Whether the fixed schedules have run.
    pub fn has_begun(&self) -> bool {
        self.schedules.made() >= FIXED || self.stopped >= MAX_STOPPED
    }

    /// Whether enough schedules in a row showed nothing new.
    pub fn is_quiet(&self, settings: &Settings) -> bool {
        self.quiet >= self.quiet_needed(settings)
    }

    /// Whether further schedules can add nothing that the stopping rule asks for.
    pub fn is_finished(&self, settings: &Settings) -> bool {
        let has_tests = self.schedules.has_tests(self.singles(settings)) || self.has_background_tests();
        !has_tests && self.quiet >= self.quiet_wanted(settings) || self.stopped >= MAX_STOPPED
    }

    /// The schedules so far.
    pub fn made(&self) -> u32 {
        self.schedules.made()
    }

    /// The next batch.
    pub fn next(&mut self, settings: &Settings, facts: &Facts) -> Vec<Item> {
        let (singles, made) = (self.singles(settings), self.schedules.made());
        let (is_cheap, allowance) = (
            self.unshared(settings, self.price.0).is_cheap(),
            self.allowance(settings, self.price.0),
        );
        // Hand-offs are listed once. Further lists are only worth their price in cheap runs, and none is in code that is tested.
        let is_tested = allowance.runs() == 1 && self.share() < WHOLE_SHARE / 8;
        let lists = !is_tested && (!facts.has_hand_offs || made < FIXED && allowance.is_cheap());
        let (scope, passes) = (self.scope, if lists { Passes::Ranked } else { Passes::ReadsFrom });
        let item = |schedule| Item::Detect {
            scope,
            schedule,
            passes,
            samples: !is_cheap,
        };
        if made >= FIXED && self.has_background_tests() {
            self.background_runs += 1;
            let sources = self.background.iter().copied().collect();
            return vec![item(self.schedules.pausing_at(sources, self.background_runs - 1))];
        }
        let batch = BATCH[usize::from(!allowance.is_cheap())];
        let size = match () {
            () if made < FIXED => 1,
            () if self.schedules.has_tests(singles) => batch,
            () => self.quiet_wanted(settings).saturating_sub(self.quiet).clamp(1, batch),
        };
        (0..size).map(|_| item(self.schedules.next(singles))).collect()
    }

    /// Takes in the result of a schedule.
    pub fn apply(&mut self, settings: &Settings, schedule: &Schedule, result: &Observation) {
        let run = &result.run;
        self.spent += result.cost;
        let is_fixed = self.schedules.made() <= FIXED;
        if is_fixed && matches!(run.end, RunEnd::Passed | RunEnd::Bounded) {
            let counts = &run.counts;
            self.price = (
                self.price.0.min(counts.detection_cost()),
                self.price.1.min(counts.plain_cost()),
            );
        }
        let new_edges = self.observe(settings, schedule, run);
        if run.end == RunEnd::Stopped {
            self.stopped += 1;
        } else if (is_fixed || schedule.tests_edges()) && self.recorded.len() < KEPT_SCHEDULES {
            self.recorded.push(schedule.as_recorded(run));
        }
        if new_edges > 0 || result.news > 0 {
            self.quiet = 0;
        } else if run.end != RunEnd::Stopped {
            self.quiet += 1;
        }
        if schedule.tests_edges() && self.edge_tests.len() < KEPT_SCHEDULES {
            self.edge_tests.push(schedule.clone());
        }
    }

    /// Classifies the run's edges and adds them to the frontier. Returns the number of new ones that need a test.
    fn observe(&mut self, settings: &Settings, schedule: &Schedule, run: &RunSummary) -> usize {
        let skipped = run.processes.iter().map(|(_, observed)| observed.dropped).sum();
        self.operations_skipped = self.operations_skipped.max(skipped);
        let classes: BTreeMap<u64, EdgeClass> = run.classes.iter().copied().collect();
        let edges = run.processes.iter().flat_map(|(_, observed)| &observed.edges);
        // The whole of a long run is searched only for what no shorter run has tested.
        let is_long = self.follows_beginning && self.unshared(settings, self.price.0) == Allowance::Limited(1);
        for location in edges.map(|edge| edge.source.location) {
            let novelty = match classes.get(&location).map_or(Novelty::New, |class| class.novelty) {
                Novelty::NewCaller if is_long => Novelty::Shared,
                novelty => novelty,
            };
            if classes.get(&location).is_some_and(|class| class.has_changed) {
                self.schedules.frontier.prefer(location);
            }
            if schedule.has_full_stacks() {
                self.classes.entry(location).or_insert(novelty);
            }
            if matches!(novelty, Novelty::Shared | Novelty::Runtime) || self.in_beginning.get(&location) == Some(&true)
            {
                self.schedules.frontier.ignore(location);
                self.background.insert(location);
            }
        }
        self.schedules.observe(schedule, run, self.singles(settings))
    }

    /// The number of edges that are neither reversed nor forced.
    pub fn untested(&self) -> u32 {
        self.schedules
            .frontiers()
            .map(|frontier| frontier.untested().count() as u32)
            .sum()
    }

    /// The locations of the edges that further tests need not test.
    pub fn tested(&self, settings: &Settings) -> impl Iterator<Item = u64> {
        let has_paused = !self.has_background_tests();
        // Edges that were merged by using fewer frames are tested when all the merged ones are.
        let has_merged_all = !self.schedules.has_full_stacks() && self.untested() == 0 && self.is_quiet(settings);
        let is_tested = move |novelty: Novelty| has_merged_all || has_paused && novelty == Novelty::Runtime;
        let together = self.classes.iter().filter(move |(_, novelty)| is_tested(**novelty));
        let tested = self.schedules.frontiers().flat_map(Frontier::tested);
        tested.chain(together.map(|(location, _)| *location))
    }

    /// The figures for the report, with the edges that were reversed in the beginning.
    pub fn counts(&self) -> EdgeCounts {
        let earlier = self.in_beginning.values().filter(|is_reversed| **is_reversed).count() as u32;
        let mut total = EdgeCounts {
            edges: earlier,
            reversed: earlier,
            shared: self.count(Novelty::Shared),
            in_runtime: self.count(Novelty::Runtime),
            operations_skipped: self.operations_skipped,
            ..EdgeCounts::default()
        };
        for part in self.schedules.frontiers().map(Frontier::coverage) {
            total.edges += part.edges;
            total.reversed += part.reversed;
            total.forced += part.forced;
            total.occurrences += part.occurrences;
            total.occurrences_tested += part.occurrences_tested;
        }
        total
    }
}
