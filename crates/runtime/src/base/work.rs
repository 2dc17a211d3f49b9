//! Counts the work of a run ([`Work`]).

use crate::base::held::Shared;
use core::cell::Cell;
use deadheat_model::work::{RareWork, Work};

static WORK: Shared<Cell<Work>> = Shared::cell(Work {
    allocations: 0,
    allocated_bytes: 0,
    slow_checks: 0,
    watched_accesses: 0,
    range_bytes: 0,
    transfers: 0,
    read_bytes: 0,
});

static RARE: Shared<Cell<RareWork>> = Shared::cell(RareWork {
    connections: 0,
    traps: 0,
    hooks: 0,
    libraries: 0,
    opened_libraries: 0,
});

static REPEATED_STEPS: Shared<Cell<u64>> = Shared::cell(0);

static HAS_BOUND_SOCKET: Shared<Cell<bool>> = Shared::cell(false);

static ATOMIC_VARIABLES: Shared<Cell<u64>> = Shared::cell(0);

/// The most atomic variables that had a state of their own at once, as of the last heartbeat.
pub fn atomic_variables() -> u64 {
    ATOMIC_VARIABLES.get()
}

/// The detector has this many now.
pub fn set_atomic_variables(count: u64) {
    ATOMIC_VARIABLES.set(count);
}

/// The scheduling points so far that were passed in batches.
pub fn repeated_steps() -> u64 {
    REPEATED_STEPS.get()
}

/// A batch of this many was passed.
#[inline(always)]
pub fn batch(steps: u32) {
    REPEATED_STEPS.update(|count| count + u64::from(steps));
}

/// The program gives a socket an address.
pub fn bind_socket() {
    HAS_BOUND_SOCKET.set(true);
}

/// Whether the program has given a socket an address.
pub fn has_bound_socket() -> bool {
    HAS_BOUND_SOCKET.get()
}

/// The counts so far.
pub fn total() -> Work {
    WORK.get()
}

/// The rare events so far, if there were any.
pub fn rare() -> Option<RareWork> {
    Some(RARE.get()).filter(|rare| *rare != RareWork::default())
}

/// A child process begins with no work of its own.
pub fn reset() {
    WORK.take();
    RARE.take();
    REPEATED_STEPS.take();
}

/// A block of this size was allocated.
#[inline(always)]
pub fn allocation(size: u64) {
    count(|work| {
        work.allocations += 1;
        work.allocated_bytes = work.allocated_bytes.saturating_add(size);
    });
}

/// An inline check missed.
#[inline(always)]
pub fn slow_check() {
    count(|work| work.slow_checks += 1);
}

/// A plain access of a watched statement entered the runtime.
#[inline(always)]
pub fn watched_access() {
    count(|work| work.watched_accesses += 1);
}

/// A range of this length was checked. It has no inline check, and unoptimised code copies most of its values as short ranges.
#[inline(always)]
pub fn range(bytes: u64) {
    count(|work| {
        work.slow_checks += 1;
        work.range_bytes = work.range_bytes.saturating_add(bytes);
    });
}

/// A descriptor was read or written. `read` is the result of a call that reads, and 0 for one that writes.
pub fn transfer(read: isize) {
    count(|work| {
        work.transfers += 1;
        work.read_bytes += read.max(0) as u64;
    });
}

/// The runtime has examined all descriptors, which costs about as much as this many transfers.
pub fn scan_of_descriptors() {
    count(|work| work.transfers += 15);
}

/// Counts a rare event.
#[inline(always)]
pub fn count_rare(counter: impl FnOnce(&mut RareWork) -> &mut u64) {
    let mut rare = RARE.get();
    *counter(&mut rare) += 1;
    RARE.set(rare);
}

/// A stream gave this many bytes. Most such calls are served from its buffer, so they count as no transfer.
pub fn stream_read(bytes: usize) {
    count(|work| work.read_bytes += bytes as u64);
}

#[inline(always)]
fn count(add: impl FnOnce(&mut Work)) {
    let mut work = WORK.get();
    add(&mut work);
    WORK.set(work);
}
