//! One test from its first run to its result.

use super::first_run::{FirstRun, Next};
use crate::options::{Extent, Hunt, HuntError, Options};
use crate::session::collector::Collector;
use crate::session::hunt::{hunt_beginning, hunt_one};
use crate::suite::discovery::Executed;
use crate::suite::test_case::Test;
use deadheat_model::{FindingKind, Verdict};
use deadheat_report::notice::BaselineNotice;
use deadheat_report::test_result::{Reason, TestResult, TestStatus};
use deadheat_report::{Notice, Remaining, cause};
use std::ops::RangeInclusive;
use std::time::Instant;

/// A hunt needs time for at least this many runs to get as far as detection.
const RUNS_TO_DETECTION: u32 = 3;
/// If the budget is shorter than this many first runs, one run may take all of it. The hunt's own limit would stop every
/// run with detection.
const RUNS_OF_A_SLOW_TEST: u32 = 40;

/// What is known about a test so far.
#[derive(Debug)]
pub(super) struct Examination {
    pub result: TestResult,
    /// Its first run, if it is to be hunted.
    pub first: Option<FirstRun>,
    /// Its latest hunt, with the notices that concern the whole suite.
    pub hunt: Option<Hunt>,
    /// It should have had detection, and an error or its budget prevented that.
    pub lacks_detection: bool,
    /// It passes only on the real file system and network.
    pub needs_real_system: bool,
    /// The instrumented files of its first run.
    pub modules: Vec<deadheat_wire::record::Module>,
}

impl Examination {
    /// A test that has not started.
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
            hunt: None,
            lacks_detection: false,
            needs_real_system: false,
            modules: Vec::new(),
        };
        examination.leave_out(Reason::NotStarted);
        examination
    }

    /// Records why the test is not hunted.
    pub fn leave_out(&mut self, reason: Reason) {
        let (status, remaining) = match reason {
            Reason::Disabled | Reason::SkipsItself | Reason::Configured | Reason::Fixture => {
                (TestStatus::Skipped, None)
            }
            Reason::NotBuilt | Reason::NotInstrumented(_) => (
                TestStatus::Incomplete,
                Some(Remaining::UninstrumentedTests { count: 1 }),
            ),
            Reason::SetupFailed(_) => (TestStatus::Incomplete, Some(Remaining::FailingTests { count: 1 })),
            Reason::Text(_) => (TestStatus::Incomplete, Some(Remaining::Error)),
            _ => (TestStatus::Incomplete, Some(Remaining::InputsNotHunted { count: 1 })),
        };
        self.lacks_detection = matches!(remaining, Some(Remaining::Error | Remaining::InputsNotHunted { .. }));
        let result = &mut self.result;
        (result.status, result.reason, result.remaining) = (status, Some(reason), Vec::from_iter(remaining));
    }

    /// Records that the test fails by itself. Its findings stay.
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
            .retain(|left| !matches!(left, Remaining::FailingTests { .. }));
        result.remaining.push(Remaining::FailingTests { count: 1 });
        (result.reason, result.output, self.lacks_detection) = (Some(reason), output, false);
    }

    fn give_up(&mut self, error: &HuntError) {
        self.leave_out(match error {
            HuntError::Interrupted => Reason::NotStarted,
            HuntError::Endless(limit) => Reason::Stopped(*limit),
            HuntError::Spent => Reason::TooSlow(self.first.as_ref().map(|first| first.elapsed).unwrap_or_default()),
            error => Reason::Text(error.to_string()),
        });
    }

    /// Makes the first run. Afterwards `first` is set if the test is to be hunted.
    pub fn begin(&mut self, test: &Test, options: &Options, measures_pairs: bool) {
        let begun = Instant::now();
        match self.first_run(test, options, measures_pairs) {
            Err(error) => self.give_up(&error),
            Ok(first) => {
                self.modules.clone_from(&first.modules);
                self.result.threaded = first.threaded;
                match (&first.next, &first.failure) {
                    (Next::Hunt, _) => self.first = Some(first),
                    (Next::Stopped(limit), _) | (_, Some(Reason::TimedOut(limit)))
                        if let Some(hunt) = hunt_beginning(&test.program, options, *limit) =>
                    {
                        self.result.runs += hunt.report.stats.runs;
                        let mut options = options.clone();
                        options.extent = Extent::Hunt;
                        self.take_in(hunt, &first, &options);
                    }
                    (Next::Stopped(limit), _) => self.leave_out(Reason::Stopped(*limit)),
                    (_, Some(reason)) => self.fail(reason.clone(), first.output),
                    (_, None) => {
                        self.conclude(TestStatus::SingleThreaded, Vec::new());
                        self.note_executed(first.executed);
                    }
                }
            }
        }
        self.result.seconds += begun.elapsed().as_secs_f64();
    }

    fn first_run(&mut self, test: &Test, options: &Options, measures_pairs: bool) -> Result<FirstRun, HuntError> {
        let first = FirstRun::of(test, options, measures_pairs)?;
        self.result.runs += first.runs;
        if first.failure.is_none() || first.passes_natively || test.relations.requires.is_empty() || !options.isolate {
            return Ok(first);
        }
        // A fixture may be a server, which a run in its own network namespace cannot reach.
        let unisolated = Options {
            isolate: false,
            ..options.clone()
        };
        let again = FirstRun::of(test, &unisolated, measures_pairs)?;
        self.result.runs += again.runs;
        self.needs_real_system = again.failure.is_none();
        Ok(if self.needs_real_system { again } else { first })
    }

    fn conclude(&mut self, status: TestStatus, remaining: Vec<Remaining>) {
        (self.result.status, self.result.remaining) = (status, remaining);
        (self.result.reason, self.lacks_detection) = (None, false);
        self.result.output.clear();
    }

    /// Corrects the result of a test that did not run its test cases to their end.
    fn note_executed(&mut self, executed: Executed) {
        let result = &mut self.result;
        match executed {
            Executed::Cases => {}
            Executed::Skipped if result.status == TestStatus::SingleThreaded => self.leave_out(Reason::SkipsItself),
            Executed::Skipped => drop(result.reason.get_or_insert(Reason::SkipsInPart)),
            Executed::Nothing => {
                if result.status != TestStatus::Findings {
                    result.status = TestStatus::Incomplete;
                }
                result.reason = Some(Reason::NoTestCase);
                result.remaining.push(Remaining::TestsNotExecuted { count: 1 });
            }
        }
    }

    /// Hunts in the test, or only detects, as the options say. If that gets nowhere, an earlier result stands.
    pub fn hunt(&mut self, test: &Test, mut options: Options) {
        let Some(first) = self.first.clone() else { return };
        let begun = Instant::now();
        let budget = options.budget.filter(|_| options.runs.is_none());
        options.previous_run = Some(first.summary.clone());
        options.isolate &= !self.needs_real_system;
        options.limit = options
            .limit
            .or(budget.filter(|budget| *budget < first.elapsed * RUNS_OF_A_SLOW_TEST));
        let hunt = match budget.is_some_and(|budget| budget < first.elapsed * RUNS_TO_DETECTION) {
            true => hunt_beginning(&test.program, &options, budget.unwrap_or_default()).ok_or(HuntError::Spent),
            false => hunt_one(test.program.clone(), &options, &Collector::new(&options)),
        };
        self.result.seconds += begun.elapsed().as_secs_f64();
        self.result.runs += hunt.as_ref().map_or(0, |hunt| hunt.report.stats.runs);
        let is_useful = |hunt: &Hunt| hunt.trouble.is_none() || hunt.report.count(Verdict::Real) > 0;
        match hunt {
            Ok(hunt) if self.hunt.is_none() || is_useful(&hunt) => self.take_in(hunt, &first, &options),
            Err(error) if self.hunt.is_none() => match first.failure.filter(|_| !first.passes_natively) {
                Some(reason) => {
                    self.fail(reason, first.output);
                    // It may fail because of a race, for which no run has looked.
                    self.lacks_detection = matches!(error, HuntError::Spent);
                    let unsearched = self.lacks_detection.then_some(Remaining::InputsNotHunted { count: 1 });
                    self.result.remaining.extend(unsearched);
                }
                None => self.give_up(&error),
            },
            _ => {}
        }
    }

    fn take_in(&mut self, mut hunt: Hunt, first: &FirstRun, options: &Options) {
        let extent = &options.extent;
        drop_own_crash(&mut hunt);
        let report = &mut hunt.report;
        let mut shown = report.findings.iter().filter(|f| f.verdict >= Verdict::Timing);
        let is_explained = shown.any(|finding| finding.harm.is_some());
        let has_findings = report.findings.iter().any(|f| f.verdict >= Verdict::Real);
        let new = match &options.baseline {
            Some(baseline) => baseline.new_entries(&report.findings),
            None => report.findings.iter().collect(),
        };
        let groups = cause::grouped(new);
        let ids = |verdicts: RangeInclusive<Verdict>| {
            let mains = groups.iter().map(|group| group.main());
            let mains = mains.filter(|main| verdicts.contains(&main.verdict));
            mains.map(|main| main.id.clone()).collect()
        };
        self.result.timing = ids(Verdict::Timing..=Verdict::Timing);
        let ids = ids(Verdict::Real..=Verdict::Harmful);
        let mut remaining = report.stats.remaining.clone();
        if *extent == Extent::Detect {
            remaining.push(Remaining::NotQuiet { quiet: 0 });
        }
        let status = match (!has_findings, remaining.is_empty()) {
            (false, _) => TestStatus::Findings,
            (true, false) => TestStatus::Incomplete,
            (true, true) if first.threaded => TestStatus::Clean,
            (true, true) => TestStatus::SingleThreaded,
        };
        self.conclude(status, remaining);
        self.result.reason = (*extent == Extent::Detect).then_some(Reason::DetectionOnly);
        self.note_executed(first.executed);
        let is_own = |notice: &mut Notice| matches!(notice, Notice::Baseline(_) | Notice::MinimisationCut);
        self.result.notices = report.notices.extract_if(.., is_own).filter(is_worth_noting).collect();
        self.result
            .notices
            .extend(self.needs_real_system.then_some(Notice::RunsUnisolated));
        let trouble = hunt.trouble.take().filter(|_| !hunt.interrupted);
        self.hunt = Some(hunt);
        match first.failure.clone().filter(|_| !is_explained) {
            Some(_) if first.passes_natively => {
                self.fail(Reason::FailsUnderControl, first.output.clone());
                if status != TestStatus::Findings {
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
    }
}

/// A crash that happens natively and under every schedule is the test's own failure, and no concurrency bug.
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
