//! A scenario lists the calls that each thread of a generated test makes. Its text form is `[push(1)] push(2), pop() | pop() [len()]`.
//!
//! The calls in the first brackets run before the threads, which `|` separates, and those in the last run after them. The name
//! of a further constructor and a colon may come first.

use super::description::{Description, Domain, Kind};
use super::guards::{self, Guards};

/// One call of an operation in a scenario, with its arguments.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Call {
    /// The index of the called operation in the test's description.
    pub operation: usize,
    /// The small numbers from which the call's arguments are built, one for each `Domain` of the operation.
    pub arguments: Vec<u8>,
    /// Whether the call is left out of the execution. Its thread still gets the handle. In text form, such a call has `~` in front.
    pub is_omitted: bool,
}

/// The calls of one generated test case: those before the threads (the prefix), those of each thread, and those after the threads (the
/// suffix). Calls are numbered in this order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Scenario {
    /// The lists of calls: first those before the threads, then one list for each thread, and last those after the threads. There are
    /// always at least two lists.
    pub parts: Vec<Vec<Call>>,
    /// The index of the constructor that makes the object under test; 0 is the test's first.
    pub constructor: usize,
}

impl Call {
    /// Formats the call as text, such as `push(1)`.
    pub fn text(&self, test: &Description) -> String {
        let arguments: Vec<String> = self.arguments.iter().map(u8::to_string).collect();
        let mark = if self.is_omitted { "~" } else { "" };
        format!(
            "{mark}{}({})",
            test.operations[self.operation].name,
            arguments.join(", ")
        )
    }

    /// Parses a call from text that lacks the closing parenthesis, such as `push(1`.
    fn parse(text: &str, test: &Description) -> Result<Call, String> {
        let text = text.trim_start_matches(|c: char| c == ',' || c.is_whitespace());
        let (name, arguments) = text.split_once('(').ok_or_else(|| format!("`{text}` is no call"))?;
        let (is_omitted, name) = (name.starts_with('~'), name.trim_start_matches('~').trim());
        let operation = test
            .find(name)
            .ok_or_else(|| format!("the test has no operation `{name}`"))?;
        let numbers = arguments.split(',').map(str::trim).filter(|number| !number.is_empty());
        let expected = test.operations[operation].arguments.len();
        match numbers.map(str::parse).collect::<Result<Vec<u8>, _>>() {
            Ok(arguments) if arguments.len() == expected => Ok(Call {
                operation,
                arguments,
                is_omitted,
            }),
            _ => Err(format!(
                "`{name}` needs numbers from 0 to 255 as arguments, exactly {expected}"
            )),
        }
    }
}

impl Scenario {
    /// A scenario with this many threads and no calls.
    pub fn empty(threads: usize) -> Scenario {
        Scenario {
            parts: vec![Vec::new(); threads + 2],
            constructor: 0,
        }
    }

    /// Parses a scenario from text such as `[push(1)] push(2) | pop() [len()]`, or says what is wrong with the text.
    pub fn parse(text: &str, test: &Description) -> Result<Scenario, String> {
        let text = text.trim();
        let mut names = test.constructors.iter().zip(1..);
        let named =
            names.find_map(|(name, number)| Some((text.strip_prefix(name)?.strip_prefix(": ")?.trim(), number)));
        let (text, constructor) = named.unwrap_or((text, 0));
        let (prefix, rest) = text
            .strip_prefix('[')
            .and_then(|rest| rest.split_once(']'))
            .unwrap_or(("", text));
        let (threads, suffix) = rest
            .strip_suffix(']')
            .and_then(|rest| rest.rsplit_once('['))
            .unwrap_or((rest, ""));
        let calls = |part: &str| {
            part.trim()
                .split_terminator(')')
                .map(|call| Call::parse(call, test))
                .collect()
        };
        let parts = [prefix].into_iter().chain(threads.split('|')).chain([suffix]);
        Ok(Scenario {
            parts: parts.map(calls).collect::<Result<_, String>>()?,
            constructor,
        })
    }

    /// Formats the scenario as text, such as `[push(1)] push(2) | pop() [len()]`.
    pub fn text(&self, test: &Description) -> String {
        let list = |calls: &Vec<Call>| calls.iter().map(|call| call.text(test)).collect::<Vec<_>>().join(", ");
        let serial = |calls: &Vec<Call>| {
            if calls.is_empty() {
                String::new()
            } else {
                format!("[{}]", list(calls))
            }
        };
        let threads = self.threads().iter().map(list).collect::<Vec<_>>().join(" | ");
        let calls = format!(
            "{} {threads} {}",
            serial(&self.parts[0]),
            serial(&self.parts[self.suffix()])
        );
        match self.constructor_name(test) {
            Some(name) => format!("{name}: {}", calls.trim()),
            None => calls.trim().into(),
        }
    }

    /// The name of the scenario's constructor. `None` for the test's first constructor, which has no name.
    pub fn constructor_name<'t>(&self, test: &'t Description) -> Option<&'t str> {
        Some(test.constructors.get(self.constructor.checked_sub(1)?)?)
    }

    /// For each call of the scenario, the guards that its thread holds, identified by the numbers of the calls that made them. The calls of
    /// a thread that uses guards wrongly get none.
    pub fn guards(&self, test: &Description) -> Vec<Guards> {
        let of_part = |(part, calls): (usize, &Vec<Call>)| {
            let start = self.start_of(part);
            let all = guards::of(calls, test).unwrap_or_else(|| vec![Guards::default(); calls.len()]);
            all.into_iter().map(move |Guards { own, others }| Guards {
                own: own.map(|at| start + at),
                others: others.into_iter().map(|at| start + at).collect(),
            })
        };
        self.parts.iter().enumerate().flat_map(of_part).collect()
    }

    /// Whether a thread makes a call while it has a guard that the call does not act on.
    pub fn is_nested(&self, test: &Description) -> bool {
        self.guards(test).iter().any(|guards| !guards.others.is_empty())
    }

    /// The calls of each thread.
    pub fn threads(&self) -> &[Vec<Call>] {
        &self.parts[1..self.suffix()]
    }

    /// The index in `parts` of the suffix: the calls that are made after all threads have ended.
    pub fn suffix(&self) -> usize {
        self.parts.len() - 1
    }

    /// All calls of the scenario, each with the index of its part: the calls before the threads, one thread, or the calls after the
    /// threads.
    pub fn calls(&self) -> impl Iterator<Item = (usize, &Call)> {
        self.parts
            .iter()
            .enumerate()
            .flat_map(|(part, calls)| calls.iter().map(move |call| (part, call)))
    }

    /// The number of the first call of this part (prefix, thread or suffix) among all calls of the scenario.
    pub fn start_of(&self, part: usize) -> usize {
        self.parts[..part].iter().map(Vec::len).sum()
    }

    /// The number of ways to interleave the calls of the scenario's threads into one serial order.
    pub fn orders(&self) -> u64 {
        let places = self.threads().iter().flat_map(|calls| 1..=calls.len() as u64);
        places
            .zip(1..)
            .fold(1, |orders, (own, all)| orders.saturating_mul(all) / own)
    }

    /// Whether this part of the scenario (prefix, thread or suffix) uses an object of this kind before it makes one, and so must be given
    /// one.
    pub fn needs(&self, part: usize, kind: usize, test: &Description) -> bool {
        let mut operations = self.parts[part].iter().map(|call| &test.operations[call.operation]);
        let first = operations.find(|operation| operation.receiver == kind || operation.produces == Some(kind));
        first.is_some_and(|operation| operation.receiver == kind)
    }

    /// Whether every call has its receiver, and every guard is released.
    pub fn is_valid(&self, test: &Description) -> bool {
        let mut main: Vec<bool> = test
            .kinds
            .iter()
            .map(|kind| !matches!(kind, Kind::Derived(_) | Kind::Guard))
            .collect();
        if !self.is_part_valid_on_main_thread(0, &mut main, test) {
            return false;
        }
        let kinds = 0..main.len();
        let mut returned = vec![false; main.len()];
        let mut is_taken = returned.clone();
        for part in 1..self.suffix() {
            let gets = |kind: usize| match test.kinds[kind] {
                Kind::Shared => true,
                _ if !self.needs(part, kind, test) => false,
                Kind::Unique => main[kind] && !is_taken[kind],
                Kind::Derived(parent) => main[parent],
                _ => main[kind],
            };
            let mut own: Vec<bool> = kinds.clone().map(gets).collect();
            kinds.clone().for_each(|kind| is_taken[kind] |= own[kind]);
            if !self.has_receiver_for_each_call_in_part(part, &mut own, test) {
                return false;
            }
            kinds.clone().for_each(|kind| returned[kind] |= own[kind]);
        }
        kinds.for_each(|kind| main[kind] = main[kind] && !is_taken[kind] || returned[kind]);
        self.is_part_valid_on_main_thread(self.suffix(), &mut main, test)
    }

    fn is_part_valid_on_main_thread(&self, part: usize, has: &mut [bool], test: &Description) -> bool {
        for (number, kind) in test.kinds.iter().enumerate() {
            if let Kind::Derived(parent) = kind {
                has[number] |= has[*parent] && self.needs(part, number, test);
            }
        }
        self.has_receiver_for_each_call_in_part(part, has, test)
    }

    fn has_receiver_for_each_call_in_part(&self, part: usize, has: &mut [bool], test: &Description) -> bool {
        let operations = self.parts[part].iter().map(|call| &test.operations[call.operation]);
        for operation in operations.filter(|operation| !test.is_guard(operation.receiver)) {
            if !has[operation.receiver] {
                return false;
            }
            has[operation.receiver] = !operation.consumes;
            operation
                .produces
                .into_iter()
                .for_each(|kind| has[kind] = !test.is_guard(kind));
        }
        guards::is_guard_usage_valid(&self.parts[part], test)
    }

    /// The same scenario with its threads sorted and its unique arguments numbered in order, so that equal scenarios compare equal.
    pub fn normalised(mut self, test: &Description) -> Scenario {
        self.renumber_unique_arguments(test, 0);
        let suffix = self.suffix();
        self.parts[1..suffix].sort();
        self.renumber_unique_arguments(test, 1);
        self
    }

    fn renumber_unique_arguments(&mut self, test: &Description, step: u8) {
        let mut last = 0_u8;
        for call in self.parts.iter_mut().flatten() {
            let arguments = call
                .arguments
                .iter_mut()
                .zip(&test.operations[call.operation].arguments);
            for (argument, _) in arguments.filter(|(_, domain)| **domain == Domain::Unique) {
                last = last.wrapping_add(step);
                *argument = last;
            }
        }
    }
}
