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
pub(crate) struct EffortLimits {
    /// The cost that one optional step of a hunt, such as minimisation, may use. At normal effort it gives a tiny program [`MAX_BUDGETED_RUNS`].
    pub allowance: Cost,
    /// The minimum of directed runs for all unproven candidates together, however costly. Missing a real race costs more than the runs.
    pub min_directed_runs: u32,
    /// The minimum number of directed runs for one candidate, however costly. A true race usually shows in the first two.
    pub min_tries: u32,
    /// Fruitless schedules in a row that end the search. At 20, a bug that 1 schedule in 7 shows is missed in about 1 hunt of 20.
    pub quiet: u32,
    /// The multiplier for the number of runs with stale reads, and of runs of the exhaustive search.
    pub factor: u32,
}

impl Effort {
    /// The minimum number of directed runs that each of this many race candidates gets, however costly the runs are.
    pub fn min_runs_per_race(self, candidates: usize) -> u32 {
        let table = self.limits();
        (table.min_directed_runs / candidates.max(1) as u32).max(table.min_tries)
    }

    pub(crate) const fn limits(self) -> EffortLimits {
        let normal = EffortLimits {
            allowance: 500_000,
            min_directed_runs: 64,
            min_tries: 3,
            quiet: 20,
            factor: 1,
        };
        match self {
            Effort::Quick => EffortLimits {
                allowance: 60_000,
                min_directed_runs: 4,
                min_tries: 2,
                quiet: 0,
                factor: 0,
            },
            Effort::Normal | Effort::Exhaustive => normal,
            Effort::Thorough => EffortLimits {
                quiet: 100,
                factor: 16,
                ..normal
            },
        }
    }
}

/// The settings with which a planner chooses the runs of a hunt.
#[derive(Clone, Debug, Default)]
pub struct PlannerSettings {
    /// How far to search.
    pub effort: Effort,
    /// The seed of all random choices.
    pub seed: u64,
    /// The usual probability of a thread switch, in 1/1024.
    pub switch: u32,
    /// The number of directed runs for each race candidate, if cost does not limit them.
    pub tries: u32,
    /// The user gave a fixed number of runs or tries, so the cost of a run does not limit how many are made.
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

impl PlannerSettings {
    /// Whether this search or rule is on, that is, not turned off by a developer for an ablation measurement.
    pub fn enables_rule(&self, rule: Rule) -> bool {
        self.ablated != Some(rule)
    }

    /// Whether the cost of a run limits how many optional runs (random schedules, minimisation and the like) are made.
    pub(crate) fn is_cost_limited(&self) -> bool {
        self.effort != Effort::Thorough && !self.has_fixed_tries
    }

    /// The number of runs that an optional step of a hunt, such as random schedules or minimisation, may make if each costs `price`.
    pub fn run_budget(&self, price: Cost) -> RunBudget {
        match self.is_cost_limited() {
            true => RunBudget::from_cost(self.effort.limits().allowance, price),
            false => RunBudget::Unlimited,
        }
    }

    /// Caps `wanted` at the user's limit on optional runs.
    pub(crate) fn cap_optional_runs(&self, wanted: u32) -> u32 {
        self.max_optional_runs.map_or(wanted, |max| max.min(wanted))
    }

    /// Limits on the runs that pause at one race candidate, from the run budget and count of unproven ones and the budget of proven ones.
    pub fn directed_limits(&self, unproven: (RunBudget, usize), proven: RunBudget) -> DirectedLimits {
        let table = self.effort.limits();
        let allowances = if self.effort == Effort::Quick {
            0
        } else {
            FINITE_BUDGET_FACTOR
        };
        let max = match unproven {
            (RunBudget::Limited(runs), candidates) => {
                let affordable = allowances * runs / candidates.max(1) as u32;
                affordable
                    .max(self.effort.min_runs_per_race(candidates))
                    .min(self.tries)
            }
            (RunBudget::Unlimited, _) => self.tries,
        };
        DirectedLimits {
            max,
            if_proven: match proven {
                RunBudget::Limited(runs) => (runs / 8).max(table.min_tries),
                RunBudget::Unlimited => u32::MAX,
            },
            both_orders: proven.runs_per_object() >= RUNS_FOR_BOTH_ORDERS,
        }
    }
}

/// The limits on the directed runs (tries) of one race candidate, which pause threads at its accesses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct DirectedLimits {
    /// The number of directed runs (tries) after which a race candidate counts as resolved.
    pub max: u32,
    /// The maximum number of directed runs (tries) for a proven race, which only look for failures that it causes.
    pub if_proven: u32,
    /// Whether the first tries run both orders of a race.
    pub both_orders: bool,
}

/// The maximum number of runs that one optional step of a hunt, such as minimisation, may make. The cheapest programs get this many.
pub(crate) const MAX_BUDGETED_RUNS: u32 = 256;
/// The number of runs in a sample of random schedules. Runs count as cheap if a step can afford this many.
pub const SAMPLE_RUNS: u32 = 32;
/// The number of work items that a search hands out at once. They keep several workers busy, but cannot use each other's results.
pub const BATCH_SIZE: u32 = 8;
/// A search abandons a goal, such as reversing two operations or finishing a run within its limit, after this many failed runs.
pub(crate) const MAX_FAILED_RUNS: u32 = 3;
/// Work with a natural end, such as all directed runs or enumerating every execution, may use this many times the run budget of a step.
pub(crate) const FINITE_BUDGET_FACTOR: u32 = 8;
/// The fraction of the usual run budget that a search gets if it mostly repeats the work of another search.
pub(crate) const RERUN_BUDGET_SHARE: f64 = 0.25;
/// The number of runs in one try that executes both orders of a race.
const RUNS_FOR_BOTH_ORDERS: u32 = 8;

/// The number of runs that an optional step of a hunt, such as random schedules or minimisation, may make.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum RunBudget {
    /// At most this many runs, a power of two. With 1, most optional steps of a hunt are skipped.
    Limited(u32),
    /// The number of runs is not limited by their cost.
    Unlimited,
}

impl RunBudget {
    /// How many runs of cost `price` fit into `total`, rounded down to a power of two so that a small edit does not change the search.
    pub fn from_cost(total: Cost, price: Cost) -> RunBudget {
        let runs = (total / price.max(1)).clamp(1, MAX_BUDGETED_RUNS.into());
        RunBudget::Limited(1 << runs.ilog2())
    }

    /// The allowance at the normal effort for runs that cost `price` each.
    pub fn normal_for(price: Cost) -> RunBudget {
        RunBudget::from_cost(Effort::Normal.limits().allowance, price)
    }

    /// This allowance multiplied by `share`, and rounded down to a power of two. An unlimited allowance stays unlimited.
    pub(crate) fn scaled_by(self, share: f64) -> RunBudget {
        match self {
            RunBudget::Limited(runs) => RunBudget::from_cost((f64::from(runs) * share) as Cost, 1),
            RunBudget::Unlimited => self,
        }
    }

    /// The number of runs that one step may make. An unlimited allowance gives `MAX_BUDGETED_RUNS`.
    pub fn max_runs(self) -> u32 {
        match self {
            RunBudget::Limited(runs) => runs,
            RunBudget::Unlimited => MAX_BUDGETED_RUNS,
        }
    }

    /// Whether the runs are so costly that the budget allows only one.
    pub fn is_one_run(self) -> bool {
        self == RunBudget::Limited(1)
    }

    pub(crate) fn allows_many_runs(self) -> bool {
        self.max_runs() >= SAMPLE_RUNS
    }

    /// Caps `wanted` at the number of runs that a step may make. For the cheapest programs there is no cap.
    pub fn cap_runs(self, wanted: u32) -> u32 {
        match self {
            RunBudget::Limited(runs) if runs < MAX_BUDGETED_RUNS => wanted.min(runs),
            _ => wanted,
        }
    }

    /// The number of runs that each step may spend on looking for failures caused by the races on one object.
    pub fn runs_per_object(self) -> u32 {
        2 * self.max_runs()
    }

    /// How many proven races on one object get directed runs, which pause threads at the race to look for a failure.
    pub fn races_per_object(self) -> usize {
        match self {
            RunBudget::Limited(_) => (2 * self.runs_per_object() / RUNS_FOR_BOTH_ORDERS).max(1) as usize,
            RunBudget::Unlimited => usize::MAX,
        }
    }

    /// Whether this number of runs is within the budget of one step of a hunt.
    pub fn affords_runs(self, runs: usize) -> bool {
        self == RunBudget::Unlimited || runs <= self.max_runs() as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn costlier_runs_are_fewer_but_every_candidate_is_tried() {
        let settings = |tries| PlannerSettings {
            tries,
            ..PlannerSettings::default()
        };
        let at = |millis: u64| settings(20).run_budget(millis * 1000);
        assert_eq!(
            [0, 1, 10, 100, 60_000].map(|price| at(price).max_runs()),
            [256, 256, 32, 4, 1]
        );
        let tries = |usual, unproven| settings(usual).directed_limits((at(60_000), unproven), at(60_000)).max;
        assert_eq!([1, 8, 1000].map(|unproven| tries(20, unproven)), [20, 8, 3]);
        assert_eq!(tries(1, 1000), 1, "never more than the user asked for");
        assert_eq!(
            [at(1), at(10), RunBudget::Unlimited].map(|a| a.cap_runs(800)),
            [800, 32, 800]
        );
        assert_eq!(
            [0.0, 0.25, 1.0].map(|share| at(1).scaled_by(share).max_runs()),
            [1, 64, 256]
        );
    }
}
