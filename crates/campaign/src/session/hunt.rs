//! The pipeline: baseline runs, search, directed runs, report; within a budget, with a store.
//!
//! It ends when the search is finished and every candidate is settled; the budget is a maximum.
//! With `runs` set there is no clock in it: the same program and seed give the same findings at any
//! number of jobs. Whatever stops it (budget, interrupt, a full disk), what was found is reported.

mod always;
mod early;
mod failures;
mod freed_blocks;
mod ordinary;
mod other_callers;
mod proving;
mod results;
mod searching;
mod side_effects;
mod stopped;
mod stored;
mod suppressed;
mod suspects;
mod unproven;
mod weak;

pub use crate::options::{Extent, Hunt, HuntError, Options};
pub use crate::predict::earlier::{Earlier, HandedOn};
pub(super) use stopped::hunt_beginning;

use crate::findings::describe::{self, Names};
use crate::predict::candidate::Candidate;
use crate::predict::phase_one::PhaseOne;
use crate::predict::waiting_cycle::WaitingCycle;
use crate::program::input::Input;
use crate::program::known_code;
use crate::progress::Progress;
use crate::prove::minimisation;
use crate::search::detecting::Detecting;
use crate::search::exploration::{self, Allowed, Explored};
use crate::session::collector::Collector;
use crate::store::{self, Store};
use always::AlwaysBad;
use deadheat_confirm::baseline::FIFO_RUNS;
use deadheat_confirm::candidate::{BadRun, Rules};
use deadheat_confirm::deadlock::CycleCase;
use deadheat_confirm::judge::Judge;
use deadheat_confirm::minimise::Minimiser;
use deadheat_confirm::{BadEnd, Baseline, Case, Isolation, Outcome, Program, Stage, StageOptions};
use deadheat_model::Verdict;
use deadheat_report::Notice;
use deadheat_report::Trouble;
use deadheat_report::notice::Limit;
use proving::Trials;
use std::collections::{HashMap, HashSet};
use std::sync::OnceLock;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// A wall-clock limit for the first run, before anything is known.
const FIRST_LIMIT: Duration = Duration::from_secs(60);
/// Later runs may take this many times an ordinary run.
const PATIENCE: u32 = 20;
/// A run may take at most the so-manieth part of the budget.
const ORDINARY: u32 = 4;
/// An unfinished search is resumed until 1/N of the budget is left.
const RESERVE_DIVISOR: u32 = 8;
/// But no less than this.
const LEAST_LIMIT: Duration = Duration::from_secs(10);
struct Work<'a> {
    options: &'a Options,
    /// Receives each finding as soon as it is proven.
    collector: &'a Collector,
    begun: Instant,
    stage: &'a Stage,
    store: &'a Store,
    input: &'a Input,
    baseline: &'a Baseline,
    judge: Judge<'a>,
    progress: Progress,
    notices: Vec<Notice>,
    /// Runs without deadheat that failed.
    failures: u32,
    /// Time of phase 1.
    detecting: Duration,
    /// Time of what follows it.
    confirming: Duration,
    /// Of that, the time of undirected runs.
    exploring: Duration,
    trouble: Option<Trouble>,
    /// Different causes that the candidates have.
    causes: usize,
    /// See [`HandedOn::left_out`].
    left_out: Vec<String>,
    /// What was tried before phase 1 was done.
    early: early::Early,
    search: Detecting,
    jobs: usize,
    /// The rules of the judge once the price of a run is known.
    scaled_rules: &'a OnceLock<Rules>,
    /// Candidates that were tried during the search, with whether they were precise then.
    proof_attempts: HashSet<(String, bool)>,
    /// The cases that have had tries, by fingerprint, while the search goes on.
    cases: HashMap<String, Case>,
    /// The same for lock cycles.
    rings: HashMap<String, CycleCase>,
    /// The repeated failures of the search's runs.
    failures_found: Vec<BadRun>,
    /// How many of [`PhaseOne::endings`] are judged.
    endings_judged: usize,
    /// The same of [`PhaseOne::double_frees`].
    double_frees_judged: usize,
    /// Whether the baseline schedule has run with immediate reuse of freed blocks.
    tried_reuse: bool,
    /// The counts of the runs with stale reads.
    weak: crate::search::weak::WeakFindings,
    /// Whether the first runs with stale reads were made during the search.
    weak_begun: bool,
    /// Whether the baseline's schedule was checked for uses of freed blocks.
    checked_freed_uses: bool,
    /// The code addresses of the listed accesses to freed blocks that need no further proof.
    freed_use_places: HashSet<u64>,
    /// No baseline run ended, so only the beginnings of runs are examined. If they show nothing, this is the result.
    endless: Option<HuntError>,
    /// What the user does not want to hear of.
    suppressed: suppressed::Suppressed,
}

/// Hunts in one program with one input.
pub(super) fn hunt_one(program: Program, options: &Options, collector: &Collector) -> Result<Hunt, HuntError> {
    let begun = Instant::now();
    let build = program.check()?;
    let input = options.input(&program)?;
    let (options, unusable_suppressions) = options.with_suppressions_of(&program)?;
    let options = &options;
    let beside = || {
        program
            .file
            .parent()
            .unwrap_or(&program.directory)
            .join(store::DIRECTORY)
    };
    let directory = options.store.clone().unwrap_or_else(beside);
    if let Extent::Confirm(labels) = &options.extent {
        stored::known(&Store::read(&directory)?, &input, labels)?;
    }
    let open = if options.store_is_locked {
        Store::join
    } else {
        Store::open
    };
    let store = open(&directory)?;
    let budget = options.budget.filter(|_| options.runs.is_none());
    let baseline_deadline = budget.map(|b| begun + (b - stopped::reserve(b)));
    // A single run that does not end leaves time for the others.
    let most = budget.map_or(FIRST_LIMIT, |b| (b / ORDINARY).min(FIRST_LIMIT));
    let mut stage = Stage::new(
        program,
        StageOptions {
            isolate: options.isolate,
            setup: options.setup.clone(),
            client: options.client.clone(),
            oracle: options.oracle.clone(),
            follow: options.follow,
            limit: options.limit.unwrap_or(most),
            deadline: baseline_deadline,
            interrupted: options.interrupted.clone(),
            host: None,
        },
    )?;
    let progress = Progress::new(options.quiet);
    progress.phase("ordinary runs", 0);
    let mut rules = rules(options);
    let proves = options.extent != Extent::Detect;
    let baseline = Baseline::take(&stage, if proves { FIFO_RUNS } else { 1 })?;
    stage.ends.count_anew();
    rules.plan.hang_yields = baseline.hang_yields(&rules.plan);
    rules.plan.poison = baseline.poison;
    rules.plan.extension.ending = baseline.ending();
    if stage.interrupted() {
        return Err(HuntError::Interrupted);
    }
    let (endless, all) = baseline.endless();
    let is_alone = baseline.run.records.ended.as_ref().is_some_and(|ended| ended.threads == 1);
    let endless = match () {
        () if endless > 0 && stage.stopped() => Some(HuntError::Spent),
        () if endless == all || baseline.is_bounded() && is_alone => Some(HuntError::Endless(stage.limit())),
        () => None,
    };
    if !baseline.fixed_addresses {
        return Err(endless.unwrap_or(HuntError::RandomAddresses));
    }
    store.note_libraries(&input, &baseline.run.records.modules)?;
    if options.limit.is_none() {
        let patient = (baseline.elapsed * PATIENCE).max(LEAST_LIMIT);
        stage.set_limit(patient.min(most.max(baseline.elapsed * 2)));
    }
    let mut notices = store.warnings.iter().cloned().map(Notice::Text).collect::<Vec<_>>();
    notices.extend(unusable_suppressions);
    notices.extend(stage.isolation.limits().map(Notice::Text));
    stage.leave_network(&baseline.run.records);
    known_code::exchange_threads(&mut stage, &baseline.run.records);
    stage.serve(&baseline.run.records);
    // Those that tell how often the program fails by itself are no part of the hunt.
    let started = Instant::now();
    stage.set_deadline(None);
    let failures = plain_failures(&stage, &baseline, if endless.is_some() { 0 } else { options.plain })?;
    let begun = begun + started.elapsed();
    stage.set_deadline(budget.map(|b| begun + b));
    notices.extend(ordinary::notices(&baseline));
    if !build.debug {
        notices.push(Notice::NoDebugInformation);
    }
    let (stage, store, input, baseline, rules) = (&stage, &store, &input, &baseline, &rules);
    let (judge, scaled_rules) = (Judge { stage, baseline, rules }, OnceLock::new());
    let work = Work {
        options,
        collector,
        begun,
        stage,
        store,
        input,
        baseline,
        judge,
        progress,
        notices,
        trouble: None,
        failures,
        detecting: Duration::ZERO,
        confirming: Duration::ZERO,
        exploring: Duration::ZERO,
        causes: 0,
        left_out: Vec::new(),
        early: early::Early::default(),
        jobs: jobs(stage, options),
        search: searching::new(judge, options),
        scaled_rules: &scaled_rules,
        proof_attempts: HashSet::new(),
        cases: HashMap::new(),
        rings: HashMap::new(),
        failures_found: Vec::new(),
        endings_judged: 0,
        double_frees_judged: 0,
        tried_reuse: false,
        weak: Default::default(),
        weak_begun: false,
        checked_freed_uses: false,
        freed_use_places: HashSet::new(),
        endless,
        suppressed: suppressed::Suppressed::default(),
    };
    work.go()
}

/// How many runs can go on at the same time.
fn jobs(stage: &Stage, options: &Options) -> usize {
    let alone =
        matches!(stage.isolation, Isolation::Shared(_)) || !stage.isolation.own_network() && stage.program.listens();
    if alone || stage.shared_file().is_some() { 1 } else { options.jobs.max(1) }
}

/// How many of so many runs without deadheat fail.
fn plain_failures(stage: &Stage, baseline: &Baseline, runs: u32) -> Result<u32, HuntError> {
    let mut failures = 0;
    for _ in 0..runs {
        if stage.interrupted() {
            break;
        }
        let outcome = Outcome::of(&stage.run_natively()?);
        failures += u32::from(baseline.is_failure(&outcome));
    }
    Ok(failures)
}

fn rules(options: &Options) -> Rules {
    let mut rules = Rules::new(options.seed);
    rules.switch = options.switch;
    rules.tries = options.tries.unwrap_or(rules.tries);
    if let Some(runs) = options.runs {
        (rules.tries, rules.early) = (runs.max(1), false);
    }
    rules
}

impl<'a> Work<'a> {
    fn stop(&self) -> bool {
        self.stage.stopped() || self.has_enough()
    }

    /// Whether the hunt goes on from detection to directed runs and random schedules.
    fn directs(&self) -> bool {
        self.options.extent != Extent::Detect && self.endless.is_none()
    }

    /// Asks the same, and whether this moment has come.
    fn until(&self, until: Option<Instant>) -> impl Fn() -> bool + Sync + use<'a> {
        let (stage, collector) = (self.stage, self.collector);
        move || stage.stopped() || collector.has_enough() || until.is_some_and(|until| Instant::now() >= until)
    }

    /// The moment at which this share of the remaining budget is used.
    fn after_share(&self, numerator: u32, denominator: u32) -> Option<Instant> {
        let budget = self.options.budget.filter(|_| self.options.runs.is_none())?;
        Some(Instant::now() + budget.saturating_sub(self.begun.elapsed()) * numerator / denominator)
    }

    /// Alternates between the search and the directed runs, each with half of the remaining budget, so that neither
    /// starves the other.
    fn search_and_confirm(&mut self, phase: &mut PhaseOne, ordinary_uses: &mut Vec<Option<BadRun>>) -> Trials {
        loop {
            let (mut candidates, mut cycles) = match &self.options.extent {
                Extent::Confirm(labels) => self.stored_candidates(labels, phase),
                _ => self.predict(phase),
            };
            self.suppress(&mut candidates, &mut cycles, phase);
            self.progress.candidates(candidates.len());
            self.scale_tries(&candidates);
            let mut trials = self.trials(candidates, cycles, phase);
            self.check_baseline_for_freed_uses(phase);
            // Those of the ordinary runs and of phase 1, before the budget is used up.
            self.judge_misuses();
            self.judge_ordinary_uses(ordinary_uses);
            if !self.directs() {
                return trials;
            }
            self.judge_failures(phase);
            self.confirm_cycles(&mut trials, phase, self.after_share(1, 3));
            self.confirm(&mut trials, phase, self.after_share(1, 2));
            let is_late = |budget: Duration| self.begun.elapsed() > budget - budget / RESERVE_DIVISOR;
            if self.has_searched(phase)
                || self.stop()
                || self.trouble.is_some()
                || self.options.budget.is_none_or(is_late)
            {
                return trials;
            }
            self.set_aside(trials);
        }
    }

    fn go(mut self) -> Result<Hunt, HuntError> {
        let mut phase = PhaseOne::after(self.options.earlier.clone());
        phase.functions.clone_from(&self.options.functions);
        let started = Instant::now();
        let mut ordinary_uses = Vec::new();
        if self.options.extent != Extent::Detect {
            // A deadlock is one though the ordinary runs show it too.
            match self.examine_stopped_baseline().and_then(|()| self.judge.ordinary_deadlock()) {
                Ok(ordinary) => self.failures_found.extend(ordinary),
                Err(error) => self.trouble = Some(Trouble::of(error)),
            }
        }
        let mut trials = self.search_and_confirm(&mut phase, &mut ordinary_uses);
        if self.directs() && !self.is_harmed(&trials.cases) {
            self.check_search_for_freed_uses(&mut phase);
        }
        phase.limits.add_uncontrolled(&self.baseline.run);
        self.notices.extend(phase.limits.told());
        self.notices.extend(self.suspected_helper().map(Notice::HelperChangesFiles));
        let foreign: std::collections::BTreeSet<&str> = phase.sites.foreign().collect();
        if !foreign.is_empty() {
            let files = foreign.into_iter().map(String::from).collect();
            self.notices.push(Limit::UninstrumentedFiles(files).into());
        }
        if phase.sites.has_calls() {
            self.notices.push(Limit::SanitizerCode.into());
        } else if let Some(file) = phase.sites.unlisted().next() {
            self.notices.push(Limit::LinkedFilesUnknown(file.into()).into());
        }
        let shared = trials.own..trials.candidates.len();
        let mut bad = std::mem::take(&mut self.failures_found);
        let mut explored = std::mem::take(&mut self.early.explored);
        let mut suspects = self.suspects(&trials.candidates, &phase);
        for case in &mut suspects.cases {
            case.suspicious = trials.suspicious.clone();
        }
        if self.directs() {
            let begun = Instant::now();
            let known = bad.iter().chain(&explored.bad).map(BadRun::end).collect();
            explored.take_in(self.explore(&trials, known, &phase));
            self.exploring = begun.elapsed();
            // What the budget's shares cut short goes on now.
            self.confirm_cycles(&mut trials, &phase, self.after_share(1, 3));
            let share = if suspects.cases.is_empty() { 7 } else { 4 };
            self.confirm(&mut trials, &phase, self.after_share(share, 8));
            self.conclude(&mut trials, &phase);
            self.confirm_suspects(
                &mut suspects,
                &mut trials.candidates,
                &mut trials.cases,
                &mut bad,
                &phase,
            );
            explored.bad.retain(|e| !e.is_among(&bad));
            self.found_ends(&explored.bad, &phase);
            bad.append(&mut explored.bad);
            self.search_weak(&mut trials, &mut bad, &phase);
            if !(self.has_enough() && self.options.is_enough(Verdict::Real)) || !bad.is_empty() {
                self.minimise(&mut trials.cases, &mut trials.rings, &mut bad);
            }
            self.strengthen(&mut trials.cases, &mut bad, &phase);
        }
        let Trials {
            mut candidates,
            mut cases,
            cycles,
            rings,
            ..
        } = trials;
        // What shows no more here stays the other input's.
        for index in shared.rev() {
            if describe::verdict(&cases[index]) <= self.options.earlier.verdict(&candidates[index]) {
                self.left_out.push(candidates.remove(index).fingerprint());
                bad.append(&mut cases.remove(index).bad);
            }
        }
        let misuses = self.judge_misuses();
        self.judge_ordinary_uses(&mut ordinary_uses);
        let harmless = std::mem::take(&mut explored.harmless);
        let tried = std::mem::take(&mut explored.tried);
        let inconclusive = explored.inconclusive;
        let mut crash = None;
        match self.fails_always(explored, &cases, &phase) {
            Some(AlwaysBad::Schedule(always)) => bad.push(always),
            Some(AlwaysBad::Crash(always)) => crash = Some(always),
            None => {}
        }
        self.confirming = started.elapsed().saturating_sub(self.detecting);
        self.progress.finish();
        let uses = ordinary_uses.iter().flatten().count();
        let is_proven = cases.iter().any(|case| case.shown.is_some()) || bad.len() + uses + misuses.len() > 0;
        match self.endless.take() {
            Some(_) if self.interrupted() && !is_proven => return Err(HuntError::Interrupted),
            Some(error) if !is_proven && candidates.is_empty() && self.stage.freed_uses.told().is_empty() => return Err(error),
            // The baseline runs were stopped, even if later ones were not.
            Some(_) => phase.inconclusive += 1,
            None => {}
        }
        if is_proven && matches!(self.trouble, Some(Trouble::RawExit | Trouble::NoDetectionRunEnded { .. })) {
            self.trouble = None;
            phase.inconclusive += phase.unseen_ends;
        }
        let judged = results::Judged {
            candidates,
            cases,
            cycles,
            rings,
            bad,
            crash,
            misuses,
            ordinary_uses,
            suspects,
            harmless,
            tried,
            inconclusive,
        };
        Ok(self.report(judged, &phase))
    }

    /// Phase 1.
    fn predict(&mut self, phase: &mut PhaseOne) -> (Vec<Candidate>, Vec<WaitingCycle>) {
        self.search(phase, self.after_share(1, 2));
        if phase.whole == 0 && self.trouble.is_none() && !self.interrupted() {
            self.trouble = Some(match phase.schedules {
                0 => Trouble::BudgetBeforeDetection,
                _ if phase.unseen_ends > 0 => Trouble::RawExit,
                _ => Trouble::NoDetectionRunEnded { longest: phase.longest },
            });
        }
        let cycles = phase.cycles.clone();
        let (mut cycles, left_out) = cycles.in_order(&mut Names::new(&phase.sites));
        if left_out > 0 {
            phase.limits.say(Limit::DeadlocksNotTried(left_out));
        }
        let earlier = &self.options.earlier;
        let mut candidates = phase.candidates.clone().in_order();
        let others = candidates.extract_if(.., |c| earlier.verdict(c) == Verdict::Harmful);
        self.left_out = others.map(|c| c.fingerprint()).collect();
        cycles.retain(|c| !earlier.shown.contains_key(&c.fingerprint));
        (candidates, cycles)
    }

    /// How many undirected runs are wanted at most, if so many are usual.
    fn walks(&self, usual: u32) -> u32 {
        let asked = [self.options.runs, self.options.walks].into_iter().flatten();
        asked.fold(usual, u32::min)
    }

    /// Undirected schedules, where no race harms: what is left then is what only an order of events shows. With a
    /// budget, for at most two thirds of what is left of it; of a long one only so much is kept as of a usual one.
    fn explore(&mut self, trials: &Trials, known: Vec<BadEnd>, phase: &PhaseOne) -> Explored {
        let cases = &trials.cases;
        let is_settled = self.has_enough() || self.baseline.has_one_schedule() || self.is_harmed(cases);
        if self.options.extent != Extent::Hunt || is_settled {
            return Explored::default();
        }
        let effort = self.effort_beside(cases);
        // The search has looked for failures too, and a single further run would add little.
        if effort.runs() == 1 && self.baseline.always_fails().is_none() {
            return Explored::default();
        }
        self.progress.phase("exploring", self.stage.runs());
        let judge = self.judge;
        let budget = self.options.budget.filter(|_| self.options.runs.is_none());
        let kept = |b: Duration| b.saturating_sub(self.begun.elapsed()).min(exploration::USUAL_BUDGET) / 3;
        let until = budget.map(|b| self.begun + (b - kept(b)));
        let stage = self.stage;
        let stop = || stage.stopped() || until.is_some_and(|until| Instant::now() >= until);
        let races = cases.iter().filter(|case| case.shown.is_some()).count() as u32;
        let allowed = Allowed {
            undirected: self.walks(exploration::runs(&self.baseline.run.records, budget)),
            at_accesses: self.walks(u32::MAX),
            races,
            effort,
        };
        match exploration::explore(
            judge,
            &exploration::watched(trials.tried().iter().map(|index| &cases[*index].targets)),
            &phase.sites,
            &self.options.earlier.places,
            (allowed, known),
            self.jobs(),
            &stop,
        ) {
            Ok(explored) => {
                if explored.left_out > 0 {
                    self.notices.push(Limit::GroupsNotTried(explored.left_out).into());
                }
                explored
            }
            Err(error) => {
                self.trouble = self.trouble.take().or(Some(Trouble::of(error)));
                Explored::default()
            }
        }
    }

    /// Whether some pair harms, as this hunt showed or an earlier one.
    fn is_harmed(&self, cases: &[Case]) -> bool {
        let known = self.store.findings(self.input.program, self.input.hash());
        let harms = |f: &deadheat_report::Finding| f.verdict == Verdict::Harmful && !f.accesses.is_empty();
        let is_reported = |f: &deadheat_report::Finding| self.options.suppressions.suppresses(f).is_none();
        cases.iter().any(|c| c.harm.is_some()) || known.unwrap_or_default().iter().any(|f| harms(f) && is_reported(f))
    }

    /// Shrinks the schedules that show something.
    fn minimise(&mut self, cases: &mut [Case], rings: &mut [CycleCase], bad: &mut [BadRun]) {
        self.progress.phase("minimising", self.stage.runs());
        let (stage, baseline) = (self.stage, self.baseline);
        let until = self.after_share(1, 2);
        let minimiser = Minimiser {
            stage,
            runs: 0,
            stop: &|| stage.stopped() || until.is_some_and(|until| Instant::now() >= until),
            harm: &|outcome| baseline.harm(outcome),
        };
        let (stop, runs) = (minimiser.stop, self.effort_beside(cases.iter()).runs_per_object());
        let result = minimisation::minimise(minimiser, cases, rings, bad, (runs, self.jobs()));
        if stop() && (!bad.is_empty() || cases.iter().any(|case| case.harm.is_some())) {
            self.notices.push(Notice::MinimisationCut);
        }
        self.trouble = self.trouble.take().or(result.err().map(Trouble::of));
    }

    fn jobs(&self) -> usize {
        self.jobs
    }

    /// Whether the user stopped the work.
    fn interrupted(&self) -> bool {
        self.options.interrupted.load(Ordering::Relaxed)
    }
}
