//! How far the search of a hunt got, and what is left if it is incomplete.

use serde::{Deserialize, Serialize};
use std::mem::discriminant;

/// Coverage of the schedule search. An edge is a pair of places, one of which reads what the other wrote under
/// synchronisation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Search {
    /// Distinct edges that runs showed.
    pub edges: u32,
    /// Edges that ran in both orders.
    pub edges_reversed: u32,
    /// Edges whose order the program forces.
    pub edges_forced: u32,
    /// Times that the edges occurred.
    pub occurrences: u64,
    /// Occurrences at which the other order was tried.
    pub occurrences_tested: u64,
    /// Candidates that a tested hand-off resolved.
    pub hand_offs: u32,
    /// Candidates that a prebuilt library may order, and that none of their directed runs showed.
    pub beside_libraries: u32,
    /// Runs in which atomic loads could read old values.
    pub weak_runs: u32,
    /// The stale reads and spurious failures in them.
    pub stale_reads: u64,
    /// Schedules in a row, at the end of the hunt, that showed nothing new.
    pub quiet_schedules: u32,
    /// Further edges, which other tests had tested. Only reports of earlier versions have any.
    pub edges_shared: u32,
    /// Further edges inside an async runtime or Rust's test harness, which a few runs tested together.
    pub edges_in_runtime: u32,
    /// Operations of loops over many objects that a run checked for races, but not for edges. It is the most of any one run.
    pub operations_skipped: u64,
    /// Schedules whose results were taken from an earlier, unfinished search.
    pub schedules_reused: u32,
    /// Tests whose search was skipped, because nothing that it depended on has changed.
    pub tests_reused: u32,
    /// Searches that their budget ended.
    #[serde(skip_serializing_if = "is_zero")]
    pub ended_by_budget: u32,
    /// Searches that `--runs` ended.
    #[serde(skip_serializing_if = "is_zero")]
    pub ended_by_runs: u32,
    /// Tests of a suite that have passed at the end of their share with fewer than eight schedules.
    #[serde(skip_serializing_if = "is_zero")]
    pub tests_with_few_schedules: u32,
}

/// The schedules that every threaded test should get under a price.
pub const LEAST_SCHEDULES: u32 = 8;

fn is_zero(count: &u32) -> bool {
    *count == 0
}

/// How far a hunt was asked to search.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Effort {
    /// One detection run, and proofs of what it showed.
    Quick,
    /// The default search.
    Normal,
    /// No step was limited by its cost.
    Thorough,
    /// The default search, and then every execution.
    Exhaustive,
}

/// How many of several inputs were hunted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct InputCoverage {
    /// Inputs that were listed or explored.
    pub known: u32,
    /// Inputs that were hunted. The others added nothing to these, unless `remaining` counts them.
    pub hunted: u32,
}

/// One reason why a hunt is incomplete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "reason", rename_all = "kebab-case")]
pub enum Remaining {
    /// Candidates that are not proven, not resolved by a hand-off, and have not had their directed tries.
    UntriedCandidates {
        /// How many.
        count: u32,
    },
    /// Edges that were neither reversed nor shown to be forced.
    UntestedEdges {
        /// How many.
        count: u32,
    },
    /// Runs that a limit stopped.
    StoppedRuns {
        /// How many.
        count: u32,
    },
    /// The program does not end by itself, so only the beginning of its runs was searched.
    BoundedRuns,
    /// The budget ended before the runs with stale reads did.
    StaleReads,
    /// Fewer than 20 schedules in a row showed nothing new.
    NotQuiet {
        /// How many did.
        quiet: u32,
    },
    /// Inputs or tests that were not hunted.
    InputsNotHunted {
        /// How many.
        count: u32,
    },
    /// Branch flips that an exploration of inputs has not tried yet.
    UnexploredBranches {
        /// How many.
        count: u32,
    },
    /// Detection reached an internal limit, which the notices name.
    DetectionLimit,
    /// The user interrupted the hunt.
    Interrupted,
    /// `--fail-fast` ended the hunt.
    FailFast,
    /// An error ended the hunt or a part of it.
    Error,
    /// Tests that fail without any change to their schedule.
    FailingTests {
        /// How many.
        count: u32,
    },
    /// Tests whose executable is missing or was not built with deadheat.
    UninstrumentedTests {
        /// How many.
        count: u32,
    },
    /// Shards whose result is missing or damaged. The notices name them.
    MissingShards {
        /// How many.
        count: u32,
    },
    /// An exploration handed input to functions without bitcode, which the notices name.
    InputLost,
    /// An exploration was stopped before its edits and mutations of inputs had ended.
    Mutations,
    /// Files that a scan could not compile or read. The notices name them.
    FilesNotScanned,
    /// The program changes a file that runs share, and its baseline runs differ or fail.
    SharedFiles,
    /// An exploration could not vary a file that an argument names, because runs share it.
    FilesNotVaried,
    /// Tests whose command executes no test case.
    TestsNotExecuted {
        /// How many.
        count: u32,
    },
    /// Tests whose hunt did not end, or whose stored result is lost or belongs to an earlier build.
    UnfinishedTests {
        /// How many.
        count: u32,
    },
    /// Races that a run left unordered, and that could not be proven. Their findings give the reason.
    UnprovenRaces {
        /// How many.
        count: u32,
    },
    /// The program replaced itself by one that deadheat does not control.
    UncontrolledExec,
    /// The budget ended before the random schedules or the directed runs for a proven race did.
    RandomSchedules,
    /// Programs that a test command started, whose runs could be neither repeated nor observed.
    UnrepeatableTests {
        /// How many.
        count: u32,
    },
    /// The budget ended before the exhaustive search did.
    Executions,
    /// The budget ended before the scenarios of a generated test did.
    Scenarios,
    /// A generated test ends at its first finding.
    ScenariosAfterFinding,
    /// Scenarios whose serial runs fail. A notice names the first.
    FailingScenarios {
        /// How many.
        count: u32,
    },
    /// Scenarios in which a run showed something that could not be proven.
    UnprovenScenarios {
        /// How many.
        count: u32,
    },
    /// Tests that are required to be exhaustive, and are not.
    NotExhaustive {
        /// How many.
        count: u32,
    },
    /// Every run of the program failed.
    NoPassingRun,
    /// Failures that a run showed, and that are no findings. The notices say how to replay them.
    UnprovenFailures {
        /// How many.
        count: u32,
    },
    /// Tests that ran in fewer threads than `--threads` asks for.
    TooFewThreads {
        /// How many.
        count: u32,
    },
    /// Tests with a library that their test command has changed since they ran.
    ChangedLibraries {
        /// How many.
        count: u32,
    },
    /// Tests whose output or exit status depends on the schedule, and is judged by rules that deadheat does not know.
    UncheckedOutput {
        /// How many.
        count: u32,
    },
    /// Operations of a generated test that appear to hang without concurrency. A notice names them.
    BlockedOperations {
        /// How many.
        count: u32,
    },
    /// Runs of an exploration that left their path, expressions that it lost, and queries that it could not decide.
    PathsLost {
        /// How many.
        count: u32,
    },
}

impl Remaining {
    /// Whether a run has shown a failure that is no finding. That is never a pass.
    pub fn is_unproven_failure(&self) -> bool {
        matches!(
            self,
            Remaining::UnprovenFailures { .. } | Remaining::UnprovenScenarios { .. }
        )
    }

    /// Whether a part of the job failed, as opposed to running out of time.
    pub fn is_error(&self) -> bool {
        matches!(self, Remaining::Error | Remaining::MissingShards { .. })
    }

    /// Whether only a longer search is left, so that nothing is wrong with the runs that were made.
    pub(crate) fn is_depth(&self) -> bool {
        use Remaining::{NotQuiet, RandomSchedules, StaleReads, UntestedEdges, UntriedCandidates};
        matches!(
            self,
            UntriedCandidates { .. } | UntestedEdges { .. } | NotQuiet { .. } | StaleReads | RandomSchedules
        )
    }

    /// Whether this only says that the search could try more schedules or scenarios. The test has then passed in those that it had.
    pub(crate) fn is_further_search(&self) -> bool {
        self.is_depth() || matches!(self, Remaining::Executions | Remaining::Scenarios)
    }

    /// Adds a reason to a list that has each kind once.
    pub fn add_to(self, all: &mut Vec<Remaining>) {
        use Remaining::*;
        let same_kind = |known: &&mut Remaining| discriminant(&**known) == discriminant(&self);
        match (all.iter_mut().find(same_kind), self) {
            (None, _) => all.push(self),
            (Some(UntriedCandidates { count }), UntriedCandidates { count: more })
            | (Some(UntestedEdges { count }), UntestedEdges { count: more })
            | (Some(StoppedRuns { count }), StoppedRuns { count: more })
            | (Some(InputsNotHunted { count }), InputsNotHunted { count: more })
            | (Some(MissingShards { count }), MissingShards { count: more })
            | (Some(FailingTests { count }), FailingTests { count: more })
            | (Some(UninstrumentedTests { count }), UninstrumentedTests { count: more })
            | (Some(TestsNotExecuted { count }), TestsNotExecuted { count: more })
            | (Some(UnfinishedTests { count }), UnfinishedTests { count: more })
            | (Some(UnrepeatableTests { count }), UnrepeatableTests { count: more })
            | (Some(NotExhaustive { count }), NotExhaustive { count: more })
            | (Some(FailingScenarios { count }), FailingScenarios { count: more })
            | (Some(UnprovenScenarios { count }), UnprovenScenarios { count: more })
            | (Some(UnprovenFailures { count }), UnprovenFailures { count: more })
            | (Some(TooFewThreads { count }), TooFewThreads { count: more })
            | (Some(ChangedLibraries { count }), ChangedLibraries { count: more })
            | (Some(UncheckedOutput { count }), UncheckedOutput { count: more })
            | (Some(BlockedOperations { count }), BlockedOperations { count: more })
            | (Some(PathsLost { count }), PathsLost { count: more })
            | (Some(UnprovenRaces { count }), UnprovenRaces { count: more })
            | (Some(UnexploredBranches { count }), UnexploredBranches { count: more }) => {
                *count = count.saturating_add(more);
            }
            (Some(NotQuiet { quiet }), NotQuiet { quiet: other }) => *quiet = other.min(*quiet),
            (Some(_), _) => {}
        }
    }
}
