//! Random scenarios of a given size, and the suffix that observes a scenario's final state.

use super::pairs::Probe;
use deadheat_api::protocol::description::{Description, Domain, Kind};
use deadheat_api::protocol::generate::{Generator, steps};
use deadheat_api::protocol::history::Outcome;
use deadheat_api::protocol::scenario::Scenario;
use std::collections::{BTreeSet, HashSet};

const MAX_THREADS: usize = 3;
const MAX_STEPS_PER_THREAD: usize = 4;
/// Each serial order is a run of the specification.
const MAX_ORDERS: u64 = 210;
/// The random scenarios that are tried for each new one.
const ATTEMPTS: usize = 8;
/// One of this many candidates with a prefix repeats its first step, to get near the end of a block or a capacity.
const FILLED: usize = 4;
const FILL_COUNTS: [usize; 10] = [2, 3, 4, 7, 8, 15, 16, 30, 31, 32];
const SUFFIX_STEPS: usize = 3;

/// What probes have shown of an operation.
#[derive(Clone, Debug, Default)]
struct Behaviour {
    /// Up to two different results.
    results: BTreeSet<String>,
    blocks: bool,
}

#[derive(Debug)]
pub(super) struct Candidates<'a> {
    test: &'a Description,
    generator: Generator<'a>,
    seen: HashSet<Scenario>,
    /// The scenarios that are worth growing, without their suffixes.
    parents: Vec<Scenario>,
    behaviours: Vec<Behaviour>,
}

impl<'a> Candidates<'a> {
    pub fn new(test: &'a Description, seed: u64) -> Candidates<'a> {
        Candidates {
            test,
            generator: Generator::new(test, seed),
            seen: HashSet::new(),
            parents: Vec::new(),
            behaviours: vec![Behaviour::default(); test.operations.len()],
        }
    }

    /// At most `count` scenarios with this many steps that were not given before.
    pub fn new_ones(&mut self, size: usize, count: usize) -> Vec<Scenario> {
        let mut fresh = Vec::new();
        for attempt in 0..count * ATTEMPTS {
            let grown = (attempt % 2 == 1).then(|| self.child(size)).flatten();
            let scenario = grown
                .or_else(|| self.random(size))
                .map(|scenario| self.filled(scenario).normalised(self.test));
            let is_small = |scenario: &Scenario| {
                let is_short = scenario
                    .threads()
                    .iter()
                    .all(|calls| steps(calls, self.test).len() <= MAX_STEPS_PER_THREAD);
                is_short && scenario.orders() <= MAX_ORDERS
            };
            fresh.extend(scenario.filter(|scenario| is_small(scenario) && self.seen.insert(scenario.clone())));
            if fresh.len() == count {
                break;
            }
        }
        fresh
    }

    fn random(&mut self, size: usize) -> Option<Scenario> {
        let threads = if size >= MAX_THREADS && self.generator.below(3) == 0 {
            MAX_THREADS
        } else {
            2
        };
        let mut parts = [vec![0], vec![1; threads], vec![0]].concat();
        (threads..size).for_each(|_| parts[self.generator.below(threads + 1)] += 1);
        self.generator.scenario(&parts)
    }

    /// A parent with further steps, which may be in a further thread.
    fn child(&mut self, size: usize) -> Option<Scenario> {
        let mut scenario = self.parents.get(self.generator.below(self.parents.len()))?.clone();
        let own: usize = scenario.parts.iter().map(|calls| steps(calls, self.test).len()).sum();
        for _ in 0..size.checked_sub(own).filter(|missing| *missing > 0)? {
            let part = self.generator.below(MAX_THREADS + 1);
            if part == scenario.suffix() {
                scenario.parts.push(Vec::new());
            }
            scenario = self.generator.grown(&scenario, part)?;
        }
        Some(scenario)
    }

    fn filled(&mut self, scenario: Scenario) -> Scenario {
        let adds = |operation: usize| self.test.operations[operation].arguments.contains(&Domain::Unique);
        let Some(first) = scenario.parts[0]
            .first()
            .filter(|call| adds(call.operation) && self.generator.below(FILLED) == 0)
        else {
            return scenario;
        };
        let mut filled = scenario.clone();
        filled.parts[0].splice(
            0..1,
            vec![first.clone(); FILL_COUNTS[self.generator.below(FILL_COUNTS.len())]],
        );
        if filled.is_valid(self.test) { filled } else { scenario }
    }

    pub fn add_parent(&mut self, scenario: &Scenario) {
        let mut parent = scenario.clone();
        parent.parts[scenario.suffix()].clear();
        self.parents.push(parent);
    }

    pub fn observe(&mut self, probe: &Probe) {
        for (history, _) in &probe.runs {
            for ((_, call), entry) in probe.scenario.calls().zip(&history.entries) {
                let behaviour = &mut self.behaviours[call.operation];
                match &entry.outcome {
                    Outcome::Returned(result) if behaviour.results.len() < 2 => {
                        _ = behaviour.results.insert(result.clone())
                    }
                    Outcome::Pending => behaviour.blocks = true,
                    _ => {}
                }
            }
        }
    }

    /// Adds steps that have not blocked so far, and whose results depend on the state.
    pub fn with_suffix(&mut self, mut scenario: Scenario) -> Scenario {
        let (test, suffix) = (self.test, scenario.suffix());
        let mut operations = Vec::from_iter(0..test.operations.len());
        operations.retain(|operation| test.kinds[test.operations[*operation].receiver] != Kind::Guard);
        (1..operations.len()).for_each(|at| operations.swap(at, self.generator.below(at + 1)));
        // Those that add nothing come first, and twice, so that they can drain a queue.
        let adds = |operation: &usize| test.operations[*operation].arguments.contains(&Domain::Unique);
        let (adding, others): (Vec<usize>, Vec<usize>) = operations.into_iter().partition(adds);
        for operation in [&others[..], &others, &adding].concat() {
            let step = self.generator.step(operation);
            let observes = |own: usize| self.behaviours[own].results.len() > 1 && !test.operations[own].is_ignored;
            let is_useful = step.iter().any(|call| observes(call.operation))
                && !step.iter().any(|call| self.behaviours[call.operation].blocks);
            let mut longer = scenario.clone();
            longer.parts[suffix].extend(step);
            if is_useful && steps(&longer.parts[suffix], test).len() <= SUFFIX_STEPS && longer.is_valid(test) {
                scenario = longer;
            }
        }
        scenario.normalised(test)
    }
}
