//! How far the search of a hunt got, and what is left if it is incomplete.

use serde::{Deserialize, Serialize};
use std::mem::discriminant;

/// Coverage of the schedule search. An edge is a pair of places, one of which reads what the other wrote under
/// synchronisation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Search {
    /// The number of distinct edges (conflicting operations of two threads) that runs showed.
    pub edges: u32,
    /// The number of edges (conflicting operations of two threads) that ran in both orders.
    pub edges_reversed: u32,
    /// The number of edges (conflicting operations of two threads) whose order the program forces.
    pub edges_forced: u32,
    /// How often the edges (conflicting operations of two threads) occurred in all runs, counting repeats.
    pub occurrences: u64,
    /// The number of occurrences of conflicting operations at which the opposite order was tried.
    pub occurrences_tested: u64,
    /// The number of race candidates that were dismissed because the data is passed between the threads by synchronisation (a hand-off)
    /// whose order held when it was tested.
    pub hand_offs: u32,
    /// The number of race candidates whose accesses an uninstrumented library may order, and that no run directed at them made happen.
    pub beside_libraries: u32,
    /// The number of runs in which atomic loads could read old values.
    pub weak_runs: u32,
    /// The number of stale reads and spurious compare-and-swap failures in the runs in which atomic loads could read old values.
    pub stale_reads: u64,
    /// The number of consecutive schedules, at the end of the search, that showed nothing new.
    pub quiet_schedules: u32,
    /// The number of further edges (conflicting operations of two threads) that were skipped because other tests had tested them. Only
    /// reports of earlier versions have any.
    pub edges_shared: u32,
    /// The number of further edges (conflicting operations of two threads) inside an async runtime or Rust's test harness, which a few runs
    /// tested together.
    pub edges_in_runtime: u32,
    /// The number of operations, in loops over many objects, that a run checked for races but did not record as conflicts to reverse. This
    /// is the maximum over all runs.
    pub operations_skipped: u64,
    /// Schedules whose results were taken from an earlier, unfinished search.
    pub schedules_reused: u32,
    /// Tests whose search was skipped, because nothing that it depended on has changed.
    pub tests_reused: u32,
    /// The number of searches that ended because their budget was used up.
    #[serde(skip_serializing_if = "is_zero")]
    pub ended_by_budget: u32,
    /// The number of searches that ended because they reached the limit of `--runs`.
    #[serde(skip_serializing_if = "is_zero")]
    pub ended_by_runs: u32,
    /// The number of tests of a suite that passed, but used up their part of the suite's budget with fewer than eight schedules.
    #[serde(skip_serializing_if = "is_zero")]
    pub tests_with_few_schedules: u32,
}

/// The minimum number of schedules that every multi-threaded test should get under the default budget.
pub const MIN_SCHEDULES_PER_TEST: u32 = 8;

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
    /// The search in which no step is limited by its cost.
    Thorough,
    /// The default search, followed by an enumeration of every possible execution.
    Exhaustive,
}

/// How many of a program's inputs were searched for bugs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct InputCoverage {
    /// The number of inputs that the user listed or that input exploration generated.
    pub known: u32,
    /// The number of inputs with which the program was searched for bugs. The other inputs would have added nothing, unless the report's
    /// `remaining` list counts them.
    pub hunted: u32,
}

/// One reason why a hunt is incomplete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "reason", rename_all = "kebab-case")]
pub enum Remaining {
    /// Some race candidates are not proven, not shown to be ordered by synchronisation, and have not had the runs directed at them.
    UntriedCandidates {
        /// The number of race candidates that have not had their directed runs.
        count: u32,
    },
    /// Some edges (conflicting operations of two threads) were neither run in the opposite order nor shown to have a forced order.
    UntestedEdges {
        /// The number of untested edges (pairs of conflicting operations).
        count: u32,
    },
    /// Some runs were stopped by a limit before they ended.
    StoppedRuns {
        /// The number of runs that a limit stopped.
        count: u32,
    },
    /// The program does not end by itself, so only the beginning of its runs was searched.
    BoundedRuns,
    /// The budget ran out before all runs with stale reads were made.
    StaleReads,
    /// The search has not converged: it ended with fewer than 20 consecutive schedules that showed nothing new.
    NotQuiet {
        /// The number of consecutive schedules at the end of the search that showed nothing new.
        quiet: u32,
    },
    /// Some inputs or tests were not searched for bugs.
    InputsNotHunted {
        /// The number of inputs or tests that were not searched.
        count: u32,
    },
    /// Branch flips that an exploration of inputs has not tried yet.
    UnexploredBranches {
        /// The number of branch flips that input exploration has not tried.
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
        /// The number of tests that fail under their default schedule.
        count: u32,
    },
    /// Tests whose executable is missing or was not built with deadheat.
    UninstrumentedTests {
        /// The number of tests whose executable is missing or uninstrumented.
        count: u32,
    },
    /// Shards whose result is missing or damaged. The notices name them.
    MissingShards {
        /// The number of shards whose result is missing or damaged.
        count: u32,
    },
    /// During input exploration, the program passed input to functions without bitcode, where it cannot be tracked. The report's notices
    /// name those functions.
    InputLost,
    /// An exploration was stopped before its edits and mutations of inputs had ended.
    Mutations,
    /// Files that a scan could not compile or read. The notices name them.
    FilesNotScanned,
    /// The program changes a file that all runs share, and its runs under the default schedule differ or fail.
    SharedFiles,
    /// Input exploration could not vary a file that a command-line argument names, because all runs share that file.
    FilesNotVaried,
    /// Tests whose command executes no test case.
    TestsNotExecuted {
        /// The number of tests whose command executes no test case.
        count: u32,
    },
    /// Tests whose hunt did not end, or whose stored result is lost or belongs to an earlier build.
    UnfinishedTests {
        /// The number of tests whose search did not end or has no usable stored result.
        count: u32,
    },
    /// Races that a run left unordered, and that could not be proven. Their findings give the reason.
    UnprovenRaces {
        /// The number of races that a run left unordered and that could not be proven.
        count: u32,
    },
    /// The program replaced itself by one that deadheat does not control.
    UncontrolledExec,
    /// The budget ran out before all random schedules, or all runs directed at a proven race, were tried.
    RandomSchedules,
    /// Programs that a test command started, whose runs could be neither repeated nor observed.
    UnrepeatableTests {
        /// The number of programs whose runs could be neither repeated nor observed.
        count: u32,
    },
    /// The budget ran out before the exhaustive search had made every execution.
    Executions,
    /// The budget ran out before all scenarios (concurrent call sequences) of a generated test were searched.
    Scenarios,
    /// A generated test stopped at its first finding, so its further scenarios (concurrent call sequences) were not searched.
    ScenariosAfterFinding,
    /// Some scenarios (call sequences of a generated test) fail even when their threads run one after another. A notice names the first.
    FailingScenarios {
        /// The number of generated call sequences that fail even without concurrency.
        count: u32,
    },
    /// In some scenarios (call sequences of a generated test), a run showed a possible bug that could not be proven.
    UnprovenScenarios {
        /// The number of generated call sequences with an unproven possible bug.
        count: u32,
    },
    /// Some tests are required to have every execution searched, but their search was not exhaustive.
    NotExhaustive {
        /// The number of tests whose search had to be exhaustive and was not.
        count: u32,
    },
    /// Every run of the program failed.
    NoPassingRun,
    /// Some runs showed failures that could not be proven, so they are not findings. The report's notices say how to replay them.
    UnprovenFailures {
        /// The number of failures that were seen but not proven.
        count: u32,
    },
    /// Tests that ran in fewer threads than `--threads` asks for.
    TooFewThreads {
        /// The number of tests that ran in fewer threads than `--threads` asks for.
        count: u32,
    },
    /// Tests with a library that their test command has changed since they ran.
    ChangedLibraries {
        /// The number of tests whose library has changed since they ran.
        count: u32,
    },
    /// Tests whose output or exit status depends on the schedule, and is judged by rules that deadheat does not know.
    UncheckedOutput {
        /// The number of tests whose schedule-dependent output or exit status could not be checked.
        count: u32,
    },
    /// Operations of a generated test that appear to hang without concurrency. A notice names them.
    BlockedOperations {
        /// The number of operations that appear to hang without concurrency.
        count: u32,
    },
    /// Input exploration missed paths: runs left their predicted path, symbolic expressions were lost, or solver queries stayed undecided.
    PathsLost {
        /// The total number of diverged runs, lost symbolic expressions and undecided solver queries.
        count: u32,
    },
}

impl Remaining {
    /// Whether this reason is that a run showed a failure which could not be proven. Such a result never counts as a pass.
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

    /// Whether this reason only says that a longer search of schedules is possible, so that nothing is wrong with the runs that were made.
    pub(crate) fn only_needs_more_schedules(&self) -> bool {
        use Remaining::{NotQuiet, RandomSchedules, StaleReads, UntestedEdges, UntriedCandidates};
        matches!(
            self,
            UntriedCandidates { .. } | UntestedEdges { .. } | NotQuiet { .. } | StaleReads | RandomSchedules
        )
    }

    /// Whether this reason only says that the search could try more schedules, executions or generated test cases. The test has then passed
    /// in those that were tried.
    pub(crate) fn only_needs_longer_search(&self) -> bool {
        self.only_needs_more_schedules() || matches!(self, Remaining::Executions | Remaining::Scenarios)
    }

    /// Adds this reason to a list that has each kind of reason once. If the kind is already there, the counts are combined.
    pub fn merge_into(self, all: &mut Vec<Remaining>) {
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
