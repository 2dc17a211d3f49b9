//! Estimates the number of executions by random descents (Knuth, *Estimating the efficiency of backtrack programs*, 1975).
//!
//! A descent starts at a random branch (partial execution graph) of the search frontier and continues with a random child. Its runs are
//! part of the search, so none is wasted, and they also reach executions with many preemptions early.

use crate::frontier::DporFrontier;
use deadheat_schedule::Rng;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
struct RandomTreeDescent {
    /// The number of the frontier branch that this random descent has reached.
    number: u64,
    /// The estimated number of branches that the descent's current branch represents.
    weight: f64,
    /// The descent's estimate of the number of executions so far.
    total: f64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ExecutionCountEstimator {
    random: u64,
    descents: Vec<RandomTreeDescent>,
    /// The sum and the number of the estimates of the descents that have ended.
    ended: (f64, u32),
}

impl ExecutionCountEstimator {
    pub fn new(seed: u64) -> ExecutionCountEstimator {
        ExecutionCountEstimator {
            random: seed,
            ..ExecutionCountEstimator::default()
        }
    }

    fn random_index_below(&mut self, bound: usize) -> usize {
        self.random = Rng::new(self.random).bits();
        (self.random % bound.max(1) as u64) as usize
    }

    /// Starts new random descents until there are `count`, and returns the numbers of the branches that the descents have reached.
    pub fn next_branches_to_sample(&mut self, frontier: &DporFrontier, executions: u64, count: usize) -> Vec<u64> {
        self.descents.retain(|descent| frontier.get(descent.number).is_some());
        while self.descents.len() < count
            && let Some(number) = frontier.nth_branch_number(self.random_index_below(frontier.len()))
        {
            let (weight, total) = (frontier.len() as f64, executions as f64);
            self.descents.push(RandomTreeDescent { number, weight, total });
        }
        self.descents.iter().map(|descent| descent.number).collect()
    }

    /// Moves the random descents that are at branch `number`, which has just been run, to random children of that branch. `is_execution`
    /// says whether that run was a new execution, which adds to the estimate.
    pub fn on_branch_expanded(&mut self, number: u64, is_execution: bool, children: &[u64]) {
        for mut descent in Vec::from_iter(self.descents.extract_if(.., |descent| descent.number == number)) {
            descent.total += if is_execution { descent.weight } else { 0.0 };
            match children.get(self.random_index_below(children.len())) {
                Some(&number) => {
                    let weight = descent.weight * children.len() as f64;
                    self.descents.push(RandomTreeDescent {
                        number,
                        weight,
                        ..descent
                    });
                }
                None => self.ended = (self.ended.0 + descent.total, self.ended.1 + 1),
            }
        }
    }

    /// The estimated number of executions: the mean over all descents. Unfinished descents count with what they have reached.
    pub fn estimated_executions(&self) -> u64 {
        let running: f64 = self.descents.iter().map(|descent| descent.total + descent.weight).sum();
        ((self.ended.0 + running) / (f64::from(self.ended.1) + self.descents.len() as f64).max(1.0)) as u64
    }
}
