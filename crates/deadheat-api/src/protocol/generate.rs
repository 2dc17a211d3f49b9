//! Generates random scenarios (the calls that each thread of a test makes), and the smaller ones that shrinking tries.
//!
//! Scenarios grow and shrink by *steps*. A step is a call, with the calls on its guard if it makes one.

use super::description::{Description, Domain, Kind, Operation};
use super::guards;
use super::scenario::{Call, Scenario};

/// The maximum number of calls that are generated on a guard before it is released.
const MAX_CALLS_PER_GUARD: usize = 2;
/// The maximum number of random attempts to insert a valid call into a scenario, before giving up.
const MAX_INSERTION_ATTEMPTS: usize = 16;
/// A generated call that would be inserted where its thread holds a guard is accepted with a probability of 1/N.
const CALL_WHILE_HOLDING_GUARD_ONE_IN_N: usize = 2;

/// A random generator of scenarios (the calls that each thread makes) for one test.
#[derive(Clone, Debug)]
pub struct Generator<'a> {
    test: &'a Description,
    random_state: u64,
    /// How often each operation is chosen, relative to the others.
    pub weights: Vec<usize>,
}

impl<'a> Generator<'a> {
    /// Creates a generator of random scenarios for a test. The same seed gives the same scenarios.
    pub fn new(test: &'a Description, seed: u64) -> Generator<'a> {
        Generator {
            test,
            random_state: seed,
            weights: vec![1; test.operations.len()],
        }
    }

    /// A random number below `bound`, by SplitMix64.
    pub fn below(&mut self, bound: usize) -> usize {
        self.random_state = self.random_state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.random_state ^ self.random_state >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ mixed >> 31) % bound.max(1) as u64) as usize
    }

    /// Generates a scenario with this many steps (calls, each with the calls on its guard) before the threads, in each thread, and after
    /// them. `None` if none was found, as with more threads than handles.
    pub fn scenario(&mut self, steps: &[usize]) -> Option<Scenario> {
        let mut scenario = Scenario::empty(steps.len() - 2);
        if !self.test.constructors.is_empty() {
            scenario.constructor = self.below(self.test.constructors.len() + 1);
        }
        for round in 0..steps.iter().copied().max()? {
            // The threads choose first, so that the prefix cannot drop what they need.
            for part in (1..steps.len()).chain([0]).filter(|part| round < steps[*part]) {
                scenario = self.grown(&scenario, part)?;
            }
        }
        Some(scenario.normalised(self.test))
    }

    /// A copy of the scenario with one more random call, and the calls on its guard, in this part (a thread, or the calls before or after
    /// the threads). `None` if no valid one was found.
    pub fn grown(&mut self, scenario: &Scenario, part: usize) -> Option<Scenario> {
        (0..MAX_INSERTION_ATTEMPTS).find_map(|_| {
            let test = self.test;
            let operation = self.choose_random_operation(|own| !test.is_guard(own.receiver))?;
            let (step, at) = (self.step(operation), self.below(scenario.parts[part].len() + 1));
            let mut grown = scenario.clone();
            let is_inside = guards::of(&scenario.parts[part][..at], test).is_none();
            if is_inside && (test.revision < 2 || self.below(CALL_WHILE_HOLDING_GUARD_ONE_IN_N) > 0) {
                return None;
            }
            grown.parts[part].splice(at..at, step);
            grown.is_valid(test).then_some(grown)
        })
    }

    /// Generates a call of this operation. If the call makes a guard or future, random calls on that object follow, up to its release.
    pub fn step(&mut self, operation: usize) -> Vec<Call> {
        let (test, mut calls) = (self.test, vec![self.call_with_random_arguments(operation)]);
        let mut guard = test.operations[operation]
            .produces
            .filter(|kind| test.kinds[*kind] == Kind::Guard);
        let polls = self.random_polls_for_future_guard(operation);
        calls.extend(polls.iter().map(|poll| self.call_with_random_arguments(*poll)));
        let is_poll = |own: &Operation| own.name.ends_with(".poll") || own.name.ends_with(".await");
        while let Some(kind) = guard {
            // A guard that is released at once shows little.
            let made = calls.len() - polls.len() - 1;
            let may_release = made > 0 || self.below(2) == 0;
            let must_release = made >= MAX_CALLS_PER_GUARD || made > 0 && self.below(2) == 0;
            let fits = |own: &Operation| own.receiver == kind && (polls.is_empty() || !is_poll(own));
            let wanted =
                self.choose_random_operation(|own| fits(own) && if own.consumes { may_release } else { !must_release });
            let Some(next) = wanted.or_else(|| self.choose_random_operation(|own| fits(own) && own.consumes)) else {
                break;
            };
            calls.push(self.call_with_random_arguments(next));
            guard = guard.filter(|_| !test.operations[next].consumes);
        }
        calls
    }

    /// If this operation starts a future that produces a guard, a random sequence of `poll` and `await` operations to follow it. Most
    /// sequences wait for the guard.
    fn random_polls_for_future_guard(&mut self, operation: usize) -> Vec<usize> {
        let test = self.test;
        let named = |suffix| {
            test.find(&format!(
                "{}.{suffix}",
                test.operations[operation].name.strip_suffix(".start")?
            ))
        };
        match named("poll").zip(named("await")) {
            Some((poll, wait)) if !test.operations[wait].consumes => match self.below(6) {
                0 => vec![poll],
                1 => vec![poll, poll],
                2 => vec![poll, wait],
                _ => vec![wait],
            },
            _ => Vec::new(),
        }
    }

    /// Picks at random, by weight, one of the operations for which `fits` holds, and returns its index.
    fn choose_random_operation(&mut self, fits: impl Fn(&Operation) -> bool) -> Option<usize> {
        let all = self.test.operations.iter().enumerate();
        let fitting = Vec::from_iter(all.filter(|(_, operation)| fits(operation)));
        let mut left = self.below(fitting.iter().map(|(number, _)| self.weights[*number]).sum());
        fitting.into_iter().map(|(number, _)| number).find(|number| {
            let is_chosen = left < self.weights[*number];
            left = left.saturating_sub(self.weights[*number]);
            is_chosen
        })
    }

    fn call_with_random_arguments(&mut self, operation: usize) -> Call {
        let test = self.test;
        let argument = |domain: &Domain| match *domain {
            Domain::Unique => 0,
            Domain::Range(first, last) => {
                // Small numbers are the likeliest, so that threads collide.
                let count = usize::from(last - first) + 1;
                first + self.below(count).min(self.below(count)) as u8
            }
        };
        Call {
            operation,
            arguments: test.operations[operation].arguments.iter().map(argument).collect(),
            is_omitted: false,
        }
    }
}

/// The number of steps among these calls. A step is a call together with the calls on the guard that it makes.
pub fn steps(calls: &[Call], test: &Description) -> usize {
    let receivers = calls.iter().map(|call| test.operations[call.operation].receiver);
    receivers.filter(|kind| !test.is_guard(*kind)).count()
}

/// The valid smaller scenarios that shrinking tries: without one thread, one call (and the calls on its guard), or half or most of the
/// calls before the threads; with the first constructor; or with a thread's first step moved before the threads. Those that remove most
/// come first.
pub fn smaller(scenario: &Scenario, test: &Description) -> Vec<Scenario> {
    let mut all = Vec::from_iter((scenario.constructor > 0).then(|| Scenario {
        constructor: 0,
        ..scenario.clone()
    }));
    for (part, calls) in scenario.parts.iter().enumerate().rev() {
        let guards = guards::of(calls, test).unwrap_or_default();
        for removed in std::iter::once(None).chain((0..calls.len()).map(Some)) {
            let stays = |at: &usize| {
                removed.is_some_and(|own| own != *at && guards.get(*at).and_then(|guards| guards.own) != removed)
            };
            let mut less = scenario.clone();
            less.parts[part] = (0..calls.len()).filter(stays).map(|at| calls[at].clone()).collect();
            if less.parts[part].is_empty() && (1..less.suffix()).contains(&part) {
                less.parts.remove(part);
            }
            if less != *scenario && !less.threads().is_empty() && less.is_valid(test) && !all.contains(&less) {
                all.push(less);
            }
        }
    }
    let prefix = &scenario.parts[0];
    for kept in [&prefix[prefix.len() / 2..], &prefix[..prefix.len().min(1)]] {
        let mut less = scenario.clone();
        less.parts[0] = kept.to_vec();
        all.extend((less != *scenario && less.is_valid(test) && !all.contains(&less)).then_some(less));
    }
    all.extend((1..scenario.suffix()).filter_map(|part| move_first_step_before_threads(scenario, part, test)));
    all.sort_by_key(|less| less.calls().count());
    all
}

fn move_first_step_before_threads(scenario: &Scenario, part: usize, test: &Description) -> Option<Scenario> {
    (1..=scenario.parts[part].len()).find_map(|count| {
        let mut moved = scenario.clone();
        let calls = Vec::from_iter(moved.parts[part].drain(..count));
        moved.parts[0].extend(calls);
        if moved.parts[part].is_empty() {
            moved.parts.remove(part);
        }
        (moved.threads().len() > 1 && moved.is_valid(test)).then_some(moved)
    })
}
