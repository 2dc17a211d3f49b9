//! The first detection run and the baseline runs, and what they decide about all further runs.

use super::executor::Executor;
use super::stopped;
use crate::options::PreviousRun;
use crate::options::{Extent, HuntError, Options};
use crate::predict::detection::{self, Detection, Examined, Passes};
use crate::program::known_code;
use crate::search::summary;
use deadheat_confirm::baseline::FIFO_RUNS;
use deadheat_confirm::ends::{Ends, Note};
use deadheat_confirm::{Baseline, Outcome, Run, RunError, Stage};
use deadheat_planner::{Observation, RunEnd, Schedule, Scope};
use deadheat_wire::extension::Ending;
use deadheat_wire::plan::Policy;
use std::time::{Duration, Instant};

/// The limit of a first run, unless the user gives one.
pub(super) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);
/// The same for a test. Unlike other programs it is meant to end, and a stress test can take minutes with detection.
pub(in crate::session) const TEST_TIMEOUT: Duration = Duration::from_secs(300);
/// Later runs may take this many times as long as the first ones, and [`MIN_LIMIT`] at least.
const PATIENCE: u32 = 20;
const MIN_LIMIT: Duration = Duration::from_secs(10);
/// A run that does not end may use 1/N of the budget, unless a run is known to need about that.
const BUDGET_DIVISOR: u32 = 4;
const SLOWDOWN: u32 = 3;
/// A native run really sleeps, so it is optional only if the program sleeps less than this.
const SHORT_SLEEP_NS: u64 = 50_000_000;

/// What the first runs have established.
#[derive(Debug, Default)]
pub(super) struct FirstRuns {
    /// The first run, if the suite has made it.
    given: Option<Detection>,
    is_prepared: bool,
    /// The baseline is assumed from a run that passed, or that reached the bound of a probe.
    has_passed: bool,
    /// The longest of the runs that ended.
    longest: Duration,
}

impl FirstRuns {
    /// Whether the suite has made only the beginning of the first run.
    pub fn is_given_a_probe(&self) -> bool {
        self.given
            .as_ref()
            .is_some_and(|given| given.first.records.reached_bound())
    }

    pub fn new(given: Option<Detection>) -> FirstRuns {
        FirstRuns {
            given,
            ..FirstRuns::default()
        }
    }
}

/// A test's first run, as its hunt would make it. It is ended after `max_steps` scheduling points, if that is given.
pub(in crate::session) fn first_detection(
    stage: &Stage,
    scope: Scope,
    max_steps: Option<u64>,
) -> Result<Detection, RunError> {
    let mut plan = scope.apply(detection::plan(Policy::Fifo).with_ending(Ending::after(0)));
    let of_scope = plan.extension.second.max_steps;
    plan.extension.second.max_steps = max_steps.unwrap_or(of_scope);
    let mut detection = Detection::first_run(stage, Schedule::first().apply(&plan), true)?;
    // A run that has ended before the bound did not need it.
    if !detection.first.records.reached_bound() {
        detection.plan.extension.second.max_steps = of_scope;
    }
    Ok(detection)
}

/// Refuses a host without instrumented code whose whole run has loaded none either.
pub(in crate::session) fn require_sites(stage: &Stage, run: &Run) -> Result<(), deadheat_confirm::ProgramError> {
    if stage.program.is_python() && run.records.modules.len() < 2 && Outcome::of(run) == Outcome::Exit(0) {
        return Err(deadheat_confirm::ProgramError::NoExtension);
    }
    match run.records.has_sites() || Outcome::of(run).inconclusive() || stage.program.check()?.has_sites {
        true => Ok(()),
        false => Err(deadheat_confirm::ProgramError::NoSites(stage.program.file.clone())),
    }
}

/// Whether a hunt can build on this first run without baseline runs: it did not fail, and showed nothing that those must explain.
pub(in crate::session) fn is_usable(run: &Run) -> bool {
    let (outcome, records) = (Outcome::of(run), &run.records);
    let has_passed = outcome == Outcome::Exit(0) && records.ended.is_some() && !records.has_stalled();
    outcome.inconclusive() || has_passed && records.misuses.is_empty() && records.freed_uses.is_empty()
}

impl Executor<'_> {
    /// The first detection run of a scope. None if an interrupt or an error has ended the hunt.
    pub(super) fn check(&mut self, scope: Scope) -> Result<Option<Observation>, HuntError> {
        let options = self.bench.options;
        let passes = if options.extent == Extent::Detect {
            Passes::Hybrid
        } else {
            Passes::ReadsFrom
        };
        if scope != Scope::Beginning {
            // Only the user's limit and the total budget stop it.
            self.set_deadline(true);
            let usual = if self.is_in_suite {
                TEST_TIMEOUT
            } else {
                DEFAULT_TIMEOUT
            };
            self.bench.stage.set_limit(options.limit.unwrap_or(usual));
        }
        let detection = match self.first_runs.given.take() {
            Some(given) => given,
            None => self.first_run(scope, passes)?,
        };
        let first = &detection.first;
        require_sites(&self.bench.stage, first)?;
        self.bench.stage.know_modules(&first.records.modules);
        let has_ended = !Outcome::of(first).inconclusive();
        if has_ended {
            self.first_runs.longest = self.first_runs.longest.max(first.elapsed);
        }
        if !self.bench.state.has_baseline && scope != Scope::Beginning {
            if self.bench.stage.interrupted() {
                return Err(HuntError::Interrupted);
            }
            let summary = || PreviousRun::of(first, &self.bench.stage, 0);
            self.bench.state.first_run.get_or_insert_with(summary);
            if !is_usable(first) {
                self.bench.stage.ends.forget_failures();
                let mut failed = Observation::default();
                failed.run.end = RunEnd::Failed;
                return Ok(Some(failed));
            }
            self.first_runs.has_passed = has_ended;
            let assumed = Baseline::assumed(&self.bench.stage, first);
            self.adopt(assumed, None)?;
        }
        let Some(mut work) = self.bench.work() else {
            return Ok(None);
        };
        let limit = work.leave_reserve();
        let detection = detection.finish(work.stage, passes, &Examined::default());
        drop(limit);
        let taken = detection.and_then(|detection| {
            work.take_detection(detection, scope != Scope::Beginning, &mut self.phase, &mut self.edges)
        });
        let result = taken.map_err(|error| work.note_error(error)).ok();
        self.program.forget();
        if self.bench.state.has_baseline {
            self.limit_runs();
        }
        Ok(result)
    }

    fn first_run(&self, scope: Scope, passes: Passes) -> Result<Detection, RunError> {
        let (bench, mut bounds) = (&self.bench, self.bench.rules.plan.clone());
        if bench.baseline.is_none() {
            bounds = bounds.with_ending(Ending::after(0));
        }
        let plan = Schedule::first().apply(&scope.apply(self.phase.plan(&bounds)));
        let _limit = stopped::leave_reserve(&bench.stage, bench.deadline, bench.state.endless.is_some());
        Detection::first_run(&bench.stage, plan, passes == Passes::ReadsFrom)
    }

    /// Makes the baseline runs.
    pub(super) fn take_baseline(&mut self, is_cheap: bool) -> Result<Observation, HuntError> {
        let (options, budget) = (self.bench.options, self.budget());
        self.bench
            .stage
            .set_limit(options.limit.unwrap_or(self.longest_allowed()));
        let reserve = stopped::reserve(budget.unwrap_or_default());
        self.bench
            .stage
            .set_deadline(self.bench.deadline.and_then(|deadline| deadline.checked_sub(reserve)));
        // They are not counted among the runs to the first failure.
        let (baseline, _) = Ends::defer(|| self.baseline_runs(is_cheap));
        let (baseline, stage) = (baseline?, &self.bench.stage);
        if stage.interrupted() && self.bench.baseline.is_none() {
            return Err(HuntError::Interrupted);
        }
        if let failed @ Note::Failed(_) = Note::of(&baseline.fifo_plan, &baseline.run, || None) {
            stage.ends.note(failed);
        }
        let (stopped, all) = baseline.endless();
        let is_alone = baseline
            .run
            .records
            .ended
            .as_ref()
            .is_some_and(|ended| ended.threads == 1);
        let has_whole_run =
            self.first_runs.has_passed && self.bench.baseline.as_ref().is_some_and(|first| !first.is_bounded());
        let has_candidates = self.bench.baseline.is_some() && !self.phase.candidates.is_empty();
        let result = Observation {
            run: summary::of(&baseline.run),
            ..Observation::default()
        };
        let endless = match () {
            () if stopped > 0 && stage.stopped() && (has_whole_run || has_candidates) => {
                // The budget is over, and the first run stands for the baseline.
                self.bench.state.stopped_runs += 1;
                self.bench.state.is_out_of_time = true;
                return Ok(result);
            }
            () if stopped > 0 && stage.stopped() => Some(HuntError::Spent),
            () if stopped == all || baseline.is_bounded() && is_alone => Some(HuntError::Endless(stage.limit())),
            () => None,
        };
        self.bench.state.has_baseline = true;
        self.first_runs.longest = self.first_runs.longest.max(baseline.elapsed);
        self.bench.state.has_unjudged_runs = true;
        self.adopt(baseline, endless)?;
        self.count_native_failures()?;
        self.limit_runs();
        self.program.forget();
        if let Some(mut work) = self.bench.work() {
            work.run_first_schedule(&self.phase)?;
        }
        Ok(result)
    }

    fn baseline_runs(&self, is_cheap: bool) -> Result<Baseline, RunError> {
        let (stage, options) = (&self.bench.stage, self.bench.options);
        // What an oracle has against a native run, it has against any.
        let assumed = self
            .bench
            .baseline
            .as_ref()
            .filter(|_| self.first_runs.has_passed && options.oracle.is_empty());
        if let Some(assumed) = assumed {
            let sleeps = assumed
                .run
                .records
                .ended
                .as_ref()
                .is_none_or(|ended| ended.virtual_ns >= SHORT_SLEEP_NS);
            let runs_natively = options.plain > 0 || is_cheap && !sleeps && !self.is_in_suite;
            if let Some(baseline) = assumed.confirmed(stage, is_cheap, runs_natively)? {
                return Ok(baseline);
            }
        }
        Baseline::take(stage, fifo_runs(options, is_cheap))
    }

    /// Makes this the baseline, and prepares the stage for further runs the first time.
    fn adopt(&mut self, baseline: Baseline, endless: Option<HuntError>) -> Result<(), HuntError> {
        let (bench, records) = (&mut self.bench, &baseline.run.records);
        if !baseline.fixed_addresses && (records.started.is_some() || bench.state.has_baseline) {
            return Err(endless.unwrap_or(HuntError::RandomAddresses));
        }
        let plan = &mut bench.rules.plan;
        plan.hang_yields = baseline.hang_yields(&detection::plan(Policy::Fifo));
        (plan.poison, plan.extension.ending) = (baseline.poison, baseline.ending());
        bench.store.note_libraries(bench.input, &records.modules)?;
        // A run that was cut does not show all that the program uses.
        let is_whole = bench.state.has_baseline || self.first_runs.has_passed && !baseline.is_bounded();
        if is_whole && !std::mem::replace(&mut self.first_runs.is_prepared, true) {
            bench.stage.leave_network(records);
            known_code::exchange_threads(&mut bench.stage, records);
            bench.stage.serve(records);
        }
        (bench.baseline, bench.state.endless) = (Some(baseline), endless);
        Ok(())
    }

    /// The time after which a run that may not end is stopped.
    fn longest_allowed(&self) -> Duration {
        let share = self
            .budget()
            .map_or(DEFAULT_TIMEOUT, |budget| (budget / BUDGET_DIVISOR).min(DEFAULT_TIMEOUT));
        share.max(self.first_runs.longest * SLOWDOWN)
    }

    fn limit_runs(&self) {
        let patient = (self.first_runs.longest * PATIENCE)
            .max(MIN_LIMIT)
            .min(self.longest_allowed());
        self.bench.stage.set_limit(self.bench.options.limit.unwrap_or(patient));
    }

    /// Makes the native runs that show how often the program fails by itself. The budget does not pay for them.
    fn count_native_failures(&mut self) -> Result<(), RunError> {
        let (started, bench) = (Instant::now(), &mut self.bench);
        let Some(baseline) = bench.baseline.as_ref().filter(|_| bench.state.endless.is_none()) else {
            return Ok(());
        };
        bench.stage.set_deadline(None);
        for _ in (0..bench.options.plain).take_while(|_| !bench.stage.interrupted()) {
            let outcome = Outcome::of(&bench.stage.run_natively()?);
            bench.state.native_failures += u32::from(baseline.is_failure(&outcome));
        }
        self.budget_begun = self.budget_begun.map(|begun| begun + started.elapsed());
        Ok(())
    }
}

/// The baseline runs of a program that may not repeat.
fn fifo_runs(options: &Options, is_cheap: bool) -> usize {
    match options.extent {
        Extent::Detect => 1,
        _ if is_cheap => FIFO_RUNS,
        _ => FIFO_RUNS - 1,
    }
}
