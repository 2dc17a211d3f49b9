//! Makes the first run of a test, with detection on, to learn whether it passes and whether it needs a search for concurrency bugs.
//!
//! A passing test without threads costs this run and one that looks for uses after free. A failure is checked by a run without
//! detection and a native one, so that a test is not blamed for something that only happens under deadheat.

use crate::options::{Hunt, HuntError, Options, PreviousRun};
use crate::predict::detection::Detection;
use crate::program::footprint::{Footprint, Footprints};
use crate::search::summary;
use crate::session::collector::Collector;
use crate::session::continuation::Continuation;
use crate::session::hunt::{TEST_TIMEOUT, first_detection, is_usable, require_sites, test_timeout};
use crate::suite::discovery::Executed;
use crate::suite::native::reason_of;
use crate::suite::test_case::Test;
use deadheat_confirm::harness::{Judgement, Printed};
use deadheat_confirm::{Baseline, End, Host, Outcome, Run, Stage, StageOptions};
use deadheat_planner::{Cost, Counts, Effort, Scope, price};
use deadheat_report::RunRecord;
use deadheat_report::test_result::Reason;
use deadheat_wire::extension::Ending;
use deadheat_wire::record::Module;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The number of lines kept from the end of a failing test's output.
const OUTPUT_LINES: usize = 12;
/// The number of characters kept from each line of a failing test's output.
const OUTPUT_COLUMNS: usize = 200;

/// What happens to a test after its first run.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Next {
    /// The test needs a hunt, that is, a search for concurrency bugs.
    Hunt,
    /// The test did not fail and had only one thread, so it needs no search.
    SingleThreaded,
    /// The test fails, and no schedule can change that.
    Failed,
    /// The run was stopped at this time limit.
    Stopped(Duration),
}

#[derive(Clone, Debug)]
pub(super) struct FirstRun {
    pub next: Next,
    pub threaded: bool,
    /// The run described a generated test, whose scenarios have threads.
    pub is_generated: bool,
    /// Whether the run executed any test cases. A test that skips itself or selects no case is still searched if it has started a thread.
    pub executed: Executed,
    /// Why the test failed, if it did.
    pub failure: Option<Reason>,
    /// The end of the test's output, if it failed or was stopped.
    pub output: String,
    /// The run reached its end, and the test's harness accepts the result.
    pub has_passed: bool,
    pub passes_natively: bool,
    pub elapsed: Duration,
    pub runs: u64,
    counts: Counts,
    /// The steps that the run passed on a fast path, because they repeat earlier ones. Passed on as [`price::FirstRun::skipped`].
    skipped: u64,
    /// The number of edges between threads that the run recorded.
    edges: usize,
    /// The instrumented files that the run loaded.
    pub modules: Vec<Module>,
    /// The paths of all files with code that the run loaded, instrumented or not.
    loaded: Vec<PathBuf>,
    /// The detection run itself, for reuse by the test's hunt. None if the hunt must make it again.
    pub detection: Option<Detection>,
    /// The test's entry in the cache; none at the quick effort.
    pub continuation: Option<Continuation>,
    /// The combined footprint (what the runs depended on) of the test's runs, if the test needs no hunt.
    pub footprint: Option<Footprint>,
    pub summary: PreviousRun,
}

/// The resources that all tests of a suite share.
#[derive(Clone, Copy)]
pub(super) struct Common<'a> {
    pub host: &'a Arc<Host>,
    pub footprints: &'a Footprints,
    pub collector: &'a Collector,
    /// The time that one run may still take from the suite's total budget, if there is one.
    pub time_left: Option<Duration>,
}

impl FirstRun {
    /// Runs a test once. Only the user's limit, the test's own timeout and the total budget stop it. `early` gets the hunt of
    /// a long test's beginning and the time of its first proof, if it has one.
    pub fn of(
        test: &Test,
        options: &Options,
        common: Common<'_>,
        mut continuation: Option<Continuation>,
        early: &mut Option<(Hunt, Instant)>,
    ) -> Result<FirstRun, HuntError> {
        let timeout = test.timeout.filter(|_| options.limit.is_none());
        let limits = [
            Some(options.limit.unwrap_or_else(test_timeout)),
            timeout,
            common.time_left,
        ];
        let limit = limits.into_iter().flatten().min().unwrap_or(TEST_TIMEOUT);
        let stage_options = StageOptions {
            limit,
            host: Some(common.host.clone()),
            ..options.stage(limit)
        };
        let stage = Stage::new(test.program.clone(), stage_options)?;
        // The races in the beginning of a long test are proven before it runs to its end.
        let detect = |scope, max_steps| first_detection(&stage, test.has_harness_thread, scope, max_steps);
        let has_threads = |run: &Run| run.records.started_threads() > usize::from(test.has_harness_thread);
        // The quick effort saves that run, unless the first finding ends its work.
        let bound = (options.effort != Effort::Quick || options.enough.is_some()).then_some(Scope::LONG_STEPS);
        let mut detection = detect(Scope::Whole, bound)?;
        if detection.first.records.reached_bound() {
            // Its threads may not have had their turns yet.
            if !detection.has_flags() && has_threads(&detection.first) {
                detection = detect(Scope::Beginning, None)?;
            }
            if detection.has_flags() && detection.first.records.reached_bound() && is_usable(&detection.first) {
                *early = super::beginning::prove(test, options, common, detection);
            }
            if early.is_some() && common.collector.has_enough() {
                return Err(HuntError::Interrupted);
            }
            detection = detect(Scope::Whole, None)?;
        }
        require_sites(&stage, &detection.first)?;
        let mut run = detection.first.clone();
        // The child of a death test dies on purpose.
        stage.ordinary_ends.learn(&mut run);
        if !is_usable(&run) {
            run = stage.executor().run(&Baseline::plan().with_ending(Ending::after(0)))?;
            stage.ordinary_ends.learn(&mut run);
        }
        let is_generated = !run.records.generated.messages.is_empty();
        // The footprint of this run lacks the code that scenarios execute.
        continuation.take_if(|_| is_generated);
        if let Some(continuation) = &mut continuation {
            continuation.check_first_run(common.footprints.of(&stage), Some(summary::shape(&run)));
        }
        let is_searched =
            options.effort != Effort::Quick && continuation.as_ref().is_none_or(|known| known.clean().is_none());
        let has_own_findings = !run.records.misuses.is_empty() || !run.records.freed_uses.is_empty();
        run.records.freed_uses.clear();
        let outcome = Outcome::of(&run);
        let mut first = FirstRun {
            next: Next::Hunt,
            threaded: is_generated || has_threads(&run),
            is_generated,
            executed: Executed::Cases,
            failure: None,
            output: String::new(),
            has_passed: false,
            passes_natively: false,
            elapsed: run.elapsed,
            runs: 0,
            counts: run.records.counts(),
            skipped: run.records.repeated_steps,
            edges: run.records.edge_stacks.iter().map(|of| of.record.len()).sum(),
            modules: run.records.modules.clone(),
            loaded: (run.records.modules.iter().map(|module| PathBuf::from(&module.path)))
                .chain(stage.usage().into_iter().flat_map(|usage| usage.loaded))
                .collect(),
            detection: Some(detection),
            continuation,
            footprint: None,
            summary: PreviousRun::of(&run, &stage, test.has_harness_thread.into()),
        };
        // Sleeps take no time under the scheduler, so a test may exceed its timeout only natively.
        let slept = Duration::from_nanos(run.records.ended.as_ref().map_or(0, |ended| ended.virtual_ns));
        let is_stuck_alone = outcome == Outcome::Hang && !first.threaded;
        let may_time_out = timeout == Some(limit) && (outcome.inconclusive() || slept > limit || is_stuck_alone);
        let saw_every_thread = run.records.ended.as_ref().is_some_and(|e| options.follow || !e.others);
        let is_alone = !first.threaded && saw_every_thread && run.records.uncontrolled.is_empty();
        let has_one_schedule =
            is_alone && !has_own_findings && (outcome.inconclusive() || !is_searched || !may_use_freed_blocks(&stage)?);

        if may_time_out && Outcome::of(&stage.executor().run_natively()?).inconclusive() {
            (first.next, first.failure) = (Next::Failed, Some(Reason::TimedOut(limit)));
            first.output = tail(&output_of(&run));
        } else if outcome.inconclusive() {
            first.next = if may_time_out { Next::Hunt } else { Next::Stopped(limit) };
            first.output = tail(&output_of(&run));
            // The test's own timeout is not meant for a run with detection, so the hunt makes that run again.
            first.detection.take_if(|_| may_time_out);
        } else if !run.records.has_stalled() && !run.records.ended_early {
            let output = output_of(&run);
            first.executed = executed(test, &run, &outcome, &output);
            // Catch2 fails if its command selects nothing.
            let failure = failure(&run, &outcome).filter(|_| first.executed != Executed::Nothing);
            first.has_passed = failure.is_none();
            match failure {
                None if has_one_schedule => first.next = Next::SingleThreaded,
                None => {}
                Some(reason) => {
                    (first.failure, first.output) = (Some(reason), tail(&output));
                    // The hunt reports threads that are stuck, and a native run of them might never end.
                    if is_stuck_alone || !matches!(outcome, Outcome::Deadlock | Outcome::Hang) {
                        first.passes_natively = passes_natively(&stage)?;
                        if has_one_schedule && !first.passes_natively {
                            first.next = Next::Failed;
                        }
                    }
                }
            }
        }
        if stage.interrupted() {
            return Err(HuntError::Interrupted);
        }
        if is_searched && first.next == Next::SingleThreaded {
            first.footprint = common.footprints.of(&stage);
        }
        first.runs = stage.runs();
        Ok(first)
    }

    /// Completes the run record of the test's hunt (`of_runs`) with whether the test started all expected threads and used unchanged
    /// libraries.
    pub fn complete(&self, test: &Test, of_runs: RunRecord) -> RunRecord {
        // The executable is a copy if it has changed.
        let is_changed = |file: &PathBuf| {
            *file != test.program.file && test.recorded.as_ref().is_some_and(|real| real.has_changed(file))
        };
        RunRecord {
            has_all_threads: test.threads.is_none_or(|wanted| self.summary.threads >= wanted)
                && test.one_thread.is_none(),
            has_same_libraries: !self.loaded.iter().any(is_changed),
            ..of_runs
        }
    }

    /// The measurements of this run that determine the test's share of the suite's default budget.
    pub fn for_price(&self) -> price::FirstRun {
        price::FirstRun {
            counts: self.counts,
            skipped: self.skipped,
            edges: self.edges as u32,
            is_suspicious: self.is_suspicious(),
            has_changed: self.continuation.as_ref().is_some_and(|known| known.has_changed),
        }
    }

    /// Whether the run failed or showed something else that further runs must examine.
    pub fn is_suspicious(&self) -> bool {
        let has_sign = |detection: &Detection| detection.has_flags() || !is_usable(&detection.first);
        self.failure.is_some() || self.detection.as_ref().is_none_or(has_sign)
    }

    /// The budget share of an earlier search that had findings and is still valid. Repeating that search counts as part of their proof.
    pub fn earlier_share(&self) -> Option<Cost> {
        self.continuation.as_ref()?.share()
    }

    /// Whether the test's search needs a share of the suite's default budget.
    pub fn needs_share(&self) -> bool {
        !self.is_reused() && !self.is_generated && self.earlier_share().is_none()
    }

    /// Whether the cached result of an earlier search of the test is still valid, so that no new search is needed.
    pub fn is_reused(&self) -> bool {
        self.next != Next::Failed
            && self.failure.is_none()
            && self.executed != Executed::Nothing
            && self.continuation.as_ref().is_some_and(|known| known.clean().is_some())
    }
}

/// Makes a run with every access checked, and returns whether it accessed freed memory or was stopped before that was known.
fn may_use_freed_blocks(stage: &Stage) -> Result<bool, HuntError> {
    let run = stage
        .executor()
        .list_freed_accesses(&Baseline::plan().with_ending(Ending::after(0)))?;
    Ok(!run.records.freed_uses.is_empty() || Outcome::of(&run).inconclusive())
}

fn passes_natively(stage: &Stage) -> Result<bool, HuntError> {
    let run = stage.executor().run_natively()?;
    Ok(Outcome::of(&run) == Outcome::Exit(0) && run.judgement != Some(Judgement::Skipped))
}

/// Why a run fails, if it does.
fn failure(run: &Run, outcome: &Outcome) -> Option<Reason> {
    match (outcome, &run.judgement) {
        (Outcome::Check(_), Some(Judgement::Rejected(rejection))) => Some(reason_of(rejection)),
        _ => outcome.as_harm().map(Reason::Fails),
    }
}

/// Whether a run executed test cases, skipped them or selected none, according to the test's harness and its framework.
fn executed(test: &Test, run: &Run, outcome: &Outcome, output: &str) -> Executed {
    if !matches!((run.end, outcome), (End::Exit(_), Outcome::Exit(_) | Outcome::Check(_))) {
        return Executed::Cases;
    }
    let printed = Printed {
        stdout: &run.stdout.kept,
        stderr: &run.stderr.kept,
        is_whole: run.stdout.cut + run.stderr.cut == 0,
    };
    let judgement = (run.judgement.clone()).unwrap_or_else(|| test.expected.judge(run.end, printed));
    match (
        test.framework
            .map(|framework| framework.executed(&test.program, output)),
        judgement,
    ) {
        (Some(Executed::Nothing), _) => Executed::Nothing,
        (Some(Executed::Skipped), Judgement::Passed) | (_, Judgement::Skipped) => Executed::Skipped,
        _ => Executed::Cases,
    }
}

fn output_of(run: &Run) -> String {
    format!("{}{}", run.stdout.text(), run.stderr.text())
}

/// The last lines of an output that are not blank, without control characters.
pub(super) fn tail(output: &str) -> String {
    let printable = |line: &str| -> String {
        let characters = line.chars().filter(|c| *c == '\t' || !c.is_control());
        characters.take(OUTPUT_COLUMNS).collect()
    };
    let lines = output.lines().rev().filter(|line| !line.trim().is_empty());
    let mut lines: Vec<String> = lines.take(OUTPUT_LINES).map(printable).collect();
    lines.reverse();
    lines.join("\n")
}
