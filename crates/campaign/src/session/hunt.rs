//! The pipeline: ordinary runs, phase 1, confirmation, report; within a budget, with a store.
//!
//! It ends when every candidate is settled and no further schedule adds any; the budget is a maximum.
//! With `runs` set there is no clock in it: the same program and seed give the same findings at any
//! number of jobs. Whatever stops it (budget, interrupt, a full disk), what was found is reported.

mod always;
mod early;
mod first_proof;
mod ordinary;
mod results;
mod stored;
mod suppressed;
mod suspects;

pub use crate::options::{Extent, Hunt, HuntError, Options};
pub use crate::predict::earlier::{Earlier, HandedOn};

use crate::findings::describe::{self, Names};
use crate::predict::candidate::Candidate;
use crate::predict::cause;
use crate::predict::phase_one::{Ending, PhaseOne};
use crate::predict::waiting_cycle::WaitingCycle;
use crate::program::input::Input;
use crate::program::known_code;
use crate::progress::Progress;
use crate::prove::confirmation;
use crate::prove::minimisation;
use crate::search::exploration::{self, Explored};
use crate::search::policies;
use crate::session::collector::Collector;
use crate::store::{self, Store, Tried};
use always::AlwaysBad;
use deadheat_confirm::baseline::FIFO_RUNS;
use deadheat_confirm::candidate::{BadRun, Rules};
use deadheat_confirm::deadlock::CycleCase;
use deadheat_confirm::judge::Judge;
use deadheat_confirm::minimise::Minimiser;
use deadheat_confirm::misuse::SeenMisuse;
use deadheat_confirm::{BadEnd, Baseline, Case, Isolation, Outcome, Program, Stage, StageOptions};
use deadheat_model::{SiteId, Verdict};
use deadheat_report::Notice;
use deadheat_report::Trouble;
use deadheat_report::notice::Limit;
use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// A wall-clock limit for the first run, before anything is known.
const FIRST_LIMIT: Duration = Duration::from_secs(60);
/// Later runs may take this many times an ordinary run.
const PATIENCE: u32 = 20;
/// A run may take at most the so-manieth part of the budget.
const ORDINARY: u32 = 4;
/// Phase 1 looks for further schedules in the first so-manieth part of the budget.
const PHASE_ONE: u32 = 5;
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
    first_proof: first_proof::FirstProof,
    /// What the user does not want to hear of.
    suppressed: suppressed::Suppressed,
}

/// Hunts in one program with one input.
pub(super) fn hunt_one(program: Program, options: &Options, collector: &Collector) -> Result<Hunt, HuntError> {
    let begun = Instant::now();
    let build = program.check()?;
    let input = options.input(&program)?;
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
    let store = Store::open(&directory)?;
    let budget = options.budget.filter(|_| options.runs.is_none());
    let deadline = budget.map(|b| begun + b);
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
            deadline,
            interrupted: options.interrupted.clone(),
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
    if stage.interrupted() {
        return Err(HuntError::Interrupted);
    }
    let (endless, all) = baseline.endless();
    if endless > 0 && deadline.is_some_and(|d| Instant::now() >= d) {
        return Err(HuntError::Spent);
    }
    if endless == all {
        return Err(HuntError::Endless(stage.limit()));
    }
    if options.limit.is_none() {
        let patient = (baseline.elapsed * PATIENCE).max(LEAST_LIMIT);
        stage.set_limit(patient.min(most.max(baseline.elapsed * 2)));
    }
    let mut notices = store.warnings.iter().cloned().map(Notice::Text).collect::<Vec<_>>();
    notices.extend(stage.isolation.limits().map(Notice::Text));
    stage.leave_network(&baseline.run.records);
    known_code::exchange_threads(&mut stage, &baseline.run.records);
    stage.serve(&baseline.run.records);
    // Those that tell how often the program fails by itself are no part of the hunt.
    let started = Instant::now();
    stage.set_deadline(None);
    let failures = plain_failures(&stage, &baseline, options.plain)?;
    let begun = begun + started.elapsed();
    stage.set_deadline(budget.map(|b| begun + b));
    notices.extend(ordinary::notices(&baseline));
    if !build.debug {
        notices.push(Notice::NoDebugInformation);
    }
    let (stage, store, input, baseline, rules) = (&stage, &store, &input, &baseline, &rules);
    let work = Work {
        options,
        collector,
        begun,
        stage,
        store,
        input,
        baseline,
        judge: Judge { stage, baseline, rules },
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
        first_proof: first_proof::FirstProof::default(),
        suppressed: suppressed::Suppressed::default(),
    };
    Ok(work.go())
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

    /// Asks the same, and whether this moment has come.
    fn until(&self, until: Option<Instant>) -> impl Fn() -> bool + Sync + use<'a> {
        let (stage, collector) = (self.stage, self.collector);
        move || stage.stopped() || collector.has_enough() || until.is_some_and(|until| Instant::now() >= until)
    }

    fn go(mut self) -> Hunt {
        let mut phase = PhaseOne::after(self.options.earlier.clone());
        phase.functions.clone_from(&self.options.functions);
        let started = Instant::now();
        let (mut candidates, mut cycles) = match &self.options.extent {
            Extent::Confirm(labels) => self.stored_candidates(labels, &mut phase),
            _ => self.predict(&mut phase),
        };
        self.suppress(&mut candidates, &mut cycles, &phase);
        // Early runs are none of detection.
        self.detecting = started.elapsed().saturating_sub(self.confirming);
        let started = Instant::now();
        self.notices.extend(phase.limits.told());
        let foreign: std::collections::BTreeSet<&str> = phase.sites.foreign().collect();
        if !foreign.is_empty() {
            let files = foreign.into_iter().map(String::from).collect();
            self.notices.push(Limit::UninstrumentedFiles(files).into());
        }
        if phase.sites.has_calls() {
            self.notices.push(Limit::SanitizerCode.into());
        }
        self.progress.candidates(candidates.len());
        let earlier = &self.options.earlier;
        candidates.sort_by_cached_key(|c| earlier.has(c));
        let own = candidates.partition_point(|c| !earlier.has(c));
        let mut order = cause::order(&candidates[..own], &phase.sites);
        self.causes = order.different;
        if self.options.runs.is_some() {
            // Exactly so many tries for each: none is shared.
            order.alone.extend(order.together.drain(..).flatten());
        }
        order.add_shared(&candidates[own..], &phase.sites);
        let shared = own..candidates.len();
        let suspicious: Arc<[SiteId]> = exploration::watched(candidates.iter().map(|c| &c.targets)).first.into();
        let mut cases: Vec<Case> = candidates.iter().map(|c| self.case(c, &phase)).collect();
        let mut rings: Vec<CycleCase> = cycles.iter().map(|c| self.cycle_case(c)).collect();
        let mut bad: Vec<BadRun> = Vec::new();
        // Those of the ordinary runs and of phase 1, before the budget is used up.
        self.judge_misuses();
        let mut ordinary_uses = Vec::new();
        self.judge_ordinary_uses(&mut ordinary_uses);
        let mut explored = std::mem::take(&mut self.early.explored);
        let mut suspects = self.suspects(&candidates, &phase);
        suspects
            .cases
            .iter_mut()
            .chain(&mut cases)
            .for_each(|c| c.suspicious = suspicious.clone());
        if self.options.extent != Extent::Detect {
            bad = self.bad_endings(&phase);
            self.found_ends(&bad, &phase);
            self.confirm_cycles(&cycles, &mut rings, &phase);
            self.confirm(&candidates, &mut cases, &order, &phase, !suspects.cases.is_empty());
            self.confirm_suspects(&mut suspects, &mut candidates, &mut cases, &mut bad, &phase);
            let begun = Instant::now();
            explored.take_in(self.explore(&cases, &phase));
            self.exploring = begun.elapsed();
            explored.bad.retain(|e| !e.is_among(&bad));
            self.found_ends(&explored.bad, &phase);
            bad.append(&mut explored.bad);
            if !self.first_proof.is_early() {
                self.minimise(&mut cases, &mut rings, &mut bad);
            }
        }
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
        self.confirming += started.elapsed();
        self.progress.finish();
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
        self.report(judged, &phase)
    }

    /// Phase 1.
    fn predict(&mut self, phase: &mut PhaseOne) -> (Vec<Candidate>, Vec<WaitingCycle>) {
        let share = self
            .options
            .budget
            .filter(|_| self.options.runs.is_none())
            .map(|b| b / PHASE_ONE);
        let begun = self.begun;
        while !phase.done(share.is_some_and(|share| begun.elapsed() > share)) && !self.stop() {
            self.progress.phase("detecting", self.stage.runs());
            let policy = policies::next_detecting(phase, self.options.seed, self.options.switch);
            if let Err(error) = phase.look(self.stage, policy, self.judge.rules.plan.hang_yields) {
                self.trouble = Some(Trouble::of(error));
                break;
            }
            self.progress.candidates(phase.candidates.len());
            if self.options.extent == Extent::Detect || self.baseline.has_one_schedule() {
                break;
            }
            let started = Instant::now();
            self.prove_early(phase);
            if !self.has_enough() {
                self.try_early(phase);
            }
            self.found_ends(&self.early.explored.bad, phase);
            self.confirming += started.elapsed();
        }
        if phase.whole == 0 && self.trouble.is_none() && !self.interrupted() {
            self.trouble = Some(match phase.schedules {
                0 => Trouble::BudgetBeforeDetection,
                _ if phase.unseen_ends > 0 => Trouble::RawExit,
                _ => Trouble::NoDetectionRunEnded { longest: phase.longest },
            });
        }
        let cycles = std::mem::take(&mut phase.cycles);
        let (mut cycles, left_out) = cycles.in_order(&mut Names::new(&phase.sites));
        if left_out > 0 {
            phase.limits.say(Limit::DeadlocksNotTried(left_out));
        }
        let earlier = &self.options.earlier;
        let mut candidates = std::mem::take(&mut phase.candidates).in_order();
        let others = candidates.extract_if(.., |c| earlier.verdict(c) == Verdict::Harmful);
        self.left_out = others.map(|c| c.fingerprint()).collect();
        cycles.retain(|c| !earlier.shown.contains_key(&c.fingerprint));
        (candidates, cycles)
    }

    /// Bad ends of phase 1's runs, repeated.
    fn bad_endings(&mut self, phase: &PhaseOne) -> Vec<BadRun> {
        let judge = self.judge;
        let mut found: Vec<BadRun> = Vec::new();
        // A deadlock is one though the ordinary runs show it too.
        match judge.ordinary_deadlock() {
            Ok(ordinary) => found.extend(ordinary),
            Err(error) => self.trouble = self.trouble.take().or(Some(Trouble::of(error))),
        }
        // Detecting bodies have frames and addresses of their own: what they come to under `fifo` too is no schedule's doing.
        let anyway = phase.ordinary.as_ref().map(|ending| &ending.outcome);
        let schedules =
            |ending: &&Ending| anyway.is_none_or(|end| *end == Outcome::Deadlock || !end.alike(&ending.outcome));
        for ending in phase.endings.iter().filter(schedules) {
            let Some(harm) = self.baseline.harm(&ending.outcome) else {
                continue;
            };
            let end = BadEnd::of(&ending.run);
            if self.stop() || found.iter().any(|b| b.end().same(&end)) {
                continue;
            }
            match judge.as_freed_use(&ending.plan, &harm) {
                Ok(Some(bad)) => {
                    if !bad.is_among(&found) {
                        found.push(bad);
                    }
                    continue;
                }
                Ok(None) => {}
                Err(error) => self.trouble = self.trouble.take().or(Some(Trouble::of(error))),
            }
            if let Ok(Some(shown)) = judge.happened(&ending.plan, &ending.run) {
                found.push(BadRun {
                    outcome: ending.outcome.clone(),
                    harm,
                    shown,
                    met: false,
                });
            }
        }
        found
    }

    /// The misuses of synchronisation that all runs so far showed, each repeated.
    fn judge_misuses(&mut self) -> Vec<SeenMisuse> {
        let judge = self.judge;
        let stage = self.stage;
        judge.misuses(&|| stage.stopped()).unwrap_or_else(|error| {
            self.trouble = self.trouble.take().or(Some(Trouble::of(error)));
            Vec::new()
        })
    }

    /// Repeats the runs of those uses of freed blocks in ordinary runs that have no entry yet.
    fn judge_ordinary_uses(&mut self, judged: &mut Vec<Option<BadRun>>) {
        for seen in self.stage.freed_uses.told().iter().skip(judged.len()) {
            if self.stop() || self.options.extent == Extent::Detect {
                return;
            }
            judged.push(self.judge.ordinary_use(seen).unwrap_or_else(|error| {
                self.trouble = self.trouble.take().or(Some(Trouble::of(error)));
                None
            }));
        }
    }

    /// Phase 2 for cycles of waiting; with a budget, for at most a third of what is left of it.
    fn confirm_cycles(&mut self, cycles: &[WaitingCycle], cases: &mut [CycleCase], phase: &PhaseOne) {
        let judge = self.judge;
        let budget = self.options.budget.filter(|_| self.options.runs.is_none());
        let until = budget.map(|b| self.begun + (self.begun.elapsed() + b.saturating_sub(self.begun.elapsed()) / 3));
        let stop = self.until(until);
        let result = confirmation::settle_cycles(judge, cases, self.jobs(), &stop);
        let tried = |case: &CycleCase| Tried {
            tries: case.tries,
            met: case.hits,
            hits: case.hits,
            settled: case.settled.is_some(),
            allowed: self.judge.rules.tries,
        };
        let saved = self.store.together(|| {
            for (cycle, case) in cycles.iter().zip(cases.iter()) {
                let (program, input) = (self.input.program, self.input.hash());
                self.store
                    .save_tried(&cycle.fingerprint, program, input, &tried(case))?;
            }
            let shown = self.shown_cycles(cycles, cases, phase);
            self.found(shown.iter().map(|(finding, _)| finding));
            self.save_shown(shown)
        });
        let trouble = result.err().map(Trouble::of).or(saved.err().map(Trouble::of));
        self.trouble = self.trouble.take().or(trouble);
    }

    /// Phase 2. With a budget, and if warnings of the static stage wait, for at most half of what is left of it.
    fn confirm(
        &mut self,
        candidates: &[Candidate],
        cases: &mut [Case],
        order: &cause::Order,
        phase: &PhaseOne,
        others: bool,
    ) {
        let judge = self.judge;
        let jobs = self.jobs();
        let budget = self.options.budget.filter(|_| others && self.options.runs.is_none());
        let until = budget.map(|b| self.begun + (self.begun.elapsed() + b) / 2);
        let stop = self.until(until);
        let mut unsaved = None;
        let mut saved = HashSet::new();
        let mut keep = |cases: &[Case]| {
            let mut names = Names::new(&phase.sites);
            let real = candidates.iter().zip(cases).filter(|(_, case)| case.shown.is_some());
            self.found(real.map(|(candidate, case)| names.race(candidate, case)));
            let shown = self.newly_shown(candidates, cases, phase, &mut saved);
            unsaved = self.save_round(candidates, cases, shown).err().map(Trouble::of);
        };
        let result = confirmation::settle(judge, cases, order, jobs, &stop, &self.progress, &mut keep);
        let trouble = result.err().map(Trouble::of).or(unsaved);
        self.trouble = self.trouble.take().or(trouble);
    }

    /// How many undirected runs are wanted at most, if so many are usual.
    fn walks(&self, usual: u32) -> u32 {
        let asked = [self.options.runs, self.options.walks].into_iter().flatten();
        asked.fold(usual, u32::min)
    }

    /// Undirected schedules, where no race harms: what is left then is what only an order of events shows. With a
    /// budget, for at most a third of what is left of it; of a long one only so much is kept as of a usual one.
    fn explore(&mut self, cases: &[Case], phase: &PhaseOne) -> Explored {
        if self.options.extent != Extent::Hunt || self.has_enough() {
            return Explored::default();
        }
        if self.baseline.has_one_schedule() || self.is_harmed(cases) {
            let result = exploration::watch_ordinary_run(self.judge, &phase.sites);
            self.trouble = self.trouble.take().or(result.err().map(Trouble::of));
            return Explored::default();
        }
        self.progress.phase("exploring", self.stage.runs());
        let judge = self.judge;
        let budget = self.options.budget.filter(|_| self.options.runs.is_none());
        let kept = |b: Duration| b.saturating_sub(self.begun.elapsed()).min(exploration::USUAL_BUDGET) * 2 / 3;
        let until = budget.map(|b| self.begun + (b - kept(b)));
        let stage = self.stage;
        let stop = || stage.stopped() || until.is_some_and(|until| Instant::now() >= until);
        let runs = self.walks(exploration::runs(&self.baseline.run.records, budget));
        match exploration::explore(
            judge,
            &exploration::watched(cases.iter().map(|c| &c.targets)),
            &phase.sites,
            &self.options.earlier.places,
            runs,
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
        cases.iter().any(|c| c.harm.is_some()) || known.unwrap_or_default().iter().any(harms)
    }

    /// With a budget, half of what is left.
    fn minimising_until(&self) -> Option<Instant> {
        let budget = self.options.budget.filter(|_| self.options.runs.is_none());
        budget.map(|b| self.begun + (self.begun.elapsed() + b) / 2)
    }

    /// Shrinks the schedules that show something.
    fn minimise(&mut self, cases: &mut [Case], rings: &mut [CycleCase], bad: &mut [BadRun]) {
        self.progress.phase("minimising", self.stage.runs());
        let (stage, baseline) = (self.stage, self.baseline);
        let until = self.minimising_until();
        let minimiser = Minimiser {
            stage,
            runs: 0,
            stop: &|| stage.stopped() || until.is_some_and(|until| Instant::now() >= until),
            harm: &|outcome| baseline.harm(outcome),
        };
        let stop = minimiser.stop;
        let result = minimisation::minimise(minimiser, cases, rings, bad, self.jobs());
        if stop() && (!bad.is_empty() || cases.iter().any(|case| case.harm.is_some())) {
            self.notices.push(Notice::MinimisationCut);
        }
        self.trouble = self.trouble.take().or(result.err().map(Trouble::of));
    }

    fn jobs(&self) -> usize {
        let alone = matches!(self.stage.isolation, Isolation::Shared(_))
            || !self.stage.isolation.own_network() && self.stage.program.listens();
        if alone { 1 } else { self.options.jobs.max(1) }
    }

    /// Whether the user stopped the work.
    fn interrupted(&self) -> bool {
        self.options.interrupted.load(Ordering::Relaxed)
    }
}
