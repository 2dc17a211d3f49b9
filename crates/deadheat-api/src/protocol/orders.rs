//! The orders in which serial runs make a scenario's calls. An order lists, for each call as it begins, the part of the scenario that makes
//! it: a thread, or the calls before or after the threads.

use super::description::Description;
use super::history::History;
use super::scenario::Scenario;

/// An order of a scenario's calls in a serial run: for each call as it begins, the index of the part (prefix, thread or suffix) that makes
/// it.
pub type Order = Vec<usize>;

/// The lexicographically first serial order of a scenario's calls: the threads run one after the other, by ascending number.
pub fn first(scenario: &Scenario) -> Order {
    scenario.calls().map(|(part, _)| part).collect()
}

/// The lexicographically last serial order of a scenario's calls: the threads run one after the other, in reverse.
pub fn last(scenario: &Scenario) -> Order {
    let mut order = first(scenario);
    order[scenario.start_of(1)..scenario.start_of(scenario.suffix())].reverse();
    order
}

/// The few serial orders that are tried for a quick probe of a scenario: the first, those in which threads keep their last guard or future
/// while the others run, and the last.
pub fn of_probe(scenario: &Scenario, test: &Description) -> Vec<Order> {
    let holds = |part: &usize| {
        let last = scenario.parts[*part]
            .last()
            .map(|call| &test.operations[call.operation]);
        last.is_some_and(|own| test.is_guard(own.receiver) && !own.name.ends_with(".await"))
    };
    let (holders, mut others): (Vec<usize>, Vec<usize>) = (1..scenario.suffix()).partition(holds);
    let calls = |part: usize, kept_back: usize| vec![part; scenario.parts[part].len() - kept_back];
    let mut orders = vec![first(scenario)];
    for _ in 0..if holders.is_empty() {
        0
    } else {
        others.len().clamp(1, 2)
    } {
        let mut order = calls(0, 0);
        order.extend(holders.iter().flat_map(|part| calls(*part, 1)));
        order.extend(others.iter().flat_map(|part| calls(*part, 0)));
        orders.push([order, holders.clone(), calls(scenario.suffix(), 0)].concat());
        others.reverse();
    }
    orders.dedup();
    orders.push(last(scenario));
    orders
}

/// Every serial order of a scenario's calls, that is, every interleaving of its threads, in lexicographic order.
pub fn all(scenario: &Scenario) -> Vec<Order> {
    let (mut orders, mut order) = (Vec::new(), first(scenario));
    loop {
        orders.push(order.clone());
        let threads = &mut order[scenario.start_of(1)..scenario.start_of(scenario.suffix())];
        let Some(pivot) = threads.windows(2).rposition(|pair| pair[0] < pair[1]) else {
            return orders;
        };
        let larger = threads.iter().rposition(|part| *part > threads[pivot]).unwrap_or(pivot);
        threads.swap(pivot, larger);
        threads[pivot + 1..].reverse();
    }
}

/// A search through the serial orders of calls that could explain a concurrent history. Orders in which the calls begin in the sequence of
/// their returns come first.
pub(super) struct CandidateOrderSearch<'a> {
    pub scenario: &'a Scenario,
    pub history: &'a History,
    /// Whether an order must keep real time: each call comes after those that returned before it began.
    pub is_real_time: bool,
}

/// Converts a serial order, which lists the thread of each call, to the numbers of the calls in that order.
pub(super) fn call_numbers_in_order(scenario: &Scenario, order: &[usize]) -> Vec<usize> {
    let mut next = Vec::from_iter((0..scenario.parts.len()).map(|part| scenario.start_of(part)));
    let number = |part: &usize| {
        next[*part] += 1;
        next[*part] - 1
    };
    order.iter().map(number).collect()
}

/// The result of testing whether one serial order of the calls explains a concurrent history.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum OrderTestResult {
    Passes,
    Fails,
    /// The order fails, as do all orders that share this many first calls with it.
    FailsWithin(usize),
}

impl CandidateOrderSearch<'_> {
    /// Whether `test` passes for any of the serial orders that could explain the history.
    pub fn any(&self, test: &mut dyn FnMut(&[usize]) -> OrderTestResult) -> bool {
        let calls = self.scenario.calls().map(|(part, _)| part).enumerate();
        let (before, left): (Vec<_>, Vec<_>) = calls.partition(|(_, part)| *part == 0);
        self.try_completions_of_order(&mut vec![0; before.len()], &left, test) == OrderTestResult::Passes
    }

    /// Tries each way to complete the partial `order` by backtracking, until `test` passes. `left` has the number and the scenario part of
    /// each call that is not yet in `order`.
    fn try_completions_of_order(
        &self,
        order: &mut Order,
        left: &[(usize, usize)],
        test: &mut dyn FnMut(&[usize]) -> OrderTestResult,
    ) -> OrderTestResult {
        let entry = |at: usize| &self.history.entries[left[at].0];
        let may_begin = |at: &usize| {
            let (part, Some(called)) = (left[*at].1, entry(*at).called) else {
                return false;
            };
            let is_late = (0..left.len()).any(|other| entry(other).returned.is_some_and(|returned| returned < called));
            part < self.scenario.suffix() && (*at == 0 || left[at - 1].1 != part) && !(self.is_real_time && is_late)
        };
        let mut next = Vec::from_iter((0..left.len()).filter(may_begin));
        if next.is_empty() {
            return test(&Vec::from_iter(
                order.iter().copied().chain(left.iter().map(|(_, part)| *part)),
            ));
        }
        next.sort_by_key(|at| entry(*at).returned.or(entry(*at).called));
        for at in next {
            order.push(left[at].1);
            let trial = self.try_completions_of_order(order, &[&left[..at], &left[at + 1..]].concat(), test);
            order.pop();
            if trial == OrderTestResult::Passes
                || matches!(trial, OrderTestResult::FailsWithin(calls) if calls <= order.len())
            {
                return trial;
            }
        }
        OrderTestResult::Fails
    }
}
