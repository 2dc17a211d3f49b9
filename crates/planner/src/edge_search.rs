//! The search that reverses edges (conflicting operations of two threads) with race detection on, and its stopping rule.
//!
//! It is finished when every edge is tested and enough schedules in a row showed no new edge, candidate, lock cycle or failure.
//! Edges that the beginning of a long run has tested, and those inside an async runtime, are *background*: a few runs pause at all of
//! them together. A runtime's also get single runs, as far as those are cheap. The share of the other edges scales the optional steps.

use crate::ablation::Rule;
use crate::edge_class::{EdgeCodeKind, EdgePriorityTraits};
use crate::effort::{
    BATCH_SIZE, Effort, MAX_BUDGETED_RUNS, MAX_FAILED_RUNS, PlannerSettings, RERUN_BUDGET_SHARE, RunBudget,
};
use crate::item::{ItemResult, Passes, RunEnd, RunSummary, Scope, WorkItem};
use crate::schedules::{FIXED_SCHEDULES, PauseSchedule, RUNS_BEFORE_TESTS, ScheduleSequence};
use crate::search::{FindingsView, HuntProgress, SearchContext, SearchStrategy, SharedProgress, URGENT_WEIGHT};
use deadheat_model::cost::Cost;
use std::collections::{BTreeMap, BTreeSet};

/// From this many edges (conflicts between threads) on, a program gets the full run budget. So does one whose runs cost only a start-up.
const EDGES_FOR_FULL_BUDGET: u64 = 16;

/// The coverage figures of the search that reverses edges: pairs of conflicting operations of different threads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EdgeCoverage {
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
    /// The largest number of operations in any one run whose conflicts with other threads were not recorded.
    pub operations_skipped: u64,
}

impl EdgeCoverage {
    /// The number of tested edges: those that were reversed, or whose order was shown to be forced.
    pub fn tested_count(&self) -> u32 {
        self.reversed + self.forced
    }
}

/// Makes race detection runs until every edge (conflicting operations of two threads) is tested and new schedules show nothing new.
#[derive(Debug)]
pub(crate) struct EdgeSearch {
    /// The number of consecutive schedules that showed no new edge, candidate, lock cycle or failure.
    pub quiet: u32,
    /// The cost of the cheapest run among the fixed initial schedules, with race detection and without.
    pub price: (Cost, Cost),
    scope: Scope,
    schedules: ScheduleSequence,
    origins: BTreeMap<u64, EdgeCodeKind>,
    /// The edge locations that the separate search of a long test's beginning has tested, and whether it reversed them.
    in_beginning: BTreeMap<u64, bool>,
    /// This search only tests the edges that the separate search of the test's beginning has not tested.
    is_for_late_edges: bool,
    background: BTreeSet<u64>,
    background_runs: u32,
    /// Whether the default schedule was rerun to list the values that threads pass to each other under a lock, which the first run omits.
    has_repeated_first: bool,
    stopped: u32,
    operations_skipped: u64,
}

impl EdgeSearch {
    /// Creates the search from the first run's results. `beginning` is the earlier search of a long test's beginning, if there was one.
    pub fn new(
        settings: &PlannerSettings,
        scope: Scope,
        first: &RunSummary,
        beginning: Option<&EdgeSearch>,
        is_for_late_edges: bool,
    ) -> EdgeSearch {
        let mut in_beginning = BTreeMap::new();
        if let Some(search) = beginning.filter(|search| search.schedules.has_full_stacks()) {
            in_beginning.extend(
                search
                    .schedules
                    .frontier
                    .tested_edges()
                    .map(|location| (location, false)),
            );
            in_beginning.extend(
                search
                    .schedules
                    .frontier
                    .reversed_edges()
                    .map(|location| (location, true)),
            );
        }
        let mut search = EdgeSearch {
            quiet: settings.earlier_quiet,
            price: (first.counts.cost_with_detector(), first.counts.cost_no_detector()),
            scope,
            schedules: ScheduleSequence::new(settings, first),
            origins: BTreeMap::new(),
            in_beginning,
            is_for_late_edges,
            background: BTreeSet::new(),
            background_runs: 0,
            has_repeated_first: false,
            stopped: u32::from(first.end == RunEnd::Stopped),
            operations_skipped: 0,
        };
        if search.record_edges(settings, &PauseSchedule::for_first_run(), first) > 0 {
            search.quiet = 0;
        }
        let is_costly =
            search.base_budget(settings, search.price.0).is_one_run() && settings.enables_rule(Rule::CostlyRuns);
        search.schedules.only_tests = beginning.is_some() && is_costly && !is_for_late_edges;
        let skips_opening = is_for_late_edges || search.schedules.only_tests;
        search.schedules.made = if skips_opening { RUNS_BEFORE_TESTS } else { 1 };
        search
    }

    /// The weighted fraction of edges (conflicts between threads) that are neither in an async runtime nor tested in the test's first part.
    fn new_edge_share(&self) -> f64 {
        let weights = |(location, origin): (&u64, &EdgeCodeKind)| match origin {
            _ if self.in_beginning.contains_key(location) => (0, 4),
            EdgeCodeKind::Runtime => (0, 1),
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
    fn base_budget(&self, settings: &PlannerSettings, price: Cost) -> RunBudget {
        match self.scope {
            Scope::Beginning => {
                RunBudget::from_cost(settings.effort.limits().allowance, price).scaled_by(RERUN_BUDGET_SHARE)
            }
            _ => {
                // Threads with few edges have few orders, so work beside them is not worth repeating as often.
                let edges = (self.origins.len() as u64 + 1).min(EDGES_FOR_FULL_BUDGET);
                let beyond_start =
                    price.saturating_sub(settings.effort.limits().allowance / Cost::from(MAX_BUDGETED_RUNS));
                settings.run_budget(price - beyond_start + beyond_start.saturating_mul(EDGES_FOR_FULL_BUDGET) / edges)
            }
        }
    }

    /// The number of runs that an optional step of a hunt, such as random schedules or minimisation, may make if each costs `price`.
    pub fn run_budget(&self, settings: &PlannerSettings, price: Cost) -> RunBudget {
        self.base_budget(settings, price).scaled_by(self.new_edge_share())
    }

    /// The run budget for pausing at race candidates. It is not cut for an async runtime, whose edges are only sampled and need it more.
    pub fn directed_run_budget(&self, settings: &PlannerSettings) -> RunBudget {
        match self.in_beginning.is_empty() {
            true => self.base_budget(settings, self.price.1),
            false => self.run_budget(settings, self.price.1),
        }
    }

    /// The number of schedules after which no further run is spent on reversing one single edge (pair of conflicting operations).
    fn single_edge_run_limit(&self, settings: &PlannerSettings) -> u32 {
        let runs = 2 * self.run_budget(settings, self.price.0).max_runs();
        let edges = (self.origins.len() as u32).min(self.base_budget(settings, self.price.0).max_runs());
        let before = if self.background_runs > 0 {
            FIXED_SCHEDULES + self.background_runs
        } else {
            0
        };
        (before + RUNS_BEFORE_TESTS + runs + 2 * edges)
            .min(settings.cap_optional_runs(u32::MAX).saturating_add(FIXED_SCHEDULES))
    }

    /// The number of consecutive schedules without anything new that a complete search needs.
    fn min_runs_to_converge(&self, settings: &PlannerSettings) -> u32 {
        let usual = Effort::Normal.limits().quiet;
        let allowance = self.base_budget(settings, self.price.0);
        if allowance == RunBudget::Unlimited {
            return usual;
        }
        // Threads with few edges have few orders, so costly runs are not repeated to confirm that.
        let by_edges = FIXED_SCHEDULES - 1 + 2 * self.origins.len().min(usual as usize) as u32;
        let wanted = by_edges.clamp(if allowance.allows_many_runs() { usual } else { 0 }, usual);
        ((f64::from(wanted) * self.new_edge_share()).ceil() as u32).max(FIXED_SCHEDULES - 1)
    }

    fn target_runs_to_converge(&self, settings: &PlannerSettings) -> u32 {
        match settings.effort == Effort::Thorough && settings.max_optional_runs.is_none() && self.scope == Scope::Whole
        {
            true => settings.effort.limits().quiet,
            false => self.min_runs_to_converge(settings),
        }
    }

    fn needs_low_priority_run(&self) -> bool {
        let is_new = |location| self.origins.get(location) == Some(&EdgeCodeKind::Runtime);
        let wanted = if self.background.iter().any(is_new) {
            2 * MAX_FAILED_RUNS
        } else {
            1
        };
        !self.is_for_late_edges
            && !self.background.is_empty()
            && self.schedules.has_full_stacks()
            && self.background_runs < wanted
    }

    /// Whether the fixed initial schedules have all run, or too many runs were stopped at their limit.
    pub fn has_run_initial_set(&self) -> bool {
        self.schedules.made >= FIXED_SCHEDULES || self.stopped >= MAX_FAILED_RUNS
    }

    /// Whether initial schedules or untested edges (conflicts between threads) are left, and no run was stopped at its time or cost limit.
    pub fn has_initial_work(&self) -> bool {
        self.schedules.has_tests_left(0) && self.stopped == 0
    }

    /// Whether enough consecutive schedules showed no new conflict between threads, race candidate, lock cycle or failure.
    pub fn has_converged(&self, settings: &PlannerSettings) -> bool {
        self.quiet >= self.min_runs_to_converge(settings) || self.schedules.only_tests && self.stopped == 0
    }

    /// Whether the search can stop: the required tests of conflicts are done and schedules show nothing new, or too many runs hit a limit.
    pub fn is_finished(&self, settings: &PlannerSettings) -> bool {
        if self.is_for_late_edges || self.schedules.only_tests && settings.is_cost_limited() {
            return !self.has_initial_work();
        }
        let has_tests =
            self.schedules.has_tests_left(self.single_edge_run_limit(settings)) || self.needs_low_priority_run();
        !has_tests && self.quiet >= self.target_runs_to_converge(settings) || self.stopped >= MAX_FAILED_RUNS
    }

    /// Classifies a run's edges (conflicts between threads) and queues them for testing. Returns the number of new ones that need a test.
    fn record_edges(&mut self, settings: &PlannerSettings, schedule: &PauseSchedule, run: &RunSummary) -> usize {
        let skipped = run.processes.iter().map(|(_, observed)| observed.dropped).sum();
        self.operations_skipped = self.operations_skipped.max(skipped);
        self.schedules.frontier.add_edge_classes(&run.classes);
        let classes: BTreeMap<u64, EdgePriorityTraits> = run.classes.iter().copied().collect();
        let edges = run.processes.iter().flat_map(|(_, observed)| &observed.edges);
        for location in edges.map(|edge| edge.source.location) {
            let class = classes.get(&location).copied().unwrap_or_default();
            if class.origin == EdgeCodeKind::Neutral {
                continue;
            }
            if schedule.has_full_stacks() {
                self.origins.entry(location).or_insert(class.origin);
            }
            let is_tested = |is_reversed: &bool| *is_reversed || self.is_for_late_edges;
            if class.origin == EdgeCodeKind::Runtime || self.in_beginning.get(&location).is_some_and(is_tested) {
                self.schedules.frontier.ignore_location(location);
                self.background.insert(location);
            }
        }
        self.schedules
            .record_run(schedule, run, self.single_edge_run_limit(settings))
    }

    /// The number of untested edges: those that were neither reversed nor shown to have a forced order.
    pub fn untested_edges(&self) -> u32 {
        self.schedules.frontier.untested_edges().count() as u32 + self.schedules.forgotten
    }

    /// The coverage figures for the report, including the edges that the search of the test's beginning has tested.
    pub fn coverage(&self) -> EdgeCoverage {
        let reversed = self.in_beginning.values().filter(|is_reversed| **is_reversed).count() as u32;
        let forced = (self.in_beginning.len() as u32 - reversed) * u32::from(self.is_for_late_edges);
        let in_runtime = self.origins.values().filter(|origin| **origin == EdgeCodeKind::Runtime);
        let own = self.schedules.frontier.coverage();
        EdgeCoverage {
            edges: own.edges + reversed + forced + self.schedules.forgotten,
            reversed: own.reversed + reversed,
            forced: own.forced + forced,
            in_runtime: in_runtime.count() as u32,
            operations_skipped: self.operations_skipped,
            ..own
        }
    }
}

impl SearchStrategy for EdgeSearch {
    fn budget_weight(&self, _: &FindingsView) -> u64 {
        // Once every edge is tested, the other searches find more in the same runs.
        if self.untested_edges() > 0 { URGENT_WEIGHT } else { 1 }
    }

    fn share_progress(&self, runs: u32, others: &mut SharedProgress) {
        others.runs += runs;
    }

    fn add_coverage(&self, context: &SearchContext<'_>, progress: &mut HuntProgress) {
        let counts = self.coverage();
        // Edges with fewer frames cannot be matched with those of the whole run, so the beginning's figures may stand.
        if !self.is_for_late_edges || counts.tested_count() >= progress.edges.tested_count() {
            (progress.untested, progress.edges) = (self.untested_edges(), counts);
        }
        progress.quiet = self.quiet;
        progress.is_quiet =
            context.scope == Scope::Whole && !self.is_for_late_edges && self.has_converged(context.settings);
        progress.has_stale_reads_left = false;
    }

    fn next_items(&mut self, context: &SearchContext<'_>) -> Vec<WorkItem> {
        let settings = context.settings;
        if self.is_finished(settings) {
            return Vec::new();
        }
        self.schedules.only_tests &= settings.is_cost_limited();
        let (singles, made) = (self.single_edge_run_limit(settings), self.schedules.made);
        let (is_cheap, allowance) = (
            self.base_budget(settings, self.price.0).allows_many_runs(),
            context.allowance,
        );
        // Hand-offs are listed once, unless their code is tested.
        let is_tested = self.is_for_late_edges
            || !self.in_beginning.is_empty()
                && allowance.max_runs() == 1
                && self.new_edge_share() < RERUN_BUDGET_SHARE / 2.0;
        // A list takes several runs, so it waits while many edges are untested, or any in the opening.
        let must_wait = u64::from(self.untested_edges())
            > if made < RUNS_BEFORE_TESTS {
                0
            } else {
                EDGES_FOR_FULL_BUDGET
            };
        let repeats_first = !is_tested && !must_wait && allowance.allows_many_runs() && !self.has_repeated_first;
        let lists = repeats_first || !is_tested && !must_wait && !context.view.has_hand_offs;
        let (scope, passes) = (self.scope, if lists { Passes::Ranked } else { Passes::ReadsFrom });
        let item = |schedule| WorkItem::Detect {
            scope,
            schedule,
            passes,
            samples: !is_cheap || made < RUNS_BEFORE_TESTS,
        };
        if repeats_first {
            self.has_repeated_first = true;
            return vec![item(PauseSchedule::for_first_run())];
        }
        if made >= FIXED_SCHEDULES && self.needs_low_priority_run() {
            self.background_runs += 1;
            let sources = self.background.iter().copied().collect();
            return vec![item(self.schedules.pausing_at(sources, self.background_runs - 1))];
        }
        let batch = (allowance.max_runs() / BATCH_SIZE).clamp(2, BATCH_SIZE / 2);
        let size = match () {
            // A run that pauses at all untested edges must know what the last one has tested.
            () if made < FIXED_SCHEDULES || self.schedules.frontier.pending_count() > 0 => 1,
            () if self.schedules.has_tests_left(singles) => batch,
            () => self
                .target_runs_to_converge(settings)
                .saturating_sub(self.quiet)
                .clamp(1, batch),
        };
        (0..size).map(|_| item(self.schedules.next_schedule(singles))).collect()
    }

    fn apply_result(&mut self, settings: &PlannerSettings, item: &WorkItem, result: &ItemResult) {
        let (WorkItem::Detect { schedule, .. }, run) = (item, &result.run) else {
            return;
        };
        if self.schedules.made <= FIXED_SCHEDULES && matches!(run.end, RunEnd::Passed | RunEnd::Bounded) {
            let (detecting, plain) = (run.counts.cost_with_detector(), run.counts.cost_no_detector());
            self.price = (self.price.0.min(detecting), self.price.1.min(plain));
        }
        self.stopped += u32::from(run.end == RunEnd::Stopped);
        if self.record_edges(settings, schedule, run) > 0 || result.news > 0 {
            self.quiet = 0;
        } else if run.end != RunEnd::Stopped {
            self.quiet += 1;
        }
    }
}
