//! The Good-Turing estimate of whether another random schedule shows a new order of events.
//!
//! The share of the orders that were seen once, among all runs, is about the probability that the next run shows a new one.
//! Those seen twice are counted too, to be on the safe side.

use std::collections::HashMap;

/// Runs go on while the probability of a new order is above 1/N.
const MAX_RUNS_PER_NEW_ORDER: usize = 50;

/// Counts how many runs showed each order of events.
#[derive(Debug, Default)]
pub(super) struct EventOrderCounts {
    times: HashMap<u64, usize>,
    runs: usize,
    /// The number of event orders that were seen only once or twice.
    rare: usize,
}

impl EventOrderCounts {
    pub fn record_order(&mut self, order: u64) {
        let times = self.times.entry(order).or_default();
        *times += 1;
        self.runs += 1;
        match *times {
            1 => self.rare += 1,
            3 => self.rare -= 1,
            _ => {}
        }
    }

    /// Whether a further random run is likely enough to show an order of events that no run has shown yet.
    pub fn is_new_order_likely(&self) -> bool {
        self.rare * MAX_RUNS_PER_NEW_ORDER > self.runs
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_orders_end_the_search() {
        let promises = |orders: &mut dyn Iterator<Item = u64>| {
            let mut all = EventOrderCounts::default();
            orders.for_each(|order| all.record_order(order));
            all.is_new_order_likely()
        };
        assert!(!promises(&mut [1; 40].into_iter()));
        assert!(promises(&mut (0..40).map(|run| run / 39)));
        assert!(promises(&mut (0..40).map(|run| run / 38)));
        assert!(!promises(&mut (0..100).map(|run| run / 97)));
        assert!(promises(&mut (0..320)));
    }
}
