//! Generates candidate scenarios (small concurrent call sequences) of a given size, and the final calls that observe the resulting state.

use super::behaviour::OperationBehaviours;
use super::filling::{self, CapacityBoundaries};
use super::pairs::SerialProbe;
use deadheat_api::protocol::description::{Description, Domain, Kind};
use deadheat_api::protocol::generate::{Generator, steps};
use deadheat_api::protocol::scenario::Scenario;
use std::collections::{HashMap, HashSet};

const MAX_THREADS: usize = 4;
const MAX_STEPS_PER_THREAD: usize = 4;
/// The limit on a scenario's serial orders: for a test that runs them all, and for one that runs only those that are needed.
const MAX_SERIAL_ORDERS: [u64; 2] = [210, 2520];
/// An operation that changes the structure is chosen this many times as often as one that observes it.
const MUTATING_OP_WEIGHT: usize = 6;
/// The maximum number of set-up steps (prefixes) after which each operation is tried twice, to see whether it has an effect.
const MAX_EFFECT_TEST_SETUPS: usize = 4;
/// The maximum number of generation attempts for each new scenario that is requested.
const ATTEMPTS_PER_SCENARIO: usize = 8;
/// One in N candidates whose prefix first adds a value repeats that call, to fill the structure near a block end or its capacity.
const PREFILL_ONE_IN: usize = 4;
/// One in N prefixes that fill a structure then removes all values but one, so that a queue's other end is near the boundary too.
const DRAIN_PREFILL_ONE_IN: usize = 3;
const MAX_SUFFIX_STEPS: usize = 3;
/// The maximum number of sequential set-up steps after which all pairs of operations are tried concurrently, one pair after another.
const MAX_PAIR_PREFIX_STEPS: usize = 2;
/// In one of N test cases for a pair of operations, the sequential set-up steps may also use operations that do not add values.
const ANY_SETUP_OP_ONE_IN: usize = 4;

fn smallest_value(domain: &Domain) -> u8 {
    match domain {
        Domain::Range(first, _) => *first,
        Domain::Unique => 0,
    }
}

fn step_count(scenario: &Scenario, test: &Description) -> usize {
    scenario.parts.iter().map(|calls| steps(calls, test)).sum()
}

/// The variants of a two-step scenario in which one step is copied, into a third thread or an existing one. Two producers and a consumer
/// are an example. Random scenarios rarely have this shape if a test has many operations.
fn with_repeated_step(pair: &Scenario) -> Vec<Scenario> {
    let mut all = Vec::new();
    for (copied, other) in [(1, 2), (2, 1)] {
        let (step, mut three) = (&pair.parts[copied], pair.clone());
        three.parts.insert(1, step.clone());
        all.push(three);
        for (part, at) in [(other, 0), (other, pair.parts[other].len()), (copied, 0)] {
            let mut longer = pair.clone();
            longer.parts[part].splice(at..at, step.iter().cloned());
            all.push(longer);
        }
    }
    all
}

#[derive(Debug)]
pub(super) struct CandidateScenarios<'a> {
    test: &'a Description,
    generator: Generator<'a>,
    seen: HashSet<Scenario>,
    /// The test cases whose search found something new, so they are worth extending by further steps. Their final observing calls are cut.
    parents: Vec<Scenario>,
    /// For each number of set-up steps, the operation pairs that are still to be tried, each with a constructor. The next one is last.
    pairs: [Vec<(usize, [usize; 2])>; MAX_PAIR_PREFIX_STEPS + 1],
    /// The two-thread scenarios in which one thread has waited for the other, each with the waiting thread's index in `parts`.
    waits: Vec<(Scenario, usize)>,
    /// The test cases made by copying one step of a two-step case (see `with_repeated_step`) that have not been handed out yet, by size.
    repeated: HashMap<usize, Vec<Scenario>>,
    ends: CapacityBoundaries,
    pub behaviours: OperationBehaviours,
}

impl<'a> CandidateScenarios<'a> {
    pub fn new(test: &'a Description, seed: u64) -> CandidateScenarios<'a> {
        CandidateScenarios {
            test,
            generator: Generator::new(test, seed),
            seen: HashSet::new(),
            parents: Vec::new(),
            pairs: Default::default(),
            waits: Vec::new(),
            repeated: HashMap::new(),
            ends: CapacityBoundaries::default(),
            behaviours: OperationBehaviours::new(test),
        }
    }

    /// Single-threaded test cases that show which operations have an effect, and at which sizes the tested data structure grows.
    pub fn effect_test_scenarios(&mut self) -> Vec<Scenario> {
        let test = self.test;
        let (mut changing, unknown): (Vec<usize>, Vec<usize>) = self
            .step_operations()
            .partition(|operation| self.behaviours.has_effect(*operation));
        // Those that take a value probably add it.
        changing.sort_by_key(|operation| test.operations[*operation].arguments.is_empty());
        let (mut all, prefixes) = (
            filling::fill_scenarios(test),
            changing.iter().take(MAX_EFFECT_TEST_SETUPS).map(Some).chain([None]),
        );
        for (prefix, operation) in prefixes.flat_map(|prefix| unknown.iter().map(move |operation| (prefix, *operation)))
        {
            let mut scenario = Scenario::empty(1);
            scenario.parts[0].extend(prefix.into_iter().flat_map(|prefix| self.generator.step(*prefix)));
            scenario.parts[1] = vec![self.generator.step(operation); 2].concat();
            for call in scenario.parts.iter_mut().flatten() {
                call.arguments = test.operations[call.operation]
                    .arguments
                    .iter()
                    .map(smallest_value)
                    .collect();
            }
            all.extend(scenario.is_valid(test).then(|| scenario.normalised(test)));
        }
        all
    }

    /// Generates at most `count` scenarios of `size` steps that were not returned before.
    pub fn generate_unseen(&mut self, size: usize, count: usize) -> Vec<Scenario> {
        let mut fresh = Vec::new();
        for attempt in 0..count * ATTEMPTS_PER_SCENARIO {
            let scenario = match attempt % 3 {
                0 => self.next_pair_scenario(size),
                1 => self.grow_random_parent(size),
                _ if attempt % 2 == 0 => self.extend_wait_scenario(size),
                _ => self.take_repeat_scenario(size),
            };
            let scenario = scenario
                .or_else(|| self.random_scenario(size))
                .map(|scenario| self.maybe_fill_prefix(scenario).normalised(self.test));
            let is_small = |scenario: &Scenario| {
                let is_short = scenario
                    .threads()
                    .iter()
                    .all(|calls| steps(calls, self.test) <= MAX_STEPS_PER_THREAD);
                is_short && scenario.orders() <= MAX_SERIAL_ORDERS[usize::from(self.test.revision >= 2)]
            };
            fresh.extend(scenario.filter(|scenario| is_small(scenario) && self.seen.insert(scenario.clone())));
            if fresh.len() == count {
                break;
            }
        }
        fresh
    }

    /// Two calls with the same key in two threads, after a prefix that changes the structure. Most known bugs have this shape.
    fn next_pair_scenario(&mut self, size: usize) -> Option<Scenario> {
        let (test, prefix) = (
            self.test,
            Some(size - 2).filter(|prefix| *prefix <= MAX_PAIR_PREFIX_STEPS)?,
        );
        if self.pairs[prefix].is_empty() {
            self.pairs[prefix] = self.operation_pairs();
        }
        let (constructor, pair) = self.pairs[prefix].pop()?;
        let mut changing = Vec::from_iter(
            self.step_operations()
                .filter(|operation| self.behaviours.may_change_empty_state(*operation)),
        );
        let adds = |operation: &usize| test.operations[*operation].arguments.contains(&Domain::Unique);
        if changing.iter().any(adds) && self.generator.below(ANY_SETUP_OP_ONE_IN) > 0 {
            changing.retain(adds);
            let has_added = |operation: &usize| self.behaviours.has_changed_empty_state(*operation);
            if changing.iter().any(has_added) {
                changing.retain(has_added);
            }
        }
        let mut scenario = Scenario {
            constructor,
            ..Scenario::empty(2)
        };
        // One step of the prefix may give way to the drop of a handle, which can close the structure, or to a further waiter.
        let drop = self.pick_operation(|_, own| test.operations[own].name.ends_with(".drop"));
        let waiter = self
            .pick_operation(Self::may_wait)
            .filter(|_| pair.iter().any(|own| self.may_wait(*own)));
        let further = match self.generator.below(3) {
            _ if prefix == 0 => None,
            0 => drop.map(|drop| (1 + self.generator.below(3), drop)),
            1 => waiter.map(|waiter| (3, waiter)),
            _ => None,
        };
        for _ in usize::from(further.is_some())..prefix {
            let operation = *changing.get(self.generator.below(changing.len()))?;
            scenario.parts[0].extend(self.generator.step(operation));
        }
        (scenario.parts[1], scenario.parts[2]) = (self.generator.step(pair[0]), self.generator.step(pair[1]));
        if let Some((part, operation)) = further {
            scenario.parts.resize(scenario.parts.len().max(part + 2), Vec::new());
            scenario.parts[part].extend(self.generator.step(operation));
        }
        scenario.is_valid(test).then(|| self.with_same_key(scenario))
    }

    /// Takes a pending scenario of this size that has a repeated step, choosing at random among those with the fewest calls.
    fn take_repeat_scenario(&mut self, size: usize) -> Option<Scenario> {
        let all = self.repeated.get_mut(&size)?;
        let least = all.iter().map(|own| own.calls().count()).min()?;
        let shortest = Vec::from_iter((0..all.len()).filter(|at| all[*at].calls().count() == least));
        Some(all.swap_remove(shortest[self.generator.below(shortest.len())]))
    }

    fn pick_operation(&mut self, fits: impl Fn(&Self, usize) -> bool) -> Option<usize> {
        let fitting = Vec::from_iter(self.step_operations().filter(|own| fits(self, *own)));
        fitting.get(self.generator.below(fitting.len())).copied()
    }

    fn may_wait(&self, operation: usize) -> bool {
        self.behaviours.has_blocked(operation) || self.test.operations[operation].name.ends_with(".start")
    }

    fn may_remove_value(&self, operation: usize) -> bool {
        let own = &self.test.operations[operation];
        let is_plain = own.arguments.is_empty() && own.produces.is_none() && !own.consumes;
        is_plain && self.behaviours.has_effect(operation) && self.behaviours.has_several_results(operation)
    }

    /// Makes the first call of the prefix and all calls after the prefix use the same key, so that they conflict.
    fn with_same_key(&self, mut scenario: Scenario) -> Scenario {
        let (prefix, threads) = scenario.parts.split_at_mut(1);
        for call in prefix[0].iter_mut().take(1).chain(threads.iter_mut().flatten()) {
            let mut arguments = call
                .arguments
                .iter_mut()
                .zip(&self.test.operations[call.operation].arguments);
            if let Some((key, domain)) = arguments.find(|(_, domain)| **domain != Domain::Unique) {
                *key = smallest_value(domain);
            }
        }
        scenario
    }

    /// The operations with which a step of a test case can begin: all except those that are called on a guard.
    fn step_operations(&self) -> impl Iterator<Item = usize> + use<'a> {
        let test = self.test;
        (0..test.operations.len()).filter(|operation| !test.is_guard(test.operations[*operation].receiver))
    }

    /// The operation pairs to try, each with a constructor. Self-pairs go first; one with a read-only operation gets one constructor.
    fn operation_pairs(&mut self) -> Vec<(usize, [usize; 2])> {
        let mut pairs = Vec::new();
        let (steps, constructors) = (Vec::from_iter(self.step_operations()), self.test.constructors.len() + 1);
        for (at, &a) in steps.iter().enumerate() {
            for &b in &steps[at..] {
                match [a, b].map(|own| self.behaviours.has_effect(own)) {
                    [true, true] => pairs.extend((0..constructors).map(|constructor| (constructor, [a, b]))),
                    [false, false] if a != b => {}
                    _ => pairs.push((self.generator.below(constructors), [a, b])),
                }
            }
        }
        (1..pairs.len()).for_each(|at| pairs.swap(at, self.generator.below(at + 1)));
        pairs.sort_by_key(|(_, [a, b])| a == b);
        pairs
    }

    fn random_scenario(&mut self, size: usize) -> Option<Scenario> {
        // Each further thread has a chance of one in three.
        let threads = 2
            + (2..size.min(MAX_THREADS))
                .take_while(|_| self.generator.below(3) == 0)
                .count();
        let mut parts = [vec![0], vec![1; threads], vec![0]].concat();
        (threads..size).for_each(|_| parts[self.generator.below(threads + 1)] += 1);
        let scenario = self.generator.scenario(&parts)?;
        Some(if self.generator.below(2) == 0 {
            self.with_same_key(scenario)
        } else {
            scenario
        })
    }

    /// Grows a scenario whose search found something new to `size` steps. The added steps may be in a new thread.
    fn grow_random_parent(&mut self, size: usize) -> Option<Scenario> {
        let mut scenario = self.parents.get(self.generator.below(self.parents.len()))?.clone();
        for _ in 0..size
            .checked_sub(step_count(&scenario, self.test))
            .filter(|missing| *missing > 0)?
        {
            let part = self.generator.below(scenario.suffix().min(MAX_THREADS) + 1);
            if let Some(longer) = self.with_further_waiter(&scenario) {
                scenario = longer;
                continue;
            }
            if part == scenario.suffix() {
                scenario.parts.push(Vec::new());
            }
            scenario = self.generator.grown(&scenario, part)?;
        }
        Some(scenario)
    }

    /// With probability 1/2, duplicates a randomly chosen thread of the scenario, provided that its only step may block.
    fn with_further_waiter(&mut self, scenario: &Scenario) -> Option<Scenario> {
        let threads = scenario.threads();
        let calls = &threads[self.generator.below(threads.len())];
        let waits =
            steps(calls, self.test) == 1 && calls.iter().any(|call| self.behaviours.has_blocked(call.operation));
        let mut longer =
            (waits && threads.len() < MAX_THREADS && self.generator.below(2) == 0).then(|| scenario.clone())?;
        longer.parts.insert(1, calls.clone());
        longer.is_valid(self.test).then_some(longer)
    }

    /// Extends a scenario in which a thread has waited: by another thread that may wait for the same event, or by a drop of the waking
    /// thread's handle. Wake-ups get lost between such rival waiters, and values before such drops.
    fn extend_wait_scenario(&mut self, size: usize) -> Option<Scenario> {
        let test = self.test;
        let fitting = Vec::from_iter(
            self.waits
                .iter()
                .filter(|(scenario, _)| step_count(scenario, test) + 1 == size),
        );
        let (mut scenario, waiting) = (*fitting.get(self.generator.below(fitting.len()))?).clone();
        let receiver = |operation: usize| test.operations[operation].receiver;
        let [waiter, waker] = [waiting, 3 - waiting].map(|part| receiver(scenario.parts[part][0].operation));
        let drop = self.pick_operation(|_, own| test.operations[own].name.ends_with(".drop") && receiver(own) == waker);
        match drop.filter(|_| self.generator.below(2) == 0) {
            Some(drop) => scenario.parts[3 - waiting].extend(self.generator.step(drop)),
            None => {
                let rival = self.pick_operation(|all, own| all.may_wait(own) && receiver(own) == waiter)?;
                scenario.parts.insert(1, self.generator.step(rival));
            }
        }
        scenario.is_valid(test).then(|| self.with_same_key(scenario))
    }

    fn maybe_fill_prefix(&mut self, scenario: Scenario) -> Scenario {
        let adds = |operation: usize| self.test.operations[operation].arguments.contains(&Domain::Unique);
        let Some(first) = scenario.parts[0]
            .first()
            .filter(|call| adds(call.operation) && self.generator.below(PREFILL_ONE_IN) == 0)
        else {
            return scenario;
        };
        let counts = self.ends.fill_counts(scenario.constructor, first.operation);
        let count = counts[self.generator.below(counts.len())];
        let mut calls = vec![first.clone(); count];
        if count > MAX_STEPS_PER_THREAD
            && self.generator.below(DRAIN_PREFILL_ONE_IN) == 0
            && let Some(taking) = self.pick_operation(Self::may_remove_value)
        {
            calls.extend(vec![self.generator.step(taking); count - 1].concat());
        }
        let mut filled = scenario.clone();
        filled.parts[0].splice(0..1, calls);
        if filled.is_valid(self.test) { filled } else { scenario }
    }

    pub fn add_parent_to_grow(&mut self, scenario: &Scenario) {
        let mut parent = scenario.clone();
        parent.parts[scenario.suffix()].clear();
        self.parents.push(parent);
    }

    pub fn record_probe(&mut self, probe: &SerialProbe) {
        self.behaviours.record_probe(probe, self.test);
        self.ends.record_probe(probe);
        let (test, pair) = (self.test, &probe.scenario);
        let mut firsts = pair.threads().iter().filter_map(|calls| calls.first());
        if probe.is_order_dependent_pair(test) && firsts.all(|call| self.behaviours.has_effect(call.operation)) {
            let valid = with_repeated_step(pair).into_iter().filter(|own| own.is_valid(test));
            self.repeated
                .entry(step_count(pair, test) + 1)
                .or_default()
                .extend(valid);
        }
        self.waits.extend(
            probe
                .waiting_thread(self.test)
                .map(|waiter| (probe.scenario.clone(), waiter)),
        );
        for (operation, weight) in self.generator.weights.iter_mut().enumerate() {
            let is_on_guard = self.test.is_guard(self.test.operations[operation].receiver);
            *weight = if is_on_guard || self.behaviours.has_effect(operation) {
                MUTATING_OP_WEIGHT
            } else {
                1
            };
        }
    }

    /// Appends a suffix that observes the final state: steps that have never blocked, and whose results depend on the state.
    pub fn with_observing_suffix(&mut self, mut scenario: Scenario) -> Scenario {
        let (test, suffix) = (self.test, scenario.suffix());
        let mut operations = Vec::from_iter(0..test.operations.len());
        operations.retain(|operation| test.kinds[test.operations[*operation].receiver] != Kind::Guard);
        (1..operations.len()).for_each(|at| operations.swap(at, self.generator.below(at + 1)));
        // Those that add nothing come first, and twice, so that they can drain a queue.
        let adds = |operation: &usize| test.operations[*operation].arguments.contains(&Domain::Unique);
        let (adding, others): (Vec<usize>, Vec<usize>) = operations.into_iter().partition(adds);
        for operation in [&others[..], &others, &adding].concat() {
            let step = self.generator.step(operation);
            let observes = |own: usize| self.behaviours.has_several_results(own) && !test.operations[own].is_ignored;
            let is_useful = step.iter().any(|call| observes(call.operation))
                && !step.iter().any(|call| self.behaviours.has_blocked(call.operation));
            let mut longer = scenario.clone();
            longer.parts[suffix].extend(step);
            if is_useful && steps(&longer.parts[suffix], test) <= MAX_SUFFIX_STEPS && longer.is_valid(test) {
                scenario = longer;
            }
        }
        scenario.normalised(test)
    }
}
