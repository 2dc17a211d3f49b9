//! Long set-up sequences that fill a data structure almost to a block boundary or its capacity. Serial runs show where those limits are.

use super::pairs::{SerialProbe, strip_digits};
use deadheat_api::protocol::description::{Description, Domain};
use deadheat_api::protocol::history::Outcome;
use deadheat_api::protocol::scenario::{Call, Scenario};
use std::collections::HashMap;

/// How often a value is added to find a data structure's block boundaries and capacity. Many structures first grow at 64 values.
const CAPACITY_PROBE_CALLS: usize = 66;
/// The numbers of values with which every structure is filled, wherever its block ends and capacity are.
const SMALL_FILL_COUNTS: [usize; 3] = [2, 3, 4];

/// For each constructor and adding operation, the call counts after which the next call behaves differently, as when a structure grows.
#[derive(Debug, Default)]
pub(super) struct CapacityBoundaries(HashMap<(usize, usize), Vec<usize>>);

/// Single-threaded test cases that repeat an operation which adds a value without a key, to find the sizes at which a structure grows.
pub(super) fn fill_scenarios(test: &Description) -> Vec<Scenario> {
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
        scenario.parts[1] = vec![call; CAPACITY_PROBE_CALLS];
        scenario.is_valid(test).then(|| scenario.normalised(test))
    };
    let all =
        adding.flat_map(|operation| (0..=test.constructors.len()).map(move |constructor| (constructor, operation)));
    all.filter_map(|(constructor, operation)| of(constructor, operation))
        .collect()
}

impl CapacityBoundaries {
    /// Records the sizes at which the structure grew or became full in a serial run, if that run's test case comes from [`fill_scenarios`].
    pub fn record_probe(&mut self, probe: &SerialProbe) {
        if let ([calls], [(history, points), ..]) = (probe.scenario.threads(), &probe.runs[..])
            && calls.len() == CAPACITY_PROBE_CALLS
        {
            let outcomes = Vec::from_iter(history.entries.iter().map(|entry| strip_digits(&entry.outcome)));
            self.0.insert(
                (probe.scenario.constructor, calls[0].operation),
                find_boundaries(&outcomes, points),
            );
        }
    }

    /// How often a test case's set-up may repeat this adding operation: a few times, or up to a count near a block boundary or capacity.
    pub fn fill_counts(&self, constructor: usize, operation: usize) -> Vec<usize> {
        let ends = self.0.get(&(constructor, operation)).into_iter().flatten();
        let near = ends
            .flat_map(|end| end - 1..=end + 1)
            .filter(|count| *count > SMALL_FILL_COUNTS[2]);
        SMALL_FILL_COUNTS.into_iter().chain(near).collect()
    }
}

/// The indices of calls with a new result or more scheduling points than all earlier ones. The first call may set up, so it is left out.
fn find_boundaries(outcomes: &[Outcome], points: &[u64]) -> Vec<usize> {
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
        assert_eq!(find_boundaries(&outcomes, &[9, 2, 2, 5, 2, 5, 1, 1]), [3, 6]);
    }
}
