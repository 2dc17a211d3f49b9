//! How many runs the optional steps of a hunt get, by the price of a run.
//!
//! A complete hunt must test every edge and try every candidate, whatever that costs. The further steps (testing edges
//! one by one, trying candidates that a hand-off orders, random schedules, looking for the failures of a proven race,
//! minimisation) each get the runs that fit into about [`ALLOWANCE`]. The price is the shortest time of several runs
//! and the result is rounded to a power of two, so that timing noise rarely changes it.

use std::time::Duration;

/// The time that one optional step may take.
const ALLOWANCE: Duration = Duration::from_millis(500);
/// The runs of a step for the shortest programs.
const MAX_RUNS: u32 = 256;
/// Directed tries of a candidate, however long they take.
const MIN_TRIES: u32 = 3;
/// Directed tries of all unproven candidates together, however long they take.
const MIN_RUNS_FOR_PROOFS: u32 = 64;
/// Runs in which one try takes both orders of a race.
const RUNS_PER_ORDER_TRY: u32 = 8;

/// What a hunt can afford.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effort {
    /// This many runs for each optional step.
    Limited(u32),
    /// The user asked for a number of runs or gave a long budget: only those limit the steps.
    Full,
}

impl Effort {
    /// The effort for runs that take `price` each.
    pub fn at(price: Duration) -> Effort {
        Effort::within(ALLOWANCE, price)
    }

    /// The same for steps that may take `time`, if that is more than usual.
    pub fn within(time: Duration, price: Duration) -> Effort {
        let runs = (time.max(ALLOWANCE).as_micros() / price.as_micros().max(1)).clamp(1, MAX_RUNS.into());
        Effort::Limited(1 << runs.ilog2())
    }

    /// This effort, or that for runs that take `price` each if it is less.
    pub fn at_price(self, price: Duration) -> Effort {
        match self {
            Effort::Limited(runs) => Effort::Limited(runs.min(Effort::at(price).runs())),
            Effort::Full => Effort::Full,
        }
    }

    /// The runs of one optional step.
    pub fn runs(self) -> u32 {
        match self {
            Effort::Limited(runs) => runs,
            Effort::Full => MAX_RUNS,
        }
    }

    /// The schedules of the search up to which it goes beyond what a verdict needs.
    /// With `few_edges` it can visit a good part of all orders, and gets twice as many; and no fewer on a busy machine.
    pub fn search_runs(self, few_edges: bool) -> u32 {
        match few_edges {
            true => (4 * self.runs()).clamp(MAX_RUNS, 2 * MAX_RUNS),
            false => 2 * self.runs(),
        }
    }

    /// `wanted` runs, or as many as a step may have. The shortest programs get all.
    pub fn at_most(self, wanted: u32) -> u32 {
        match self {
            Effort::Limited(runs) if runs < MAX_RUNS => wanted.min(runs),
            _ => wanted,
        }
    }

    /// Directed tries of each of `unproven` candidates, of the `usual` number. A few always get all: to miss a real race
    /// costs more than the runs.
    pub fn tries(self, usual: u32, unproven: usize) -> u32 {
        match self {
            Effort::Limited(runs) => {
                let runs = (8 * runs).max(MIN_RUNS_FOR_PROOFS) as usize;
                ((runs / unproven.max(1)) as u32).max(MIN_TRIES).min(usual)
            }
            Effort::Full => usual,
        }
    }

    /// Tries after which a proven race gets no more. They only look for failures.
    pub fn tries_if_proven(self) -> u32 {
        match self {
            Effort::Limited(runs) => (runs / 8).max(MIN_TRIES),
            Effort::Full => u32::MAX,
        }
    }

    /// The runs that look for the failures of the races on one object, in each of the steps that do.
    pub fn runs_per_object(self) -> u32 {
        2 * self.runs()
    }

    /// The runs that look for failures of several of these races together. The longer a run, the fewer races count.
    pub fn runs_at_accesses(self, races: u32) -> u32 {
        self.runs_per_object() * races.min(self.runs().div_ceil(2))
    }

    /// Whether tries can run both orders of a race.
    pub fn affords_both_orders(self) -> bool {
        self.runs_per_object() >= RUNS_PER_ORDER_TRY
    }

    /// How many proven races on one object get directed tries, which look for failures.
    pub fn races_per_object(self) -> usize {
        match self {
            Effort::Limited(_) => (self.runs_per_object() / RUNS_PER_ORDER_TRY).max(1) as usize,
            Effort::Full => usize::MAX,
        }
    }

    /// Whether this many more runs fit into one step.
    pub fn affords(self, runs: usize) -> bool {
        self == Effort::Full || runs <= self.runs() as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longer_runs_are_fewer_but_every_candidate_is_tried() {
        let at = |millis| Effort::at(Duration::from_millis(millis));
        assert_eq!(
            [0, 1, 10, 100, 60_000].map(|price| at(price).runs()),
            [256, 256, 32, 4, 1]
        );
        assert_eq!([1, 8, 1000].map(|unproven| at(60_000).tries(20, unproven)), [20, 8, 3]);
        assert_eq!(at(60_000).tries(1, 1000), 1, "never more than the user asked for");
        assert_eq!([at(1), at(10), Effort::Full].map(|e| e.at_most(800)), [800, 32, 800]);
        assert_eq!([1, 5, 10].map(|price| at(price).search_runs(true)), [512, 256, 256]);
        let repriced = [at(1), at(1000), Effort::Full].map(|e| e.at_price(Duration::from_millis(100)));
        assert_eq!(repriced.map(|e| e.runs_at_accesses(12)), [16, 2, 6144]);
    }
}
