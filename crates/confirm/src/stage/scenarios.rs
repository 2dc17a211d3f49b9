//! Judges a concurrent execution of a scenario (the API calls that each thread of a generated test makes) by comparing it with serial runs
//! of the same program.
//!
//! The serial runs are made when they are first needed. So a replay, a bundle and a rebuilt program are judged by their own code, and no
//! expected result is stored.

use super::{End, Run, Stage};
use crate::run::records::Records;
use deadheat_api::protocol::RUN;
use deadheat_api::protocol::check::{Check, Verdict};
use deadheat_api::protocol::description::Description;
use deadheat_api::protocol::history::History;
use deadheat_api::protocol::scenario::Scenario;
use deadheat_wire::record::EndKind;
use deadheat_wire::scenario::{self, Values};

/// One test in a program that uses `deadheat-api` to generate concurrent calls of an API.
#[derive(Clone, Debug)]
pub struct GeneratedTest {
    /// The number of generated tests that begin before this one in the program.
    pub number: u32,
    /// Whether Rust's test harness would start a thread for this test.
    pub has_harness_thread: bool,
    /// The description of the test's operations.
    pub description: Description,
}

impl GeneratedTest {
    /// The input values with which a run's plan asks the generated test to execute these scenarios (sets of concurrent API calls).
    pub fn encode_scenarios_as_input_values(&self, mode: &str, scenarios: &[Scenario]) -> Values {
        let texts = scenarios.iter().map(|scenario| scenario.text(&self.description));
        let values = scenario::encode_test_request(
            self.number,
            &Vec::from_iter([mode.to_owned()].into_iter().chain(texts)).join("\n"),
        );
        if self.has_harness_thread {
            scenario::without_harness_thread(values)
        } else {
            values
        }
    }
}

/// A scenario (the API calls that each thread of a generated test makes) that a run has executed, with the history of its calls.
#[derive(Clone, Debug)]
pub struct Executed {
    /// The generated test that made the executed calls.
    pub test: GeneratedTest,
    /// The calls that the threads were asked to make.
    pub scenario: Scenario,
    /// What the calls returned, and when.
    pub history: History,
    /// Whether the real-time order of the calls must be respected, which holds if the run has no stale reads. See [`Check::is_real_time`].
    pub is_real_time: bool,
}

impl Executed {
    /// Extracts from a run the scenario (set of concurrent API calls) that it executed. `None` if the input `values` ask for no scenario,
    /// or if the run did not reach it.
    pub fn from_run(run: &Run, values: &Values) -> Option<Executed> {
        let (number, request) = scenario::decode_test_request(values)?;
        let description = run.records.generated.test_descriptions().next()??;
        let scenario = Scenario::parse(request.strip_prefix(RUN)?, &description).ok()?;
        let (history, _) = run
            .records
            .generated
            .executions_per_scenario(std::slice::from_ref(&scenario))
            .pop()?
            .pop()?;
        let is_real_time = run.records.weak.as_ref().is_none_or(|weak| weak.choices.is_empty());
        Some(Executed {
            test: GeneratedTest {
                number,
                has_harness_thread: scenario::is_harness_thread_disabled(values),
                description,
            },
            scenario,
            history,
            is_real_time,
        })
    }

    /// Checks whether serial runs of the same calls explain this concurrent execution, with the exemptions of `rules`. The `excused` calls
    /// may count as not made.
    pub fn check_against_serial_runs(&self, stage: &Stage, rules: &Description, excused: &[usize]) -> Verdict {
        let check = Check {
            test: rules,
            scenario: &self.scenario,
            history: &self.history,
            is_real_time: self.is_real_time,
            excused,
        };
        let mut serial = stage.serial_run_provider(&self.test);
        let refused = serial.skipped_run_count();
        let verdict = check.verdict(&mut serial);
        // A run that was not made might have explained the history.
        if serial.skipped_run_count() > refused {
            Verdict::Unknown
        } else {
            verdict
        }
    }
}

impl Stage {
    /// Makes further runs fork at the point where a generated test begins, if `described`, the records of a run that only described the
    /// test, show that a fork server can be used.
    pub fn enable_forking_at_test_start(&self, described: &Records) {
        self.serve(described);
        if self.serves() && described.processes.len() == 1 && described.shared_file.is_none() {
            self.expect_start_up();
        }
    }

    /// Compares the concurrent API calls of a generated test's run with serial runs, and stores the verdict in `run`. A stuck run passes if
    /// a serial run gets stuck at the same place.
    pub(super) fn judge_scenario(&self, run: &mut Run, values: &Values) {
        let how = run.records.ended.as_ref().map(|ended| ended.how);
        let is_stuck = matches!(how, Some(EndKind::Deadlock | EndKind::Hang));
        let Some(executed) = Executed::from_run(run, values).filter(|_| !run.records.ended_early) else {
            return;
        };
        // Either it has failed in another way, or it is stuck outside of the scenario.
        if is_stuck == executed.history.leaked.is_some() {
            return;
        }
        let serial_ends = || {
            let runs = self
                .serial_run_provider(&executed.test)
                .run_all_call_orders(&executed.scenario);
            runs.is_some_and(|runs| runs.iter().all(|run| run.leaked.is_some() || run.has_pending()))
        };
        let verdict = match executed.check_against_serial_runs(self, &executed.test.description, &[]) {
            // A destructor is stuck.
            Verdict::Allowed if is_stuck && !executed.history.has_pending() && serial_ends() => Verdict::Blocked,
            verdict => verdict,
        };
        // The test may have ended the process before its harness could print anything.
        (run.records.generated.verdict, run.judgement) = (Some(verdict), None);
        if is_stuck && verdict != Verdict::Blocked {
            (run.records.deadlock, run.records.hang, run.end) = (None, None, End::Exit(0));
            run.records
                .ended
                .iter_mut()
                .for_each(|ended| ended.record.how = EndKind::Exit(0));
        }
    }
}
