//! Takes one test of a suite from its first run to its final result.

use super::first_run::{NextTestStep, SuiteResources, TestFirstRun};
use crate::options::{Hunt, HuntError, Options, ends_at_first_proof};
use crate::search::cache::CleanSearchResult;
use crate::session::cache_write_error_notice;
use crate::session::collector::FindingCollector;
use crate::session::continuation::SearchResumer;
use crate::session::generated;
use crate::session::hunt::{Given, InSuite, Searched, reported};
use crate::suite::discovery::TestCaseExecutionStatus;
use crate::suite::test_case::SuiteTest;
use deadheat_model::{FindingKind, Verdict};
use deadheat_planner::{Cost, Effort};
use deadheat_report::notice::DefaultScheduleNotice;
use deadheat_report::test_result::{Reused, TestResult, TestStatus, TestStatusReason};
use deadheat_report::{Notice, Remaining, RunRecord, cause};
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

/// The run record of a single-threaded program: its only schedule has run to the end and passed.
pub(super) const SINGLE_THREADED_RUN_RECORD: RunRecord = RunRecord {
    has_ended: true,
    has_passed: true,
    has_all_threads: true,
    has_same_libraries: true,
    has_checked_output: true,
    has_spent_default_budget: false,
};

/// The state and the results of one test of a suite so far.
#[derive(Debug)]
pub(super) struct TestState {
    pub result: TestResult,
    /// The test's first run, kept while the test waits for its hunt.
    pub first_run: Option<TestFirstRun>,
    /// The test's first run has ended, and no hunt has counted it among the checked schedules.
    pub has_only_first_run: bool,
    /// The estimated cost of the test's first run with detection. `spent` is the cost of its further runs, not counting proofs.
    pub first_cost: Cost,
    pub spent: Cost,
    /// The result of the test's hunt, with the notices that concern the whole suite.
    pub hunt: Option<Hunt>,
    /// The test should have been run with race detection, but an error or its budget prevented that.
    pub lacks_detection: bool,
    /// The test passes only without isolation, on the real file system and network.
    pub needs_real_system: bool,
    /// The instrumented executable and shared libraries that the test's first run loaded.
    pub modules: Vec<deadheat_wire::record::Module>,
    /// The test's concurrency coverage, if that was measured.
    pub concurrency: Option<deadheat_report::concurrency::ConcurrencyCoverage>,
}

impl TestState {
    /// Creates the state of a test that has not started.
    pub fn new(test: &SuiteTest) -> TestState {
        let words = [test.program.file.as_os_str()].into_iter();
        let words = words.chain(test.program.args.iter().map(|argument| &**argument));
        let mut examination = TestState {
            result: TestResult {
                name: test.name.clone(),
                group: test.group.clone(),
                command: words.map(|word| word.to_string_lossy().into_owned()).collect(),
                labels: test.labels.clone(),
                ..TestResult::default()
            },
            first_run: None,
            has_only_first_run: false,
            first_cost: 0,
            spent: 0,
            hunt: None,
            lacks_detection: false,
            needs_real_system: false,
            modules: Vec::new(),
            concurrency: None,
        };
        examination.mark_not_searched(TestStatusReason::NotStarted);
        examination
    }

    /// The fingerprints of the test's findings whose verdict is at least `verdict`.
    pub fn finding_fingerprints(&self, verdict: Verdict) -> impl Iterator<Item = String> {
        let findings = self.hunt.iter().flat_map(|hunt| &hunt.report.findings);
        let proven = findings.filter(move |finding| finding.verdict >= verdict);
        proven.flat_map(|finding| finding.known_as())
    }

    /// Records why the test is not searched for bugs, and sets its status to skipped or incomplete accordingly.
    pub fn mark_not_searched(&mut self, reason: TestStatusReason) {
        let (status, remaining) = match reason {
            TestStatusReason::Disabled
            | TestStatusReason::SkipsItself
            | TestStatusReason::Configured
            | TestStatusReason::Fixture
            | TestStatusReason::OtherShards => (TestStatus::Skipped, None),
            TestStatusReason::NotBuilt
            | TestStatusReason::NotInstrumented(_)
            | TestStatusReason::PassingScript
            | TestStatusReason::UninstrumentedThreads => (
                TestStatus::Incomplete,
                Some(Remaining::UninstrumentedTests { count: 1 }),
            ),
            TestStatusReason::SetupFailed(_) => (TestStatus::Incomplete, Some(Remaining::FailingTests { count: 1 })),
            TestStatusReason::NotRepeatable(_) => {
                (TestStatus::Incomplete, Some(Remaining::UnrepeatableTests { count: 1 }))
            }
            TestStatusReason::DetectionOnly | TestStatusReason::OnlyBeginning => {
                (TestStatus::Incomplete, Some(Remaining::NotQuiet { quiet: 0 }))
            }
            TestStatusReason::Text(_) => (TestStatus::Incomplete, Some(Remaining::Error)),
            _ => (TestStatus::Incomplete, Some(Remaining::InputsNotHunted { count: 1 })),
        };
        self.lacks_detection = matches!(remaining, Some(Remaining::Error | Remaining::InputsNotHunted { .. }));
        let result = &mut self.result;
        result.unchecked = remaining.is_some()
            && !matches!(
                reason,
                TestStatusReason::PassingScript | TestStatusReason::DetectionOnly
            );
        (result.status, result.reason, result.remaining) = (status, Some(reason), Vec::from_iter(remaining));
    }

    /// Records that the test fails for a reason that is not attributed to a schedule. Its findings are kept.
    pub fn mark_failed(&mut self, reason: TestStatusReason, output: String) {
        let result = &mut self.result;
        if self.hunt.is_none() {
            result.remaining.clear();
        }
        if result.status != TestStatus::Findings {
            result.status = TestStatus::FailedByItself;
        }
        result
            .remaining
            .retain(|left| !matches!(left, Remaining::FailingTests { .. } | Remaining::NoPassingRun));
        result.remaining.push(Remaining::FailingTests { count: 1 });
        (result.reason, result.output, self.lacks_detection) = (Some(reason), output, false);
    }

    pub fn mark_hunt_error(&mut self, error: &HuntError, first: Option<&TestFirstRun>) {
        self.mark_not_searched(match error {
            HuntError::Interrupted => TestStatusReason::NotStarted,
            HuntError::Program(deadheat_confirm::ProgramError::NoSites(file)) => {
                TestStatusReason::NotInstrumented(file.file_name().unwrap_or_default().to_string_lossy().into_owned())
            }
            HuntError::Endless(limit) => TestStatusReason::Stopped(*limit),
            HuntError::Spent => TestStatusReason::TooSlow(first.map(|first| first.elapsed).unwrap_or_default()),
            error => TestStatusReason::Text(error.to_string()),
        });
    }

    /// Makes the test's first run. Afterwards, the field `first_run` is set if the test needs a hunt.
    pub fn begin_with_first_run(
        &mut self,
        test: &SuiteTest,
        options: &Options,
        common: SuiteResources<'_>,
        continuation: Option<SearchResumer>,
    ) {
        let begun = Instant::now();
        match self.make_first_run(test, options, common, continuation) {
            Err(HuntError::Interrupted) if self.hunt.is_some() => {
                self.result.threaded = true;
                self.mark_not_searched(TestStatusReason::OnlyBeginning);
            }
            Err(error) => self.mark_hunt_error(&error, None),
            Ok(mut first) => {
                self.modules.clone_from(&first.modules);
                self.result.threaded = first.threaded;
                self.first_cost = first.stats_for_default_budget().cost();
                match (&first.next, &first.failure) {
                    (NextTestStep::Hunt, _) => {
                        self.mark_not_searched(TestStatusReason::DetectionOnly);
                        self.has_only_first_run = true;
                        self.result.unchecked = !first.has_passed;
                    }
                    (NextTestStep::Stopped(limit), _) => {
                        self.mark_not_searched(TestStatusReason::Stopped(*limit));
                        self.result.output.clone_from(&first.output);
                    }
                    (_, Some(reason)) => self.mark_failed(reason.clone(), first.output.clone()),
                    (_, None) => self.conclude_single_threaded(&mut first, test, options, common),
                }
                // A run that was stopped may still have shown a bug. If not, further runs would only wait as long again.
                let has_shown_something = first.detection.as_ref().is_some_and(|detection| {
                    detection.was_first_run_stopped()
                        && (detection.has_flagged_memory() || !detection.first.records.misuses.is_empty())
                });
                self.first_run = (first.next == NextTestStep::Hunt || has_shown_something).then_some(first);
            }
        }
        if let Some(early) = &self.hunt {
            self.result
                .set_findings(new_finding_ids(early, options, Verdict::Real..=Verdict::Harmful));
        }
        self.result.seconds += begun.elapsed().as_secs_f64();
    }

    /// Records when the test's first finding was proven, unless that is already recorded. `elapsed` is the time spent in the current step.
    fn record_first_finding_time(&mut self, elapsed: Duration, schedules: u32) {
        let result = &mut self.result;
        (result.first_finding_seconds).get_or_insert(result.seconds + elapsed.as_secs_f64());
        result.first_finding_schedules.get_or_insert(schedules);
    }

    fn conclude_single_threaded(
        &mut self,
        first: &mut TestFirstRun,
        test: &SuiteTest,
        options: &Options,
        common: SuiteResources<'_>,
    ) {
        self.set_final_status(first.complete_run_record(test, SINGLE_THREADED_RUN_RECORD), Vec::new());
        self.adjust_for_unexecuted_cases(test, first.executed);
        if first.can_reuse_cached_result() {
            self.result.reused = Some(Reused::Result);
        } else if let Some(continuation) = &first.continuation {
            let mut searched = Searched {
                footprint: first.footprint.take(),
                ..Searched::default()
            };
            // It has had a second run, which looks for uses of freed blocks.
            self.spent = self.first_cost;
            let clean = CleanSearchResult {
                effort: options.effort,
                ..CleanSearchResult::default()
            };
            let saved = continuation.save_search_state(&mut searched, Some(clean), &test.program, common.footprints);
            self.result.notices.extend(cache_write_error_notice(options, saved));
        }
    }

    fn make_first_run(
        &mut self,
        test: &SuiteTest,
        options: &Options,
        common: SuiteResources<'_>,
        continuation: Option<SearchResumer>,
    ) -> Result<TestFirstRun, HuntError> {
        let (begun, mut early) = (Instant::now(), None);
        let first = TestFirstRun::execute(test, options, common, continuation, &mut early);
        if let Some((hunt, proven)) = early {
            self.record_first_finding_time(proven - begun, 1);
            self.result.runs += hunt.report.stats.runs;
            self.hunt = Some(hunt);
        }
        let first = first?;
        self.result.runs += first.runs;
        if first.failure.is_none() || first.passes_natively || test.relations.requires.is_empty() || !options.isolate {
            return Ok(first);
        }
        // A fixture may be a server, which a run in its own network namespace cannot reach.
        let unisolated = Options {
            isolate: false,
            ..options.clone()
        };
        let again = TestFirstRun::execute(test, &unisolated, common, None, &mut None)?;
        self.result.runs += again.runs;
        self.needs_real_system = again.failure.is_none();
        Ok(if self.needs_real_system { again } else { first })
    }

    /// Sets the test's final status from the `record` of its runs and the `remaining` work.
    pub fn set_final_status(&mut self, record: RunRecord, remaining: Vec<Remaining>) {
        self.result.set_status_from_runs(record, remaining);
        (self.result.reason, self.lacks_detection) = (None, false);
        self.result.output.clear();
    }

    /// Corrects the result of a test that did not run its test cases to their end.
    fn adjust_for_unexecuted_cases(&mut self, test: &SuiteTest, executed: TestCaseExecutionStatus) {
        let result = &mut self.result;
        let lacks_threads = |left: &Remaining| matches!(left, Remaining::TooFewThreads { .. });
        if result.remaining.iter().any(lacks_threads) {
            let why = test
                .why_single_threaded
                .as_deref()
                .unwrap_or("its body did not run in them");
            result.reason = Some(TestStatusReason::OneThread(why.into()));
        }
        let has_passed_alone = !result.threaded && result.remaining.iter().all(lacks_threads);
        match executed {
            TestCaseExecutionStatus::Cases => {}
            TestCaseExecutionStatus::Skipped if has_passed_alone && result.status != TestStatus::Findings => {
                self.mark_not_searched(TestStatusReason::SkipsItself)
            }
            TestCaseExecutionStatus::Skipped => drop(result.reason.get_or_insert(TestStatusReason::SkipsInPart)),
            TestCaseExecutionStatus::Nothing => {
                (result.reason, result.unchecked) = (Some(TestStatusReason::NoTestCase), false);
                result.remaining.retain(|left| *left != Remaining::NoPassingRun);
                result.mark_incomplete(Remaining::TestsNotExecuted { count: 1 });
            }
        }
    }

    /// Runs the hunt for this test. If the cached result of an earlier search is still valid, it only proves what the first run has shown.
    pub fn run_hunt(
        &mut self,
        test: &SuiteTest,
        options: &Options,
        common: SuiteResources<'_>,
        mut suite: InSuite<'_>,
    ) {
        let Some(mut first) = self.first_run.take() else { return };
        let begun = Instant::now();
        let own = Options {
            effort: if first.can_reuse_cached_result() {
                Effort::Quick
            } else {
                options.effort
            },
            requires_exhaustive: options.requires_exhaustive && first.threaded && !first.can_reuse_cached_result(),
            previous_run: Some(first.summary.clone()),
            isolate: options.isolate && !self.needs_real_system,
            enough: options.enough.or(ends_at_first_proof().then_some(Verdict::Real)),
            ..options.clone()
        };
        suite.first = first.detection.take();
        let journal = first
            .continuation
            .as_mut()
            .map(SearchResumer::take_journal)
            .unwrap_or_default();
        let given = Given {
            journal,
            footprints: common.footprints,
            suite: Some(suite),
        };
        let result =
            generated::hunt_program_and_scenarios(test.program.clone(), &own, &FindingCollector::new(&own), given);
        if let Some((proven, schedules)) = result.as_ref().ok().and_then(|(_, searched)| searched.first_finding) {
            self.record_first_finding_time(proven - begun, schedules);
        }
        self.result.seconds += begun.elapsed().as_secs_f64();
        self.result.runs += result.as_ref().map_or(0, |(hunt, _)| hunt.report.stats.runs);
        match result {
            // The result of a test that was stopped says more than a hunt without findings.
            Ok((hunt, _)) if first.next != NextTestStep::Hunt && hunt.report.findings.is_empty() => {}
            Err(_) if first.next != NextTestStep::Hunt => {}
            Ok((hunt, searched)) => {
                self.apply_hunt_result(hunt, test, &first, &own);
                self.update_cache(test, &first, searched, options, common);
                if let Some(stats) = self.hunt.as_ref().map(|hunt| &hunt.report.stats) {
                    self.result.search = Some(stats.search.clone());
                    (self.result.schedules, self.result.candidates) = (stats.schedules, stats.candidates);
                }
            }
            Err(HuntError::Interrupted) => {}
            Err(error) => match first.failure.take().filter(|_| !first.passes_natively) {
                Some(reason) => {
                    self.mark_failed(reason, first.output);
                    // It may fail because of a race, for which no run has looked.
                    self.lacks_detection = matches!(error, HuntError::Spent);
                    let unsearched = self.lacks_detection.then_some(Remaining::InputsNotHunted { count: 1 });
                    self.result.remaining.extend(unsearched);
                }
                None => self.mark_hunt_error(&error, Some(&first)),
            },
        }
    }

    /// Completes the test's result from the cache if an earlier search was reused, and otherwise saves this hunt's search in the cache.
    fn update_cache(
        &mut self,
        test: &SuiteTest,
        first: &TestFirstRun,
        mut searched: Searched,
        options: &Options,
        common: SuiteResources<'_>,
    ) {
        self.spent = first.earlier_search_budget().map_or(searched.spent, |_| 0);
        let (Some(hunt), Some(continuation)) = (&mut self.hunt, &first.continuation) else {
            return;
        };
        let has_findings = hunt
            .report
            .findings
            .iter()
            .any(|finding| finding.verdict > Verdict::Suspected);
        let is_clean = !has_findings && self.result.status.has_passed();
        let stats = &mut hunt.report.stats;
        let saved = match continuation
            .cached_clean_result()
            .filter(|_| first.can_reuse_cached_result())
        {
            Some(_) if has_findings => continuation.remove_cache_entry(),
            Some(clean) => {
                (stats.search, stats.disabled) = (clean.search.clone(), clean.disabled.clone());
                (stats.candidates, stats.settled) = clean.candidates.max((stats.candidates, stats.settled));
                if let Some(record) = stats.record.filter(|_| is_clean && !clean.remaining.is_empty()) {
                    let record = RunRecord {
                        has_spent_default_budget: true,
                        ..first.complete_run_record(test, record)
                    };
                    stats.decide_completeness(record, clean.remaining.clone());
                    self.result.set_status_from_runs(record, clean.remaining.clone());
                }
                self.result.set_executions(clean.executions);
                (stats.search.schedules_reused, stats.effort) = (0, Some(reported(options.effort)));
                stats
                    .commands
                    .iter_mut()
                    .for_each(|(_, is_complete)| *is_complete = stats.complete.get());
                self.result.reused = Some(Reused::Result);
                Ok(())
            }
            None => {
                self.result.reused = (stats.search.schedules_reused > 0).then_some(Reused::Progress);
                // What a suppression has matched must be counted again in each run.
                let clean = (is_clean && stats.suppressed == 0).then(|| CleanSearchResult {
                    search: stats.search.clone(),
                    candidates: (stats.candidates, stats.settled),
                    executions: self.result.executions,
                    disabled: stats.disabled.clone(),
                    effort: options.effort,
                    remaining: self.result.remaining.clone(),
                });
                continuation.save_search_state(&mut searched, clean, &test.program, common.footprints)
            }
        };
        hunt.report.notices.extend(cache_write_error_notice(options, saved));
    }

    fn apply_hunt_result(&mut self, mut hunt: Hunt, test: &SuiteTest, first: &TestFirstRun, options: &Options) {
        self.has_only_first_run = false;
        drop_unconditional_crash(&mut hunt);
        self.result.timing = new_finding_ids(&hunt, options, Verdict::Timing..=Verdict::Timing);
        let ids = new_finding_ids(&hunt, options, Verdict::Real..=Verdict::Harmful);
        let report = &mut hunt.report;
        let mut shown = report.findings.iter().filter(|f| f.verdict >= Verdict::Timing);
        let is_explained = shown.any(|finding| finding.harm.is_some());
        let has_findings = report.findings.iter().any(|f| f.verdict >= Verdict::Real);
        let (remaining, executions) = (report.stats.remaining.clone(), report.stats.executions);
        match report.stats.record {
            Some(record) => self.set_final_status(first.complete_run_record(test, record), remaining),
            None => self.mark_not_searched(TestStatusReason::DetectionOnly),
        }
        if has_findings {
            self.result.status = TestStatus::Findings;
        }
        if self.result.remaining.contains(&Remaining::NoPassingRun) || report.stats.record.is_none() {
            self.result.unchecked = !first.has_passed;
        }
        self.result.scenarios = report.stats.scenarios;
        self.adjust_for_unexecuted_cases(test, first.executed);
        let is_own = |notice: &mut Notice| {
            matches!(
                notice,
                Notice::Baseline(_) | Notice::Generated(_) | Notice::Run(_) | Notice::MinimisationCut
            )
        };
        self.result.notices = report
            .notices
            .extract_if(.., is_own)
            .filter(does_notice_add_to_test_status)
            .collect();
        self.result
            .notices
            .extend(self.needs_real_system.then_some(Notice::RunsUnisolated));
        let trouble = hunt.trouble.take().filter(|_| !hunt.interrupted);
        self.hunt = Some(hunt);
        match first.failure.clone().filter(|_| !is_explained) {
            Some(_) if first.passes_natively => {
                self.mark_failed(TestStatusReason::FailsUnderControl, first.output.clone());
                if !has_findings {
                    self.result.status = TestStatus::Incomplete;
                }
            }
            Some(reason) => self.mark_failed(reason, first.output.clone()),
            None => {}
        }
        if let Some(trouble) = trouble {
            (self.result.reason, self.lacks_detection) = (Some(TestStatusReason::Text(trouble.to_string())), true);
        }
        self.result.set_findings(ids);
        self.result.set_executions(executions.filter(|_| first.threaded));
    }
}

/// The ids of a hunt's findings that have one of these verdicts and are not in the user's baseline of accepted findings, one for each
/// cause.
fn new_finding_ids(hunt: &Hunt, options: &Options, verdicts: RangeInclusive<Verdict>) -> Vec<String> {
    let new = match &options.baseline {
        Some(baseline) => baseline.new_findings(&hunt.report.findings),
        None => hunt.report.findings.iter().collect(),
    };
    let groups = cause::grouped(new);
    let mains = groups
        .iter()
        .map(|group| group.main())
        .filter(|main| verdicts.contains(&main.verdict));
    mains.map(|main| main.id.clone()).collect()
}

/// Removes a crash that happens natively and under every schedule from the findings: it is the test's own failure, not a concurrency bug.
fn drop_unconditional_crash(hunt: &mut Hunt) {
    for notice in &hunt.report.notices {
        if let Notice::Baseline(DefaultScheduleNotice::AllFail {
            harm, natively: true, ..
        }) = notice
        {
            let findings = &mut hunt.report.findings;
            findings.retain(|finding| finding.kind != FindingKind::Crash || finding.harm.as_ref() != Some(harm));
        }
    }
}

/// Whether a notice says more than the test's status does.
fn does_notice_add_to_test_status(notice: &Notice) -> bool {
    use DefaultScheduleNotice::{ChildrenDie, ExitStatus, SingleThreaded};
    !matches!(
        notice,
        Notice::Baseline(SingleThreaded | ExitStatus { .. } | ChildrenDie(_))
    )
}
