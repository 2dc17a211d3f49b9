//! The statistics and the verdict of a command.

use crate::accepted::Accepted;
use crate::completeness::{InputCoverage, Remaining, Search};
use crate::concurrency::summary;
use crate::frame::Frame;
use crate::run_record::{Complete, RunRecord};
use crate::stop::Stop;
use crate::suppression::Suppressions;
use serde::{Deserialize, Serialize};

/// What the work amounted to.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Stats {
    /// Runs of the program.
    pub runs: u64,
    /// Seconds.
    pub seconds: f64,
    /// Schedules under which phase 1 looked.
    pub schedules: u32,
    /// Candidate pairs.
    pub candidates: u32,
    /// Different causes that they may have: two functions and an object; 0 unknown.
    #[serde(default)]
    pub causes: u32,
    /// Candidates that are settled.
    pub settled: u32,
    /// Candidates that no run was directed at.
    #[serde(default)]
    pub untried: u32,
    /// Runs that were stopped and say nothing.
    pub inconclusive: u32,
    /// Candidates and findings that are left out since a suppression matches them.
    #[serde(default)]
    pub suppressed: u32,
    /// Whether the work was cut short, and by what.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub stopped: Option<Stop>,
    /// Whether a hunt finished its search. Always false for commands that do not hunt.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "bool"))]
    pub complete: Complete,
    /// Whether a suite is not complete only because tests have had their share of its price.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub checked: bool,
    /// The price of a suite, if any of its tests has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub price: Option<Price>,
    /// What the verdict of a single hunt rests on.
    #[serde(skip)]
    pub record: Option<RunRecord>,
    /// Whether it is complete, and every execution within the bounds of `executions` was made and passed.
    #[serde(default)]
    pub exhaustive: bool,
    /// What the exhaustive search has covered. Missing if no hunted program has threads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub executions: Option<crate::executions::Executions>,
    /// What the search of generated tests has covered. Missing if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scenarios: Option<crate::scenario::Scenarios>,
    /// Why a hunt is incomplete. Empty if it is complete, and for commands that do not hunt.
    #[serde(default)]
    pub remaining: Vec<Remaining>,
    /// Coverage of the schedule search.
    #[serde(default)]
    pub search: Search,
    /// The effort of the hunt; of several, the least.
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
    /// Seconds of phase 2 and all that follows it: confirming, undirected runs, minimising.
    #[serde(default)]
    pub confirming_seconds: f64,
    /// Of these, the seconds of the runs that look for atomicity and order violations.
    #[serde(default)]
    pub exploring_seconds: f64,
    /// Seconds spent on proving, explaining and minimising findings, which a suite's price leaves out. Tries that prove nothing do not count.
    #[serde(default)]
    pub proving_seconds: f64,
    /// The CPU seconds without proofs that a suite was expected to take, after its first runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected_seconds: Option<f64>,
    /// Runs without deadheat, where more than one was asked for.
    #[serde(default)]
    pub plain_runs: u32,
    /// Those of them that ended badly.
    #[serde(default)]
    pub plain_failures: u32,
    /// Number of the first run that ended badly, from phase 1's first run on; none if none did. With several runs at the
    /// same time those that end first are counted first, so it may differ from hunt to hunt.
    #[serde(default)]
    pub first_failure: Option<u64>,
    /// Candidates for atomicity violations whose runs all passed. Only reports of earlier versions have any.
    #[serde(default)]
    pub harmless: Vec<AtomicityCandidate>,
    /// What an exploration of inputs came to, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exploration: Option<Exploration>,
    /// With `--baseline`: what became of each proven finding of the baseline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub baseline: Option<Vec<Accepted>>,
    /// The kinds of search that had to stay off, each with its cause.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disabled: Vec<crate::unproven::DisabledSearch>,
    /// Concurrency coverage, if it was measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(serialize_with = "summary::serialize", deserialize_with = "summary::deserialize")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<summary::Summary>"))]
    pub concurrency: Option<crate::concurrency::Concurrency>,
    /// The [`crate::cause::command`] of each hunt, and whether that hunt was complete.
    #[serde(skip)]
    pub commands: Vec<(String, bool)>,
    /// The suppressions that the hunts applied.
    #[serde(skip)]
    pub suppressions: Suppressions,
}

/// What a suite may cost without its proofs, and what it has cost. Both are computed from what runs have counted, and are not measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Price {
    /// The price, in CPU seconds.
    pub seconds: f64,
    /// The part of it that was spent.
    pub spent_seconds: f64,
}

impl Price {
    /// For a line of text.
    pub fn words(&self) -> String {
        format!(
            "{:.0} % of the price of {:.1} s spent",
            100.0 * self.spent_seconds / self.seconds,
            self.seconds
        )
    }
}

/// Locks or atomics to which a thread comes more than once, and others too: its visits may be meant to be one step.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AtomicityCandidate {
    /// Where a thread came to one of them again, innermost frame first.
    pub stack: Vec<Frame>,
    /// Runs in which threads were held back there for others to come between.
    pub tries: u32,
}

/// An exploration of inputs, in figures.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Exploration {
    /// Inputs that were run.
    pub inputs: u64,
    /// Different paths that they took.
    pub paths: u64,
    /// Hash of the path constraints of all these inputs, in order: the same in each repetition.
    #[serde(default)]
    pub digest: String,
    /// Turns that no input takes on their paths.
    pub infeasible: u64,
    /// Questions that the solver gave up.
    pub undecided: u64,
    /// Questions to the solver, in this run of deadheat.
    pub queries: u64,
    /// Conflicts that it met.
    pub conflicts: u64,
    /// Inputs that were made by changing others by chance, and run without expressions.
    #[serde(default)]
    pub made_by_chance: u64,
    /// What was pruned.
    pub pruning: Pruning,
}

/// Turns of paths that were not asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Pruning {
    /// `off`, `branch` or `race-safe`.
    pub mode: String,
    /// The turns.
    pub turns: u64,
    /// The paths.
    pub paths: u64,
    /// Paths that were pruned and taken up again.
    pub taken_back: u64,
    /// Runs that accessed too much to take part.
    pub too_large: u64,
    /// Questions to the solver that pruning took.
    pub queries: u64,
}

impl Stats {
    /// Records the verdict of a hunt: it is complete if its record lacks nothing, and nothing else remains.
    pub fn conclude(&mut self, record: RunRecord, mut remaining: Vec<Remaining>) {
        record.add_gaps(&mut remaining);
        (self.complete, self.record) = (Complete::new(remaining.is_empty()), Some(record));
        self.remaining = remaining;
        self.update_exhaustive();
    }

    /// Records that a job without any hunt had nothing to hunt in, as an empty shard has.
    pub fn conclude_if_empty(&mut self) {
        if self.complete.is_open() {
            self.complete = Complete::new(self.remaining.is_empty());
        }
    }

    /// Adds a reason why the job is incomplete.
    pub fn leave(&mut self, reason: Remaining) {
        (self.complete, self.exhaustive, self.checked) = (Complete::new(false), false, false);
        reason.add_to(&mut self.remaining);
    }

    /// Derives `exhaustive` from `complete` and `executions`.
    pub fn update_exhaustive(&mut self) {
        self.exhaustive = self.complete.get() && self.executions.is_some_and(|executions| executions.are_all());
    }
}
