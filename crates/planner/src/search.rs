//! The interface of every search, and what a search may know beside its own state.

use crate::edge_search::EdgeCounts;
use crate::effort::{Allowance, BATCH, Settings};
use crate::item::{Item, Observation, RunSummary, Scope};
use crate::schedules::Schedule;
use deadheat_model::cost::Cost;
use std::any::Any;
use std::fmt::Debug;

/// A state machine that chooses runs. A new one needs a line in `planner::searches`, and nothing else outside its own file.
pub trait Search: Any + Debug + Send + Sync {
    /// The next items, which do not depend on each other. An empty list means that none are due, which may change with the context. The
    /// results of the previous items must have been applied.
    fn next(&mut self, context: &Context<'_>) -> Vec<Item>;

    /// Takes in the result of an item. Results must come in the order of their items.
    fn apply(&mut self, _settings: &Settings, _item: &Item, _result: &Observation) {}

    /// The search's relative share of the cost, set by the bugs that it finds first. With 0, it waits for all other searches.
    fn weight(&self, view: &View) -> u64;

    /// Selects the limit on this search's runs from `of`.
    fn allowance(&self, of: &Allowances) -> Allowance {
        of.detecting
    }

    /// Whether this search's runs cost as much as race detection runs.
    fn detects(&self) -> bool {
        true
    }

    /// Adds to `others` what the other searches should know about this one. `runs` is the number of runs that this search has made.
    fn inform(&self, _runs: u32, _others: &mut Others) {}

    /// Adds to `progress` what this search has covered, and what is left of its work.
    fn add_coverage(&self, _context: &Context<'_>, _progress: &mut Progress) {}
}

/// The weight of a search whose work decides whether the test passes.
pub(crate) const URGENT_WEIGHT: u64 = 64;

/// The limits on the number of runs. Each search picks the one that fits the cost of its runs.
#[derive(Clone, Copy, Debug)]
pub struct Allowances {
    /// The limit on runs with race detection.
    pub detecting: Allowance,
    /// The limit on runs in which the statements of the proven races are scheduling points.
    pub watching: Allowance,
    /// The limit on runs that are directed at race candidates.
    pub directed: Allowance,
    /// Whether the runs are long, and their beginning has been searched separately.
    pub follows_beginning: bool,
    /// What the searches have done.
    pub others: Others,
}

/// The facts about their progress that the searches share with each other.
#[derive(Clone, Copy, Debug, Default)]
pub struct Others {
    /// The number of runs that have varied only the schedule.
    pub runs: u32,
    /// The exhaustive search has made every execution.
    pub has_made_all: bool,
    /// The number of executions of the finished exhaustive search, if it met no spin loop and reached none of its bounds.
    pub executions: Option<u64>,
    /// All work that the effort level asks for is done.
    pub is_finished: bool,
}

impl Others {
    /// Reduces a run limit for a search that can only repeat the exhaustive search's executions under other conditions.
    pub fn repeats(&self, allowance: Allowance) -> Allowance {
        match (allowance, self.executions) {
            (Allowance::Limited(runs), Some(all)) => Allowance::of((all.max(2) * u64::from(BATCH)).min(runs.into()), 1),
            _ => allowance,
        }
    }
}

/// How far the searches of a hunt have come.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// All work of the effort is done. The thorough effort may still add random schedules.
    pub is_finished: bool,
    /// Every edge is tested and enough schedules showed nothing new.
    pub has_tested_all: bool,
    /// Enough schedules showed nothing new, or the effort needs none.
    pub is_quiet: bool,
    /// The number of consecutive schedules that showed nothing new.
    pub quiet: u32,
    /// The number of untested edges: those that no run has reversed or shown to have a forced order.
    pub untested: u32,
    /// The figures of the edge search.
    pub edges: EdgeCounts,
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

/// What a search is given when it has its turn.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a> {
    /// The search settings that the user has chosen.
    pub settings: &'a Settings,
    /// The properties of the program that decide which searches apply.
    pub traits: Traits,
    /// The hunt's candidates and findings so far.
    pub view: &'a View,
    /// How much of the program the search's runs execute.
    pub scope: Scope,
    /// The first run that was made in the search's scope.
    pub first: &'a RunSummary,
    /// The limit on the number of runs that the search may make.
    pub allowance: Allowance,
    /// The first schedules that tested edges.
    pub edge_tests: &'a [Schedule],
    /// The fixed schedules and the first tests of edges, as they were recorded.
    pub recorded: &'a [Schedule],
    /// What the searches have done.
    pub others: Others,
}

impl<'a> Context<'a> {
    /// The context of a search that runs without the others.
    pub fn alone(
        settings: &'a Settings,
        traits: Traits,
        view: &'a View,
        (scope, first): (Scope, &'a RunSummary),
        allowance: Allowance,
    ) -> Context<'a> {
        Context {
            settings,
            traits,
            view,
            scope,
            first,
            allowance,
            edge_tests: &[],
            recorded: &[],
            others: Others::default(),
        }
    }

    /// Whether runs without detection may still show a failure that is worth their cost.
    pub(crate) fn seeks_failures(&self) -> bool {
        let is_wanted = (self.view.has_passing_run).map_or(self.allowance.runs() > 1, |has_one| !has_one);
        is_wanted && !self.view.has_harmful_race
    }
}

/// What the first runs have shown about a program.
#[derive(Clone, Copy, Debug, Default)]
pub struct Traits {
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

/// Candidates that share their directed runs, and need more of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpenGroup {
    /// The number of tries (directed runs) that the group has had.
    pub tries: u32,
    /// The group's race is proven, so further directed runs look for failures that it causes.
    pub is_proven: bool,
    /// The group's race is known to cause a failure, or is the first proven race on its object.
    pub is_leading: bool,
    /// The group's first directed runs count as an attempt at a proof: the first run showed the race, or a run left it unordered.
    pub is_urgent: bool,
    /// A run left the group's accesses unordered, so the test cannot pass while the race is unproven.
    pub is_unordered: bool,
    /// Hunts with other inputs or tests have already tried this group.
    pub is_shared: bool,
}

/// The candidates and findings of a hunt, as far as they change what is worth searching.
#[derive(Clone, Debug, Default)]
pub struct View {
    /// The groups that need directed runs, most promising first.
    pub open: Vec<OpenGroup>,
    /// The number of candidates that a run left unordered and that are not proven.
    pub unproven: usize,
    /// Detection has listed candidates whose accesses a hand-off under a lock may order.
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
