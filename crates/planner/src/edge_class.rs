//! What the search knows about the code of an edge.

use serde::{Deserialize, Serialize};

/// Whose code an edge's stack is in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    /// The edge is in the user's code, a dependency, the standard library or a test framework, or its code is unknown.
    #[default]
    Program,
    /// It is inside the scheduler of an async runtime, or only starts or ends a runtime, a thread or a test.
    Runtime,
    /// It is a step of a reference count that decides nothing. A pause before the thread's next operation does the same, so it is no edge.
    Neutral,
}

/// The code of an edge's source, in terms that do not depend on addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EdgeCode {
    /// A hash of the compiled code of the functions on the stack. Line numbers do not enter it.
    pub functions: u64,
    /// Whose code it is.
    pub origin: Origin,
    /// It gives up a reference.
    pub is_release: bool,
    /// It is part of a try-lock that is made of atomic operations.
    pub is_try_lock: bool,
}

/// What decides when an edge is tested.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EdgeClass {
    /// Whose code it is.
    pub origin: Origin,
    /// It gives up a reference. Only whether that is the last one matters, and not which operations of other threads come directly before.
    pub is_release: bool,
    /// Whether a function on its stack has changed since the test's last search.
    pub has_changed: bool,
}
