//! What the user asks of a hunt, and how many runs that gives each step.
//!
//! A complete hunt tests every edge and tries every candidate, whatever that costs. The other steps are optional: tests of
//! pairs, directed runs at hand-offs, random schedules, the search for a proven race's failures, and minimisation. Each of them
//! gets the runs that fit into the effort's allowance.

use crate::ablation::Rule;
use deadheat_model::cost::Cost;
use deadheat_model::weak::MemoryModel;
use serde::{Deserialize, Serialize};

/// How far a hunt searches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Effort {
    /// One run with race detection, and proofs of what it shows.
    Quick,
    /// Like `Quick`, but also tests every edge between threads, and makes the optional runs that are cheap.
    #[default]
    Normal,
    /// No step is limited by its cost, and random schedules go on while they show new orders.
    Thorough,
    /// The normal search, and then an enumeration of every execution.
    Exhaustive,
}

/// The search limits of one effort level.
pub(crate) struct Table {
    /// The cost that one optional step may use. At the normal effort it lets a tiny program have [`MAX_RUNS`].
    pub allowance: Cost,
    /// The minimum of directed runs for all unproven candidates together, however costly. Missing a real race costs more than the runs.
    pub min_directed_runs: u32,
    /// The minimum number of directed runs for one candidate, however costly. A true race usually shows in the first two.
    pub min_tries: u32,
    /// The search ends after this many schedules in a row with nothing new. At 20, what 1 schedule in 7 shows is missed in 1 hunt of 20.
    pub quiet: u32,
    /// The multiplier for the number of runs with stale reads, and of runs of the exhaustive search.
    pub factor: u32,
}

impl Effort {
    /// The minimum number of directed runs that each of this many race candidates gets, however costly the runs are.
    pub fn least_tries(self, candidates: usize) -> u32 {
        let table = self.table();
        (table.min_directed_runs / candidates.max(1) as u32).max(table.min_tries)
    }

    pub(crate) const fn table(self) -> Table {
        let normal = Table {
            allowance: 500_000,
            min_directed_runs: 64,
            min_tries: 3,
            quiet: 20,
            factor: 1,
        };
        match self {
            Effort::Quick => Table {
                allowance: 60_000,
                min_directed_runs: 4,
                min_tries: 2,
                quiet: 0,
                factor: 0,
            },
            Effort::Normal | Effort::Exhaustive => normal,
            Effort::Thorough => Table {
                quiet: 100,
                factor: 16,
                ..normal
            },
        }
    }
}

/// The settings with which a planner chooses the runs of a hunt.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// How far to search.
    pub effort: Effort,
    /// The seed of all random choices.
    pub seed: u64,
    /// The usual probability of a thread switch, in 1/1024.
    pub switch: u32,
    /// The number of directed runs for each race candidate, if cost does not limit them.
    pub tries: u32,
    /// The user gave a number of runs or tries, so cost limits no step.
    pub has_fixed_tries: bool,
    /// The user's limit on the number of optional runs: those that the verdict does not need.
    pub max_optional_runs: Option<u32>,
    /// The weakest memory model to try.
    pub memory_model: MemoryModel,
    /// The most spurious events of one execution of the exhaustive search. With 0, no wait returns spuriously in any run.
    pub max_spurious: u32,
    /// This process's part of the exhaustive search.
    pub shard: Option<deadheat_dpor::Shard>,
    /// The number of consecutive schedules that showed nothing new, carried over from the hunts with previous inputs.
    pub earlier_quiet: u32,
    /// The search or rule that a developer has turned off to measure its effect.
    pub ablated: Option<Rule>,
}

impl Settings {
    /// Whether the hunt uses this search or rule.
    pub fn uses(&self, rule: Rule) -> bool {
        self.ablated != Some(rule)
    }

    /// Whether cost limits the optional steps.
    pub(crate) fn counts_cost(&self) -> bool {
        self.effort != Effort::Thorough && !self.has_fixed_tries
    }

    /// The number of runs that an optional step may make if each costs `price`.
    pub fn allowance(&self, price: Cost) -> Allowance {
        match self.counts_cost() {
            true => Allowance::of(self.effort.table().allowance, price),
            false => Allowance::Unlimited,
        }
    }

    /// Caps `wanted` at the user's limit on optional runs.
    pub(crate) fn optional(&self, wanted: u32) -> u32 {
        self.max_optional_runs.map_or(wanted, |max| max.min(wanted))
    }

    /// The limits on a candidate's directed runs, from the allowance and number of unproven candidates and the allowance of proven ones.
    pub fn tries(&self, unproven: (Allowance, usize), proven: Allowance) -> Tries {
        let table = self.effort.table();
        let allowances = if self.effort == Effort::Quick {
            0
        } else {
            FINITE_ALLOWANCES
        };
        let max = match unproven {
            (Allowance::Limited(runs), candidates) => {
                let affordable = allowances * runs / candidates.max(1) as u32;
                affordable.max(self.effort.least_tries(candidates)).min(self.tries)
            }
            (Allowance::Unlimited, _) => self.tries,
        };
        Tries {
            max,
            if_proven: match proven {
                Allowance::Limited(runs) => (runs / 8).max(table.min_tries),
                Allowance::Unlimited => u32::MAX,
            },
            both_orders: proven.runs_per_object() >= RUNS_PER_ORDER_TRY,
        }
    }
}

/// The limits of a candidate's directed runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Tries {
    /// The number of directed runs (tries) after which a race candidate counts as resolved.
    pub max: u32,
    /// The maximum number of directed runs (tries) for a proven race, which only look for failures that it causes.
    pub if_proven: u32,
    /// Whether the first tries run both orders of a race.
    pub both_orders: bool,
}

/// The maximum number of runs in the allowance of an optional step. The cheapest programs get this many.
pub(crate) const MAX_RUNS: u32 = 256;
/// The number of runs in a sample of random schedules. Runs count as cheap if a step can afford this many.
pub const SAMPLE: u32 = 32;
/// The number of work items that a search hands out at once. They keep several workers busy, but cannot use each other's results.
pub const BATCH: u32 = 8;
/// A search gives something up after this many runs that failed to do it.
pub(crate) const ATTEMPTS: u32 = 3;
/// Finite work, such as all directed runs together or an enumeration of every execution, may use this many allowances of one step.
pub(crate) const FINITE_ALLOWANCES: u32 = 8;
/// The share of the allowance for a search that mostly repeats another.
pub(crate) const MINOR_SHARE: f64 = 0.25;
/// The number of runs in one try that executes both orders of a race.
const RUNS_PER_ORDER_TRY: u32 = 8;

/// The number of runs that an optional step of a hunt may make.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Allowance {
    /// At most this many runs, a power of two. With 1, most optional steps are left out.
    Limited(u32),
    /// Cost limits no step.
    Unlimited,
}

impl Allowance {
    /// The runs at `price` each that fit into `total`. The rounding keeps a small change of the program from changing the search.
    pub fn of(total: Cost, price: Cost) -> Allowance {
        let runs = (total / price.max(1)).clamp(1, MAX_RUNS.into());
        Allowance::Limited(1 << runs.ilog2())
    }

    /// The allowance at the normal effort for runs that cost `price` each.
    pub fn usual(price: Cost) -> Allowance {
        Allowance::of(Effort::Normal.table().allowance, price)
    }

    /// This allowance multiplied by `share`, and rounded down to a power of two. An unlimited allowance stays unlimited.
    pub(crate) fn scaled(self, share: f64) -> Allowance {
        match self {
            Allowance::Limited(runs) => Allowance::of((f64::from(runs) * share) as Cost, 1),
            Allowance::Unlimited => self,
        }
    }

    /// The number of runs that one step may make. An unlimited allowance gives `MAX_RUNS`.
    pub fn runs(self) -> u32 {
        match self {
            Allowance::Limited(runs) => runs,
            Allowance::Unlimited => MAX_RUNS,
        }
    }

    /// Whether a second run would not fit into a step.
    pub fn is_least(self) -> bool {
        self == Allowance::Limited(1)
    }

    pub(crate) fn is_cheap(self) -> bool {
        self.runs() >= SAMPLE
    }

    /// Caps `wanted` at the number of runs that a step may make. For the cheapest programs there is no cap.
    pub fn at_most(self, wanted: u32) -> u32 {
        match self {
            Allowance::Limited(runs) if runs < MAX_RUNS => wanted.min(runs),
            _ => wanted,
        }
    }

    /// The number of runs that each step may spend on looking for failures caused by the races on one object.
    pub fn runs_per_object(self) -> u32 {
        2 * self.runs()
    }

    /// How many proven races on one object get directed runs.
    pub fn races_per_object(self) -> usize {
        match self {
            Allowance::Limited(_) => (2 * self.runs_per_object() / RUNS_PER_ORDER_TRY).max(1) as usize,
            Allowance::Unlimited => usize::MAX,
        }
    }

    /// Whether this many more runs fit into one step.
    pub fn affords(self, runs: usize) -> bool {
        self == Allowance::Unlimited || runs <= self.runs() as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn costlier_runs_are_fewer_but_every_candidate_is_tried() {
        let settings = |tries| Settings {
            tries,
            ..Settings::default()
        };
        let at = |millis: u64| settings(20).allowance(millis * 1000);
        assert_eq!(
            [0, 1, 10, 100, 60_000].map(|price| at(price).runs()),
            [256, 256, 32, 4, 1]
        );
        let tries = |usual, unproven| settings(usual).tries((at(60_000), unproven), at(60_000)).max;
        assert_eq!([1, 8, 1000].map(|unproven| tries(20, unproven)), [20, 8, 3]);
        assert_eq!(tries(1, 1000), 1, "never more than the user asked for");
        assert_eq!(
            [at(1), at(10), Allowance::Unlimited].map(|a| a.at_most(800)),
            [800, 32, 800]
        );
        assert_eq!([0.0, 0.25, 1.0].map(|share| at(1).scaled(share).runs()), [1, 64, 256]);
    }
}
