//! What the search of a generated test has left out, and the notices that say so.

use super::blocking::Returns;
use deadheat_api::protocol::description::Description;
use deadheat_api::protocol::scenario::Scenario;
use deadheat_confirm::{GeneratedTest, Stage, Variation};
use deadheat_report::notice::GeneratedNotice;
use std::collections::BTreeMap;

/// The scenarios, constructors and operations that the search of a generated test could not check, for its notices.
#[derive(Debug, Default)]
pub(super) struct Omissions {
    /// The scenarios whose serial runs fail, and how.
    failures: Vec<(Scenario, String)>,
    /// The generated scenarios whose serial runs fail, and how, if they make a call while holding a guard. A structure need not allow that.
    nested_failures: Vec<(Scenario, String)>,
    /// The panic messages of the test's additional constructors, by constructor number.
    pub constructors: BTreeMap<usize, String>,
    pub returns: Returns,
}

impl Omissions {
    pub fn add_failure(&mut self, scenario: &Scenario, failure: &str, test: &Description) {
        let failures = match test.scenarios.is_empty() && scenario.is_nested(test) {
            true => &mut self.nested_failures,
            false => &mut self.failures,
        };
        failures.push((scenario.clone(), failure.into()));
    }

    /// The number of scenarios in which the test fails without concurrency.
    pub fn failures(&self) -> u32 {
        self.failures.len() as u32
    }

    pub fn notices(&self, stage: &Stage, test: &GeneratedTest) -> Vec<GeneratedNotice> {
        let (serial, test, mut notices) = (stage.serial(test), &test.description, Vec::new());
        if let Some((scenario, failure)) = self.failures.first() {
            notices.push(GeneratedNotice::SerialFailure {
                count: self.failures(),
                scenario: scenario.text(test),
                failure: failure.clone(),
            });
        }
        if let Some((scenario, failure)) = self.nested_failures.first() {
            notices.push(GeneratedNotice::FailureBesideGuard {
                count: self.nested_failures.len() as u32,
                scenario: scenario.text(test),
                failure: failure.clone(),
            });
        }
        for (number, message) in &self.constructors {
            notices.push(GeneratedNotice::FailingConstructor {
                name: test.constructors[number - 1].clone(),
                message: message.clone(),
            });
        }
        let varying = |reason| {
            let operations = serial
                .uncompared(reason)
                .into_iter()
                .map(|operation| &test.operations[operation]);
            let compared = operations.filter(|operation| !operation.is_ignored || reason == Variation::ThreadNumbers);
            Some(Vec::from_iter(compared.map(|operation| operation.name.clone()))).filter(|names| !names.is_empty())
        };
        notices.extend(varying(Variation::Repetition).map(GeneratedNotice::VaryingResults));
        notices.extend(varying(Variation::ThreadNumbers).map(GeneratedNotice::ThreadNumbers));
        notices
    }
}
