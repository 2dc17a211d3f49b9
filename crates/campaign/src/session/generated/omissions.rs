//! What the search of a generated test has left out, and the notices that say so.

use super::blocking::BlockedOperationTracker;
use deadheat_api::protocol::description::Description;
use deadheat_api::protocol::scenario::Scenario;
use deadheat_confirm::{GeneratedTest, Stage, Variation};
use deadheat_report::notice::GeneratedTestNotice;
use std::collections::BTreeMap;

/// The scenarios, constructors and operations that the search of a generated test could not check, for its notices.
#[derive(Debug, Default)]
pub(super) struct UncheckedTestParts {
    /// The scenarios that fail even when their calls are made one at a time, each with a description of the failure.
    serial_failures: Vec<(Scenario, String)>,
    /// The generated scenarios that fail without concurrency but make a call while holding a guard, such as a lock guard, each with its
    /// failure. A data structure need not allow such a call.
    failures_holding_guard: Vec<(Scenario, String)>,
    /// The panic messages of the test's additional constructors, by constructor number.
    pub constructor_panics: BTreeMap<usize, String>,
    pub blocked_operations: BlockedOperationTracker,
}

impl UncheckedTestParts {
    pub fn add_serial_failure(&mut self, scenario: &Scenario, failure: &str, test: &Description) {
        let failures = match test.scenarios.is_empty() && scenario.is_nested(test) {
            true => &mut self.failures_holding_guard,
            false => &mut self.serial_failures,
        };
        failures.push((scenario.clone(), failure.into()));
    }

    /// The number of scenarios in which the test fails without concurrency.
    pub fn serial_failure_count(&self) -> u32 {
        self.serial_failures.len() as u32
    }

    pub fn omission_notices(&self, stage: &Stage, test: &GeneratedTest) -> Vec<GeneratedTestNotice> {
        let (serial, test, mut notices) = (stage.serial_run_provider(test), &test.description, Vec::new());
        if let Some((scenario, failure)) = self.serial_failures.first() {
            notices.push(GeneratedTestNotice::SerialFailure {
                count: self.serial_failure_count(),
                scenario: scenario.text(test),
                failure: failure.clone(),
            });
        }
        if let Some((scenario, failure)) = self.failures_holding_guard.first() {
            notices.push(GeneratedTestNotice::FailureBesideGuard {
                count: self.failures_holding_guard.len() as u32,
                scenario: scenario.text(test),
                failure: failure.clone(),
            });
        }
        for (number, message) in &self.constructor_panics {
            notices.push(GeneratedTestNotice::FailingConstructor {
                name: test.constructors[number - 1].clone(),
                message: message.clone(),
            });
        }
        let varying = |reason| {
            let operations = serial
                .operations_with_uncompared_results(reason)
                .into_iter()
                .map(|operation| &test.operations[operation]);
            let compared = operations.filter(|operation| !operation.is_ignored || reason == Variation::ThreadNumbers);
            Some(Vec::from_iter(compared.map(|operation| operation.name.clone()))).filter(|names| !names.is_empty())
        };
        notices.extend(varying(Variation::Repetition).map(GeneratedTestNotice::VaryingResults));
        notices.extend(varying(Variation::ThreadNumbers).map(GeneratedTestNotice::ThreadNumbers));
        notices
    }
}
