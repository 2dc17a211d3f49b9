//! The state of a hunt, and what each of its work items may use.

use super::{suppressed, weak};
use crate::options::{Extent, HuntError, Options};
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
pub(super) struct State {
    pub(super) notices: Vec<Notice>,
    pub(super) trouble: Option<Trouble>,
    /// The first detection run, unless the baseline runs came before it.
    pub(super) first_run: Option<crate::options::PreviousRun>,
    /// Runs without deadheat that failed.
    pub(super) native_failures: u32,
    /// The time of detection, of all other runs, and of the random schedules among those.
    pub(super) detecting: Duration,
    pub(super) confirming: Duration,
    pub(super) exploring: Duration,
    /// Different causes that the candidates have.
    pub(super) causes: usize,
    /// See [`HandedOn::left_out`].
    pub(super) left_out: Vec<String>,
    /// Candidates that had an attempt at a proof, with whether they were precise then.
    pub(super) proof_attempts: HashSet<(String, bool)>,
    /// The revision of the candidates at the last such attempt.
    pub(super) proven_revision: u32,
    /// The cases between two rankings, by fingerprint, with whether their candidates were precise.
    pub(super) cases: HashMap<String, (Case, bool)>,
    /// The same for lock cycles.
    pub(super) rings: HashMap<String, CycleCase>,
    /// The races whose failures other tests have sought, by fingerprint.
    pub(super) known_races: HashSet<String>,
    /// The repeated failures of runs that were directed at no candidate.
    pub(super) failures: Vec<BadRun>,
    /// How many of them random schedules found.
    pub(super) random_failures: usize,
    /// Runs without detection that a limit stopped.
    pub(super) stopped_runs: u32,
    /// The baseline runs were made. Until then, the baseline is assumed from the first run.
    pub(super) has_baseline: bool,
    /// The budget ended during the baseline runs.
    pub(super) is_out_of_time: bool,
    /// A repeated run that passes, if every baseline run fails.
    pub(super) passing: Option<Shown>,
    /// The baseline runs, or a misuse, wait to be judged.
    pub(super) has_unjudged_runs: bool,
    pub(super) has_seen_misuse: bool,
    pub(super) has_judged_baseline: bool,
    /// How many of detection's failures and double frees are judged.
    pub(super) endings_judged: usize,
    pub(super) double_frees_judged: usize,
    /// For each use of a freed block in the baseline runs, the repetition that showed it, if it did.
    pub(super) ordinary_uses: Vec<Option<BadRun>>,
    /// Whether the baseline schedule has run with immediate reuse of freed blocks.
    pub(super) tried_reuse: bool,
    /// The stalled failures that wait for random schedules without stalls, by index.
    pub(super) stall_searches: Vec<usize>,
    /// The code addresses of the listed accesses to freed blocks that need no further proof.
    pub(super) freed_use_places: HashSet<u64>,
    pub(super) has_retried_freed_use: bool,
    /// The conflicts that detection has flagged, if its runs are costly.
    pub(super) examined: Examined,
    pub(super) weak: weak::WeakFindings,
    pub(super) minimised: HashSet<TaskKey>,
    /// No baseline run ended, so only the beginnings of runs are examined. If they show nothing, this is the result.
    pub(super) endless: Option<HuntError>,
    /// What the user does not want to hear of.
    pub(super) suppressed: suppressed::Suppressed,
}

/// All that a work item may use.
pub(super) struct Work<'a> {
    pub(super) options: &'a Options,
    /// Receives each finding as soon as it is proven.
    pub(super) collector: &'a Collector,
    pub(super) stage: &'a Stage,
    pub(super) store: &'a Store,
    pub(super) input: &'a Input,
    pub(super) baseline: &'a Baseline,
    pub(super) judge: Judge<'a>,
    pub(super) progress: &'a Progress,
    /// When the budget ends.
    pub(super) deadline: Option<Instant>,
    pub(super) state: &'a mut State,
}

impl<'a> Work<'a> {
    pub(super) fn stop(&self) -> bool {
        self.stage.stopped() || self.has_enough()
    }

    /// Asks the same from any thread.
    pub(super) fn stopper(&self) -> impl Fn() -> bool + Sync + use<'a> {
        let (stage, collector) = (self.stage, self.collector);
        move || stage.stopped() || collector.has_enough()
    }

    /// Whether the hunt goes on from detection to directed runs.
    pub(super) fn directs(&self) -> bool {
        self.options.extent != Extent::Detect && self.state.endless.is_none()
    }

    /// Whether the hunt looks beyond its first run.
    pub(super) fn searches(&self) -> bool {
        self.options.extent == Extent::Hunt && self.options.effort != Effort::Quick && !self.options.has_lead()
    }

    /// Keeps the first error.
    pub(super) fn note_error(&mut self, error: impl std::fmt::Display) {
        self.state.trouble.get_or_insert_with(|| Trouble::of(error));
    }

    /// How many runs can go on at the same time.
    pub(super) fn jobs(&self) -> usize {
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
    pub(super) fn interrupted(&self) -> bool {
        self.options.interrupted.load(Ordering::Relaxed)
    }
}
