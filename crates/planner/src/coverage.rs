//! The edges that the tests of a suite have tested, named by their code.
//!
//! The same code can meet other data and other assertions in another test. So each test has to test its edges in the user's code,
//! and an edge inside a dependency is tested in a few tests before it counts as tested for all.

use serde::{Deserialize, Serialize};
use std::collections::{HashMap, HashSet};

/// The tests that must have tested an edge of the project's code or of a library.
pub(crate) const TESTS_PER_EDGE: u32 = 2;

/// Whose code an edge's stack is in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Origin {
    /// It has a frame in the user's code.
    User,
    /// It is inside a dependency.
    Library,
    /// It is inside the standard library or a test framework.
    System,
    /// It is inside the scheduler of an async runtime, or only starts or ends a runtime, a thread or a test.
    Runtime,
}

/// The name of an edge's source, which does not depend on addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct EdgeCode {
    /// A hash of all frames.
    pub stack: u64,
    /// A hash of the frames inside the code under test, without the test that calls it.
    pub inner: u64,
    /// A hash of the few frames nearest to the operation.
    pub near: u64,
    /// A hash of the compiled code of the functions on the stack. Line numbers do not enter it.
    pub functions: u64,
    /// Whose code it is.
    pub origin: Origin,
}

/// How new an edge is to the suite.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Novelty {
    /// Its code needs tests.
    #[default]
    New,
    /// It needs tests too, but another test has searched the code around its operation.
    Familiar,
    /// Its code is tested, but not with this caller or this test's data.
    NewCaller,
    /// It is new, and of [`Origin::Runtime`]. Such edges are tested together.
    Runtime,
    /// Other tests have tested it.
    Shared,
}

/// What the search needs to know about an edge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EdgeClass {
    /// How new it is.
    pub novelty: Novelty,
    /// Whether it has a frame in the user's code.
    pub is_own: bool,
    /// Whether a function on its stack has changed since the test's last search.
    pub has_changed: bool,
}

/// The number of tests that have tested each edge.
#[derive(Clone, Debug, Default)]
pub struct Coverage {
    stacks: HashMap<u64, u32>,
    inner: HashMap<u64, u32>,
    near: HashSet<u64>,
}

impl Coverage {
    /// Adds the edges that one test has tested.
    pub fn add_test(&mut self, edges: &[EdgeCode]) {
        let add = |counts: &mut HashMap<u64, u32>, key: fn(&EdgeCode) -> u64| {
            for key in edges.iter().map(key).collect::<HashSet<u64>>() {
                *counts.entry(key).or_default() += 1;
            }
        };
        add(&mut self.stacks, |edge| edge.stack);
        add(&mut self.inner, |edge| edge.inner);
        self.near.extend(edges.iter().map(|edge| edge.near));
    }

    /// The class of an edge in a further test.
    pub fn classify(&self, edge: &EdgeCode) -> EdgeClass {
        let needed = match edge.origin {
            Origin::User | Origin::Library => TESTS_PER_EDGE,
            Origin::System | Origin::Runtime => 1,
        };
        let is_tested = |counts: &HashMap<u64, u32>, key| counts.get(&key).is_some_and(|tests| *tests >= needed);
        let novelty = match () {
            () if edge.origin != Origin::User && is_tested(&self.stacks, edge.stack) => Novelty::Shared,
            () if edge.origin == Origin::Runtime => Novelty::Runtime,
            () if is_tested(&self.inner, edge.inner) => Novelty::NewCaller,
            () if self.near.contains(&edge.near) => Novelty::Familiar,
            () => Novelty::New,
        };
        EdgeClass {
            novelty,
            is_own: edge.origin == Origin::User,
            has_changed: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edge_is_shared_after_two_tests_unless_it_is_in_the_users_code() {
        let edge = |stack, origin| EdgeCode {
            stack,
            inner: 7,
            near: 8,
            functions: 0,
            origin,
        };
        let (user, system) = (edge(1, Origin::User), edge(2, Origin::System));
        let mut coverage = Coverage::default();
        coverage.add_test(&[user, user, system]);
        assert_eq!(
            [user, system].map(|e| coverage.classify(&e).novelty),
            [Novelty::Familiar, Novelty::Shared]
        );
        let elsewhere = |near| coverage.classify(&EdgeCode { inner: 9, near, ..user }).novelty;
        assert_eq!([8, 9].map(elsewhere), [Novelty::Familiar, Novelty::New]);
        coverage.add_test(&[user]);
        let others = [edge(1, Origin::Library), user, edge(4, Origin::Runtime)];
        assert_eq!(
            others.map(|e| coverage.classify(&e).novelty),
            [Novelty::Shared, Novelty::NewCaller, Novelty::Runtime]
        );
    }
}
