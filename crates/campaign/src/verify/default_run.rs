//! One run of the new build under the default schedule. It shows whether the test is still executed, and how long it is.

use super::FindingToVerify;
use crate::findings::output;
use crate::options::{HuntError, Options};
use crate::program::footprint::FootprintCalculator;
use crate::suite::discovery::{TestCaseExecutionStatus, TestFramework};
use deadheat_confirm::harness::{CapturedOutput, Judgement};
use deadheat_confirm::run::mapped;
use deadheat_confirm::{Baseline, End, Harness, Outcome, Program, Run, Stage};
use deadheat_planner::RunCostCounters;
use deadheat_report::verification::{DefaultScheduleFailure, VerificationObstacle, non_inlined_user_functions};
use deadheat_report::{names, symbol};
use deadheat_wire::extension::Ending;
use object::{Object, ObjectSymbol};
use std::collections::HashSet;
use std::path::Path;
use std::time::Duration;

/// The exit status by which a test skips itself under Automake and Meson, and by convention elsewhere.
const SKIP_EXIT_STATUS: i32 = 77;
/// The exit status of `deadheat_pytest.py` if pytest does not collect the test.
const PYTEST_NOT_COLLECTED_STATUS: i32 = 4;

/// One run of the new build under the default schedule, which shows whether the test is still executed and how long it is.
pub(super) struct DefaultScheduleRun {
    stage: Stage,
    run: Run,
}

impl DefaultScheduleRun {
    pub fn execute(program: &Program, options: &Options, limit: Duration) -> Result<DefaultScheduleRun, HuntError> {
        let stage = Stage::new(program.clone(), options.stage(limit))?;
        let mut run = stage.executor().run(&Baseline::plan().with_ending(Ending::after(0)))?;
        if stage.interrupted() {
            return Err(HuntError::Interrupted);
        }
        // The child of a death test dies on purpose.
        stage.ordinary_ends.learn(&mut run);
        Ok(DefaultScheduleRun { stage, run })
    }

    /// The time limit, if it has stopped the run.
    pub fn exceeded_time_limit(&self) -> Option<Duration> {
        Outcome::of(&self.run).inconclusive().then(|| self.stage.limit())
    }

    pub fn operation_counts(&self) -> RunCostCounters {
        self.run.records.counts()
    }

    /// The number of steps that the run passed on the fast path, which do not count towards its estimated cost.
    pub fn fast_path_steps(&self) -> u64 {
        self.run.records.repeated_steps
    }

    pub fn failure_with_output(&self) -> Option<DefaultScheduleFailure> {
        Outcome::of(&self.run).as_harm().map(|harm| DefaultScheduleFailure {
            harm,
            output: output::of_failure(&self.run),
        })
    }

    /// Why the run did not execute the test, if it did not. `listed` has the rules that the build system has for it now.
    pub fn why_test_not_executed(
        &self,
        target: &FindingToVerify,
        listed: Option<&Harness>,
    ) -> Option<VerificationObstacle> {
        let (run, program) = (&self.run, &self.stage.program);
        let (End::Exit(status), Outcome::Exit(_) | Outcome::Check(_)) = (run.end, Outcome::of(run)) else {
            return None;
        };
        let is_pytest = |word: &std::ffi::OsString| word.to_string_lossy().starts_with(deadheat_confirm::PYTEST_OPTION);
        let output = format!("{}{}", run.stdout.text(), run.stderr.text());
        let framework = TestFramework::detect_in_executable(&program.file);
        let executed = framework.map(|framework| framework.determine_if_cases_executed(program, &output));
        if let Some(test) = target
            .test
            .as_ref()
            .filter(|_| framework.is_some_and(|known| known.forces_disabled_case(program)))
        {
            return Some(VerificationObstacle::Disabled(test.name.clone()));
        }
        if executed == Some(TestCaseExecutionStatus::Nothing)
            || status == PYTEST_NOT_COLLECTED_STATUS && program.args.iter().any(is_pytest)
        {
            return Some(VerificationObstacle::NoTestCase);
        }
        let printed = CapturedOutput {
            stdout: &run.stdout.kept,
            stderr: &run.stderr.kept,
            is_whole: run.stdout.cut + run.stderr.cut == 0,
        };
        let is_skipped = executed == Some(TestCaseExecutionStatus::Skipped)
            || run.judgement == Some(Judgement::Skipped)
            || listed.is_some_and(|rules| rules.judge_run(run.end, printed) == Judgement::Skipped)
            || status == SKIP_EXIT_STATUS && run.judgement != Some(Judgement::Passed);
        let was_skipped_before = target.test.as_ref().is_some_and(|test| test.skipped_in_part);
        let has_fewer_threads = run.records.started_threads() < target.min_started_threads();
        (is_skipped && (!was_skipped_before || has_fewer_threads)).then_some(VerificationObstacle::SkipsItself)
    }

    /// Returns the reason why a fix cannot be confirmed if the code that had the finding no longer runs, as when a test returns early or is
    /// taken out of a table. A fix may drop a function, or start fewer threads, but it rarely does both.
    pub fn why_code_not_executed(&self, target: &FindingToVerify) -> Option<VerificationObstacle> {
        let (threads, before) = (self.run.records.started_threads(), target.min_started_threads());
        if threads >= before || Outcome::of(&self.run) != Outcome::Exit(0) {
            return None;
        }
        let modules = self.run.records.modules.iter();
        let symbols: Vec<String> = modules.flat_map(|module| symbols(Path::new(&module.path))).collect();
        let entered = FootprintCalculator::default().filter_entered_functions(&self.stage, symbols);
        let entered: HashSet<String> = entered
            .iter()
            .map(|name| names::function(&symbol::demangle(name)))
            .collect();
        let functions = non_inlined_user_functions(&target.entries[0]).into_iter();
        let mut functions = functions.map(|name| names::function(&names::demangle_cpp20(name)));
        let function = functions.find(|function| !entered.contains(function))?;
        Some(VerificationObstacle::CodeNotExecuted {
            function,
            threads,
            before,
        })
    }
}

fn symbols(file: &Path) -> Vec<String> {
    let read = || {
        let bytes = mapped::map(file).ok()?;
        let elf = object::File::parse(&*bytes).ok()?;
        let names = elf.symbols().filter_map(|symbol| symbol.name().ok());
        Some(names.map(String::from).collect())
    };
    read().unwrap_or_default()
}
