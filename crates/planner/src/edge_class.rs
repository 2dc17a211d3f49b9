//! What the search knows about the code of an edge: a pair of conflicting operations of different threads on one object.

use serde::{Deserialize, Serialize};

/// The kind of code in which an edge (a pair of conflicting operations of two threads) begins, judged by its call stack.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum EdgeCodeKind {
    /// The edge is in the user's code, a dependency, the standard library or a test framework, or its code is unknown.
    #[default]
    Program,
    /// The edge is inside the scheduler of an async runtime, or only starts or ends a runtime, a thread or a test.
    Runtime,
    /// A reference count change that decides nothing. It needs no test, since a pause before the thread's next operation does the same.
    Neutral,
}

/// The code of the earlier operation of an edge (two conflicting operations), in terms that do not depend on addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EdgeStartCodeInfo {
    /// A hash of the compiled code of the functions on the stack. Line numbers do not enter it.
    pub functions: u64,
    /// The kind of code that the operation is in.
    pub origin: EdgeCodeKind,
    /// The operation releases a reference to a reference-counted object.
    pub is_release: bool,
    /// The operation is part of a try-lock that is made of atomic operations.
    pub is_try_lock: bool,
}

/// The properties of an edge (a pair of conflicting operations of two threads) that decide when it is tested.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EdgePriorityTraits {
    /// The kind of code that the edge's earlier operation is in.
    pub origin: EdgeCodeKind,
    /// The operation releases a reference. What matters is only whether it is the last one, not which operations directly precede it.
    pub is_release: bool,
    /// Whether a function on the operation's call stack has changed since the test's last search.
    pub has_changed: bool,
}
