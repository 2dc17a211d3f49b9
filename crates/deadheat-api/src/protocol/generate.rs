//! Random scenarios, and the smaller ones that shrinking tries.
//!
//! Scenarios grow and shrink by *steps*: a call, with the calls on its guard if it makes one.

use super::description::{Description, Domain, Kind, Operation};
use super::guards;
use super::scenario::{Call, Scenario};

/// The most calls on a guard before its release.
const GUARD_CALLS: usize = 2;
/// The random steps that are tried for one place.
const ATTEMPTS: usize = 16;
/// One of this many steps may be placed where its thread has a guard.
const NESTED: usize = 2;

/// A source of scenarios for one test.
#[derive(Clone, Debug)]
pub struct Generator<'a> {
    test: &'a Description,
    state: u64,
    /// How often each operation is chosen, relative to the others.
    pub weights: Vec<usize>,
}

impl<'a> Generator<'a> {
    /// The same seed gives the same scenarios.
    pub fn new(test: &'a Description, seed: u64) -> Generator<'a> {
        Generator {
            test,
            state: seed,
            weights: vec![1; test.operations.len()],
        }
    }

    /// A random number below `bound`, by SplitMix64.
    pub fn below(&mut self, bound: usize) -> usize {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.state ^ self.state >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ mixed >> 31) % bound.max(1) as u64) as usize
    }

    /// A scenario with this many steps in each part. None if none was found, as with more threads than handles.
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

    /// The scenario with one more step somewhere in this part.
    pub fn grown(&mut self, scenario: &Scenario, part: usize) -> Option<Scenario> {
        (0..ATTEMPTS).find_map(|_| {
            let test = self.test;
            let operation = self.choose(|own| !test.is_guard(own.receiver))?;
            let (step, at) = (self.step(operation), self.below(scenario.parts[part].len() + 1));
            let mut grown = scenario.clone();
            let is_inside = guards::of(&scenario.parts[part][..at], test).is_none();
            if is_inside && (test.revision < 2 || self.below(NESTED) > 0) {
                return None;
            }
            grown.parts[part].splice(at..at, step);
            grown.is_valid(test).then_some(grown)
        })
    }

    /// A call of this operation, and what follows it if it makes a guard.
    pub fn step(&mut self, operation: usize) -> Vec<Call> {
        let (test, mut calls) = (self.test, vec![self.call(operation)]);
        let mut guard = test.operations[operation]
            .produces
            .filter(|kind| test.kinds[*kind] == Kind::Guard);
        let polls = self.polls_for_guard(operation);
        calls.extend(polls.iter().map(|poll| self.call(*poll)));
        let is_poll = |own: &Operation| own.name.ends_with(".poll") || own.name.ends_with(".await");
        while let Some(kind) = guard {
            // A guard that is released at once shows little.
            let made = calls.len() - polls.len() - 1;
            let may_release = made > 0 || self.below(2) == 0;
            let must_release = made >= GUARD_CALLS || made > 0 && self.below(2) == 0;
            let fits = |own: &Operation| own.receiver == kind && (polls.is_empty() || !is_poll(own));
            let wanted = self.choose(|own| fits(own) && if own.consumes { may_release } else { !must_release });
            let Some(next) = wanted.or_else(|| self.choose(|own| fits(own) && own.consumes)) else {
                break;
            };
            calls.push(self.call(next));
            guard = guard.filter(|_| !test.operations[next].consumes);
        }
        calls
    }

    /// The operations that follow this one, if it starts a future that gives a guard. Most of them wait for that guard.
    fn polls_for_guard(&mut self, operation: usize) -> Vec<usize> {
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

    /// A random operation that fits.
    fn choose(&mut self, fits: impl Fn(&Operation) -> bool) -> Option<usize> {
        let all = self.test.operations.iter().enumerate();
        let fitting = Vec::from_iter(all.filter(|(_, operation)| fits(operation)));
        let mut left = self.below(fitting.iter().map(|(number, _)| self.weights[*number]).sum());
        fitting.into_iter().map(|(number, _)| number).find(|number| {
            let is_chosen = left < self.weights[*number];
            left = left.saturating_sub(self.weights[*number]);
            is_chosen
        })
    }

    fn call(&mut self, operation: usize) -> Call {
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

/// The number of steps in a part.
pub fn steps(calls: &[Call], test: &Description) -> usize {
    let receivers = calls.iter().map(|call| test.operations[call.operation].receiver);
    receivers.filter(|kind| !test.is_guard(*kind)).count()
}

/// The valid scenarios with a thread, a step, a call, or half or most of the prefix less, with the first constructor, or with a thread's first
/// step in the prefix. Those that remove most come first.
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
    all.extend((1..scenario.suffix()).filter_map(|part| with_step_in_prefix(scenario, part, test)));
    all.sort_by_key(|less| less.calls().count());
    all
}

fn with_step_in_prefix(scenario: &Scenario, part: usize, test: &Description) -> Option<Scenario> {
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
