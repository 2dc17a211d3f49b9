//! Makes the first run of a test, with detection on, to learn whether it passes and whether it needs a search for concurrency bugs.
//!
//! A passing test without threads costs this run and one that looks for uses after free. A failure is checked by a run without
//! detection and a native one, so that a test is not blamed for something that only happens under deadheat.

use crate::options::{Hunt, HuntError, Options, PreviousRun};
use crate::predict::detection::Detection;
use crate::program::footprint::{DependencyFootprint, FootprintCalculator};
use crate::search::summary;
use crate::session::collector::FindingCollector;
use crate::session::continuation::SearchResumer;
use crate::session::hunt::{TEST_TIMEOUT, first_detection, is_usable, require_sites, test_timeout};
use crate::suite::discovery::TestCaseExecutionStatus;
use crate::suite::native::reason_for_rejection;
use crate::suite::test_case::SuiteTest;
use deadheat_confirm::harness::{CapturedOutput, Judgement};
use deadheat_confirm::{Baseline, End, Host, Outcome, Run, Stage, StageOptions};
use deadheat_planner::{Cost, Effort, RunCostCounters, Scope, price};
use deadheat_report::RunRecord;
use deadheat_report::test_result::TestStatusReason;
use deadheat_wire::extension::Ending;
use deadheat_wire::record::Module;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The number of lines kept from the end of a failing test's output.
const MAX_OUTPUT_TAIL_LINES: usize = 12;
/// The number of characters kept from each line of a failing test's output.
const MAX_OUTPUT_LINE_CHARS: usize = 200;

/// What happens to a test after its first run.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum NextTestStep {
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
pub(super) struct TestFirstRun {
    pub next: NextTestStep,
    pub threaded: bool,
    /// The run only printed the description of a generated test, whose scenarios (combinations of concurrent calls) use threads.
    pub is_generated: bool,
    /// Whether the run executed any test cases. A test that skips itself or selects no case is still searched if it has started a thread.
    pub executed: TestCaseExecutionStatus,
    /// Why the test failed, if it did.
    pub failure: Option<TestStatusReason>,
    /// The end of the test's output, if it failed or was stopped.
    pub output: String,
    /// The run reached its end, and the test's harness accepts the result.
    pub has_passed: bool,
    pub passes_natively: bool,
    pub elapsed: Duration,
    pub runs: u64,
    counts: RunCostCounters,
    /// The steps that the run passed on a fast path, because they repeat earlier ones. Passed on as [`price::TestFirstRun::fast_path_steps`].
    fast_path_steps: u64,
    /// The number of synchronisation edges between threads (one thread's operation ordered before another's) that the run recorded.
    edge_count: usize,
    /// The instrumented executable and shared libraries that the run loaded.
    pub modules: Vec<Module>,
    /// The paths of all files with code that the run loaded, instrumented or not.
    loaded_files: Vec<PathBuf>,
    /// The detection run itself, for reuse by the test's hunt. None if the hunt must make it again.
    pub detection: Option<Detection>,
    /// The test's entry in the cache of earlier searches. None at the quick effort level, which does not use the cache.
    pub continuation: Option<SearchResumer>,
    /// The combined footprint (what the runs depended on) of the test's runs, if the test needs no hunt.
    pub footprint: Option<DependencyFootprint>,
    pub summary: PreviousRun,
}

/// The resources that all tests of a suite share.
#[derive(Clone, Copy)]
pub(super) struct SuiteResources<'a> {
    pub host: &'a Arc<Host>,
    pub footprints: &'a FootprintCalculator,
    pub collector: &'a FindingCollector,
    /// The time that one run may still take from the suite's total budget, if there is one.
    pub time_left: Option<Duration>,
}

impl TestFirstRun {
    /// Runs a test once. Only the user's limit, the test's own timeout and the total budget stop it. If a finding is proven in the
    /// beginning of a long test, `early` receives that hunt's result and the time of its first proof.
    pub fn execute(
        test: &SuiteTest,
        options: &Options,
        common: SuiteResources<'_>,
        mut continuation: Option<SearchResumer>,
        early: &mut Option<(Hunt, Instant)>,
    ) -> Result<TestFirstRun, HuntError> {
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
        let bound = (options.effort != Effort::Quick || options.enough.is_some()).then_some(Scope::LONG_RUN_STEPS);
        let mut detection = detect(Scope::Whole, bound)?;
        if detection.first.records.reached_bound() {
            // Its threads may not have had their turns yet.
            if !detection.has_flagged_memory() && has_threads(&detection.first) {
                detection = detect(Scope::Beginning, None)?;
            }
            if detection.has_flagged_memory() && detection.first.records.reached_bound() && is_usable(&detection.first)
            {
                *early = super::beginning::prove_early_findings(test, options, common, detection);
            }
            if early.is_some() && common.collector.has_reached_fail_fast() {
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
            continuation.invalidate_if_first_run_differs(
                common.footprints.footprint_of_runs(&stage),
                Some(summary::hash_thread_switches(&run)),
            );
        }
        let is_searched = options.effort != Effort::Quick
            && continuation
                .as_ref()
                .is_none_or(|known| known.cached_clean_result().is_none());
        let has_own_findings = !run.records.misuses.is_empty() || !run.records.freed_uses.is_empty();
        run.records.freed_uses.clear();
        let outcome = Outcome::of(&run);
        let mut first = TestFirstRun {
            next: NextTestStep::Hunt,
            threaded: is_generated || has_threads(&run),
            is_generated,
            executed: TestCaseExecutionStatus::Cases,
            failure: None,
            output: String::new(),
            has_passed: false,
            passes_natively: false,
            elapsed: run.elapsed,
            runs: 0,
            counts: run.records.counts(),
            fast_path_steps: run.records.repeated_steps,
            edge_count: run.records.edge_stacks.iter().map(|of| of.record.len()).sum(),
            modules: run.records.modules.clone(),
            loaded_files: (run.records.modules.iter().map(|module| PathBuf::from(&module.path)))
                .chain(
                    stage
                        .used_functions_files_and_env_vars()
                        .into_iter()
                        .flat_map(|usage| usage.loaded),
                )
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
            (first.next, first.failure) = (NextTestStep::Failed, Some(TestStatusReason::TimedOut(limit)));
            first.output = output_tail(&stdout_and_stderr(&run));
        } else if outcome.inconclusive() {
            first.next = if may_time_out {
                NextTestStep::Hunt
            } else {
                NextTestStep::Stopped(limit)
            };
            first.output = output_tail(&stdout_and_stderr(&run));
            // The test's own timeout is not meant for a run with detection, so the hunt makes that run again.
            first.detection.take_if(|_| may_time_out);
        } else if !run.records.has_stalled() && !run.records.ended_early {
            let output = stdout_and_stderr(&run);
            first.executed = test_case_execution(test, &run, &outcome, &output);
            // Catch2 fails if its command selects nothing.
            let failure = failure_reason(&run, &outcome).filter(|_| first.executed != TestCaseExecutionStatus::Nothing);
            first.has_passed = failure.is_none();
            match failure {
                None if has_one_schedule => first.next = NextTestStep::SingleThreaded,
                None => {}
                Some(reason) => {
                    (first.failure, first.output) = (Some(reason), output_tail(&output));
                    // The hunt reports threads that are stuck, and a native run of them might never end.
                    if is_stuck_alone || !matches!(outcome, Outcome::Deadlock | Outcome::Hang) {
                        first.passes_natively = passes_natively(&stage)?;
                        if has_one_schedule && !first.passes_natively {
                            first.next = NextTestStep::Failed;
                        }
                    }
                }
            }
        }
        if stage.interrupted() {
            return Err(HuntError::Interrupted);
        }
        if is_searched && first.next == NextTestStep::SingleThreaded {
            first.footprint = common.footprints.footprint_of_runs(&stage);
        }
        first.runs = stage.runs();
        Ok(first)
    }

    /// Completes the run record of the test's hunt (`of_runs`) with whether the test started all expected threads and used unchanged
    /// libraries.
    pub fn complete_run_record(&self, test: &SuiteTest, of_runs: RunRecord) -> RunRecord {
        // The executable is a copy if it has changed.
        let is_changed = |file: &PathBuf| {
            *file != test.program.file && test.recorded.as_ref().is_some_and(|real| real.has_file_changed(file))
        };
        RunRecord {
            has_all_threads: test
                .required_threads
                .is_none_or(|wanted| self.summary.threads >= wanted)
                && test.why_single_threaded.is_none(),
            has_same_libraries: !self.loaded_files.iter().any(is_changed),
            ..of_runs
        }
    }

    /// The measurements of this run that determine the test's share of the suite's default budget.
    pub fn stats_for_default_budget(&self) -> price::FirstRunStats {
        price::FirstRunStats {
            counts: self.counts,
            skipped: self.fast_path_steps,
            edges: self.edge_count as u32,
            is_suspicious: self.needs_further_runs(),
            has_changed: self.continuation.as_ref().is_some_and(|known| known.has_changed),
        }
    }

    /// Whether the run failed or showed something else that further runs must examine.
    pub fn needs_further_runs(&self) -> bool {
        let has_sign = |detection: &Detection| detection.has_flagged_memory() || !is_usable(&detection.first);
        self.failure.is_some() || self.detection.as_ref().is_none_or(has_sign)
    }

    /// The cost budget that the test's cached search had, if that search had findings and is still valid. Repeating it counts as part of
    /// their proof.
    pub fn earlier_search_budget(&self) -> Option<Cost> {
        self.continuation.as_ref()?.cached_work_budget()
    }

    /// Whether the test's search needs a share of the suite's default budget.
    pub fn needs_budget_share(&self) -> bool {
        !self.can_reuse_cached_result() && !self.is_generated && self.earlier_search_budget().is_none()
    }

    /// Whether the cached result of an earlier search of the test is still valid, so that no new search is needed.
    pub fn can_reuse_cached_result(&self) -> bool {
        self.next != NextTestStep::Failed
            && self.failure.is_none()
            && self.executed != TestCaseExecutionStatus::Nothing
            && self
                .continuation
                .as_ref()
                .is_some_and(|known| known.cached_clean_result().is_some())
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
fn failure_reason(run: &Run, outcome: &Outcome) -> Option<TestStatusReason> {
    match (outcome, &run.judgement) {
        (Outcome::Check(_), Some(Judgement::Rejected(rejection))) => Some(reason_for_rejection(rejection)),
        _ => outcome.as_harm().map(TestStatusReason::Fails),
    }
}

/// Whether a run executed test cases, skipped them or selected none, according to the test's harness and its framework.
fn test_case_execution(test: &SuiteTest, run: &Run, outcome: &Outcome, output: &str) -> TestCaseExecutionStatus {
    if !matches!((run.end, outcome), (End::Exit(_), Outcome::Exit(_) | Outcome::Check(_))) {
        return TestCaseExecutionStatus::Cases;
    }
    let printed = CapturedOutput {
        stdout: &run.stdout.kept,
        stderr: &run.stderr.kept,
        is_whole: run.stdout.cut + run.stderr.cut == 0,
    };
    let judgement = (run.judgement.clone()).unwrap_or_else(|| test.pass_rules.judge_run(run.end, printed));
    match (
        test.framework
            .map(|framework| framework.determine_if_cases_executed(&test.program, output)),
        judgement,
    ) {
        (Some(TestCaseExecutionStatus::Nothing), _) => TestCaseExecutionStatus::Nothing,
        (Some(TestCaseExecutionStatus::Skipped), Judgement::Passed) | (_, Judgement::Skipped) => {
            TestCaseExecutionStatus::Skipped
        }
        _ => TestCaseExecutionStatus::Cases,
    }
}

fn stdout_and_stderr(run: &Run) -> String {
    format!("{}{}", run.stdout.text(), run.stderr.text())
}

/// The last lines of an output that are not blank, without control characters.
pub(super) fn output_tail(output: &str) -> String {
    let printable = |line: &str| -> String {
        let characters = line.chars().filter(|c| *c == '\t' || !c.is_control());
        characters.take(MAX_OUTPUT_LINE_CHARS).collect()
    };
    let lines = output.lines().rev().filter(|line| !line.trim().is_empty());
    let mut lines: Vec<String> = lines.take(MAX_OUTPUT_TAIL_LINES).map(printable).collect();
    lines.reverse();
    lines.join("\n")
}
