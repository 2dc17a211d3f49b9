//! One hunt: the planner decides, the executor makes the runs, and the results become a report.
//!
//! The planner reads no clock, so the same program and seed give the same findings at any number of jobs. Whatever stops the
//! hunt (budget, interrupt, a full disk), what was found is reported.

mod always;
mod conclusion;
mod executions;
mod executor;
mod facts;
mod failures;
mod first_runs;
mod freed_blocks;
mod lead;
mod minimising;
mod ordinary;
mod other_callers;
mod proving;
mod random;
mod results;
mod schedules;
mod searching;
mod side_effects;
mod stopped;
mod stored;
mod suppressed;
mod suspects;
mod unproven;
mod verdict;
mod weak;

pub use crate::options::{Extent, Hunt, HuntError, Options};
pub use crate::predict::earlier::{Earlier, HandedOn};
pub(super) use executor::{Given, InSuite, Searched, hunt_one};
pub(super) use first_runs::{TEST_TIMEOUT, first_detection, is_usable, require_sites};
pub(super) use stopped::reserve;
pub(super) use verdict::reported;

use crate::predict::detection::Examined;
use crate::program::input::Input;
use crate::progress::Progress;
use crate::prove::minimisation::TaskKey;
use crate::session::collector::Collector;
use crate::store::Store;
use deadheat_confirm::candidate::{BadRun, Shown};
use deadheat_confirm::deadlock::CycleCase;
use deadheat_confirm::judge::Judge;
use deadheat_confirm::{Baseline, Case, Isolation, Stage};
use deadheat_planner::Effort;
use deadheat_report::{Notice, Trouble};
use std::collections::{HashMap, HashSet};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// What a hunt has found and done, beside detection's results and the cases of the ranked candidates.
#[derive(Default)]
struct State {
    notices: Vec<Notice>,
    trouble: Option<Trouble>,
    /// The first detection run, unless the baseline runs came before it.
    first_run: Option<crate::options::PreviousRun>,
    /// Runs without deadheat that failed.
    native_failures: u32,
    /// The time of detection, of all other runs, and of the random schedules among those.
    detecting: Duration,
    confirming: Duration,
    exploring: Duration,
    /// Different causes that the candidates have.
    causes: usize,
    /// See [`HandedOn::left_out`].
    left_out: Vec<String>,
    /// Candidates that had an attempt at a proof, with whether they were precise then.
    proof_attempts: HashSet<(String, bool)>,
    /// The revision of the candidates at the last such attempt.
    proven_revision: u32,
    /// The cases between two rankings, by fingerprint, with whether their candidates were precise.
    cases: HashMap<String, (Case, bool)>,
    /// The same for lock cycles.
    rings: HashMap<String, CycleCase>,
    /// The races whose failures other tests have sought, by fingerprint.
    known_races: HashSet<String>,
    /// The repeated failures of runs that were directed at no candidate.
    failures: Vec<BadRun>,
    /// How many of them random schedules found.
    random_failures: usize,
    /// Runs without detection that a limit stopped.
    stopped_runs: u32,
    /// The baseline runs were made. Until then, the baseline is assumed from the first run.
    has_baseline: bool,
    /// The budget ended during the baseline runs.
    is_out_of_time: bool,
    /// A repeated run that passes, if every baseline run fails.
    passing: Option<Shown>,
    /// The baseline runs, or a misuse, wait to be judged.
    has_unjudged_runs: bool,
    has_seen_misuse: bool,
    has_judged_baseline: bool,
    /// How many of detection's failures and double frees are judged.
    endings_judged: usize,
    double_frees_judged: usize,
    /// For each use of a freed block in the baseline runs, the repetition that showed it, if it did.
    ordinary_uses: Vec<Option<BadRun>>,
    /// Whether the baseline schedule has run with immediate reuse of freed blocks.
    tried_reuse: bool,
    /// The stalled failures that wait for random schedules without stalls, by index.
    stall_searches: Vec<usize>,
    /// The code addresses of the listed accesses to freed blocks that need no further proof.
    freed_use_places: HashSet<u64>,
    has_retried_freed_use: bool,
    /// The conflicts that detection has flagged, if its runs are costly.
    examined: Examined,
    weak: weak::WeakFindings,
    minimised: HashSet<TaskKey>,
    /// No baseline run ended, so only the beginnings of runs are examined. If they show nothing, this is the result.
    endless: Option<HuntError>,
    /// What the user does not want to hear of.
    suppressed: suppressed::Suppressed,
}

/// All that a work item may use.
struct Work<'a> {
    options: &'a Options,
    /// Receives each finding as soon as it is proven.
    collector: &'a Collector,
    stage: &'a Stage,
    store: &'a Store,
    input: &'a Input,
    baseline: &'a Baseline,
    judge: Judge<'a>,
    progress: &'a Progress,
    /// When the budget ends.
    deadline: Option<Instant>,
    state: &'a mut State,
}

impl<'a> Work<'a> {
    fn stop(&self) -> bool {
        self.stage.stopped() || self.has_enough()
    }

    /// Asks the same from any thread.
    fn stopper(&self) -> impl Fn() -> bool + Sync + use<'a> {
        let (stage, collector) = (self.stage, self.collector);
        move || stage.stopped() || collector.has_enough()
    }

    /// Whether the hunt goes on from detection to directed runs.
    fn directs(&self) -> bool {
        self.options.extent != Extent::Detect && self.state.endless.is_none()
    }

    /// Whether the hunt looks beyond its first run.
    fn searches(&self) -> bool {
        self.options.extent == Extent::Hunt && self.options.effort != Effort::Quick && !self.options.has_lead()
    }

    /// Keeps the first error.
    fn note_error(&mut self, error: impl std::fmt::Display) {
        self.state.trouble.get_or_insert_with(|| Trouble::of(error));
    }

    /// How many runs can go on at the same time.
    fn jobs(&self) -> usize {
        let stage = self.stage;
        let is_alone = matches!(stage.isolation, Isolation::Shared(_))
            || !stage.isolation.own_network() && stage.program.listens();
        if is_alone || stage.shared_file().is_some() {
            1
        } else {
            self.options.jobs.max(1)
        }
    }

    /// Whether the user stopped the work.
    fn interrupted(&self) -> bool {
        self.options.interrupted.load(Ordering::Relaxed)
    }
}
