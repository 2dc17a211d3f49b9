//! The state of one hunt, which its steps share.

use super::archive::Archive;
use super::ledger::Ledger;
use super::notes::Notes;
use super::ranking::Ranking;
use super::runner::Runner;
use crate::options::{HuntError, Options, PreviousRun};
use crate::predict::candidate::Candidate;
use crate::predict::detection::{Examined, Passes};
use crate::predict::phase_one::PhaseOne;
use crate::progress::Progress;
use crate::search::edge_codes::EdgeCodes;
use crate::search::journal::Journal;
use crate::session::collector::Collector;
use deadheat_model::Verdict;
use deadheat_model::execution::Role;
use deadheat_planner::{Allowance, Planner, Purse, RunEnd, RunSummary, Scope, Settings, View};
use deadheat_report::Finding;
use deadheat_report::notice::StaticWarnings;
use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

/// Why the work of a hunt ends early.
pub(super) enum Halt {
    /// The budget, the user or a finding has ended it.
    Stopped,
    Error(HuntError),
}

impl<E: Into<HuntError>> From<E> for Halt {
    fn from(error: E) -> Halt {
        Halt::Error(error.into())
    }
}

/// The result of a step.
pub(super) type Flow<T = ()> = Result<T, Halt>;

/// The time of some kinds of work, for the report.
#[derive(Debug, Default)]
pub(super) struct Times {
    pub baseline: Duration,
    pub detecting: Duration,
    pub random: Duration,
    pub proving: Duration,
    /// The directed runs that were meant as proofs and proved nothing.
    pub failed_tries: Duration,
}

/// What the first runs have established.
#[derive(Debug, Default)]
pub(super) struct FirstRuns {
    /// The scope of the first run that counts. It is the whole, unless the run has reached the bound of a probe.
    pub scope: Scope,
    pub summary: RunSummary,
    /// The first detection run, unless the baseline runs came before it.
    pub detection: Option<PreviousRun>,
    /// The baseline is assumed from a run that passed, or that reached the bound of a probe.
    pub has_passed: bool,
    /// How detection ends under the default schedule, if that is a failure.
    pub failure: Option<deadheat_confirm::Outcome>,
    /// Runs without deadheat that failed.
    pub native_failures: u32,
    /// The budget ended during the baseline runs.
    pub is_out_of_time: bool,
    /// The program ends soon if its time slices are short. The summary is then that of such a run.
    pub polls: bool,
    /// The stage knows what the program uses.
    pub is_prepared: bool,
}

impl FirstRuns {
    /// Whether only a few runs of the program can be afforded.
    pub fn is_costly(&self) -> bool {
        self.scope != Scope::Whole || self.summary.end == RunEnd::Stopped || self.summary.is_costly()
    }
}

/// What a recipe asks of the first runs and of detection.
#[derive(Clone, Copy, Debug)]
pub(super) struct Depth {
    /// The passes of the first run.
    pub passes: Passes,
    /// The baseline runs of a program that may not repeat, if they are cheap.
    pub baseline_runs: usize,
    /// Other schedules than the default one are searched.
    pub varies_schedules: bool,
}

/// How far the searches have come, and what they keep between runs.
pub(super) struct Searches<'a> {
    /// The planner of the part of the program that is being searched.
    pub planner: Planner,
    /// The planner of a long run's late edges, while it takes turns with the beginning.
    pub late: Option<Planner>,
    /// The scope of the last detection run.
    pub scope: Scope,
    pub has_tried_beginning: bool,
    pub has_beginning: bool,
    /// The recipe has come to its end.
    pub is_done: bool,
    pub journal: Journal,
    pub codes: &'a EdgeCodes<'a>,
    /// The hashes of the functions at the edges of the test's last search.
    pub earlier_functions: HashSet<u64>,
    /// Whether edges are named by their code.
    pub names_edges: bool,
    /// The conflicts that detection has flagged, if its runs are costly.
    pub examined: Examined,
    /// The conflicts that the runs with stale reads have flagged.
    pub examined_when_stale: Examined,
    /// All conflicts that were flagged.
    pub flagged: HashSet<u64>,
    /// The roles of the keys that were new to the runs of the exhaustive search.
    pub roles: HashMap<u32, Role>,
}

/// What the steps that prove and rank claims have done so far.
#[derive(Debug, Default)]
pub(super) struct Proofs {
    /// The revision of the candidates at their last immediate proofs.
    pub revision: u32,
    /// The revisions of the candidates and of the cycles at the last ranking, whether that has the hand-offs and the warnings, and
    /// whether runs were very long.
    pub ranked: (u32, u32, bool, bool, bool),
    /// The time limit of the next proofs, if the run that has shown their candidates was stopped.
    pub limit_after_stop: Option<Duration>,
    /// Some detection run was costly, so the run of a proof ends when it has shown its races.
    pub ends_early: bool,
    /// The pairs that a prebuilt library may order have had their first tries.
    pub has_tried_library_pairs: bool,
    /// A use of a freed block has had its further seeds.
    pub has_retried_freed_use: bool,
    /// Further failing runs of searches, which may show [another bug](super::same_end).
    pub same_ends: Vec<deadheat_confirm::log::Example>,
    /// The number of findings that have had their minimisation.
    pub minimised: u32,
    /// The counts of the static warnings, and those whose statements the program lacks.
    pub warnings: Option<(StaticWarnings, Vec<Finding>)>,
    /// The fingerprints of the findings that other tests have explained.
    pub known: HashSet<String>,
    /// One of those is proven here too.
    pub shows_known: bool,
    /// When the first real finding was proven, and the number of schedules that had been checked by then.
    pub first_finding: Option<(Instant, u32)>,
}

impl Proofs {
    /// Whether another test has explained this race, or the channel that its data passes through.
    pub fn is_known(&self, candidate: &Candidate) -> bool {
        !self.known.is_empty() && self.known.contains(&candidate.fingerprint())
    }
}

/// See the module.
pub(super) struct Hunter<'a> {
    pub options: &'a Options,
    pub settings: Settings,
    pub depth: Depth,
    /// Receives each finding as soon as it is proven.
    pub collector: &'a Collector,
    pub archive: Archive<'a>,
    pub progress: Progress,
    pub notes: Notes,
    pub runner: Runner<'a>,
    pub first: FirstRuns,
    /// The sites of the program, and the predictions of the detector.
    pub phase: PhaseOne,
    pub ledger: Ledger<'a>,
    pub ranking: Ranking,
    pub searches: Searches<'a>,
    pub proofs: Proofs,
    pub purse: Purse,
    pub times: Times,
}

impl Hunter<'_> {
    /// Sets the deadline of the next work, unless the hunt must end.
    pub fn go_on(&mut self, is_urgent: bool, activity: &str) -> Flow {
        self.runner.set_deadline(is_urgent);
        self.progress.phase(activity, self.runner.stage.runs());
        match self.runner.must_stop() || self.notes.trouble().is_some() || self.first.is_out_of_time {
            true => Err(Halt::Stopped),
            false => Ok(()),
        }
    }

    /// Takes the signs of the latest runs into the ledger. Returns the number of new failures.
    pub fn record(&mut self) -> usize {
        self.ledger.record(self.runner.log.take())
    }

    /// Does work that belongs to proofs, and counts its time.
    pub fn as_proof<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        let (before, begun) = (self.times.proving, Instant::now());
        let result = work(self);
        self.times.proving = before + begun.elapsed();
        result
    }

    /// Whether a proven race gets further runs, for its failures and its other callers. With a price, a very long test gets only the
    /// proof, unless the session fails only on harm.
    pub fn explains_races(&self, allowance: Allowance) -> bool {
        self.runner.share.is_none() || !allowance.is_least() || self.options.fails_on > Verdict::Real
    }

    /// What the planner needs to know at each turn.
    pub fn view(&self) -> View {
        let races = || self.ranking.races.iter().map(|index| &self.ledger.races[*index].about);
        // A race that an earlier hunt has proven and resolved has hits, and no execution here.
        let proven =
            races().filter(|race| race.case.shown.is_some() || race.case.hits > 0 && race.case.settled.is_some());
        let unproven = races().filter(|race| !race.candidate.is_ordered && race.case.shown.is_none());
        let proofs = races().filter_map(|race| race.case.shown.as_ref());
        let has_passing_run = self.ledger.passing_proof.is_some();
        let mut view = View {
            open: self.ranking.describe_open(&self.ledger),
            unproven: unproven.count(),
            has_hand_offs: self.phase.candidates.has_ordered() || self.phase.sampled,
            watched_statements: self.ranking.suspicious.len(),
            races: proven.filter(|race| !self.proofs.is_known(&race.candidate)).count() as u32,
            proof_cost: (proofs.map(|proof| proof.run.records.counts().plain_cost()).min()).unwrap_or(0),
            has_passing_run: self.runner.baseline.always_fails().map(|_| has_passing_run),
            ..View::default()
        };
        self.ledger.describe(&mut view);
        view
    }
}
