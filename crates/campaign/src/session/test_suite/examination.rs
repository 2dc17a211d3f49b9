//! Takes one test of a suite from its first run to its final result.

use super::first_run::{Common, FirstRun, Next};
use crate::options::{Hunt, HuntError, Options, ends_at_first_proof};
use crate::search::cache::Clean;
use crate::session::cache_notice;
use crate::session::collector::Collector;
use crate::session::continuation::Continuation;
use crate::session::generated;
use crate::session::hunt::{Given, InSuite, Searched, reported};
use crate::suite::discovery::Executed;
use crate::suite::test_case::Test;
use deadheat_model::{FindingKind, Verdict};
use deadheat_planner::{Cost, Effort};
use deadheat_report::notice::BaselineNotice;
use deadheat_report::test_result::{Reason, Reused, TestResult, TestStatus};
use deadheat_report::{Notice, Remaining, RunRecord, cause};
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

/// The run record of a single-threaded program: its only schedule has run to the end and passed.
pub(super) const ONE_SCHEDULE: RunRecord = RunRecord {
    has_ended: true,
    has_passed: true,
    has_all_threads: true,
    has_same_libraries: true,
    has_checked_output: true,
    has_had_share: false,
};

/// The state and the results of one test of a suite so far.
#[derive(Debug)]
pub(super) struct Examination {
    pub result: TestResult,
    /// The test's first run, kept while the test waits for its hunt.
    pub first: Option<FirstRun>,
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
    /// The instrumented files that the test's first run loaded.
    pub modules: Vec<deadheat_wire::record::Module>,
    /// The test's concurrency coverage, if that was measured.
    pub concurrency: Option<deadheat_report::concurrency::Concurrency>,
}

impl Examination {
    /// Creates the state of a test that has not started.
    pub fn new(test: &Test) -> Examination {
        let words = [test.program.file.as_os_str()].into_iter();
        let words = words.chain(test.program.args.iter().map(|argument| &**argument));
        let mut examination = Examination {
            result: TestResult {
                name: test.name.clone(),
                group: test.group.clone(),
                command: words.map(|word| word.to_string_lossy().into_owned()).collect(),
                labels: test.labels.clone(),
                ..TestResult::default()
            },
            first: None,
            has_only_first_run: false,
            first_cost: 0,
            spent: 0,
            hunt: None,
            lacks_detection: false,
            needs_real_system: false,
            modules: Vec::new(),
            concurrency: None,
        };
        examination.leave_out(Reason::NotStarted);
        examination
    }

    /// The fingerprints of the test's findings whose verdict is at least `verdict`.
    pub fn fingerprints(&self, verdict: Verdict) -> impl Iterator<Item = String> {
        let findings = self.hunt.iter().flat_map(|hunt| &hunt.report.findings);
        let proven = findings.filter(move |finding| finding.verdict >= verdict);
        proven.flat_map(|finding| finding.known_as())
    }

    /// Records why the test is not searched for bugs, and sets its status to skipped or incomplete accordingly.
    pub fn leave_out(&mut self, reason: Reason) {
        let (status, remaining) = match reason {
            Reason::Disabled | Reason::SkipsItself | Reason::Configured | Reason::Fixture | Reason::OtherShards => {
                (TestStatus::Skipped, None)
            }
            Reason::NotBuilt | Reason::NotInstrumented(_) | Reason::PassingScript | Reason::UninstrumentedThreads => (
                TestStatus::Incomplete,
                Some(Remaining::UninstrumentedTests { count: 1 }),
            ),
            Reason::SetupFailed(_) => (TestStatus::Incomplete, Some(Remaining::FailingTests { count: 1 })),
            Reason::NotRepeatable(_) => (TestStatus::Incomplete, Some(Remaining::UnrepeatableTests { count: 1 })),
            Reason::DetectionOnly | Reason::OnlyBeginning => {
                (TestStatus::Incomplete, Some(Remaining::NotQuiet { quiet: 0 }))
            }
            Reason::Text(_) => (TestStatus::Incomplete, Some(Remaining::Error)),
            _ => (TestStatus::Incomplete, Some(Remaining::InputsNotHunted { count: 1 })),
        };
        self.lacks_detection = matches!(remaining, Some(Remaining::Error | Remaining::InputsNotHunted { .. }));
        let result = &mut self.result;
        result.unchecked = remaining.is_some() && !matches!(reason, Reason::PassingScript | Reason::DetectionOnly);
        (result.status, result.reason, result.remaining) = (status, Some(reason), Vec::from_iter(remaining));
    }

    /// Records that the test fails for a reason that is not attributed to a schedule. Its findings are kept.
    pub fn fail(&mut self, reason: Reason, output: String) {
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

    pub fn give_up(&mut self, error: &HuntError, first: Option<&FirstRun>) {
        self.leave_out(match error {
            HuntError::Interrupted => Reason::NotStarted,
            HuntError::Program(deadheat_confirm::ProgramError::NoSites(file)) => {
                Reason::NotInstrumented(file.file_name().unwrap_or_default().to_string_lossy().into_owned())
            }
            HuntError::Endless(limit) => Reason::Stopped(*limit),
            HuntError::Spent => Reason::TooSlow(first.map(|first| first.elapsed).unwrap_or_default()),
            error => Reason::Text(error.to_string()),
        });
    }

    /// Makes the test's first run. Afterwards, the field `first` is set if the test needs a hunt.
    pub fn begin(&mut self, test: &Test, options: &Options, common: Common<'_>, continuation: Option<Continuation>) {
        let begun = Instant::now();
        match self.first_run(test, options, common, continuation) {
            Err(HuntError::Interrupted) if self.hunt.is_some() => {
                self.result.threaded = true;
                self.leave_out(Reason::OnlyBeginning);
            }
            Err(error) => self.give_up(&error, None),
            Ok(mut first) => {
                self.modules.clone_from(&first.modules);
                self.result.threaded = first.threaded;
                self.first_cost = first.for_price().cost();
                match (&first.next, &first.failure) {
                    (Next::Hunt, _) => {
                        self.leave_out(Reason::DetectionOnly);
                        self.has_only_first_run = true;
                        self.result.unchecked = !first.has_passed;
                    }
                    (Next::Stopped(limit), _) => {
                        self.leave_out(Reason::Stopped(*limit));
                        self.result.output.clone_from(&first.output);
                    }
                    (_, Some(reason)) => self.fail(reason.clone(), first.output.clone()),
                    (_, None) => self.conclude_single_threaded(&mut first, test, options, common),
                }
                // A run that was stopped may still have shown a bug. If not, further runs would only wait as long again.
                let has_shown_something = first.detection.as_ref().is_some_and(|detection| {
                    detection.was_stopped() && (detection.has_flags() || !detection.first.records.misuses.is_empty())
                });
                self.first = (first.next == Next::Hunt || has_shown_something).then_some(first);
            }
        }
        if let Some(early) = &self.hunt {
            self.result
                .set_findings(ids(early, options, Verdict::Real..=Verdict::Harmful));
        }
        self.result.seconds += begun.elapsed().as_secs_f64();
    }

    /// Records when the test's first finding was proven, unless that is already recorded. `elapsed` is the time spent in the current step.
    fn note_first_finding(&mut self, elapsed: Duration, schedules: u32) {
        let result = &mut self.result;
        (result.first_finding_seconds).get_or_insert(result.seconds + elapsed.as_secs_f64());
        result.first_finding_schedules.get_or_insert(schedules);
    }

    fn conclude_single_threaded(&mut self, first: &mut FirstRun, test: &Test, options: &Options, common: Common<'_>) {
        self.conclude(first.complete(test, ONE_SCHEDULE), Vec::new());
        self.note_executed(test, first.executed);
        if first.is_reused() {
            self.result.reused = Some(Reused::Result);
        } else if let Some(continuation) = &first.continuation {
            let mut searched = Searched {
                footprint: first.footprint.take(),
                ..Searched::default()
            };
            // It has had a second run, which looks for uses of freed blocks.
            self.spent = self.first_cost;
            let clean = Clean {
                effort: options.effort,
                ..Clean::default()
            };
            let saved = continuation.save(&mut searched, Some(clean), &test.program, common.footprints);
            self.result.notices.extend(cache_notice(options, saved));
        }
    }

    fn first_run(
        &mut self,
        test: &Test,
        options: &Options,
        common: Common<'_>,
        continuation: Option<Continuation>,
    ) -> Result<FirstRun, HuntError> {
        let (begun, mut early) = (Instant::now(), None);
        let first = FirstRun::of(test, options, common, continuation, &mut early);
        if let Some((hunt, proven)) = early {
            self.note_first_finding(proven - begun, 1);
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
        let again = FirstRun::of(test, &unisolated, common, None, &mut None)?;
        self.result.runs += again.runs;
        self.needs_real_system = again.failure.is_none();
        Ok(if self.needs_real_system { again } else { first })
    }

    /// Sets the test's final status from the `record` of its runs and the `remaining` work.
    pub fn conclude(&mut self, record: RunRecord, remaining: Vec<Remaining>) {
        self.result.conclude(record, remaining);
        (self.result.reason, self.lacks_detection) = (None, false);
        self.result.output.clear();
    }

    /// Corrects the result of a test that did not run its test cases to their end.
    fn note_executed(&mut self, test: &Test, executed: Executed) {
        let result = &mut self.result;
        let lacks_threads = |left: &Remaining| matches!(left, Remaining::TooFewThreads { .. });
        if result.remaining.iter().any(lacks_threads) {
            let why = test.one_thread.as_deref().unwrap_or("its body did not run in them");
            result.reason = Some(Reason::OneThread(why.into()));
        }
        let has_passed_alone = !result.threaded && result.remaining.iter().all(lacks_threads);
        match executed {
            Executed::Cases => {}
            Executed::Skipped if has_passed_alone && result.status != TestStatus::Findings => {
                self.leave_out(Reason::SkipsItself)
            }
            Executed::Skipped => drop(result.reason.get_or_insert(Reason::SkipsInPart)),
            Executed::Nothing => {
                (result.reason, result.unchecked) = (Some(Reason::NoTestCase), false);
                result.remaining.retain(|left| *left != Remaining::NoPassingRun);
                result.leave(Remaining::TestsNotExecuted { count: 1 });
            }
        }
    }

    /// Runs the hunt for this test. If the cached result of an earlier search is still valid, it only proves what the first run has shown.
    pub fn hunt(&mut self, test: &Test, options: &Options, common: Common<'_>, mut suite: InSuite<'_>) {
        let Some(mut first) = self.first.take() else { return };
        let begun = Instant::now();
        let own = Options {
            effort: if first.is_reused() {
                Effort::Quick
            } else {
                options.effort
            },
            requires_exhaustive: options.requires_exhaustive && first.threaded && !first.is_reused(),
            previous_run: Some(first.summary.clone()),
            isolate: options.isolate && !self.needs_real_system,
            enough: options.enough.or(ends_at_first_proof().then_some(Verdict::Real)),
            ..options.clone()
        };
        suite.first = first.detection.take();
        let journal = first
            .continuation
            .as_mut()
            .map(Continuation::take_journal)
            .unwrap_or_default();
        let given = Given {
            journal,
            footprints: common.footprints,
            suite: Some(suite),
        };
        let result = generated::hunt(test.program.clone(), &own, &Collector::new(&own), given);
        if let Some((proven, schedules)) = result.as_ref().ok().and_then(|(_, searched)| searched.first_finding) {
            self.note_first_finding(proven - begun, schedules);
        }
        self.result.seconds += begun.elapsed().as_secs_f64();
        self.result.runs += result.as_ref().map_or(0, |(hunt, _)| hunt.report.stats.runs);
        match result {
            // The result of a test that was stopped says more than a hunt without findings.
            Ok((hunt, _)) if first.next != Next::Hunt && hunt.report.findings.is_empty() => {}
            Err(_) if first.next != Next::Hunt => {}
            Ok((hunt, searched)) => {
                self.take_in(hunt, test, &first, &own);
                self.update_cache(test, &first, searched, options, common);
                if let Some(stats) = self.hunt.as_ref().map(|hunt| &hunt.report.stats) {
                    self.result.search = Some(stats.search.clone());
                    (self.result.schedules, self.result.candidates) = (stats.schedules, stats.candidates);
                }
            }
            Err(HuntError::Interrupted) => {}
            Err(error) => match first.failure.take().filter(|_| !first.passes_natively) {
                Some(reason) => {
                    self.fail(reason, first.output);
                    // It may fail because of a race, for which no run has looked.
                    self.lacks_detection = matches!(error, HuntError::Spent);
                    let unsearched = self.lacks_detection.then_some(Remaining::InputsNotHunted { count: 1 });
                    self.result.remaining.extend(unsearched);
                }
                None => self.give_up(&error, Some(&first)),
            },
        }
    }

    /// Completes the test's result from the cache if an earlier search was reused, and otherwise saves this hunt's search in the cache.
    fn update_cache(
        &mut self,
        test: &Test,
        first: &FirstRun,
        mut searched: Searched,
        options: &Options,
        common: Common<'_>,
    ) {
        self.spent = first.earlier_share().map_or(searched.spent, |_| 0);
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
        let saved = match continuation.clean().filter(|_| first.is_reused()) {
            Some(_) if has_findings => continuation.forget(),
            Some(clean) => {
                (stats.search, stats.disabled) = (clean.search.clone(), clean.disabled.clone());
                (stats.candidates, stats.settled) = clean.candidates.max((stats.candidates, stats.settled));
                if let Some(record) = stats.record.filter(|_| is_clean && !clean.remaining.is_empty()) {
                    let record = RunRecord {
                        has_had_share: true,
                        ..first.complete(test, record)
                    };
                    stats.conclude(record, clean.remaining.clone());
                    self.result.conclude(record, clean.remaining.clone());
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
                let clean = (is_clean && stats.suppressed == 0).then(|| Clean {
                    search: stats.search.clone(),
                    candidates: (stats.candidates, stats.settled),
                    executions: self.result.executions,
                    disabled: stats.disabled.clone(),
                    effort: options.effort,
                    remaining: self.result.remaining.clone(),
                });
                continuation.save(&mut searched, clean, &test.program, common.footprints)
            }
        };
        hunt.report.notices.extend(cache_notice(options, saved));
    }

    fn take_in(&mut self, mut hunt: Hunt, test: &Test, first: &FirstRun, options: &Options) {
        self.has_only_first_run = false;
        drop_own_crash(&mut hunt);
        self.result.timing = ids(&hunt, options, Verdict::Timing..=Verdict::Timing);
        let ids = ids(&hunt, options, Verdict::Real..=Verdict::Harmful);
        let report = &mut hunt.report;
        let mut shown = report.findings.iter().filter(|f| f.verdict >= Verdict::Timing);
        let is_explained = shown.any(|finding| finding.harm.is_some());
        let has_findings = report.findings.iter().any(|f| f.verdict >= Verdict::Real);
        let (remaining, executions) = (report.stats.remaining.clone(), report.stats.executions);
        match report.stats.record {
            Some(record) => self.conclude(first.complete(test, record), remaining),
            None => self.leave_out(Reason::DetectionOnly),
        }
        if has_findings {
            self.result.status = TestStatus::Findings;
        }
        if self.result.remaining.contains(&Remaining::NoPassingRun) || report.stats.record.is_none() {
            self.result.unchecked = !first.has_passed;
        }
        self.result.scenarios = report.stats.scenarios;
        self.note_executed(test, first.executed);
        let is_own = |notice: &mut Notice| {
            matches!(
                notice,
                Notice::Baseline(_) | Notice::Generated(_) | Notice::Run(_) | Notice::MinimisationCut
            )
        };
        self.result.notices = report.notices.extract_if(.., is_own).filter(is_worth_noting).collect();
        self.result
            .notices
            .extend(self.needs_real_system.then_some(Notice::RunsUnisolated));
        let trouble = hunt.trouble.take().filter(|_| !hunt.interrupted);
        self.hunt = Some(hunt);
        match first.failure.clone().filter(|_| !is_explained) {
            Some(_) if first.passes_natively => {
                self.fail(Reason::FailsUnderControl, first.output.clone());
                if !has_findings {
                    self.result.status = TestStatus::Incomplete;
                }
            }
            Some(reason) => self.fail(reason, first.output.clone()),
            None => {}
        }
        if let Some(trouble) = trouble {
            (self.result.reason, self.lacks_detection) = (Some(Reason::Text(trouble.to_string())), true);
        }
        self.result.set_findings(ids);
        self.result.set_executions(executions.filter(|_| first.threaded));
    }
}

/// The ids of a hunt's findings that have one of these verdicts and are not in the baseline, one for each cause.
fn ids(hunt: &Hunt, options: &Options, verdicts: RangeInclusive<Verdict>) -> Vec<String> {
    let new = match &options.baseline {
        Some(baseline) => baseline.new_entries(&hunt.report.findings),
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
fn drop_own_crash(hunt: &mut Hunt) {
    for notice in &hunt.report.notices {
        if let Notice::Baseline(BaselineNotice::AllFail {
            harm, natively: true, ..
        }) = notice
        {
            let findings = &mut hunt.report.findings;
            findings.retain(|finding| finding.kind != FindingKind::Crash || finding.harm.as_ref() != Some(harm));
        }
    }
}

/// Whether a notice says more than the test's status does.
fn is_worth_noting(notice: &Notice) -> bool {
    use BaselineNotice::{ChildrenDie, ExitStatus, SingleThreaded};
    !matches!(
        notice,
        Notice::Baseline(SingleThreaded | ExitStatus { .. } | ChildrenDie(_))
    )
}
