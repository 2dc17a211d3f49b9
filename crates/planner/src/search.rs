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
    /// The next items, which do not depend on each other. None are due if it is empty, but that may change with the context.
    /// The results of the last ones must have been applied.
    fn next(&mut self, context: &Context<'_>) -> Vec<Item>;

    /// Takes in the result of an item. Results must come in the order of their items.
    fn apply(&mut self, _settings: &Settings, _item: &Item, _result: &Observation) {}

    /// Its part of the cost, which follows the bugs that it finds first. With 0, it waits for all other searches.
    fn weight(&self, view: &View) -> u64;

    /// The runs that it may have.
    fn allowance(&self, of: &Allowances) -> Allowance {
        of.detecting
    }

    /// Whether its runs cost as much as detection runs.
    fn detects(&self) -> bool {
        true
    }

    /// Adds what the other searches should know. It has had this many runs.
    fn inform(&self, _runs: u32, _others: &mut Others) {}

    /// Adds what it has covered, and what is left of its work.
    fn add_coverage(&self, _context: &Context<'_>, _progress: &mut Progress) {}
}

/// The weight of a search whose work decides whether the test passes.
pub(crate) const URGENT_WEIGHT: u64 = 64;

/// The allowances among which a search chooses, by the cost of its runs.
#[derive(Clone, Copy, Debug)]
pub struct Allowances {
    /// For runs with detection.
    pub detecting: Allowance,
    /// For runs that watch the statements of the proven races.
    pub watching: Allowance,
    /// For directed runs.
    pub directed: Allowance,
    /// Whether the runs are long, and their beginning has had a search of its own.
    pub follows_beginning: bool,
    /// What the searches have done.
    pub others: Others,
}

/// What the searches tell each other.
#[derive(Clone, Copy, Debug, Default)]
pub struct Others {
    /// The runs that have varied only the schedule.
    pub runs: u32,
    /// Every execution was made.
    pub has_made_all: bool,
    /// Their number, if they also cover all of the program.
    pub executions: Option<u64>,
    /// All work of the effort is done.
    pub is_finished: bool,
}

impl Others {
    /// The part of an allowance that is left to a search which can only repeat the executions under other conditions.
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
    /// The schedules in a row that showed nothing new.
    pub quiet: u32,
    /// The edges that are neither reversed nor forced.
    pub untested: u32,
    /// The figures of the edge search.
    pub edges: EdgeCounts,
    /// Runs with stale reads are left.
    pub has_stale_reads_left: bool,
    /// The runs with stale reads.
    pub stale_runs: u32,
    /// The stale reads in them.
    pub stale_reads: u64,
    /// The exhaustive search, if it has begun.
    pub executions: Option<deadheat_dpor::Progress>,
    /// The random schedules without detection.
    pub random_runs: u32,
}

/// What a search is given when it has its turn.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a> {
    /// What the user asks for.
    pub settings: &'a Settings,
    /// What the program allows.
    pub traits: Traits,
    /// What the hunt has proven.
    pub view: &'a View,
    /// How much of the program its runs execute.
    pub scope: Scope,
    /// The first run of that scope.
    pub first: &'a RunSummary,
    /// The runs that it may have.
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
    /// It frees memory.
    pub frees: bool,
    /// It is small enough for all its statements to be scheduling points.
    pub has_few_statements: bool,
    /// It has atomics that can read stale values, and nothing prevents such runs.
    pub can_read_stale: bool,
    /// Nothing prevents runs with spurious wake-ups, and whether it has atomics with which threads may wait.
    pub can_vary_wake_ups: Option<bool>,
    /// Nothing is known to prevent the exhaustive search.
    pub can_enumerate: bool,
}

/// Candidates that share their directed runs, and need more of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpenGroup {
    /// Its tries so far.
    pub tries: u32,
    /// It is proven, so that further tries look for failures.
    pub is_proven: bool,
    /// It is known to cause a failure, or is the first proven race on its object.
    pub is_leading: bool,
    /// Its first tries are an attempt at a proof: the first run showed it, or a run left it unordered.
    pub is_urgent: bool,
    /// A run left it unordered, so its test cannot pass while it has no proof.
    pub is_unordered: bool,
    /// Hunts with other inputs or tests have tried it.
    pub is_shared: bool,
}

/// The candidates and findings of a hunt, as far as they change what is worth searching.
#[derive(Clone, Debug, Default)]
pub struct View {
    /// The groups that need directed runs, most promising first.
    pub open: Vec<OpenGroup>,
    /// The unordered candidates that are not proven.
    pub unproven: usize,
    /// Detection has listed pairs that locks order.
    pub has_hand_offs: bool,
    /// The statements of candidates that random runs watch.
    pub watched_statements: usize,
    /// The proven races whose failures no other test has sought.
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
    /// A failure with stale reads is proven, and whether x86-64 can show it.
    pub stale_failure_on_x86: Option<bool>,
    /// Every baseline run fails, and whether a passing schedule is known.
    pub has_passing_run: Option<bool>,
}
