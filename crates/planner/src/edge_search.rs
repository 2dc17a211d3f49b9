//! The search that reverses edges (conflicting operations of two threads) with race detection on, and its stopping rule.
//!
//! It is finished when every edge is tested and enough schedules in a row showed no new edge, candidate, lock cycle or failure.
//! Edges that the beginning of a long run has tested, and those inside an async runtime, are *background*: a few runs pause at all of
//! them together. A runtime's also get single runs, as far as those are cheap. The share of the other edges scales the optional steps.

use crate::ablation::Rule;
use crate::edge_class::{EdgeClass, Origin};
use crate::effort::{ATTEMPTS, Allowance, BATCH, Effort, MAX_RUNS, MINOR_SHARE, Settings};
use crate::item::{Item, Observation, Passes, RunEnd, RunSummary, Scope};
use crate::schedules::{FIXED, OPENING, Schedule, Schedules};
use crate::search::{Context, Others, Progress, Search, URGENT_WEIGHT, View};
use deadheat_model::cost::Cost;
use std::collections::{BTreeMap, BTreeSet};

/// A program with this many edges gets the whole run allowance. So does one whose runs cost no more than starting a small program.
const MANY_EDGES: u64 = 16;

/// The coverage figures of the search that reverses edges: pairs of conflicting operations of different threads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EdgeCounts {
    /// The number of edges that the search had to test.
    pub edges: u32,
    /// The number of edges whose two operations were made to run in the opposite order.
    pub reversed: u32,
    /// The number of edges whose order is forced: while the first thread was paused, no other thread could reach the object.
    pub forced: u32,
    /// The number of times that edges occurred, over all runs.
    pub occurrences: u64,
    /// The number of edge occurrences that were tested by a pause.
    pub occurrences_tested: u64,
    /// The number of further edges inside an async runtime, which were tested together.
    pub in_runtime: u32,
    /// The largest number of operations in any one run whose edges are unknown.
    pub operations_skipped: u64,
}

impl EdgeCounts {
    /// The number of tested edges: those that were reversed, or whose order was shown to be forced.
    pub fn tested(&self) -> u32 {
        self.reversed + self.forced
    }
}

/// The search that makes runs with race detection until every edge between threads is tested and the schedules show nothing new.
#[derive(Debug)]
pub(crate) struct EdgeSearch {
    /// The number of consecutive schedules that showed no new edge, candidate, lock cycle or failure.
    pub quiet: u32,
    /// The cost of the cheapest run among the fixed initial schedules, with race detection and without.
    pub price: (Cost, Cost),
    scope: Scope,
    schedules: Schedules,
    origins: BTreeMap<u64, Origin>,
    /// The edge locations that the separate search of a long test's beginning has tested, and whether it reversed them.
    in_beginning: BTreeMap<u64, bool>,
    /// This search only tests the edges that the separate search of the test's beginning has not tested.
    is_for_late_edges: bool,
    background: BTreeSet<u64>,
    background_runs: u32,
    /// The default schedule has run again to list hand-offs (values passed between threads under a lock), which the first run omits.
    has_repeated_first: bool,
    stopped: u32,
    operations_skipped: u64,
}

impl EdgeSearch {
    /// Creates the search from the first run's results. `beginning` is the earlier search of a long test's beginning, if there was one.
    pub fn new(
        settings: &Settings,
        scope: Scope,
        first: &RunSummary,
        beginning: Option<&EdgeSearch>,
        is_for_late_edges: bool,
    ) -> EdgeSearch {
        let mut in_beginning = BTreeMap::new();
        if let Some(search) = beginning.filter(|search| search.schedules.has_full_stacks()) {
            in_beginning.extend(search.schedules.frontier.tested().map(|location| (location, false)));
            in_beginning.extend(search.schedules.frontier.reversed().map(|location| (location, true)));
        }
        let mut search = EdgeSearch {
            quiet: settings.earlier_quiet,
            price: (first.counts.detection_cost(), first.counts.plain_cost()),
            scope,
            schedules: Schedules::new(settings, first),
            origins: BTreeMap::new(),
            in_beginning,
            is_for_late_edges,
            background: BTreeSet::new(),
            background_runs: 0,
            has_repeated_first: false,
            stopped: u32::from(first.end == RunEnd::Stopped),
            operations_skipped: 0,
        };
        if search.observe(settings, &Schedule::first(), first) > 0 {
            search.quiet = 0;
        }
        let is_costly = search.unshared(settings, search.price.0).is_least() && settings.uses(Rule::CostlyRuns);
        search.schedules.only_tests = beginning.is_some() && is_costly && !is_for_late_edges;
        let skips_opening = is_for_late_edges || search.schedules.only_tests;
        search.schedules.made = if skips_opening { OPENING } else { 1 };
        search
    }

    /// The weighted share, from 0 to 1, of the edges that are neither inside an async runtime nor tested in the test's beginning.
    fn share(&self) -> f64 {
        let weights = |(location, origin): (&u64, &Origin)| match origin {
            _ if self.in_beginning.contains_key(location) => (0, 4),
            Origin::Runtime => (0, 1),
            _ => (4, 4),
        };
        let weights = self.origins.iter().map(weights);
        let (new, all) = weights.fold((0, 0), |sum: (u64, u64), w| (sum.0 + w.0, sum.1 + w.1));
        // The allowance is rounded down, which should not halve it for one known edge.
        if all == 0 {
            1.0
        } else {
            (1.25 * new as f64 / all as f64).min(1.0)
        }
    }

    /// The number of runs at this cost that a step may make, before it is scaled down for async runtime and already tested edges.
    fn unshared(&self, settings: &Settings, price: Cost) -> Allowance {
        match self.scope {
            Scope::Beginning => Allowance::of(settings.effort.table().allowance, price).scaled(MINOR_SHARE),
            _ => {
                // Threads with few edges have few orders, so work beside them is not worth repeating as often.
                let edges = (self.origins.len() as u64 + 1).min(MANY_EDGES);
                let beyond_start = price.saturating_sub(settings.effort.table().allowance / Cost::from(MAX_RUNS));
                settings.allowance(price - beyond_start + beyond_start.saturating_mul(MANY_EDGES) / edges)
            }
        }
    }

    /// The number of runs that an optional step may make if each costs `price`.
    pub fn allowance(&self, settings: &Settings, price: Cost) -> Allowance {
        self.unshared(settings, price).scaled(self.share())
    }

    /// The allowance of directed runs. An async runtime's edges are only sampled, so its hand-offs need these runs more than others do.
    pub fn hand_off_allowance(&self, settings: &Settings) -> Allowance {
        match self.in_beginning.is_empty() {
            true => self.unshared(settings, self.price.1),
            false => self.allowance(settings, self.price.1),
        }
    }

    /// The number of schedules after which no further run is spent on testing a single edge.
    fn singles(&self, settings: &Settings) -> u32 {
        let runs = 2 * self.allowance(settings, self.price.0).runs();
        let edges = (self.origins.len() as u32).min(self.unshared(settings, self.price.0).runs());
        let before = if self.background_runs > 0 {
            FIXED + self.background_runs
        } else {
            0
        };
        (before + OPENING + runs + 2 * edges).min(settings.optional(u32::MAX).saturating_add(FIXED))
    }

    /// The number of consecutive schedules without anything new that a complete search needs.
    fn quiet_needed(&self, settings: &Settings) -> u32 {
        let usual = Effort::Normal.table().quiet;
        let allowance = self.unshared(settings, self.price.0);
        if allowance == Allowance::Unlimited {
            return usual;
        }
        // Threads with few edges have few orders, so costly runs are not repeated to confirm that.
        let by_edges = FIXED - 1 + 2 * self.origins.len().min(usual as usize) as u32;
        let wanted = by_edges.clamp(if allowance.is_cheap() { usual } else { 0 }, usual);
        ((f64::from(wanted) * self.share()).ceil() as u32).max(FIXED - 1)
    }

    fn quiet_wanted(&self, settings: &Settings) -> u32 {
        match settings.effort == Effort::Thorough && settings.max_optional_runs.is_none() && self.scope == Scope::Whole
        {
            true => settings.effort.table().quiet,
            false => self.quiet_needed(settings),
        }
    }

    fn has_background_tests(&self) -> bool {
        let is_new = |location| self.origins.get(location) == Some(&Origin::Runtime);
        let wanted = if self.background.iter().any(is_new) {
            2 * ATTEMPTS
        } else {
            1
        };
        !self.is_for_late_edges
            && !self.background.is_empty()
            && self.schedules.has_full_stacks()
            && self.background_runs < wanted
    }

    /// Whether the fixed initial schedules have all run, or too many runs were stopped at their limit.
    pub fn has_begun(&self) -> bool {
        self.schedules.made >= FIXED || self.stopped >= ATTEMPTS
    }

    /// Whether fixed initial schedules or first tests of edges are left, and no run was stopped at its limit.
    pub fn has_open_edges(&self) -> bool {
        self.schedules.has_tests(0) && self.stopped == 0
    }

    /// Whether enough schedules in a row showed nothing new.
    pub fn is_quiet(&self, settings: &Settings) -> bool {
        self.quiet >= self.quiet_needed(settings) || self.schedules.only_tests && self.stopped == 0
    }

    /// Whether further schedules can add nothing that the stopping rule asks for.
    pub fn is_finished(&self, settings: &Settings) -> bool {
        if self.is_for_late_edges || self.schedules.only_tests && settings.counts_cost() {
            return !self.has_open_edges();
        }
        let has_tests = self.schedules.has_tests(self.singles(settings)) || self.has_background_tests();
        !has_tests && self.quiet >= self.quiet_wanted(settings) || self.stopped >= ATTEMPTS
    }

    /// Classifies the run's edges and adds them to the frontier. Returns the number of new ones that need a test.
    fn observe(&mut self, settings: &Settings, schedule: &Schedule, run: &RunSummary) -> usize {
        let skipped = run.processes.iter().map(|(_, observed)| observed.dropped).sum();
        self.operations_skipped = self.operations_skipped.max(skipped);
        self.schedules.frontier.know(&run.classes);
        let classes: BTreeMap<u64, EdgeClass> = run.classes.iter().copied().collect();
        let edges = run.processes.iter().flat_map(|(_, observed)| &observed.edges);
        for location in edges.map(|edge| edge.source.location) {
            let class = classes.get(&location).copied().unwrap_or_default();
            if class.origin == Origin::Neutral {
                continue;
            }
            if schedule.has_full_stacks() {
                self.origins.entry(location).or_insert(class.origin);
            }
            let is_tested = |is_reversed: &bool| *is_reversed || self.is_for_late_edges;
            if class.origin == Origin::Runtime || self.in_beginning.get(&location).is_some_and(is_tested) {
                self.schedules.frontier.ignore(location);
                self.background.insert(location);
            }
        }
        self.schedules.observe(schedule, run, self.singles(settings))
    }

    /// The number of untested edges: those that were neither reversed nor shown to have a forced order.
    pub fn untested(&self) -> u32 {
        self.schedules.frontier.untested().count() as u32 + self.schedules.forgotten
    }

    /// The coverage figures for the report, including the edges that the search of the test's beginning has tested.
    pub fn counts(&self) -> EdgeCounts {
        let reversed = self.in_beginning.values().filter(|is_reversed| **is_reversed).count() as u32;
        let forced = (self.in_beginning.len() as u32 - reversed) * u32::from(self.is_for_late_edges);
        let in_runtime = self.origins.values().filter(|origin| **origin == Origin::Runtime);
        let own = self.schedules.frontier.coverage();
        EdgeCounts {
            edges: own.edges + reversed + forced + self.schedules.forgotten,
            reversed: own.reversed + reversed,
            forced: own.forced + forced,
            in_runtime: in_runtime.count() as u32,
            operations_skipped: self.operations_skipped,
            ..own
        }
    }
}

impl Search for EdgeSearch {
    fn weight(&self, _: &View) -> u64 {
        // Once every edge is tested, the other searches find more in the same runs.
        if self.untested() > 0 { URGENT_WEIGHT } else { 1 }
    }

    fn inform(&self, runs: u32, others: &mut Others) {
        others.runs += runs;
    }

    fn add_coverage(&self, context: &Context<'_>, progress: &mut Progress) {
        let counts = self.counts();
        // Edges with fewer frames cannot be matched with those of the whole run, so the beginning's figures may stand.
        if !self.is_for_late_edges || counts.tested() >= progress.edges.tested() {
            (progress.untested, progress.edges) = (self.untested(), counts);
        }
        progress.quiet = self.quiet;
        progress.is_quiet = context.scope == Scope::Whole && !self.is_for_late_edges && self.is_quiet(context.settings);
        progress.has_stale_reads_left = false;
    }

    fn next(&mut self, context: &Context<'_>) -> Vec<Item> {
        let settings = context.settings;
        if self.is_finished(settings) {
            return Vec::new();
        }
        self.schedules.only_tests &= settings.counts_cost();
        let (singles, made) = (self.singles(settings), self.schedules.made);
        let (is_cheap, allowance) = (self.unshared(settings, self.price.0).is_cheap(), context.allowance);
        // Hand-offs are listed once, unless their code is tested.
        let is_tested = self.is_for_late_edges
            || !self.in_beginning.is_empty() && allowance.runs() == 1 && self.share() < MINOR_SHARE / 2.0;
        // A list takes several runs, so it waits while many edges are untested, or any in the opening.
        let must_wait = u64::from(self.untested()) > if made < OPENING { 0 } else { MANY_EDGES };
        let repeats_first = !is_tested && !must_wait && allowance.is_cheap() && !self.has_repeated_first;
        let lists = repeats_first || !is_tested && !must_wait && !context.view.has_hand_offs;
        let (scope, passes) = (self.scope, if lists { Passes::Ranked } else { Passes::ReadsFrom });
        let item = |schedule| Item::Detect {
            scope,
            schedule,
            passes,
            samples: !is_cheap || made < OPENING,
        };
        if repeats_first {
            self.has_repeated_first = true;
            return vec![item(Schedule::first())];
        }
        if made >= FIXED && self.has_background_tests() {
            self.background_runs += 1;
            let sources = self.background.iter().copied().collect();
            return vec![item(self.schedules.pausing_at(sources, self.background_runs - 1))];
        }
        let batch = (allowance.runs() / BATCH).clamp(2, BATCH / 2);
        let size = match () {
            // A run that pauses at all untested edges must know what the last one has tested.
            () if made < FIXED || self.schedules.frontier.open() > 0 => 1,
            () if self.schedules.has_tests(singles) => batch,
            () => self.quiet_wanted(settings).saturating_sub(self.quiet).clamp(1, batch),
        };
        (0..size).map(|_| item(self.schedules.next(singles))).collect()
    }

    fn apply(&mut self, settings: &Settings, item: &Item, result: &Observation) {
        let (Item::Detect { schedule, .. }, run) = (item, &result.run) else {
            return;
        };
        if self.schedules.made <= FIXED && matches!(run.end, RunEnd::Passed | RunEnd::Bounded) {
            let (detecting, plain) = (run.counts.detection_cost(), run.counts.plain_cost());
            self.price = (self.price.0.min(detecting), self.price.1.min(plain));
        }
        self.stopped += u32::from(run.end == RunEnd::Stopped);
        if self.observe(settings, schedule, run) > 0 || result.news > 0 {
            self.quiet = 0;
        } else if run.end != RunEnd::Stopped {
            self.quiet += 1;
        }
    }
}
