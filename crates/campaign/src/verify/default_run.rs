//! One run of the new build under the default schedule. It shows whether the test is still executed, and how long it is.

use super::Target;
use crate::findings::output;
use crate::options::{HuntError, Options};
use crate::program::footprint::Footprints;
use crate::suite::discovery::{Executed, Framework};
use deadheat_confirm::harness::{Judgement, Printed};
use deadheat_confirm::run::mapped;
use deadheat_confirm::{Baseline, End, Harness, Outcome, Program, Run, Stage};
use deadheat_planner::Counts;
use deadheat_report::verification::{Failure, Obstacle, entered_functions};
use deadheat_report::{names, symbol};
use deadheat_wire::extension::Ending;
use object::{Object, ObjectSymbol};
use std::collections::HashSet;
use std::path::Path;
use std::time::Duration;

/// The exit status by which a test skips itself under Automake and Meson, and by convention elsewhere.
const SKIPPED: i32 = 77;
/// The exit status of `deadheat_pytest.py` if pytest does not collect the test.
const NOT_COLLECTED: i32 = 4;

/// One run of the new build under the default schedule, which shows whether the test is still executed and how long it is.
pub(super) struct DefaultRun {
    stage: Stage,
    run: Run,
}

impl DefaultRun {
    pub fn of(program: &Program, options: &Options, limit: Duration) -> Result<DefaultRun, HuntError> {
        let stage = Stage::new(program.clone(), options.stage(limit))?;
        let mut run = stage.executor().run(&Baseline::plan().with_ending(Ending::after(0)))?;
        if stage.interrupted() {
            return Err(HuntError::Interrupted);
        }
        // The child of a death test dies on purpose.
        stage.ordinary_ends.learn(&mut run);
        Ok(DefaultRun { stage, run })
    }

    /// The time limit, if it has stopped the run.
    pub fn stopped_after(&self) -> Option<Duration> {
        Outcome::of(&self.run).inconclusive().then(|| self.stage.limit())
    }

    pub fn counts(&self) -> Counts {
        self.run.records.counts()
    }

    /// The number of steps that the run passed on the fast path, which do not count towards its estimated cost.
    pub fn repeated_steps(&self) -> u64 {
        self.run.records.repeated_steps
    }

    pub fn failure(&self) -> Option<Failure> {
        Outcome::of(&self.run).as_harm().map(|harm| Failure {
            harm,
            output: output::of_failure(&self.run),
        })
    }

    /// Why the run did not execute the test, if it did not. `listed` has the rules that the build system has for it now.
    pub fn missed_test(&self, target: &Target, listed: Option<&Harness>) -> Option<Obstacle> {
        let (run, program) = (&self.run, &self.stage.program);
        let (End::Exit(status), Outcome::Exit(_) | Outcome::Check(_)) = (run.end, Outcome::of(run)) else {
            return None;
        };
        let is_pytest = |word: &std::ffi::OsString| word.to_string_lossy().starts_with(deadheat_confirm::PYTEST_OPTION);
        let output = format!("{}{}", run.stdout.text(), run.stderr.text());
        let framework = Framework::of(&program.file);
        let executed = framework.map(|framework| framework.executed(program, &output));
        if let Some(test) = target
            .test
            .as_ref()
            .filter(|_| framework.is_some_and(|known| known.forces_disabled_case(program)))
        {
            return Some(Obstacle::Disabled(test.name.clone()));
        }
        if executed == Some(Executed::Nothing) || status == NOT_COLLECTED && program.args.iter().any(is_pytest) {
            return Some(Obstacle::NoTestCase);
        }
        let printed = Printed {
            stdout: &run.stdout.kept,
            stderr: &run.stderr.kept,
            is_whole: run.stdout.cut + run.stderr.cut == 0,
        };
        let is_skipped = executed == Some(Executed::Skipped)
            || run.judgement == Some(Judgement::Skipped)
            || listed.is_some_and(|rules| rules.judge(run.end, printed) == Judgement::Skipped)
            || status == SKIPPED && run.judgement != Some(Judgement::Passed);
        let was_skipped_before = target.test.as_ref().is_some_and(|test| test.skipped_in_part);
        let has_fewer_threads = run.records.started_threads() < target.started_threads();
        (is_skipped && (!was_skipped_before || has_fewer_threads)).then_some(Obstacle::SkipsItself)
    }

    /// Whether the part of the program that had the finding is gone, as when a test returns early or is taken out of a table.
    /// A fix may drop a function, or start fewer threads, but it rarely does both.
    pub fn missed_code(&self, target: &Target) -> Option<Obstacle> {
        let (threads, before) = (self.run.records.started_threads(), target.started_threads());
        if threads >= before || Outcome::of(&self.run) != Outcome::Exit(0) {
            return None;
        }
        let modules = self.run.records.modules.iter();
        let symbols: Vec<String> = modules.flat_map(|module| symbols(Path::new(&module.path))).collect();
        let entered = Footprints::default().entered_among(&self.stage, symbols);
        let entered: HashSet<String> = entered
            .iter()
            .map(|name| names::function(&symbol::demangle(name)))
            .collect();
        let functions = entered_functions(&target.entries[0]).into_iter();
        let mut functions = functions.map(|name| names::function(&names::demangled(name)));
        let function = functions.find(|function| !entered.contains(function))?;
        Some(Obstacle::CodeNotExecuted {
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
