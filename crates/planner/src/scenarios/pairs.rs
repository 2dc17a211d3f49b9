//! The pairs of calls that a scenario would run concurrently.
//!
//! A call's *path* is its operation, its number of scheduling points, and its result without numbers. That separates an insertion from
//! a replacement, or a push into an empty queue from one into a full queue, and needs no coverage of the code.
//! Its *shape* is the path without the operation. Variants of an operation, such as `get` and `contains`, mostly run the same code and
//! have one shape, so a new pair of shapes counts most.

use super::behaviour::OperationBehaviours;
use deadheat_api::protocol::check::is_failure;
use deadheat_api::protocol::description::{Description, Domain};
use deadheat_api::protocol::generate::steps;
use deadheat_api::protocol::history::{Entry, History, Outcome, PENDING, SKIPPED};
use deadheat_api::protocol::scenario::{Call, Scenario};
use std::hash::{DefaultHasher, Hash, Hasher};

/// The score for a new pair of call shapes (scheduling points and outcome). The next ones score operation pairs, path pairs and triples.
const CALL_SHAPE_WEIGHT: u32 = 16;
const OP_PAIR_WEIGHT: u32 = 4;
const PATH_WEIGHT: u32 = 2;
const CALL_TRIPLE_WEIGHT: u32 = 2;
/// The score for a new case in which two threads make the same call and one then makes another that sees their effects: the usual test.
const RIVAL_CALLS_WEIGHT: u32 = 3 * CALL_SHAPE_WEIGHT;
/// The weight of a new way in which another thread changes an operation's result, as from `Some` to `None`. Each operation has only a few
/// such changes, so even a read-only operation is searched early.
const RESULT_CHANGE_WEIGHT: u32 = 1 << 10;
/// The score for a new operation that races with another thread's last effect on a handle and its drop. It must not see only the drop.
const HANDLE_DROP_WEIGHT: u32 = 4 * RESULT_CHANGE_WEIGHT;
/// Multiplies the weight of a call whose path or result depends on which thread runs first.
const ORDER_DEPENDENT_FACTOR: u32 = 3;
/// Divides the weight of a combination of calls, once for each call that only observes the structure.
const READ_ONLY_PENALTY: u32 = 4;
/// The weight of a blocked call that returns if it is started afresh, or of a panic beside one. Such a scenario fails in some schedule.
const FAILURE_WEIGHT: u32 = 1 << 12;

/// The number of scheduling points in each call of an execution.
pub type StepsPerCall = Vec<u64>;

/// A candidate scenario (a generated test case) and the results of running its threads one after another.
#[derive(Clone, Debug)]
pub struct SerialProbe {
    /// The candidate scenario that was run.
    pub scenario: Scenario,
    /// The serial runs. The first runs the threads in order, the last in reverse. In those between, threads keep their lock guards.
    pub runs: Vec<(History, StepsPerCall)>,
}

impl SerialProbe {
    /// Whether the scenario has two threads of one step each, and a result depends on which runs first.
    pub(super) fn is_order_dependent_pair(&self, test: &Description) -> bool {
        let mut threads = self.scenario.threads().iter();
        threads.all(|calls| steps(calls, test) == 1) && result_changes(self).next().is_some()
    }

    /// In a two-thread scenario, the index in `parts` of a thread whose only step has waited in some of the runs but not in all.
    pub(super) fn waiting_thread(&self, test: &Description) -> Option<usize> {
        let scenario = Some(&self.scenario).filter(|scenario| scenario.threads().len() == 2)?;
        let has_waited = |part: &usize| {
            let waits = |(run, _): &(History, StepsPerCall)| {
                (scenario.start_of(*part)..scenario.start_of(part + 1)).any(|call| match &run.entries[call].outcome {
                    Outcome::Returned(result) => result == PENDING || is_call_overlapped(run, call),
                    outcome => *outcome == Outcome::Pending,
                })
            };
            steps(&scenario.parts[*part], test) == 1 && self.runs.iter().any(waits) && !self.runs.iter().all(waits)
        };
        [1, 2].into_iter().find(has_waited)
    }
}

/// Whether another call began while the call with index `call` was in progress.
pub fn is_call_overlapped(run: &History, call: usize) -> bool {
    let own = &run.entries[call];
    run.entries
        .iter()
        .any(|other| own.called < other.called && other.called < own.returned)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CoverageEntry {
    pub key: u64,
    pub weight: u32,
}

pub(super) fn hash_of(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// The path of each call: a hash of its operation, its number of scheduling points, and its result without numbers.
fn call_path_hashes(scenario: &Scenario, history: &History, points: &StepsPerCall) -> Vec<u64> {
    let path = |(((_, call), entry), points): (((usize, &Call), &Entry), &u64)| match &entry.outcome {
        outcome @ Outcome::Returned(_) => hash_of((call.operation, points, strip_digits(outcome))),
        outcome => hash_of((call.operation, outcome)),
    };
    scenario.calls().zip(&history.entries).zip(points).map(path).collect()
}

/// One call that a thread of a test case makes, with what the serial runs have shown about it.
struct ConcurrentCall {
    thread: usize,
    operation: usize,
    has_effect: bool,
    /// The call's key: its first argument whose value other calls can have too.
    key: Option<u8>,
    /// The call's path hash (operation, scheduling points and result) in each serial run, sorted.
    paths: Vec<u64>,
    shape: u64,
    /// The multiplier of the call's weight: [`ORDER_DEPENDENT_FACTOR`] if its path or result depends on which thread runs first, otherwise 1.
    factor: u32,
}

/// Hashes each call whose result depends on which of two threads runs first: its operation and its results in both orders.
fn result_changes(probe: &SerialProbe) -> impl Iterator<Item = u64> {
    let calls = probe.scenario.calls().enumerate();
    calls.filter_map(|(number, (part, call))| {
        let [first, last] = [probe.runs.first(), probe.runs.last()].map(|run| Some(&run?.0.entries[number].outcome));
        let outcomes = match (part, probe.scenario.threads().len()) {
            (1, 2) => [first?, last?],
            (2, 2) => [last?, first?],
            _ => return None,
        };
        (first != last).then(|| hash_of((RESULT_CHANGE_WEIGHT, call.operation, outcomes.map(strip_digits))))
    })
}

pub(super) fn strip_digits(outcome: &Outcome) -> Outcome {
    match outcome {
        Outcome::Returned(result) => Outcome::Returned(result.replace(|c: char| c.is_ascii_digit(), "")),
        outcome => outcome.clone(),
    }
}

/// Coverage entries for the order-dependent calls that run beside a thread which drops a handle directly after an effect on it.
fn handle_drop_entries(calls: &[ConcurrentCall], test: &Description) -> Vec<CoverageEntry> {
    let closes = |two: &&[ConcurrentCall]| {
        let [last, drop] = [&two[0], &two[1]].map(|call| &test.operations[call.operation]);
        let is_drop = drop.consumes && !test.is_guard(drop.receiver) && last.receiver == drop.receiver;
        is_drop && two[0].thread == two[1].thread && two[0].has_effect
    };
    let closing = Vec::from_iter(calls.windows(2).filter(closes).map(|two| two[0].thread));
    let depends = |call: &&ConcurrentCall| {
        call.has_effect && call.factor == ORDER_DEPENDENT_FACTOR && closing.iter().any(|thread| *thread != call.thread)
    };
    let pair = |call: &ConcurrentCall| CoverageEntry {
        key: hash_of((HANDLE_DROP_WEIGHT, call.operation, call.shape)),
        weight: HANDLE_DROP_WEIGHT,
    };
    calls.iter().filter(depends).map(pair).collect()
}

/// A coverage entry for two threads that make the same state-changing call on a structure that is not empty. That is worth a search
/// whatever the serial runs showed, since their results can depend on earlier runs in the same process.
fn same_call_entry(scenario: &Scenario, behaviours: &OperationBehaviours) -> Option<CoverageEntry> {
    let ([one], [other]) = (&scenario.parts[1][..], &scenario.parts[2][..]) else {
        return None;
    };
    let is_filled = scenario.parts[0]
        .iter()
        .any(|call| behaviours.takes_value(call.operation));
    (one == other && is_filled && behaviours.has_effect(one.operation)).then(|| CoverageEntry {
        key: hash_of((RESULT_CHANGE_WEIGHT, one.operation)),
        weight: RESULT_CHANGE_WEIGHT,
    })
}

pub(super) fn coverage_entries(
    probe: &SerialProbe,
    test: &Description,
    behaviours: &OperationBehaviours,
) -> Vec<CoverageEntry> {
    let scenario = &probe.scenario;
    // A call that its own thread's guard blocks is a mistake of the scenario.
    let is_blocked = |call: usize| {
        probe
            .runs
            .iter()
            .all(|(run, _)| run.entries[call].outcome == Outcome::Pending)
    };
    let mut guards = scenario.guards(test).into_iter().enumerate();
    if guards.any(|(call, guards)| !guards.others.is_empty() && is_blocked(call)) {
        return Vec::new();
    }
    let runs = Vec::from_iter(
        probe
            .runs
            .iter()
            .map(|(history, points)| call_path_hashes(scenario, history, points)),
    );
    let describe = |(number, (thread, call)): (usize, (usize, &Call))| {
        let mut arguments = call.arguments.iter().zip(&test.operations[call.operation].arguments);
        let mut paths = Vec::from_iter(runs.iter().map(|run| run[number]));
        paths.sort_unstable();
        // Some calls succeed with such a result, as an insertion into a map does with `None`.
        let fails = |(run, _): &(History, StepsPerCall)| match &run.entries[number].outcome {
            Outcome::Returned(result) => is_failure(result) || result == SKIPPED,
            _ => false,
        };
        let is_idle = probe.runs.iter().all(fails) && !behaviours.may_change_empty_state(call.operation);
        let is_on_guard = test.is_guard(test.operations[call.operation].receiver);
        let shape = |run: &(History, StepsPerCall)| (run.1[number], fails(run));
        let mut shapes = Vec::from_iter(probe.runs.iter().map(shape));
        shapes.sort_unstable();
        let [first, last] = [probe.runs.first(), probe.runs.last()].map(|run| Some(&run?.0.entries[number].outcome));
        let is_dependent = first != last || paths.first() != paths.last();
        // A call on a guard that has no scheduling point, such as `key`, can only race.
        let is_on_guard = is_on_guard && shapes.iter().any(|(points, _)| *points > 0);
        ConcurrentCall {
            shape: hash_of(shapes),
            factor: if is_dependent { ORDER_DEPENDENT_FACTOR } else { 1 },
            thread,
            operation: call.operation,
            has_effect: !is_idle && (is_on_guard || behaviours.has_effect(call.operation)),
            key: arguments
                .find(|(_, domain)| **domain != Domain::Unique)
                .map(|(key, _)| *key),
            paths,
        }
    };
    let calls = Vec::from_iter(
        scenario
            .calls()
            .enumerate()
            .filter(|(_, (part, _))| *part > 0)
            .map(describe),
    );
    let failing = |run: &History| {
        run.panic()
            .map(|(call, _)| call)
            .or(run.restarted.as_ref().map(|(call, _)| *call))
    };
    let failing = probe
        .runs
        .iter()
        .filter_map(|(run, _)| scenario.calls().nth(failing(run)?));
    let mut pairs = Vec::from_iter(failing.map(|(_, call)| CoverageEntry {
        key: hash_of((FAILURE_WEIGHT, call.operation)),
        weight: FAILURE_WEIGHT,
    }));
    pairs.extend(result_changes(probe).map(|key| CoverageEntry {
        key,
        weight: RESULT_CHANGE_WEIGHT,
    }));
    if scenario.threads().len() == 2 {
        pairs.extend(handle_drop_entries(&calls, test));
        pairs.extend(same_call_entry(scenario, behaviours));
    }
    let mut add = |weight: u32, mut parts: Vec<u64>, kind: u8, calls: &[&ConcurrentCall]| {
        parts.sort_unstable();
        // Calls with different keys rarely meet, and a call that seems only to observe may still change hidden state.
        let mut keys = calls.iter().filter_map(|call| call.key);
        let collides = keys.next().is_none_or(|first| keys.all(|key| key == first));
        let observers = calls.iter().filter(|call| !call.has_effect).count();
        pairs.extend(
            (observers < calls.len() || kind == 0 && weight == OP_PAIR_WEIGHT && collides).then(|| CoverageEntry {
                key: hash_of((weight, parts, kind, collides)),
                weight: weight * READ_ONLY_PENALTY.pow(2 - observers.min(2) as u32) / if collides { 1 } else { 2 },
            }),
        );
    };
    for (at, a) in calls.iter().enumerate() {
        for (other, b) in calls.iter().enumerate().filter(|(_, b)| b.thread != a.thread) {
            add(OP_PAIR_WEIGHT, vec![a.operation as u64, b.operation as u64], 0, &[a, b]);
            let factor = a.factor.max(b.factor);
            add(CALL_SHAPE_WEIGHT * factor, vec![a.shape, b.shape], 4, &[a, b]);
            add(
                PATH_WEIGHT * factor,
                vec![hash_of(&a.paths), hash_of(&b.paths)],
                0,
                &[a, b],
            );
            if let Some(next) = calls.get(at + 1).filter(|next| next.thread == a.thread) {
                // Both calls may run while the third is preempted.
                let sequence = (a.operation, next.operation);
                let factor = factor.max(next.factor);
                let has_rivals = calls.len() == 3 && a.operation == b.operation && a.operation != next.operation;
                add(
                    if has_rivals {
                        RIVAL_CALLS_WEIGHT
                    } else {
                        CALL_SHAPE_WEIGHT / 4
                    } * factor,
                    vec![hash_of((a.shape, next.shape, b.shape))],
                    5,
                    &[a, next, b],
                );
                add(
                    CALL_TRIPLE_WEIGHT,
                    vec![hash_of((sequence, b.operation))],
                    1,
                    &[a, next, b],
                );
                add(
                    CALL_TRIPLE_WEIGHT * b.factor,
                    vec![hash_of((sequence, &b.paths))],
                    3,
                    &[a, next, b],
                );
            }
            for c in calls[other..]
                .iter()
                .filter(|c| a.thread < b.thread && b.thread < c.thread)
            {
                let weight = CALL_SHAPE_WEIGHT / 4 * factor.max(c.factor);
                add(weight, vec![a.shape, b.shape, c.shape], 6, &[a, b, c]);
                add(
                    2 * CALL_TRIPLE_WEIGHT,
                    [a, b, c].map(|call| call.operation as u64).into(),
                    2,
                    &[a, b, c],
                );
            }
        }
    }
    // Blocked calls, guards and threads matter by their number.
    let most = |count: &dyn Fn(&History) -> usize| probe.runs.iter().map(|(run, _)| count(run)).max();
    let waiters = most(&|run| (0..run.entries.len()).filter(|call| run.overlaps(*call)).count());
    let held = scenario.guards(test).iter().map(|guards| guards.others.len()).max();
    let mut operations = Vec::from_iter(calls.iter().filter(|call| call.has_effect).map(|call| call.operation));
    operations.sort_unstable();
    operations.dedup();
    pairs.push(CoverageEntry {
        key: hash_of((
            operations,
            waiters,
            held,
            scenario.threads().len(),
            scenario.constructor,
        )),
        weight: CALL_TRIPLE_WEIGHT,
    });
    pairs.sort_unstable();
    pairs.dedup();
    pairs
}
