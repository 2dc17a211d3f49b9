//! The interface of every search, and what a search may know beside its own state.

use crate::edge_search::EdgeCoverage;
use crate::effort::{BATCH_SIZE, PlannerSettings, RunBudget};
use crate::item::{ItemResult, RunSummary, Scope, WorkItem};
use crate::schedules::PauseSchedule;
use deadheat_model::cost::Cost;
use std::any::Any;
use std::fmt::Debug;

/// A state machine that chooses runs. A new one needs a line in `planner::searches`, and nothing else outside its own file.
pub trait SearchStrategy: Any + Debug + Send + Sync {
    /// The next items, which do not depend on each other. An empty list means that none are due, which may change with the context. The
    /// results of the previous items must have been applied.
    fn next_items(&mut self, context: &SearchContext<'_>) -> Vec<WorkItem>;

    /// Records the result of a work item that this search handed out. Results must come in the order of their items.
    fn apply_result(&mut self, _settings: &PlannerSettings, _item: &WorkItem, _result: &ItemResult) {}

    /// This search's relative share of the total cost, tuned by how many bugs it finds first. With 0, it waits for all other searches.
    fn budget_weight(&self, view: &FindingsView) -> u64;

    /// Selects the limit on this search's runs from `of`.
    fn run_limit(&self, of: &RunLimits) -> RunBudget {
        of.detecting
    }

    /// Whether this search's runs cost as much as race detection runs.
    fn has_detection_cost(&self) -> bool {
        true
    }

    /// Adds to `others` what the other searches should know about this one. `runs` is the number of runs that this search has made.
    fn share_progress(&self, _runs: u32, _others: &mut SharedProgress) {}

    /// Adds to `progress` what this search has covered, and what is left of its work.
    fn add_coverage(&self, _context: &SearchContext<'_>, _progress: &mut HuntProgress) {}
}

/// The relative share of the budget for a search whose work decides whether the test passes.
pub(crate) const URGENT_WEIGHT: u64 = 64;

/// The limits on the number of runs. Each search picks the one that fits the cost of its runs.
#[derive(Clone, Copy, Debug)]
pub struct RunLimits {
    /// The limit on runs with race detection.
    pub detecting: RunBudget,
    /// The limit on runs in which the statements of the proven races are scheduling points.
    pub watching: RunBudget,
    /// The limit on runs that are directed at race candidates.
    pub directed: RunBudget,
    /// Whether the runs are long, and their beginning has been searched separately.
    pub follows_beginning: bool,
    /// The progress that the searches share with each other, such as their number of runs.
    pub others: SharedProgress,
}

/// The facts about their progress that the searches share with each other.
#[derive(Clone, Copy, Debug, Default)]
pub struct SharedProgress {
    /// The number of runs that have varied only the schedule.
    pub runs: u32,
    /// The exhaustive search has made every execution.
    pub has_made_all: bool,
    /// The number of executions of the finished exhaustive search, if it met no spin loop and reached none of its bounds.
    pub executions: Option<u64>,
    /// All work that the effort level asks for is done.
    pub is_finished: bool,
}

impl SharedProgress {
    /// Reduces a run limit for a search that can only repeat the exhaustive search's executions under other conditions.
    pub fn cap_by_executions(&self, allowance: RunBudget) -> RunBudget {
        match (allowance, self.executions) {
            (RunBudget::Limited(runs), Some(all)) => {
                RunBudget::from_cost((all.max(2) * u64::from(BATCH_SIZE)).min(runs.into()), 1)
            }
            _ => allowance,
        }
    }
}

/// How far the searches of a hunt have come.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HuntProgress {
    /// All work that the effort level asks for is done. The thorough level may still add random schedules.
    pub is_finished: bool,
    /// Every edge (pair of conflicting operations) has been tested, and enough consecutive schedules showed nothing new.
    pub has_tested_all: bool,
    /// Enough consecutive schedules found nothing new for the search to count as converged, or the effort level requires none.
    pub is_quiet: bool,
    /// The number of consecutive schedules that showed nothing new.
    pub quiet: u32,
    /// The number of edges (pairs of conflicting operations) that no run has reversed or shown to have a forced order.
    pub untested: u32,
    /// How many edges (conflicting operations of two threads) were seen, reversed, or shown to have a forced order.
    pub edges: EdgeCoverage,
    /// The search with stale reads still has runs to make.
    pub has_stale_reads_left: bool,
    /// The number of runs made by the search with stale reads.
    pub stale_runs: u32,
    /// The total number of stale reads in all runs.
    pub stale_reads: u64,
    /// The progress of the exhaustive search, if it has begun.
    pub executions: Option<deadheat_dpor::Progress>,
    /// The number of runs under random schedules without race detection.
    pub random_runs: u32,
}

/// The settings, findings and run limit that a search is given when the planner asks it for work.
#[derive(Clone, Copy, Debug)]
pub struct SearchContext<'a> {
    /// The search settings that the user has chosen.
    pub settings: &'a PlannerSettings,
    /// The properties of the program that decide which searches apply.
    pub traits: ProgramTraits,
    /// The hunt's candidates and findings so far.
    pub view: &'a FindingsView,
    /// How much of the program the search's runs execute.
    pub scope: Scope,
    /// The first run that executed as much of the program as this search's runs do: all of it, or only its beginning.
    pub first: &'a RunSummary,
    /// The limit on the number of runs that the search may make.
    pub allowance: RunBudget,
    /// The first schedules that paused threads to reverse edges (conflicting operations). Other searches reuse them.
    pub edge_tests: &'a [PauseSchedule],
    /// Exact replays of the fixed opening schedules, and of the first schedules that tried to reverse conflicting operations.
    pub recorded: &'a [PauseSchedule],
    /// The progress that the searches share with each other, such as their number of runs.
    pub others: SharedProgress,
}

impl<'a> SearchContext<'a> {
    /// The context of a search that runs without the others.
    pub fn standalone(
        settings: &'a PlannerSettings,
        traits: ProgramTraits,
        view: &'a FindingsView,
        (scope, first): (Scope, &'a RunSummary),
        allowance: RunBudget,
    ) -> SearchContext<'a> {
        SearchContext {
            settings,
            traits,
            view,
            scope,
            first,
            allowance,
            edge_tests: &[],
            recorded: &[],
            others: SharedProgress::default(),
        }
    }

    /// Whether runs without detection may still show a failure that is worth their cost.
    pub(crate) fn should_seek_failures(&self) -> bool {
        let is_wanted = (self.view.has_passing_run).map_or(self.allowance.max_runs() > 1, |has_one| !has_one);
        is_wanted && !self.view.has_harmful_race
    }
}

/// What the first runs have shown about a program.
#[derive(Clone, Copy, Debug, Default)]
pub struct ProgramTraits {
    /// The program frees memory.
    pub frees: bool,
    /// The program is small enough for all its statements to be scheduling points.
    pub has_few_statements: bool,
    /// The program has atomics that can read stale values, and nothing prevents runs with stale reads.
    pub can_read_stale: bool,
    /// `Some` if nothing prevents runs with spurious wake-ups. The value says whether the program has atomics that threads may wait on.
    pub can_vary_wake_ups: Option<bool>,
    /// Nothing is known to prevent the exhaustive search.
    pub can_enumerate: bool,
}

/// A group of race candidates that share the runs directed at them, and that needs more such runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpenRaceGroup {
    /// The number of tries (directed runs) that the group has had.
    pub tries: u32,
    /// The group's race is proven, so further directed runs look for failures that it causes.
    pub is_proven: bool,
    /// The group's race is known to cause a failure, or is the first proven race on its object.
    pub is_leading: bool,
    /// The first runs directed at this race count as a proof attempt: the test's first run showed it, or a run left its accesses unordered.
    pub is_urgent: bool,
    /// A run left the group's accesses unordered, so the test cannot pass while the race is unproven.
    pub is_unordered: bool,
    /// Hunts with other inputs or tests have already directed runs at this group of race candidates.
    pub is_shared: bool,
}

/// The candidates and findings of a hunt, as far as they change what is worth searching.
#[derive(Clone, Debug, Default)]
pub struct FindingsView {
    /// The groups of race candidates that need more runs directed at them, most promising first.
    pub open: Vec<OpenRaceGroup>,
    /// The number of unproven race candidates whose two accesses were not ordered by happens-before in some run.
    pub unproven: usize,
    /// Detection has listed race candidates whose accesses may be ordered by passing the object between threads under a lock.
    pub has_hand_offs: bool,
    /// The number of candidate statements that are scheduling points in random runs.
    pub watched_statements: usize,
    /// The number of proven races for which no other test has searched for failures.
    pub races: u32,
    /// The cost of the cheapest proof. A racing statement in a hot loop makes runs much longer.
    pub proof_cost: Cost,
    /// A finding fails the test. This and the four fields after it may end a search early, so a finding that is suppressed or may be in
    /// the baseline sets none of them.
    pub fails_test: bool,
    /// A proven race fails the test, whatever else is found.
    pub has_failing_race: bool,
    /// A race is known to cause a failure.
    pub has_harmful_race: bool,
    /// A failure without stale reads is proven.
    pub has_failure: bool,
    /// `Some` if a failure that needs stale reads is proven. The value says whether x86-64 can show it.
    pub stale_failure_on_x86: Option<bool>,
    /// `Some` if every run under the default schedule fails. The value says whether a passing schedule is known.
    pub has_passing_run: Option<bool>,
}
