//! What a hunt may do, what it comes to, and why it could not begin.

mod effort;
mod remembered;

pub use effort::Asked;
pub use remembered::{CommandLine, Configuration, Listing, Privilege, Remembered, RememberedTest};

use crate::predict::earlier::{Earlier, HandedOn};
use crate::program::embedded_suppressions;
use crate::program::input::Input;
use crate::search::cache::{self, Cache};
use crate::store::StoreError;
use deadheat_confirm::{
    Client, Oracle, Outcome, Program, ProgramError, Run, RunError, Stage, StageError, StageOptions,
};
use deadheat_model::{SiteId, Verdict};
use deadheat_planner::Effort;
use deadheat_planner::ablation::{self, Rule};
use deadheat_report::baseline::Baseline;
use deadheat_report::{Finding, Notice, Report, Suppressions, Trouble};
use deadheat_wire::plan::Plan;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

/// The rule of the search that a developer's ablation has turned off.
pub(crate) fn ablated() -> Option<Rule> {
    Rule::named(&std::env::var(ablation::VARIABLE).ok()?)
}

/// Whether the corpus is scoring this suite. A test then ends at its first proof, explains nothing, and leaves no share to other tests.
pub(crate) fn ends_at_first_proof() -> bool {
    std::env::var_os(ablation::FIRST_PROOF_VARIABLE).is_some()
}

/// How much of the pipeline is wanted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Extent {
    /// All of it.
    #[default]
    Hunt,
    /// Phase 1 under `fifo` alone.
    Detect,
    /// Phase 2 alone, for stored suspicions: those with these labels, or all.
    Confirm(Vec<String>),
    /// The own runs of a verification: one with the schedule of the old finding, and directed runs at [`Options::warnings`].
    Verify {
        /// The plan of the run that showed the old finding.
        schedule: Box<Plan>,
        /// The runs end after this many scheduling points; 0 if they do not.
        max_steps: u64,
    },
    /// The proofs of what the run of a scenario with this plan has shown, without a further search.
    Lead(Box<Plan>),
    /// The proofs of what the beginning of a long test has shown.
    Beginning,
}

/// What a hunt may do.
#[derive(Clone, Debug)]
pub struct Options {
    /// How much of the pipeline.
    pub extent: Extent,
    /// Most time.
    pub budget: Option<Duration>,
    /// How far to search.
    pub effort: Effort,
    /// Earlier searches are continued or skipped. Without it, their results are only replaced.
    pub reuse: bool,
    /// Directory of those searches; inside the store if none.
    pub cache: Option<PathBuf>,
    /// Tries per candidate, exactly, and no clock.
    pub runs: Option<u32>,
    /// Most tries per candidate, if not as many as usual.
    pub tries: Option<u32>,
    /// End as soon as something has this verdict, or a stronger one; a suspicion is never enough.
    pub enough: Option<Verdict>,
    /// The weakest verdict of a proven finding that fails the session.
    pub fails_on: Verdict,
    /// Runs without deadheat, to see how often the program fails by itself; 0: only the one that every hunt makes.
    pub plain: u32,
    /// Most undirected runs.
    pub walks: Option<u32>,
    /// Which stale reads are tried.
    pub memory_model: deadheat_model::weak::MemoryModel,
    /// The most spurious events of one execution of the exhaustive search.
    pub max_spurious: u32,
    /// A hunt without findings is incomplete unless it is exhaustive.
    pub requires_exhaustive: bool,
    /// This process's part of the exhaustive search.
    pub shard: Option<deadheat_dpor::Shard>,
    /// Runs at the same time.
    pub jobs: usize,
    /// First seed.
    pub seed: u64,
    /// Probability of a switch at scheduling points, in 1/1024.
    pub switch: u32,
    /// Keep runs apart.
    pub isolate: bool,
    /// Shell command that prepares each run.
    pub setup: Option<String>,
    /// Who talks to the program, if it serves.
    pub client: Option<Client>,
    /// What the user says of a good run.
    pub oracle: Oracle,
    /// Follow child processes.
    pub follow: bool,
    /// Wall-clock limit of a run.
    pub limit: Option<Duration>,
    /// One more run measures concurrency coverage.
    pub measures_concurrency: bool,
    /// No progress line.
    pub quiet: bool,
    /// Print the first proof on standard error when it is found.
    pub announce: bool,
    /// Directory of the store; beside the program if none.
    pub store: Option<PathBuf>,
    /// What the user does not want to hear of.
    pub suppressions: Arc<Suppressions>,
    /// Findings that are accepted, and left out of a session's report.
    pub baseline: Option<Arc<Baseline>>,
    /// Set by the user's interrupt.
    pub interrupted: Arc<AtomicBool>,
    /// Detect in these functions only, as [`deadheat_wire::plan::Plan::functions`] names them; in all if none.
    pub functions: Option<Arc<[SiteId]>>,
    /// What the static stage warned of.
    pub warnings: Arc<[Finding]>,
    /// What hunts with other inputs came to.
    pub earlier: Arc<Earlier>,
    /// The session holds the store's lock, and several hunts use the store at once.
    pub store_is_locked: bool,
    /// Shell command that a replay runs before `setup`. The hunt itself does not need it.
    pub replay_setup: Option<String>,
    /// The run that a suite made before this hunt. Its side effects may change what the program does.
    pub previous_run: Option<PreviousRun>,
    /// The time for the scenarios of each generated test, if that is not `budget`.
    pub scenario_budget: Option<Duration>,
    /// The request for a scenario that its generated test gets before any other.
    pub first_scenario: Option<deadheat_wire::scenario::Values>,
    /// The input was generated, so the program may well reject it in every run.
    pub may_fail: bool,
    /// The request for the one scenario that the hunt is of.
    pub scenario: Option<deadheat_wire::scenario::Values>,
    /// What the search of a hunt outside a suite may cost. It is then hunted like a test.
    pub share: Option<deadheat_planner::Cost>,
    /// What is stored with the findings, beside the options above.
    pub command_line: CommandLine,
    /// The test that a hunt outside a suite repeats.
    pub test: Option<RememberedTest>,
}

/// What a run before the baseline runs showed.
#[derive(Clone, Debug)]
pub struct PreviousRun {
    /// The threads that it started.
    pub threads: usize,
    /// How many of them belong to a test harness.
    pub harness_threads: usize,
    /// Whether it described a generated test, and started no thread of its own.
    pub only_describes: bool,
    /// Whether it exited with status 0.
    pub passed: bool,
    /// The first file that it changed for other runs too.
    pub shared_file: Option<String>,
    /// Its child processes without control.
    pub helpers: deadheat_confirm::records::Helpers,
}

impl PreviousRun {
    /// The summary of the first run of this stage.
    pub fn of(run: &Run, stage: &Stage, harness_threads: usize) -> PreviousRun {
        PreviousRun {
            threads: run.records.started_threads(),
            harness_threads,
            only_describes: !run.records.generated.messages.is_empty() && run.records.started_threads() <= harness_threads,
            passed: Outcome::of(run) == Outcome::Exit(0) && !run.records.reached_bound(),
            shared_file: run.records.shared_file.clone(),
            helpers: stage.first_helpers(),
        }
    }
}

impl Options {
    /// The cache of searches, for this store.
    pub fn cache_of(&self, store: &std::path::Path) -> Cache {
        Cache::new(self.cache.clone().unwrap_or_else(|| store.join(cache::DIRECTORY)))
    }

    /// A hash of all that decides what a search finds, beside the program, its input and the effort.
    pub fn search_settings(&self) -> String {
        // Raise it when the planner or the detector finds more than before.
        const SEARCH_VERSION: u32 = 13;
        let version = (env!("CARGO_PKG_VERSION"), deadheat_wire::VERSION, SEARCH_VERSION);
        let search = (
            self.runs,
            self.tries,
            self.walks,
            self.memory_model,
            self.seed,
            self.switch,
        );
        let search = (search, self.max_spurious, self.requires_exhaustive, self.shard, ablated());
        let running = (self.isolate, self.follow, &self.oracle, &self.functions);
        let rules: Vec<&str> = self.suppressions.rules().collect();
        let warnings: Vec<&str> = self.warnings.iter().map(|warning| &*warning.fingerprint).collect();
        blake3::hash(format!("{:?}", (version, search, running, rules, warnings)).as_bytes()).to_string()
    }

    /// What is stored with the findings of a hunt with these options.
    pub fn remembered(&self) -> Remembered {
        Remembered {
            command_line: self.command_line.clone(),
            check: self.oracle.check.clone(),
            same_output: self.oracle.same_output,
            no_isolation: !self.isolate,
            memory_model: self.memory_model,
            max_spurious: self.max_spurious,
            switch: self.switch,
            test: self.test.clone(),
            threads: 0,
        }
    }

    /// How runs are started, with this time limit unless the user gives one.
    pub fn stage(&self, usual_limit: Duration) -> StageOptions {
        StageOptions {
            isolate: self.isolate,
            setup: self.setup.clone(),
            client: self.client.clone(),
            oracle: self.oracle.clone(),
            follow: self.follow,
            limit: self.limit.unwrap_or(usual_limit),
            interrupted: self.interrupted.clone(),
            host: None,
        }
    }

    /// Whether a finding with this verdict ends the work.
    pub fn is_enough(&self, verdict: Verdict) -> bool {
        self.enough.is_some_and(|enough| verdict >= enough.max(Verdict::Real))
    }

    /// These options with the suppressions that a program carries, and a notice if it has some that cannot be used.
    pub fn with_suppressions_of(&self, program: &Program) -> Result<(Options, Option<Notice>), HuntError> {
        let (embedded, notice) = embedded_suppressions::read(program)?;
        let mut options = self.clone();
        Arc::make_mut(&mut options.suppressions).extend(&embedded);
        Ok((options, notice))
    }

    /// Takes the findings of the baseline out of a session's sorted report, and names the suppressions that were not used.
    pub fn leave_out_accepted(&self, report: &mut Report) {
        let mut suppressions = Suppressions::clone(&self.suppressions);
        suppressions.extend(&report.stats.suppressions);
        report.notices.extend(suppressions.unused());
        if let Some(baseline) = &self.baseline {
            baseline.leave_out(report, |finding| suppressions.suppresses(finding).is_some());
        }
    }

    /// The directory of a program's store.
    pub fn store_directory(&self, program: &Program) -> PathBuf {
        let beside = || {
            program
                .file
                .parent()
                .filter(|_| !program.is_python())
                .unwrap_or(&program.directory)
                .join(crate::store::DIRECTORY)
        };
        self.store.clone().unwrap_or_else(beside)
    }

    /// A program as it is stored with these options.
    pub fn input(&self, program: &Program) -> std::io::Result<Input> {
        let input = self.input_with_outputs(program)?;
        let usual = StageOptions::default();
        let share = self.budget.filter(|_| self.runs.is_none()).map(|budget| budget / 10);
        let probe = StageOptions {
            isolate: self.isolate,
            setup: self.setup.clone(),
            client: self.client.clone(),
            limit: [self.limit, share]
                .into_iter()
                .flatten()
                .fold(usual.limit, Duration::min),
            interrupted: self.interrupted.clone(),
            ..usual
        };
        Ok(input.without_outputs(program, probe))
    }

    /// A program with these options, before the files that it only writes are taken out of its input.
    pub fn input_with_outputs(&self, program: &Program) -> std::io::Result<Input> {
        let setup = [self.replay_setup.clone(), self.setup.clone()].into_iter().flatten();
        let input = Input::of(program, setup.reduce(|first, then| first + "\n" + &then))?;
        Ok(input.served(self.client.clone(), self.follow))
    }
}

/// Why a hunt could not begin.
#[derive(Debug, thiserror::Error)]
pub enum HuntError {
    /// The program.
    #[error(transparent)]
    Program(#[from] ProgramError),
    /// The stage.
    #[error(transparent)]
    Stage(#[from] StageError),
    /// The store.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// An ordinary run.
    #[error(transparent)]
    Run(#[from] RunError),
    /// The program's file.
    #[error("the program cannot be read: {0}")]
    Read(#[from] std::io::Error),
    /// The options of a ThreadSanitizer build.
    #[error(transparent)]
    TsanOptions(#[from] embedded_suppressions::TsanOptionsError),
    /// The program does not end.
    #[error(
        "the program did not end within {0:.0?} in its baseline run; give it arguments with which it ends, a client if it serves (--with CMD), or a longer limit: --timeout DURATION"
    )]
    Endless(Duration),
    /// The budget ended before the ordinary runs did.
    #[error("the budget was used up in the program's baseline runs; give more: --budget DURATION")]
    Spent,
    /// Runs would have different addresses, so detection would find nothing.
    #[error(
        "the program's addresses change from run to run, so no race can be detected; mount /proc, or allow personality(ADDR_NO_RANDOMIZE) (Docker: --security-opt seccomp=unconfined)"
    )]
    RandomAddresses,
    /// A label that cannot be tried.
    #[error("{0}")]
    Label(String),
    /// Interrupted before anything was found.
    #[error("interrupted before this command had a result; `deadheat report` shows what was stored")]
    Interrupted,
}

/// What a hunt came to.
#[derive(Clone, Debug)]
pub struct Hunt {
    /// The report.
    pub report: Report,
    /// Whether the user stopped it.
    pub interrupted: bool,
    /// What kept it from doing its whole job.
    pub trouble: Option<Trouble>,
    /// Where results are kept; none in memory.
    pub store: Option<PathBuf>,
    /// For hunts with further inputs.
    pub handed_on: HandedOn,
}

impl Hunt {
    /// A result that consists of a report alone.
    pub fn of(report: Report) -> Hunt {
        Hunt {
            report,
            interrupted: false,
            trouble: None,
            store: None,
            handed_on: HandedOn::default(),
        }
    }
}
