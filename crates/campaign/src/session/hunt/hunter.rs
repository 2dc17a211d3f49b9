//! The state of one hunt (the search for bugs in one program with one input), which its steps share.

use super::archive::HuntStore;
use super::ledger::PossibleBugLedger;
use super::notes::HuntNotices;
use super::ranking::CandidateRanking;
use super::runner::HuntRunner;
use crate::options::{HuntError, Options, PreviousRun};
use crate::predict::candidate::Candidate;
use crate::predict::detection::{Examined, Passes};
use crate::predict::phase_one::PhaseOne;
use crate::progress::Progress;
use crate::search::edge_codes::SyncEdgeSourceCodeCache;
use crate::search::journal::SearchJournal;
use crate::session::collector::FindingCollector;
use deadheat_model::Verdict;
use deadheat_model::execution::DporCallStackTreatment;
use deadheat_planner::{CostBudget, FindingsView, Planner, PlannerSettings, RunBudget, RunEnd, RunSummary, Scope};
use deadheat_report::Finding;
use deadheat_report::notice::StaticWarningOutcomes;
use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

/// Why the work of a hunt ends early.
pub(super) enum EarlyExit {
    /// The budget has run out, the user has interrupted, or a finding has ended the hunt.
    Stopped,
    Error(HuntError),
}

impl<E: Into<HuntError>> From<E> for EarlyExit {
    fn from(error: E) -> EarlyExit {
        EarlyExit::Error(error.into())
    }
}

/// The result of a step of a hunt. An error ends the hunt's work early.
pub(super) type StepResult<T = ()> = Result<T, EarlyExit>;

/// The time that a hunt has spent on each kind of work, for the report.
#[derive(Debug, Default)]
pub(super) struct TimeByActivity {
    pub baseline: Duration,
    pub detecting: Duration,
    pub random: Duration,
    pub proving: Duration,
    /// The time spent on runs that paused threads at a candidate's statements to prove it, and proved nothing.
    pub failed_tries: Duration,
}

/// The facts about the program that the first runs of a hunt have established.
#[derive(Debug, Default)]
pub(super) struct FirstRunFacts {
    /// The part of the program that the first run covered: all of it, unless the run reached the step bound of `Scope::Probe`.
    pub scope: Scope,
    pub summary: RunSummary,
    /// The first race detection run, unless the default-schedule runs without detection came before it.
    pub detection: Option<PreviousRun>,
    /// Whether the first run passed or reached the step bound of `Scope::Probe`, and so stands in for the default-schedule runs.
    pub has_passed: bool,
    /// The outcome of the detection run under the default schedule, if it is a failure.
    pub failure: Option<deadheat_confirm::Outcome>,
    /// The number of native runs (without deadheat) that failed.
    pub native_failures: u32,
    /// Whether the time budget ended during the runs under the default schedule.
    pub is_out_of_time: bool,
    /// Whether the program ends soon if its time slices are short, as polling code does. `summary` then describes such a run.
    pub polls: bool,
    /// Whether the environment for later runs has been configured for the resources that a complete run of the program used.
    pub is_prepared: bool,
}

impl FirstRunFacts {
    /// Whether only a few runs of the program can be afforded.
    pub fn are_runs_costly(&self) -> bool {
        self.scope != Scope::Whole || self.summary.end == RunEnd::Stopped || self.summary.is_costly()
    }
}

/// The settings that a kind of hunt chooses for its first runs and for race detection.
#[derive(Clone, Copy, Debug)]
pub(super) struct HuntSettings {
    /// The detection passes that are made for the first run.
    pub passes: Passes,
    /// The number of default-schedule runs for a program that may be nondeterministic, if runs are cheap.
    pub baseline_runs: usize,
    /// Whether schedules other than the default one are searched.
    pub varies_schedules: bool,
}

/// How far the searches have come, and what they keep between runs.
pub(super) struct SearchesState<'a> {
    /// The planner of the part of the program that is being searched.
    pub planner: Planner,
    /// The planner for the thread orderings late in a long run, while it alternates with the search of the run's beginning.
    pub late: Option<Planner>,
    /// The part of the program's run, such as its beginning or all of it, that the last detection run covered.
    pub scope: Scope,
    pub has_tried_beginning: bool,
    pub has_beginning: bool,
    /// Whether the hunt has done all its steps without being stopped.
    pub is_done: bool,
    pub journal: SearchJournal,
    pub codes: &'a SyncEdgeSourceCodeCache<'a>,
    /// The hashes of the functions at the synchronisation operations that the test's previous search tested, used to detect changed code.
    pub earlier_functions: HashSet<u64>,
    /// Whether synchronisation edges (operations whose order may matter) are symbolised and classified by the code that they are in.
    pub names_edges: bool,
    /// How often detection has flagged each possible race (a statement at a memory granule). Counted only if its runs are costly.
    pub examined: Examined,
    /// How often the runs with stale reads have flagged each possible race (a statement at a memory granule).
    pub examined_when_stale: Examined,
    /// All conflicts (a statement at a memory granule) that any detection run has flagged.
    pub flagged: HashSet<u64>,
    /// How the exhaustive search treats each operation that its runs have found, by the operation's key.
    pub roles: HashMap<u32, DporCallStackTreatment>,
}

/// What the steps that prove and rank a hunt's possible bugs have done so far.
#[derive(Debug, Default)]
pub(super) struct ProofProgress {
    /// The revision of the candidate list when immediate proofs were last attempted.
    pub revision: u32,
    /// The inputs of the last ranking, used to skip an unchanged one: the revisions of the race candidates and of the lock cycles, whether
    /// races ordered by a value passed under a lock and static warnings were included, and whether runs were very long.
    pub ranked: (u32, u32, bool, bool, bool),
    /// The time limit of the next proofs, if the run that has shown their candidates was stopped.
    pub limit_after_stop: Option<Duration>,
    /// Whether some detection run was costly, so that the run of a proof ends as soon as it has shown its races.
    pub ends_early: bool,
    /// Whether the race candidates that a prebuilt library may order have had their first runs that pause threads at their statements.
    pub has_tried_library_pairs: bool,
    /// Whether the proof of a use after free has already been retried with further seeds.
    pub has_retried_freed_use: bool,
    /// Further failing runs of searches, which may show [another bug](super::same_end).
    pub same_ends: Vec<deadheat_confirm::log::Example>,
    /// The number of findings that have been minimised.
    pub minimised: u32,
    /// The counts of the static warnings, and the warnings whose statements the program lacks.
    pub warnings: Option<(StaticWarningOutcomes, Vec<Finding>)>,
    /// The fingerprints of the findings that other tests have explained.
    pub known: HashSet<String>,
    /// Whether a finding that another test has explained is proven in this hunt too.
    pub shows_known: bool,
    /// When the first real finding was proven, and the number of schedules that had been checked by then.
    pub first_finding: Option<(Instant, u32)>,
}

impl ProofProgress {
    /// Whether another test has already explained this race, or the unsynchronised flag that its data is passed through.
    pub fn is_explained_elsewhere(&self, candidate: &Candidate) -> bool {
        !self.known.is_empty() && self.known.contains(&candidate.fingerprint())
    }
}

/// The state of one hunt (one program with one input), which all its steps share.
pub(super) struct HuntState<'a> {
    pub options: &'a Options,
    pub settings: PlannerSettings,
    pub depth: HuntSettings,
    /// Receives each finding as soon as it is proven.
    pub collector: &'a FindingCollector,
    pub archive: HuntStore<'a>,
    pub progress: Progress,
    pub notes: HuntNotices,
    pub runner: HuntRunner<'a>,
    pub first: FirstRunFacts,
    /// The program's instrumented statements, and the races and lock cycles that the detector has predicted.
    pub phase: PhaseOne,
    pub ledger: PossibleBugLedger<'a>,
    pub ranking: CandidateRanking,
    pub searches: SearchesState<'a>,
    pub proofs: ProofProgress,
    pub purse: CostBudget,
    pub times: TimeByActivity,
}

impl HuntState<'_> {
    /// Sets the deadline and the progress label for the next step. Returns `EarlyExit::Stopped` if the hunt must end.
    pub fn begin_step(&mut self, is_urgent: bool, activity: &str) -> StepResult {
        self.runner.set_deadline(is_urgent);
        self.progress.phase(activity, self.runner.stage.runs());
        match self.runner.must_stop() || self.notes.first_error().is_some() || self.first.is_out_of_time {
            true => Err(EarlyExit::Stopped),
            false => Ok(()),
        }
    }

    /// Moves the latest runs' symptoms, such as crashes, from the run log to the possible bugs. Returns the number of new failures.
    pub fn record_symptoms(&mut self) -> usize {
        self.ledger.add_symptoms(self.runner.log.take())
    }

    /// Runs `work` and counts its duration as time spent on proofs.
    pub fn track_proof_time<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        let (before, begun) = (self.times.proving, Instant::now());
        let result = work(self);
        self.times.proving = before + begun.elapsed();
        result
    }

    /// Whether a proven race gets further runs, to find the failures it causes and its other callers. Under the default budget, a very long
    /// test gets only the proof, unless the session fails only on harmful findings.
    pub fn should_explain_races(&self, allowance: RunBudget) -> bool {
        self.runner.share.is_none() || !allowance.is_one_run() || self.options.fails_on > Verdict::Real
    }

    /// A summary of the hunt's candidates and findings, from which the planner chooses its next batch.
    pub fn summary_for_planner(&self) -> FindingsView {
        let races = || self.ranking.races.iter().map(|index| &self.ledger.races[*index].about);
        // A race that an earlier hunt has proven and resolved has hits, and no execution here.
        let proven =
            races().filter(|race| race.case.shown.is_some() || race.case.hits > 0 && race.case.settled.is_some());
        let unproven = races().filter(|race| !race.candidate.is_ordered && race.case.shown.is_none());
        let proofs = races().filter_map(|race| race.case.shown.as_ref());
        let has_passing_run = self.ledger.passing_proof.is_some();
        let mut view = FindingsView {
            open: self.ranking.summarise_open_groups(&self.ledger),
            unproven: unproven.count(),
            has_hand_offs: self.phase.candidates.has_ordered() || self.phase.sampled,
            watched_statements: self.ranking.watched_sites.len(),
            races: proven
                .filter(|race| !self.proofs.is_explained_elsewhere(&race.candidate))
                .count() as u32,
            proof_cost: (proofs.map(|proof| proof.run.records.counts().cost_no_detector()).min()).unwrap_or(0),
            has_passing_run: self.runner.baseline.always_fails().map(|_| has_passing_run),
            ..FindingsView::default()
        };
        self.ledger.fill_planner_summary(&mut view);
        view
    }
}
