//! The first detection run and the baseline runs, and what they decide about all further runs.

use super::subject::Subject;
use crate::budget::{LARGEST_PART, SLACK, reserve};
use crate::options::PreviousRun;
use crate::options::{Extent, HuntError, Options};
use crate::predict::detection::{self, Detection, Examined, Passes};
use crate::predict::phase_one::PhaseOne;
use deadheat_confirm::baseline::FIFO_RUNS;
use deadheat_confirm::ends::{Ends, Note};
use deadheat_confirm::hang::PATIENCE;
use deadheat_confirm::limits::{RUNAWAY_FACTOR, SLOWDOWN};
use deadheat_confirm::{Account, Baseline, Executor, Outcome, Run, RunError, Stage};
use deadheat_planner::{Cost, Schedule, Scope, price};
use deadheat_wire::extension::Ending;
use deadheat_wire::plan::Policy;
use std::time::{Duration, Instant};

/// The limit of a first run, unless the user gives one.
pub(super) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);
/// The same for a test. Unlike other programs it is meant to end, and a stress test can take minutes with detection.
pub(in crate::session) const TEST_TIMEOUT: Duration = Duration::from_secs(300);

/// The time limit of a test's first runs, if the user has given none. The corpus has mutants that never end, and no long tests.
pub(in crate::session) fn test_timeout() -> Duration {
    match crate::options::ends_at_first_proof() {
        true => Duration::from_secs(15),
        false => TEST_TIMEOUT,
    }
}
/// The lowest limit of later runs. A program that its test command had to kill gets no more.
pub(in crate::session) const MIN_LIMIT: Duration = Duration::from_secs(10);
/// The real seconds that one second of a price may take. A slow and busy machine usually needs one to three.
const SLOWEST_MACHINE: u64 = 6;
/// A native run really sleeps, so it is optional only if the program sleeps less than this.
const SHORT_SLEEP_NS: u64 = 50_000_000;

/// What the baseline of a hunt rests on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Basis {
    /// No run was made.
    #[default]
    Nothing,
    /// It is assumed from the first detection run.
    FirstRun,
    BaselineRuns,
}

/// What the first runs have established.
#[derive(Debug, Default)]
pub(super) struct FirstRuns {
    pub basis: Basis,
    /// The first detection run, unless the baseline runs came before it.
    pub detection: Option<PreviousRun>,
    /// Runs without deadheat that failed.
    pub native_failures: u32,
    /// The budget ended during the baseline runs.
    pub is_out_of_time: bool,
    is_prepared: bool,
    /// The baseline is assumed from a run that passed, or that reached the bound of a probe.
    has_passed: bool,
    /// The longest of the runs that ended.
    longest: Duration,
}

/// A test's first run, as its hunt would make it. It is ended after `max_steps` scheduling points, if that is given.
pub(in crate::session) fn first_detection(
    stage: &Stage,
    has_harness_thread: bool,
    scope: Scope,
    max_steps: Option<u64>,
) -> Result<Detection, RunError> {
    // A stress test that yields looks like a partial deadlock until it ends, and it takes many long runs to correct that mistake.
    let ending = Ending::Expected {
        virtual_ns: 0,
        patience: PATIENCE,
    };
    let mut plan = scope.apply(detection::plan(Policy::Fifo).with_ending(ending));
    let of_scope = plan.extension.second.max_steps;
    plan.extension.second.max_steps = max_steps.unwrap_or(of_scope);
    plan.extension.third.has_harness_thread = has_harness_thread;
    let mut detection = Detection::first_run(stage.executor(), Schedule::first().apply(&plan), true)?;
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

impl Subject<'_> {
    /// The passes of a first run.
    pub(super) fn first_passes(&self) -> Passes {
        match self.options.extent {
            Extent::Detect => Passes::Hybrid,
            _ => Passes::ReadsFrom,
        }
    }

    /// The first detection run, unless a suite has `given` it. None if it fails before the baseline runs were made.
    pub(super) fn first_detection(
        &mut self,
        scope: Scope,
        given: Option<Detection>,
        phase: &PhaseOne,
    ) -> Result<Option<Detection>, HuntError> {
        // Only the user's limit and the total budget stop it.
        let usual = if self.deadlines.is_in_suite {
            test_timeout()
        } else {
            DEFAULT_TIMEOUT
        };
        self.stage.set_limit(self.options.limit.unwrap_or(usual));
        let detection = given.map_or_else(|| self.first_run(self.executor(), scope, phase), Ok)?;
        let first = &detection.first;
        require_sites(&self.stage, first)?;
        self.stage.know_modules(&first.records.modules);
        let has_ended = !Outcome::of(first).inconclusive();
        if has_ended {
            self.first_runs.longest = self.first_runs.longest.max(first.elapsed);
        }
        if !self.has_baseline() {
            if self.interrupted() {
                return Err(HuntError::Interrupted);
            }
            self.first_runs.detection = Some(PreviousRun::of(first, &self.stage, 0));
            if !is_usable(first) {
                self.stage.ends.forget_failures();
                return Ok(None);
            }
            self.first_runs.has_passed = has_ended;
            self.adopt(Baseline::assumed(self.executor(), first), Basis::FirstRun, None)?;
        }
        Ok(Some(detection))
    }

    /// Detection in the beginning of a long run.
    pub(super) fn detect_beginning(&self, account: &Account, phase: &PhaseOne) -> Result<Detection, RunError> {
        let executor = self.executor().charging(account);
        let detection = self.first_run(executor, Scope::Beginning, phase)?;
        let _limit = self.leave_reserve();
        detection.finish(executor, Passes::ReadsFrom, &Examined::default())
    }

    fn first_run(&self, executor: Executor<'_>, scope: Scope, phase: &PhaseOne) -> Result<Detection, RunError> {
        let mut bounds = self.rules.plan.clone();
        if self.first_runs.basis == Basis::Nothing {
            bounds = bounds.with_ending(Ending::after(0));
        }
        let plan = Schedule::first().apply(&scope.apply(phase.plan(&bounds)));
        let _limit = self.leave_reserve();
        Detection::first_run(executor, plan, self.first_passes() == Passes::ReadsFrom)
    }

    /// Makes the baseline runs. If the budget ends meanwhile, a first run that has ended or `has_candidates` stands for them.
    pub(super) fn take_baseline(
        &mut self,
        account: &Account,
        is_cheap: bool,
        has_candidates: bool,
    ) -> Result<(), HuntError> {
        let (stage, is_assumed) = (&self.stage, self.first_runs.basis == Basis::FirstRun);
        stage.set_limit(self.options.limit.unwrap_or(self.longest_allowed()));
        let reserve = reserve(self.budget().unwrap_or_default());
        stage.set_deadline(
            self.deadlines
                .current
                .and_then(|deadline| deadline.checked_sub(reserve)),
        );
        // They are not counted among the runs to the first failure.
        let baseline = Ends::defer(|| self.baseline_runs(self.executor().charging(account), is_cheap)).0?;
        if stage.interrupted() && !is_assumed {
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
        let has_whole_run = self.first_runs.has_passed && !self.baseline.is_bounded();
        let endless = match () {
            () if stopped > 0 && stage.stopped() && is_assumed && (has_whole_run || has_candidates) => {
                self.note_stopped_run();
                self.first_runs.is_out_of_time = true;
                return Ok(());
            }
            () if stopped > 0 && stage.stopped() => Some(HuntError::Spent),
            () if stopped == all || baseline.is_bounded() && is_alone => Some(HuntError::Endless(stage.limit())),
            () => None,
        };
        self.first_runs.longest = self.first_runs.longest.max(baseline.elapsed);
        self.adopt(baseline, Basis::BaselineRuns, endless)?;
        self.count_native_failures()?;
        self.limit_runs();
        Ok(())
    }

    fn baseline_runs(&self, executor: Executor<'_>, is_cheap: bool) -> Result<Baseline, RunError> {
        // What an oracle has against a native run, it has against any.
        if self.first_runs.has_passed && self.options.oracle.is_empty() {
            let ended = self.baseline.run.records.ended.as_ref();
            let sleeps = ended.is_none_or(|ended| ended.virtual_ns >= SHORT_SLEEP_NS);
            let runs_natively = self.options.plain > 0 || is_cheap && !sleeps && !self.deadlines.is_in_suite;
            if let Some(baseline) = self.baseline.confirmed(executor, is_cheap, runs_natively)? {
                return Ok(baseline);
            }
        }
        Baseline::take(executor, fifo_runs(self.options, is_cheap))
    }

    /// Makes this the baseline, and prepares the stage for further runs the first time.
    fn adopt(&mut self, baseline: Baseline, basis: Basis, endless: Option<HuntError>) -> Result<(), HuntError> {
        let records = &baseline.run.records;
        if !baseline.fixed_addresses && (records.started.is_some() || basis == Basis::BaselineRuns) {
            return Err(endless.unwrap_or(HuntError::RandomAddresses));
        }
        let plan = &mut self.rules.plan;
        plan.hang_yields = baseline.hang_yields(&detection::plan(Policy::Fifo));
        (plan.poison, plan.extension.ending) = (baseline.poison, baseline.ending());
        self.store.note_libraries(self.input, &records.modules)?;
        // A run that was cut does not show all that the program uses.
        let is_whole = basis == Basis::BaselineRuns || self.first_runs.has_passed && !baseline.is_bounded();
        if is_whole && !std::mem::replace(&mut self.first_runs.is_prepared, true) {
            self.stage.leave_network(records);
            self.stage.serve(records);
        }
        (self.baseline, self.first_runs.basis, self.endless) = (baseline, basis, endless);
        Ok(())
    }

    /// The time after which a run that may not end is stopped.
    fn longest_allowed(&self) -> Duration {
        let share = self
            .budget()
            .map_or(DEFAULT_TIMEOUT, |budget| (budget / LARGEST_PART).min(DEFAULT_TIMEOUT));
        share.max(self.first_runs.longest * SLOWDOWN)
    }

    /// Sets the time limit of further runs, once the baseline runs are made.
    pub(super) fn limit_runs(&self) {
        let patient = (self.first_runs.longest * RUNAWAY_FACTOR).max(MIN_LIMIT);
        let limit = not_before_share(patient.min(self.longest_allowed()), self.share);
        if self.has_baseline() {
            self.stage.set_limit(self.options.limit.unwrap_or(limit));
        }
    }

    /// A bug can make many runs endless, as one that corrupts a list does. After a finding, only the first of them gets the full limit.
    pub(super) fn expect_endless_runs(&self) {
        let usual = (self.first_runs.longest * RUNAWAY_FACTOR).max(SLACK);
        self.stage.set_limit_after_stop(self.options.limit.unwrap_or(usual));
    }

    /// Makes the native runs that show how often the program fails by itself. The budget does not pay for them.
    fn count_native_failures(&mut self) -> Result<(), RunError> {
        let (started, stage) = (Instant::now(), &self.stage);
        stage.set_deadline(None);
        for _ in (0..self.options.plain).take_while(|_| self.endless.is_none() && !stage.interrupted()) {
            let outcome = Outcome::of(&stage.executor().run_natively()?);
            self.first_runs.native_failures += u32::from(self.baseline.is_failure(&outcome));
        }
        self.deadlines.begun = self.deadlines.begun.map(|begun| begun + started.elapsed());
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

/// The share cuts a run that is too long, which leaves its test checked. The time limit would leave it incomplete, so it must not come first.
fn not_before_share(limit: Duration, share: Option<Cost>) -> Duration {
    let of_share = Duration::from_secs(share.unwrap_or(0).saturating_mul(SLOWEST_MACHINE) / price::SECOND);
    limit.max(of_share.min(TEST_TIMEOUT))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_share_raises_the_time_limit() {
        let seconds = |share| not_before_share(MIN_LIMIT, share).as_secs();
        let shares = [None, Some(price::PER_TEST), Some(price::SUITE_POOL), Some(Cost::MAX)];
        assert_eq!(shares.map(seconds), [10, 10, 30, 300]);
    }
}
