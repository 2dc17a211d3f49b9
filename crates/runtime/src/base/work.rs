//! Counts the costly operations of a run, such as allocations, slow checks and I/O calls ([`Work`]).

use crate::base::held::Shared;
use core::cell::Cell;
use deadheat_model::work::{RareWork, Work};

static WORK_COUNTERS: Shared<Cell<Work>> = Shared::cell(Work {
    allocations: 0,
    allocated_bytes: 0,
    slow_checks: 0,
    watched_accesses: 0,
    range_bytes: 0,
    transfers: 0,
    read_bytes: 0,
});

static RARE_EVENT_COUNTERS: Shared<Cell<RareWork>> = Shared::cell(RareWork {
    connections: 0,
    traps: 0,
    hooks: 0,
    libraries: 0,
    opened_libraries: 0,
});

static BATCHED_SCHEDULING_POINTS: Shared<Cell<u64>> = Shared::cell(0);

static HAS_BOUND_SOCKET: Shared<Cell<bool>> = Shared::cell(false);

static PEAK_ATOMIC_VARIABLE_COUNT: Shared<Cell<u64>> = Shared::cell(0);

/// The peak number of atomic variables with their own detector state, as of the run's last periodic progress record.
pub fn peak_atomic_variable_count() -> u64 {
    PEAK_ATOMIC_VARIABLE_COUNT.get()
}

/// Stores the detector's current count of atomic variables.
pub fn set_atomic_variable_count(count: u64) {
    PEAK_ATOMIC_VARIABLE_COUNT.set(count);
}

/// The number of scheduling points so far that were accounted for in batches instead of one by one.
pub fn batched_scheduling_points() -> u64 {
    BATCHED_SCHEDULING_POINTS.get()
}

/// Counts a batch of this many scheduling points.
#[inline(always)]
pub fn count_batched_points(steps: u32) {
    BATCHED_SCHEDULING_POINTS.update(|count| count + u64::from(steps));
}

/// Notes that the program binds a socket to an address.
pub fn bind_socket() {
    HAS_BOUND_SOCKET.set(true);
}

/// Whether the program has bound a socket to an address.
pub fn has_bound_socket() -> bool {
    HAS_BOUND_SOCKET.get()
}

/// The work counters of this run so far.
pub fn work_counters() -> Work {
    WORK_COUNTERS.get()
}

/// The counters of rare events, such as connections and traps. `None` if all are zero.
pub fn rare_event_counters() -> Option<RareWork> {
    Some(RARE_EVENT_COUNTERS.get()).filter(|rare| *rare != RareWork::default())
}

/// Resets the work counters, so that a child process starts from zero.
pub fn reset() {
    WORK_COUNTERS.take();
    RARE_EVENT_COUNTERS.take();
    BATCHED_SCHEDULING_POINTS.take();
}

/// Counts the allocation of a block of this size.
#[inline(always)]
pub fn allocation(size: u64) {
    update_work_counters(|work| {
        work.allocations += 1;
        work.allocated_bytes = work.allocated_bytes.saturating_add(size);
    });
}

/// Counts an access whose inline race check missed and took the slow path.
#[inline(always)]
pub fn slow_check() {
    update_work_counters(|work| work.slow_checks += 1);
}

/// Counts a non-atomic access that entered the runtime because its statement is watched.
#[inline(always)]
pub fn watched_access() {
    update_work_counters(|work| work.watched_accesses += 1);
}

/// Counts the race check of a byte range as a slow check. Ranges have no inline check, and unoptimised code copies most values as ranges.
#[inline(always)]
pub fn range(bytes: u64) {
    update_work_counters(|work| {
        work.slow_checks += 1;
        work.range_bytes = work.range_bytes.saturating_add(bytes);
    });
}

/// Counts a read or write of a file descriptor. `read` is the result of a call that reads, and 0 for one that writes.
pub fn transfer(read: isize) {
    update_work_counters(|work| {
        work.transfers += 1;
        work.read_bytes += read.max(0) as u64;
    });
}

/// Counts a scan of all file descriptors by the runtime, which costs about as much as 15 reads or writes.
pub fn scan_of_descriptors() {
    update_work_counters(|work| work.transfers += 15);
}

/// Counts a rare event.
#[inline(always)]
pub fn count_rare(counter: impl FnOnce(&mut RareWork) -> &mut u64) {
    let mut rare = RARE_EVENT_COUNTERS.get();
    *counter(&mut rare) += 1;
    RARE_EVENT_COUNTERS.set(rare);
}

/// Counts bytes read from a stdio stream. Most such reads are served from its buffer, so they do not count as descriptor reads.
pub fn stream_read(bytes: usize) {
    update_work_counters(|work| work.read_bytes += bytes as u64);
}

#[inline(always)]
fn update_work_counters(add: impl FnOnce(&mut Work)) {
    let mut work = WORK_COUNTERS.get();
    add(&mut work);
    WORK_COUNTERS.set(work);
}
