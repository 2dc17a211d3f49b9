//! What a run did, in counts that are the same on every machine. The [cost](crate::cost) of a run is computed from them.

use serde::{Deserialize, Serialize};

/// The work of one process that its scheduling points and back edges do not show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Work {
    /// Heap allocations.
    pub allocations: u64,
    /// Their sizes together.
    pub allocated_bytes: u64,
    /// Checked accesses that left the inline fast path. Only detection has them.
    pub slow_checks: u64,
    /// Plain accesses of watched statements that entered the runtime.
    pub watched_accesses: u64,
    /// Bytes that range checks covered. Only detection has them.
    pub range_bytes: u64,
    /// Calls that read or write a descriptor.
    pub transfers: u64,
    /// The bytes that those calls read. They stand for the work of uninstrumented code, such as a compression library.
    pub read_bytes: u64,
}

/// Rare events of one process that cost much. They are apart from [`Work`], whose layout is released.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RareWork {
    /// Connections that it has opened over IP, and datagrams that it has addressed.
    pub connections: u64,
    /// The traps of unseen code that it has hit. Each takes a signal, and changes the protection of a whole library twice.
    pub traps: u64,
    /// The hooks of prebuilt libraries that it has passed. They stand for the work of those libraries.
    pub hooks: u64,
    /// The prebuilt libraries that it has loaded. They often prevent a snapshot, so that each run starts them again.
    pub libraries: u64,
    /// Its calls of `dlopen` that have loaded such libraries. Those are rewritten in each run.
    pub opened_libraries: u64,
}
