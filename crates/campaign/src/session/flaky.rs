//! Finds out what the failure of a flaky test depends on, by varying one thing at a time.
//!
//! Random numbers and the time of day are varied under the default schedule. Schedules and stalls are varied by a normal hunt, which keeps
//! random numbers and the time fixed.

mod times;

use super::Session;
use super::test_suite::TestSuite;
use super::unstored;
use crate::budget::SPECULATIVE_WORK_BUDGET_DIVISOR;
use crate::findings::output;
use crate::options::{Hunt, HuntError, Options};
use crate::program::input::Input;
use crate::store::token::Token;
use deadheat_confirm::proof::repeat;
use deadheat_confirm::{BadEnd, Baseline, Outcome, Run, RunError, Stage, StageOptions};
use deadheat_model::{Evidence, Harm, HarmKind, Verdict};
use deadheat_planner::SAMPLE_RUNS;
use deadheat_planner::policies::Policies;
use deadheat_report::Remaining;
use deadheat_report::flaky::{
    FlakinessFactor, FlakinessReport, FlakyFailure, NativeRunResults, ReplayInstruction, VariedFactorRuns,
};
use deadheat_wire::extension::Ending;
use deadheat_wire::plan::Plan;
use regex_lite::Regex;
use std::time::{Duration, Instant};

/// The maximum number of runs in each experiment, which varies one factor such as random numbers. They show a failure that occurs once in
/// 300 runs with a probability of over 99 %.
const MAX_RUNS_PER_EXPERIMENT: u32 = 1500;
/// The maximum number of distinct failures that an experiment on a flaky test records if none matches the failure message that the user
/// gave.
const MAX_FAILURES_PER_EXPERIMENT: usize = 3;

/// The user's settings for diagnosing a flaky test.
#[derive(Clone, Debug)]
pub struct FlakyDiagnosisSettings {
    /// A pattern for the output of the failure that the user has seen.
    pub message: Option<Regex>,
    /// The maximum number of native runs, without deadheat's scheduler.
    pub native_runs: u32,
    /// The time budget for the whole diagnosis.
    pub budget: Duration,
}

struct FlakyTestDiagnoser<'a> {
    options: &'a Options,
    question: &'a FlakyDiagnosisSettings,
    stage: Stage,
    input: Input,
    result: FlakinessReport,
    /// The distinct, reproduced failures that the experiments have found.
    reproduced_failures: Vec<BadEnd>,
}

/// Diagnoses why a test is flaky. `suite` must contain only that test.
pub fn diagnose_flaky_test(
    mut suite: TestSuite,
    options: &Options,
    question: &FlakyDiagnosisSettings,
) -> Result<(Hunt, FlakinessReport), HuntError> {
    let (begun, test) = (Instant::now(), &suite.tests[0]);
    test.program.check()?;
    let usual = StageOptions::default();
    let stage_options = StageOptions {
        isolate: options.isolate,
        limit: options.limit.or(test.timeout).unwrap_or(usual.limit),
        interrupted: options.interrupted.clone(),
        host: Some(Default::default()),
        ..usual
    };
    let mut lab = FlakyTestDiagnoser {
        options,
        question,
        stage: Stage::new(test.program.clone(), stage_options)?,
        input: options.input(&test.program)?,
        result: FlakinessReport {
            test: test.name.clone(),
            native: NativeRunResults::default(),
            experiments: Vec::new(),
            failures: Vec::new(),
            has_unproven_failure: false,
        },
        reproduced_failures: Vec::new(),
    };
    lab.measure_native_failure_rate()?;
    let usual = Baseline::plan().with_ending(Ending::after(0));
    let with_numbers = |run: u32| Plan {
        input_seed: (options.seed << 32).wrapping_add(run.into()),
        ..usual.clone()
    };
    lab.run_experiment(FlakinessFactor::Nothing, 1, &|_| usual.clone())?;
    // Other runs would only repeat that failure.
    let passes = lab.reproduced_failures.is_empty();
    if passes {
        (lab.result.experiments).retain(|_| !lab.result.failures.is_empty());
        lab.run_experiment(FlakinessFactor::Randomness, MAX_RUNS_PER_EXPERIMENT, &with_numbers)?;
        lab.run_experiment(FlakinessFactor::Time, MAX_RUNS_PER_EXPERIMENT, &|run| Plan {
            epoch_ns: times::simulated_start_time_ns(options.seed, run),
            ..usual.clone()
        })?;
    }
    let left = question
        .budget
        .saturating_sub(begun.elapsed() + question.budget / SPECULATIVE_WORK_BUDGET_DIVISOR);
    suite
        .settings
        .iter_mut()
        .flatten()
        .for_each(|settings| (settings.budget, settings.scenario_budget) = (Some(left), left));
    let hunt = Session::start(options).run_tests(suite, &|_| {})?;
    lab.add_failures_from_hunt(&hunt)?;
    if !lab.result.failures.iter().any(|failure| failure.is_repeated) {
        let policies = Policies::new(options.seed, options.switch, &[]);
        let plan = |run| Plan {
            policy: policies.random(run, options.switch),
            epoch_ns: times::simulated_start_time_ns(options.seed, run),
            ..with_numbers(run)
        };
        lab.run_experiment(FlakinessFactor::Several, MAX_RUNS_PER_EXPERIMENT, &plan)?;
    }
    Ok((hunt, lab.result))
}

impl FlakyTestDiagnoser<'_> {
    fn matches_user_message(&self, run: &Run) -> Option<bool> {
        let detail = Outcome::of(run).as_harm().map(|harm| harm.detail).unwrap_or_default();
        let texts = [&*run.stdout.text(), &*run.stderr.text(), &detail].map(String::from);
        Some(self.question.message.as_ref()?).map(|message| texts.iter().any(|text| message.is_match(text)))
    }

    /// The failure of a run, if any. A run that was stopped by its own limit, and not by the budget, counts as a hang.
    fn failure_of_run(&self, run: &Run) -> Option<Harm> {
        let outcome = Outcome::of(run);
        let hang = || Harm {
            kind: HarmKind::Hang,
            detail: "the run does not end".into(),
        };
        outcome
            .as_harm()
            .or_else(|| (outcome.inconclusive() && !self.stage.stopped()).then(hang))
    }

    /// Sets the deadline of the next series of runs to a fixed fraction of the budget.
    fn set_experiment_deadline(&self) {
        self.stage
            .set_deadline(Instant::now().checked_add(self.question.budget / SPECULATIVE_WORK_BUDGET_DIVISOR));
    }

    /// Makes the next batch of a series of `all` runs, starting at number `first`. Runs that the budget cut short are left out.
    fn run_next_batch(
        &self,
        first: u32,
        all: u32,
        make: &(dyn Fn(u32) -> Result<Run, RunError> + Sync),
    ) -> Result<Vec<(u32, Run)>, RunError> {
        let (stage, numbers) = (
            &self.stage,
            (first..all.min(first.saturating_add(SAMPLE_RUNS))).collect(),
        );
        let runs = (stage.executor()).map(self.options.jobs, numbers, &|| false, |_, number| {
            Ok((number, make(number)?))
        });
        let mut runs = runs.into_iter().collect::<Result<Vec<(u32, Run)>, RunError>>()?;
        runs.retain(|(_, run)| !(stage.stopped() && Outcome::of(run).inconclusive()));
        Ok(runs)
    }

    fn measure_native_failure_rate(&mut self) -> Result<(), RunError> {
        self.set_experiment_deadline();
        let mut native = NativeRunResults {
            matching: self.question.message.as_ref().map(|_| 0),
            ..NativeRunResults::default()
        };
        while native.runs < self.question.native_runs && !self.stage.stopped() {
            for (_, run) in self.run_next_batch(native.runs, self.question.native_runs, &|_| {
                self.stage.executor().run_natively()
            })? {
                let fails = self.failure_of_run(&run).is_some();
                (native.runs, native.failures) = (native.runs + 1, native.failures + u32::from(fails));
                native.matching = native
                    .matching
                    .map(|count| count + u32::from(fails && self.matches_user_message(&run) == Some(true)));
            }
        }
        self.result.native = native;
        Ok(())
    }

    /// Runs one experiment: makes up to `all` runs until a failure is reproduced that matches the user's message, if there is one.
    fn run_experiment(
        &mut self,
        factor: FlakinessFactor,
        all: u32,
        plan: &(dyn Fn(u32) -> Plan + Sync),
    ) -> Result<(), RunError> {
        self.set_experiment_deadline();
        if factor == FlakinessFactor::Nothing {
            self.stage.set_deadline(None);
        }
        let (mut runs, mut found, mut is_answered) = (0, 0, false);
        while runs < all && !is_answered && !self.stage.stopped() {
            for (number, run) in self.run_next_batch(runs, all, &|number| self.stage.executor().run(&plan(number)))? {
                runs += 1;
                let end = BadEnd::of(&run);
                let Some(harm) = self.failure_of_run(&run) else {
                    continue;
                };
                let matches = self.matches_user_message(&run);
                if matches != Some(true)
                    && (found == MAX_FAILURES_PER_EXPERIMENT
                        || self.reproduced_failures.iter().any(|known| known.same(&end)))
                {
                    continue;
                }
                let plan = plan(number);
                let repeated = repeat(self.stage.executor(), &plan, &run)?;
                let repeated = repeated.filter(|repeated| BadEnd::of(&repeated.again).same(&end));
                let is_repeated = repeated.is_some_and(|again| again.proof(Evidence::Happened, |_| false).is_some());
                // One run stands for those that do not repeat, until one does.
                let failures = &mut self.result.failures;
                failures.retain(|known| known.is_repeated || known.matches != matches);
                let hash = run.records.schedule_hash().unwrap_or(0);
                let token = Token::new(self.input.program, self.input.hash(), &plan, hash).encode();
                failures.push(FlakyFailure {
                    factor,
                    is_repeated,
                    outcome: harm,
                    output: output::of_failure(&run),
                    matches,
                    replay: ReplayInstruction::Command(unstored::replay_command(&token, &self.input)),
                });
                self.reproduced_failures.extend(is_repeated.then_some(end));
                (found, is_answered) = (found + usize::from(is_repeated), is_repeated && matches != Some(false));
                if is_answered {
                    break;
                }
            }
        }
        self.result.experiments.push(VariedFactorRuns {
            factor,
            runs: runs.into(),
            ended_early: runs < all && !is_answered,
        });
        Ok(())
    }

    /// Adds the failures that the hunt found to the result. A race that made no run fail is left out.
    fn add_failures_from_hunt(&mut self, hunt: &Hunt) -> Result<(), RunError> {
        self.stage.set_deadline(None);
        for finding in hunt.report.groups().iter().map(|group| group.main()) {
            let plan = finding
                .replay
                .as_deref()
                .and_then(|token| Token::decode(token).ok()?.plan().ok());
            let (Some(harm), Some(plan)) = (finding.harm.clone(), plan) else {
                continue;
            };
            let matches = match self.question.message {
                Some(_) => self.matches_user_message(&self.stage.executor().repeat(&plan)?),
                None => None,
            };
            let factor = if finding.verdict == Verdict::Timing {
                FlakinessFactor::Stall
            } else {
                FlakinessFactor::Schedule
            };
            self.result.failures.push(FlakyFailure {
                factor,
                is_repeated: true,
                outcome: harm,
                output: finding.output.clone(),
                matches,
                replay: ReplayInstruction::Finding(finding.id.clone()),
            });
        }
        let stats = &hunt.report.stats;
        self.result.has_unproven_failure = stats.remaining.iter().any(Remaining::is_unproven_failure);
        let experiments = [FlakinessFactor::Schedule, FlakinessFactor::Stall].map(|factor| VariedFactorRuns {
            factor,
            runs: stats.runs,
            ended_early: stats.stopped.is_some(),
        });
        self.result.experiments.splice(0..0, experiments);
        Ok(())
    }
}
