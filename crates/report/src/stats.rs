//! The statistics and the verdict of a command.

use crate::accepted::Accepted;
use crate::completeness::{InputCoverage, Remaining, Search};
use crate::concurrency::summary;
use crate::frame::Frame;
use crate::run_record::{CompletenessVerdict, RunRecord};
use crate::stop::Stop;
use crate::suppression::Suppressions;
use serde::{Deserialize, Serialize};

/// The statistics of a command: its runs, times and coverage, and whether its search was complete.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Stats {
    /// Runs of the program.
    pub runs: u64,
    /// The duration of the work, in seconds.
    pub seconds: f64,
    /// The number of schedules under which race detection (phase 1) ran.
    pub schedules: u32,
    /// The number of race candidates: pairs of statements that were predicted to race.
    pub candidates: u32,
    /// The number of distinct possible causes of the candidates, where a cause is two functions and an object; 0 if unknown.
    #[serde(default)]
    pub causes: u32,
    /// The number of bug candidates that are resolved, and so need no further runs.
    pub settled: u32,
    /// The number of bug candidates that no run tried to reproduce.
    #[serde(default)]
    pub untried: u32,
    /// The number of runs that were stopped before their end, and so have no result.
    pub inconclusive: u32,
    /// Candidates and findings that are left out since a suppression matches them.
    #[serde(default)]
    pub suppressed: u32,
    /// Whether the work was cut short, and by what.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub stopped: Option<Stop>,
    /// Whether the search for bugs finished. Always false for commands that do not search for bugs.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "bool"))]
    pub complete: CompletenessVerdict,
    /// Whether the only reason why a suite is not complete is that tests have spent their part of its default budget.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub checked: bool,
    /// The default CPU budget of a suite and the part of it that was spent, if any of its tests has such a budget.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub price: Option<Price>,
    /// The facts about the runs of one program and input from which `complete` was decided.
    #[serde(skip)]
    pub record: Option<RunRecord>,
    /// Whether the search is complete, and every execution within the bounds of `executions` was run and passed.
    #[serde(default)]
    pub exhaustive: bool,
    /// What the exhaustive search has covered. Missing if no tested program has threads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub executions: Option<crate::executions::Executions>,
    /// What the search of generated tests has covered. Missing if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scenarios: Option<crate::scenario::Scenarios>,
    /// Why the search for bugs is incomplete. Empty if it is complete, and for commands that do not search for bugs.
    #[serde(default)]
    pub remaining: Vec<Remaining>,
    /// Coverage of the schedule search.
    #[serde(default)]
    pub search: Search,
    /// The effort level of the search for bugs; for several searches, the lowest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effort: Option<crate::completeness::Effort>,
    /// Coverage of inputs, with `--inputs` or `--explore`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inputs: Option<InputCoverage>,
    /// Seconds of the run without deadheat.
    #[serde(default)]
    pub plain_seconds: f64,
    /// Seconds of phase 1: detection under all schedules.
    #[serde(default)]
    pub detecting_seconds: f64,
    /// Seconds of phase 2 and all that follows it: confirming candidates, running random schedules, and minimising.
    #[serde(default)]
    pub confirming_seconds: f64,
    /// The part of `confirming_seconds` that was spent on runs that look for atomicity and order violations.
    #[serde(default)]
    pub exploring_seconds: f64,
    /// Seconds spent on proving, explaining and minimising findings, which a suite's default budget excludes. Attempts that prove nothing
    /// do not count.
    #[serde(default)]
    pub proving_seconds: f64,
    /// The CPU seconds that a suite was expected to take, as estimated after its first runs. The time to prove findings is excluded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected_seconds: Option<f64>,
    /// Runs without deadheat, where more than one was asked for.
    #[serde(default)]
    pub plain_runs: u32,
    /// The number of runs without deadheat (`plain_runs`) that failed.
    #[serde(default)]
    pub plain_failures: u32,
    /// The number of the first run that failed, counted from the first detection run; none if no run failed. Parallel runs are counted in
    /// the order in which they end, so the number may differ between invocations.
    #[serde(default)]
    pub first_failure: Option<u64>,
    /// Candidates for atomicity violations whose runs all passed. Only reports of earlier versions have any.
    #[serde(default)]
    pub harmless: Vec<AtomicityCandidate>,
    /// The statistics of the search for new inputs, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exploration: Option<Exploration>,
    /// With `--baseline`: the current status of each proven finding that the baseline file accepts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub baseline: Option<Vec<Accepted>>,
    /// The kinds of search that had to stay off, each with its cause.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disabled: Vec<crate::unproven::DisabledSearch>,
    /// Concurrency coverage, if it was measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(serialize_with = "summary::serialize", deserialize_with = "summary::deserialize")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<summary::Summary>"))]
    pub concurrency: Option<crate::concurrency::ConcurrencyCoverage>,
    /// The [`crate::cause::command`] of each search for bugs, and whether that search was complete.
    #[serde(skip)]
    pub commands: Vec<(String, bool)>,
    /// The suppression rules that were applied during the search for bugs.
    #[serde(skip)]
    pub suppressions: Suppressions,
}

/// The default CPU budget of a suite, which excludes the time to prove findings, and the part spent. Both are computed from event counts of
/// the runs, not measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Price {
    /// The default budget of the suite, in CPU seconds.
    pub seconds: f64,
    /// The CPU seconds of the default budget that were spent.
    pub spent_seconds: f64,
}

impl Price {
    /// A phrase for reports that gives the budget and the percentage of it that was spent.
    pub fn summary_text(&self) -> String {
        format!(
            "{:.0} % of the price of {:.1} s spent",
            100.0 * self.spent_seconds / self.seconds,
            self.seconds
        )
    }
}

/// Locks or atomics that one thread accesses more than once, and that other threads use too. The repeated accesses may be meant to be one
/// atomic step.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AtomicityCandidate {
    /// The stack of the thread's repeated access to the lock or atomic, innermost frame first.
    pub stack: Vec<Frame>,
    /// The number of runs in which threads were paused at that access, so that other threads could run in between.
    pub tries: u32,
}

/// The statistics of an exploration, which searches for new inputs by symbolic execution and mutation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Exploration {
    /// Inputs that were run.
    pub inputs: u64,
    /// The number of distinct execution paths that the inputs took.
    pub paths: u64,
    /// A hash of the path constraints of all inputs that were run, in order. It is the same whenever the exploration is repeated.
    #[serde(default)]
    pub digest: String,
    /// The number of branch flips that no input can achieve.
    pub infeasible: u64,
    /// The number of queries that the solver gave up on.
    pub undecided: u64,
    /// The number of solver queries in this invocation of deadheat.
    pub queries: u64,
    /// The number of conflicts that the solver encountered.
    pub conflicts: u64,
    /// The number of inputs that were made by random mutation, and run without symbolic expressions.
    #[serde(default)]
    pub made_by_chance: u64,
    /// The statistics of path pruning.
    pub pruning: Pruning,
}

/// The statistics of path pruning: branch flips for which the solver was not queried, because other paths cover them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Pruning {
    /// The pruning mode: `off`, `branch` or `race-safe`.
    pub mode: String,
    /// The number of branch flips that were skipped.
    pub turns: u64,
    /// The number of paths whose branch flips were skipped.
    pub paths: u64,
    /// The number of pruned paths that were later resumed.
    pub taken_back: u64,
    /// The number of runs that made too many memory accesses to take part in pruning.
    pub too_large: u64,
    /// The number of solver queries that pruning took.
    pub queries: u64,
}

impl Stats {
    /// Records whether a search for bugs is complete, which it is if `record` lacks no fact and `remaining` is empty.
    pub fn decide_completeness(&mut self, record: RunRecord, mut remaining: Vec<Remaining>) {
        record.add_incompleteness_reasons(&mut remaining);
        (self.complete, self.record) = (CompletenessVerdict::new(remaining.is_empty()), Some(record));
        self.remaining = remaining;
        self.recompute_exhaustive_flag();
    }

    /// If no search has decided on completeness, as in an empty shard, marks the job as complete unless a reason against that is recorded.
    pub fn decide_completeness_if_unset(&mut self) {
        if self.complete.is_undecided() {
            self.complete = CompletenessVerdict::new(self.remaining.is_empty());
        }
    }

    /// Adds a reason why the job is incomplete.
    pub fn mark_incomplete(&mut self, reason: Remaining) {
        (self.complete, self.exhaustive, self.checked) = (CompletenessVerdict::new(false), false, false);
        reason.merge_into(&mut self.remaining);
    }

    /// Derives `exhaustive` from `complete` and `executions`.
    pub fn recompute_exhaustive_flag(&mut self) {
        self.exhaustive = self.complete.get() && self.executions.is_some_and(|executions| executions.is_exhaustive());
    }
}
