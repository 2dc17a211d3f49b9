//! What serial runs have shown of each operation. Runs are spent on those that change the shared state.

use super::pairs::SerialProbe;
use deadheat_api::protocol::description::{Description, Domain, Operation};
use deadheat_api::protocol::generate::steps;
use deadheat_api::protocol::history::{History, Outcome};
use std::collections::BTreeSet;

#[derive(Clone, Debug, Default)]
struct OperationBehaviour {
    /// Up to two different results that the operation has returned.
    results: BTreeSet<String>,
    blocks: bool,
    has_effect: bool,
    takes_value: bool,
    changes_new_structure: bool,
}

#[derive(Debug)]
pub(super) struct OperationBehaviours(Vec<OperationBehaviour>);

impl OperationBehaviours {
    pub fn new(test: &Description) -> OperationBehaviours {
        let of = |operation: &Operation| OperationBehaviour {
            has_effect: operation.consumes
                || operation.produces.is_some()
                || operation.arguments.contains(&Domain::Unique),
            takes_value: operation.arguments.contains(&Domain::Unique),
            ..OperationBehaviour::default()
        };
        OperationBehaviours(test.operations.iter().map(of).collect())
    }

    /// Whether the operation consumes or produces something, returns `()`, has blocked, or has changed the result of another call.
    pub fn has_effect(&self, operation: usize) -> bool {
        self.0[operation].has_effect
    }

    /// Whether the operation takes a value, or has had an effect on a newly constructed structure.
    pub fn may_change_empty_state(&self, operation: usize) -> bool {
        self.0[operation].takes_value || self.has_changed_empty_state(operation)
    }

    /// Whether the operation has had an effect on a newly constructed structure. Updating a missing key takes a value, but has none.
    pub fn has_changed_empty_state(&self, operation: usize) -> bool {
        self.0[operation].changes_new_structure
    }

    pub fn takes_value(&self, operation: usize) -> bool {
        self.0[operation].takes_value
    }

    pub fn has_blocked(&self, operation: usize) -> bool {
        self.0[operation].blocks
    }

    pub fn has_several_results(&self, operation: usize) -> bool {
        self.0[operation].results.len() > 1
    }

    pub fn record_probe(&mut self, probe: &SerialProbe, test: &Description) {
        let (scenario, calls) = (&probe.scenario, Vec::from_iter(probe.scenario.calls()));
        for (history, _) in &probe.runs {
            for (at, ((_, call), entry)) in calls.iter().zip(&history.entries).enumerate() {
                let behaviour = &mut self.0[call.operation];
                behaviour.blocks |= entry.outcome == Outcome::Pending;
                let Outcome::Returned(result) = &entry.outcome else {
                    behaviour.has_effect |= behaviour.blocks;
                    continue;
                };
                let is_repeated = calls.get(at + 1) == Some(&calls[at]);
                behaviour.has_effect |=
                    result == "()" || is_repeated && history.entries[at + 1].outcome != entry.outcome;
                if behaviour.results.len() < 2 {
                    behaviour.results.insert(result.clone());
                }
            }
        }
        let ([(first, _), .., (last, _)], [_, _]) = (&probe.runs[..], scenario.threads()) else {
            return;
        };
        for (part, other) in [(1, 2), (2, 1)]
            .into_iter()
            .filter(|(part, _)| steps(&scenario.parts[*part], test) == 1)
        {
            let outcomes = |run: &History| {
                let entries = &run.entries[scenario.start_of(other)..scenario.start_of(other + 1)];
                Vec::from_iter(entries.iter().map(|entry| entry.outcome.clone()))
            };
            let (behaviour, has_effect) = (
                &mut self.0[scenario.parts[part][0].operation],
                outcomes(first) != outcomes(last),
            );
            behaviour.has_effect |= has_effect;
            let is_new = scenario.parts[0].is_empty() && steps(&scenario.parts[other], test) == 1;
            behaviour.changes_new_structure |= has_effect && is_new;
        }
    }
}
