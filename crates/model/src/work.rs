//! What a run did, in counts that are the same on every machine. The [cost](crate::cost) of a run is computed from them.

use serde::{Deserialize, Serialize};

/// Counts of the work that one process has done besides scheduling points and loop iterations, such as allocations, access checks and I/O.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Work {
    /// The number of heap allocations.
    pub allocations: u64,
    /// The total size of all heap allocations.
    pub allocated_bytes: u64,
    /// The number of checked accesses that left the inline fast path. Only runs with race detection have any.
    pub slow_checks: u64,
    /// The number of non-atomic accesses at instrumented statements that entered the runtime.
    pub watched_accesses: u64,
    /// The number of bytes that checks of address ranges covered. Only runs with race detection have any.
    pub range_bytes: u64,
    /// The number of calls that read or write a file descriptor.
    pub transfers: u64,
    /// The number of bytes read from file descriptors. It approximates the work of uninstrumented code, such as a compression library.
    pub read_bytes: u64,
}

/// The counts of rare, expensive events in one process. They are separate from [`Work`], whose layout is fixed by earlier releases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RareWork {
    /// The number of IP connections that the process opened, plus the datagrams that it addressed.
    pub connections: u64,
    /// The number of breakpoint traps that were hit in uninstrumented code. Each costs a signal, and changes the memory protection of a
    /// whole library twice.
    pub traps: u64,
    /// The number of times that the process executed a hook that deadheat has patched into a prebuilt library. It approximates the work of
    /// those libraries.
    pub hooks: u64,
    /// The number of prebuilt libraries that the process loaded. They often prevent a snapshot, so that each run starts them again.
    pub libraries: u64,
    /// The number of `dlopen` calls that loaded prebuilt libraries. Those libraries are rewritten in each run.
    pub opened_libraries: u64,
}
