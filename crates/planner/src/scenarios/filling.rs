//! Long prefixes, which bring a structure near the end of a block or a capacity. Serial runs show where those ends are.

use super::pairs::{Probe, without_numbers};
use deadheat_api::protocol::description::{Description, Domain};
use deadheat_api::protocol::history::Outcome;
use deadheat_api::protocol::scenario::{Call, Scenario};
use std::collections::HashMap;

/// The number of repeated calls that look for a structure's block ends and capacity. Many structures first grow at 64 values.
const SURVEY_CALLS: usize = 66;
/// The numbers of values with which every structure is filled, wherever its block ends and capacity are.
const SMALL_COUNTS: [usize; 3] = [2, 3, 4];

/// For each constructor and operation, the numbers of calls after which the next one does something new.
#[derive(Debug, Default)]
pub(super) struct Ends(HashMap<(usize, usize), Vec<usize>>);

/// Scenarios whose only thread repeats an operation that adds a value without a key.
pub(super) fn survey(test: &Description) -> Vec<Scenario> {
    let adding = (0..test.operations.len()).filter(|own| test.operations[*own].arguments == [Domain::Unique]);
    let of = |constructor, operation| {
        let mut scenario = Scenario {
            constructor,
            ..Scenario::empty(1)
        };
        let call = Call {
            operation,
            arguments: vec![0],
            is_omitted: false,
        };
        scenario.parts[1] = vec![call; SURVEY_CALLS];
        scenario.is_valid(test).then(|| scenario.normalised(test))
    };
    let all =
        adding.flat_map(|operation| (0..=test.constructors.len()).map(move |constructor| (constructor, operation)));
    all.filter_map(|(constructor, operation)| of(constructor, operation))
        .collect()
}

impl Ends {
    /// Records the block ends and capacities that a probe shows, if its scenario comes from [`survey`].
    pub fn observe(&mut self, probe: &Probe) {
        if let ([calls], [(history, points), ..]) = (probe.scenario.threads(), &probe.runs[..])
            && calls.len() == SURVEY_CALLS
        {
            let outcomes = Vec::from_iter(history.entries.iter().map(|entry| without_numbers(&entry.outcome)));
            self.0.insert(
                (probe.scenario.constructor, calls[0].operation),
                ends(&outcomes, points),
            );
        }
    }

    /// The lengths that a prefix with this constructor and operation may have.
    pub fn counts(&self, constructor: usize, operation: usize) -> Vec<usize> {
        let ends = self.0.get(&(constructor, operation)).into_iter().flatten();
        let near = ends
            .flat_map(|end| end - 1..=end + 1)
            .filter(|count| *count > SMALL_COUNTS[2]);
        SMALL_COUNTS.into_iter().chain(near).collect()
    }
}

/// The calls with a new result, or with more scheduling points than any before them. The first call may set things up, and is left out.
fn ends(outcomes: &[Outcome], points: &[u64]) -> Vec<usize> {
    let is_new = |at: &usize| {
        !outcomes[..*at].contains(&outcomes[*at]) || points[1..*at].iter().all(|before| *before < points[*at])
    };
    let made = (2..outcomes.len().min(points.len())).filter(|at| outcomes[*at] != Outcome::NotCalled);
    made.filter(is_new).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_longer_path_and_a_new_result_are_ends() {
        let outcomes = ["Ok", "Ok", "Ok", "Ok", "Ok", "Ok", "Full", "Full"].map(|own| Outcome::Returned(own.into()));
        assert_eq!(ends(&outcomes, &[9, 2, 2, 5, 2, 5, 1, 1]), [3, 6]);
    }
}
