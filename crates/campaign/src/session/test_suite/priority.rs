//! The order in which tests get the total budget: greedy cover of concurrent function pairs.
//!
//! A test comes early if it runs many pairs of functions concurrently that no earlier test does. A test can have millions
//! of pairs, so each keeps a bottom-k sample of their hashes. Tests with the same pairs have the same sample.

use crate::program::hash::Fnv;
use deadheat_confirm::Records;
use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap, HashSet};

const SAMPLE: usize = 2048;

/// The concurrent function pairs of one test.
#[derive(Clone, Debug, Default)]
pub(super) struct Pairs {
    count: u64,
    sample: BTreeSet<u64>,
}

impl Pairs {
    /// From a run that recorded function spans. A function is identified by its file, so a shared library's pairs are the
    /// same in all test executables.
    pub fn of(records: &Records) -> Pairs {
        let mut pairs = Pairs::default();
        for process in &records.functions {
            let hash = |entry: &deadheat_model::SiteId| {
                let module = records.modules.get(usize::from(entry.module));
                let path = module.map_or("", |module| &module.path);
                Fnv::default().bytes(&entry.index.to_le_bytes()).text(path).number()
            };
            let hashes: Vec<u64> = process.entries.iter().map(hash).collect();
            for (a, b) in deadheat_pairs::pairs(&process.spans).iter() {
                if let (Some(a), Some(b)) = (hashes.get(a as usize), hashes.get(b as usize)) {
                    pairs.add(a.wrapping_add(*b));
                }
            }
        }
        pairs
    }

    fn add(&mut self, hash: u64) {
        self.count += 1;
        if self.sample.len() < SAMPLE || self.sample.last().is_some_and(|largest| hash < *largest) {
            self.sample.insert(hash);
            if self.sample.len() > SAMPLE {
                self.sample.pop_last();
            }
        }
    }

    /// An estimate of how many pairs are not covered.
    fn gain(&self, covered: &HashSet<u64>) -> u64 {
        let new = self.sample.iter().filter(|hash| !covered.contains(hash)).count();
        self.count * new as u64 / self.sample.len().max(1) as u64
    }
}

/// Orders tests, given with their pairs. Of tests with the same gain, the one with the lower number comes first.
pub(super) fn order(tests: &[(usize, &Pairs)]) -> Vec<usize> {
    let (mut covered, mut order) = (HashSet::new(), Vec::new());
    let entries = tests
        .iter()
        .enumerate()
        .map(|(at, (_, pairs))| (pairs.count, Reverse(at)));
    let mut heap: BinaryHeap<_> = entries.collect();
    // Gains only shrink, so an entry whose stored gain is still right is the best one.
    while let Some((stored, Reverse(at))) = heap.pop() {
        let (test, pairs) = tests[at];
        match pairs.gain(&covered) {
            gain if gain < stored => heap.push((gain, Reverse(at))),
            _ => {
                covered.extend(&pairs.sample);
                order.push(test);
            }
        }
    }
    order
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(range: std::ops::Range<u64>) -> Pairs {
        let mut pairs = Pairs::default();
        range.for_each(|pair| pairs.add(pair.wrapping_mul(0x9e37_79b9_7f4a_7c15)));
        pairs
    }

    #[test]
    fn a_test_with_new_pairs_comes_before_a_larger_one_that_repeats_pairs() {
        let (none, large, other) = (pairs(0..0), pairs(0..9000), pairs(9000..9010));
        let tests = [(0, &none), (1, &large), (2, &large), (3, &other)];
        assert_eq!(order(&tests), [1, 3, 0, 2]);
        assert_eq!(large.sample.len(), SAMPLE);
    }
}
