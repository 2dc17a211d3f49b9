//! The order in which the tests of a suite are searched, after each has had its first run.
//!
//! Tests form *waves*. A test sees the coverage of all earlier waves and of no other test, so its search is the same however
//! many tests run at once. The cheapest tests that show an edge come first, and the others then share what those have tested.

use crate::cost::Cost;
use crate::coverage::{EdgeCode, TESTS_PER_EDGE};
use std::collections::{HashMap, HashSet};

/// What a test's first run showed.
#[derive(Clone, Debug, Default)]
pub struct FirstRun {
    /// Its cost.
    pub cost: Cost,
    /// Its edges.
    pub edges: Vec<EdgeCode>,
    /// It failed, or flagged a conflict.
    pub is_suspicious: bool,
    /// Its code or files have changed since its last search.
    pub has_changed: bool,
}

/// The indices of the tests, in waves. Each wave is twice as large as the one before it, so there are few of them.
pub fn waves(tests: &[FirstRun]) -> Vec<Vec<usize>> {
    let urgency = |test: &FirstRun| (!test.is_suspicious, !test.has_changed);
    let mut order: Vec<usize> = (0..tests.len()).collect();
    order.sort_by_key(|test| (urgency(&tests[*test]), tests[*test].cost));
    // The rank of a test is the fewest earlier tests that have one of its edges.
    let (mut owners, mut ranks) = (HashMap::<u64, u32>::new(), vec![0; tests.len()]);
    for &test in &order {
        let keys: HashSet<u64> = tests[test].edges.iter().map(|edge| edge.inner).collect();
        let earlier = keys.iter().map(|key| owners.get(key).copied().unwrap_or(0));
        ranks[test] = earlier.min().unwrap_or(TESTS_PER_EDGE).min(TESTS_PER_EDGE);
        keys.into_iter().for_each(|key| *owners.entry(key).or_default() += 1);
    }
    order.sort_by_key(|test| (urgency(&tests[*test]), ranks[*test]));
    let mut waves: Vec<Vec<usize>> = Vec::new();
    for (position, &test) in order.iter().enumerate() {
        // The tests that only repeat edges wait for all that test them.
        let follows_owners = ranks[test] == TESTS_PER_EDGE && ranks[order[position.saturating_sub(1)]] < TESTS_PER_EDGE;
        match waves.last_mut() {
            Some(wave) if !position.is_power_of_two() && !follows_owners => wave.push(test),
            _ => waves.push(vec![test]),
        }
    }
    waves
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coverage::Origin;

    fn test(cost: Cost, edges: &[u64]) -> FirstRun {
        let edge = |key: &u64| EdgeCode {
            stack: *key,
            inner: *key,
            near: *key,
            functions: 0,
            origin: Origin::User,
        };
        FirstRun {
            cost,
            edges: edges.iter().map(edge).collect(),
            ..FirstRun::default()
        }
    }

    #[test]
    fn the_cheapest_tests_of_each_edge_come_before_those_that_repeat_it() {
        let tests = [
            test(9, &[1]),
            test(1, &[1]),
            test(2, &[1]),
            test(3, &[1]),
            test(50, &[1, 2]),
        ];
        assert_eq!(waves(&tests), [vec![1], vec![4], vec![2], vec![3], vec![0]]);
    }

    #[test]
    fn suspicious_tests_come_first_and_changed_ones_next() {
        let mut tests = vec![test(1, &[1]); 1000];
        (tests[700].has_changed, tests[900].is_suspicious) = (true, true);
        let waves = waves(&tests);
        assert_eq!(waves[..2], [[900], [700]]);
        assert_eq!((waves.len(), waves.concat().len()), (11, 1000));
    }
}
