//! Runs tests in parallel, in an order that respects fixtures, dependencies, resource locks and serial tests.

use crate::suite::test_case::SuiteTest;
use std::collections::{BTreeSet, HashMap};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

/// The fixture and dependency relations between the tests of a suite, which are identified by their indices.
#[derive(Debug, Default)]
pub(super) struct TestDependencyGraph {
    /// For each test, the setup tests of the fixtures that it requires.
    pub setups: Vec<Vec<usize>>,
    /// For each test, the tests that must be finished before it starts.
    predecessors: Vec<Vec<usize>>,
    /// For each test, the tests that must also run if it does: its dependencies, and the setups and cleanups of its fixtures.
    implies: Vec<Vec<usize>>,
}

/// Maps each key that `keys` returns for some test to the indices of all tests with that key.
fn test_indices_by_key<'t>(
    tests: &'t [SuiteTest],
    keys: impl Fn(&'t SuiteTest) -> &'t [String],
) -> HashMap<&'t str, Vec<usize>> {
    let mut index: HashMap<&str, Vec<usize>> = HashMap::new();
    for (number, test) in tests.iter().enumerate() {
        keys(test)
            .iter()
            .for_each(|key| index.entry(key).or_default().push(number));
    }
    index
}

impl TestDependencyGraph {
    pub fn from_tests(tests: &[SuiteTest]) -> TestDependencyGraph {
        let by_key = test_indices_by_key(tests, |test| test.relations.key.as_slice());
        let setups = test_indices_by_key(tests, |test| &test.relations.sets_up);
        let cleanups = test_indices_by_key(tests, |test| &test.relations.cleans_up);
        let users = test_indices_by_key(tests, |test| &test.relations.requires);
        let all = |index: &HashMap<&str, Vec<usize>>, keys: &[String]| -> Vec<usize> {
            keys.iter()
                .filter_map(|key| index.get(&**key))
                .flatten()
                .copied()
                .collect()
        };
        let mut graph = TestDependencyGraph::default();
        for relations in tests.iter().map(|test| &test.relations) {
            let own_setups = all(&setups, &relations.requires);
            let before = [own_setups.clone(), all(&by_key, &relations.depends)].concat();
            let cleaned = [all(&setups, &relations.cleans_up), all(&users, &relations.cleans_up)].concat();
            graph
                .implies
                .push([before.clone(), all(&cleanups, &relations.requires)].concat());
            graph.predecessors.push([before, cleaned].concat());
            graph.setups.push(own_setups);
        }
        graph
    }

    /// The `wanted` tests, preceded by the further tests that they need.
    pub fn with_prerequisites(&self, wanted: &[usize]) -> Vec<usize> {
        let mut included: BTreeSet<usize> = wanted.iter().copied().collect();
        let (mut added, mut unvisited) = (BTreeSet::new(), wanted.to_vec());
        while let Some(test) = unvisited.pop() {
            for implied in self.implies[test].iter().filter(|implied| included.insert(**implied)) {
                added.insert(*implied);
                unvisited.push(*implied);
            }
        }
        added.into_iter().chain(wanted.iter().copied()).collect()
    }
}

/// A test that the queue is about to start, with the number of tests that remain.
#[derive(Clone, Copy, Debug)]
pub(super) struct StartingTest {
    pub test: usize,
    /// The number of tests that are not finished, including the one that starts.
    pub unfinished: usize,
}

struct TestQueueState {
    pending: Vec<usize>,
    running: Vec<usize>,
    is_unfinished: Vec<bool>,
}

struct TestQueue<'a> {
    tests: &'a [SuiteTest],
    graph: &'a TestDependencyGraph,
    state: Mutex<TestQueueState>,
    changed: Condvar,
}

/// Marks a test as finished when dropped, so that a panic cannot leave the other workers waiting.
struct RunningTestGuard<'a>(&'a TestQueue<'a>, usize);

impl Drop for RunningTestGuard<'_> {
    fn drop(&mut self) {
        let mut state = self.0.lock_state();
        state.running.retain(|test| *test != self.1);
        state.is_unfinished[self.1] = false;
        self.0.changed.notify_all();
    }
}

impl TestQueue<'_> {
    fn lock_state(&self) -> MutexGuard<'_, TestQueueState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn can_start_test(&self, test: usize, state: &TestQueueState) -> bool {
        let own = &self.tests[test];
        let conflicts =
            |other: &SuiteTest| own.serial || other.serial || own.locks.iter().any(|l| other.locks.contains(l));
        !self.graph.predecessors[test]
            .iter()
            .any(|before| state.is_unfinished[*before])
            && !state.running.iter().any(|other| conflicts(&self.tests[*other]))
    }

    /// Waits until a test may start. None if no test is left.
    fn wait_for_next_test(&self) -> Option<StartingTest> {
        let mut state = self.lock_state();
        while !state.pending.is_empty() {
            let ready = state.pending.iter().position(|test| self.can_start_test(*test, &state));
            // If nothing runs and nothing is ready, the dependencies have a cycle.
            if let Some(position) = ready.or(state.running.is_empty().then_some(0)) {
                let test = state.pending.remove(position);
                state.running.push(test);
                let unfinished = state.pending.len() + state.running.len();
                return Some(StartingTest { test, unfinished });
            }
            state = self.changed.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
        None
    }
}

/// Calls `job` once for each test of `order`, on up to `workers` threads. Earlier tests start first if they may.
pub(super) fn run_in_parallel(
    tests: &[SuiteTest],
    graph: &TestDependencyGraph,
    order: Vec<usize>,
    workers: usize,
    job: &(dyn Fn(StartingTest) + Sync),
) {
    let mut is_unfinished = vec![false; tests.len()];
    order.iter().for_each(|test| is_unfinished[*test] = true);
    let workers = workers.min(order.len());
    let queue = TestQueue {
        tests,
        graph,
        state: Mutex::new(TestQueueState {
            pending: order,
            running: Vec::new(),
            is_unfinished,
        }),
        changed: Condvar::new(),
    };
    let work = || {
        while let Some(turn) = queue.wait_for_next_test() {
            let _running = RunningTestGuard(&queue, turn.test);
            job(turn);
        }
    };
    deadheat_confirm::workers::each(workers, &work);
}

#[cfg(test)]
mod tests {
    use super::*;
    use deadheat_confirm::Program;

    const SETUP: usize = 5;
    const CLEANUP: usize = 0;

    /// Builds eight tests, of which 1 and 2 use a fixture, 2 and 3 share a lock, and 4 is serial.
    fn suite() -> Vec<SuiteTest> {
        let program = Program::find("/bin/true".as_ref(), Vec::new()).unwrap();
        let mut tests = vec![SuiteTest::new("t", program); 8];
        let one = |name: &str| vec![name.to_owned()];
        tests[SETUP].relations.sets_up = one("F");
        tests[CLEANUP].relations.cleans_up = one("F");
        (tests[1].relations.requires, tests[2].relations.requires) = (one("F"), one("F"));
        (tests[2].locks, tests[3].locks) = (one("port"), one("port"));
        tests[4].serial = true;
        tests
    }

    #[test]
    fn a_test_brings_its_fixture() {
        let graph = TestDependencyGraph::from_tests(&suite());
        assert_eq!(graph.with_prerequisites(&[3, 1]), [CLEANUP, SETUP, 3, 1]);
        assert_eq!(graph.with_prerequisites(&[3]), [3]);
    }

    #[test]
    fn order_and_exclusion_hold_with_many_workers() {
        let tests = suite();
        for _ in 0..50 {
            let events = Mutex::new(Vec::new());
            run_in_parallel(
                &tests,
                &TestDependencyGraph::from_tests(&tests),
                (0..8).collect(),
                4,
                &|turn| {
                    events.lock().unwrap().push(turn.test);
                    std::thread::yield_now();
                    events.lock().unwrap().push(turn.test);
                },
            );
            let events = events.into_inner().unwrap();
            let start = |test| events.iter().position(|event| *event == test).unwrap();
            let end = |test| events.iter().rposition(|event| *event == test).unwrap();
            assert_eq!(events.len(), 16);
            assert!(
                [1, 2]
                    .iter()
                    .all(|&user| end(SETUP) < start(user) && end(user) < start(CLEANUP))
            );
            assert!(end(2) < start(3) || end(3) < start(2));
            assert_eq!(start(4) + 1, end(4));
            assert_eq!(start(4) % 2, 0);
        }
    }
}
