//! The interface of every search, and what a search may know beside its own state.

use crate::effort::{Allowance, Settings};
use crate::item::{Item, Observation, RunSummary, Scope};
use crate::schedules::Schedule;
use deadheat_model::cost::Cost;

/// A state machine that chooses runs.
pub trait Search {
    /// The next items, which do not depend on each other. None are due if it is empty, but that may change with the context.
    /// The results of the last ones must have been applied.
    fn next(&mut self, context: &Context<'_>) -> Vec<Item>;

    /// Takes in the result of an item. Results must come in the order of their items.
    fn apply(&mut self, settings: &Settings, item: &Item, result: &Observation);
}

/// What a search is given when it has its turn.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a> {
    /// What the user asks for.
    pub settings: &'a Settings,
    /// What the program allows.
    pub traits: Traits,
    /// What the hunt has proven.
    pub found: &'a Found,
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
    /// The runs of the other searches so far.
    pub other_runs: u32,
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
pub struct Found {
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
    /// A run has had a race, a misuse or a failure.
    pub has_finding: bool,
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
