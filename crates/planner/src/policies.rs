//! Policies of runs that are directed at no pair and no cycle, by turns.
//!
//! No one of them is best on all programs. Which come how often was measured on small programs:
//! SURW shows most failures soonest, overtaking those that no other
//! shows, late changes those of algorithms without locks.

use deadheat_wire::plan::{Policy, Switch};
use deadheat_wire::record::Busy;

/// Ordered events that PCT looks for.
const DEPTH: u32 = 3;
/// Probability of a switch in a plain walk, in 1/1024.
pub const EVEN: u32 = 512;

/// What policies are made of.
#[derive(Clone, Debug)]
pub struct Policies {
    seed: u64,
    switch: u32,
    /// Scheduling points of an ordinary run.
    pub steps: u64,
    /// The same of each thread.
    pub counts: Vec<u64>,
    /// The synchronisation objects and racing variables that threads use most often, after a run has listed them.
    pub busy: Vec<Busy>,
}

impl Policies {
    /// For a program whose threads have these scheduling points. `switch` is the usual probability of a switch, in 1/1024.
    pub fn new(seed: u64, switch: u32, thread_steps: &[u64]) -> Policies {
        let steps = thread_steps.iter().sum::<u64>().max(1);
        Policies {
            seed,
            switch,
            steps,
            counts: thread_steps.to_vec(),
            busy: Vec::new(),
        }
    }

    /// Of the undirected run with this number.
    pub fn undirected(&self, number: u32) -> Policy {
        let seed = self.seed_of(number);
        // Every second SURW run orders only the operations on one of the busy objects, by turns.
        let turn = (number as usize / 9).checked_rem(self.busy.len());
        let busy = turn.filter(|_| number % 9 == 4).map(|turn| &self.busy[turn]);
        match number % 9 {
            0 | 4 => Policy::Surw {
                seed,
                counts: busy.map_or(&self.counts, |busy| &busy.counts).clone(),
                object: busy.map(|busy| busy.object),
            },
            8 => self.stale(number),
            1 | 6 => self.overtaken(number),
            2 => Policy::Pos { seed },
            3 => self.random(number, self.switch),
            5 => Policy::Pct {
                seed,
                depth: DEPTH,
                steps: self.steps,
            },
            _ => self.random(number, EVEN),
        }
    }

    /// Operations at some places are overtaken.
    pub fn overtaken(&self, number: u32) -> Policy {
        Policy::Overtaken {
            seed: self.seed_of(number),
            switch: self.switch,
            places: Vec::new(),
        }
    }

    /// A walk that switches with this probability, in 1/1024.
    pub fn random(&self, number: u32, switch: u32) -> Policy {
        let seed = self.seed_of(number);
        Policy::Random { seed, switch }
    }

    /// Changes of words come late.
    pub fn stale(&self, number: u32) -> Policy {
        let seed = self.seed_of(number);
        Policy::Stale { seed }
    }

    /// The seed of the first run.
    pub fn seed(&self) -> u64 {
        self.seed
    }

    fn seed_of(&self, number: u32) -> u64 {
        self.seed.wrapping_add(number.into())
    }
}

/// Scheduling points of each thread in a recorded run of so many.
pub fn thread_steps(switches: impl Iterator<Item = Switch>, steps: u64) -> Vec<u64> {
    let mut counts = vec![0];
    let (mut running, mut since) = (0, 0);
    for (step, to) in switches.map(|s| (s.step, s.to.index())).chain([(steps, 0)]) {
        counts[running] += step.saturating_sub(since);
        (running, since) = (to, step);
        if counts.len() <= to {
            counts.resize(to + 1, 0);
        }
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;
    use deadheat_model::ThreadId;
    use deadheat_wire::plan::ProcessName;

    #[test]
    fn each_thread_has_the_points_between_its_switches() {
        let to = |step, thread| Switch {
            process: ProcessName::FIRST,
            step,
            of: ThreadId::MAIN,
            to: ThreadId(thread),
            timeout: false,
            preempts: false,
            point: 0,
            waits: false,
        };
        assert_eq!(thread_steps([to(4, 2), to(9, 0), to(10, 1)].into_iter(), 16), [5, 6, 5]);
        assert_eq!(thread_steps([].into_iter(), 7), [7]);
    }
}
