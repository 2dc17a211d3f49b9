//! Counts the work of a run ([`Work`]).

use crate::base::held::Held;
use deadheat_model::work::Work;

static WORK: Held<Work> = Held::new(Work {
    allocations: 0,
    allocated_bytes: 0,
    slow_checks: 0,
    watched_accesses: 0,
    range_bytes: 0,
    transfers: 0,
    read_bytes: 0,
});

/// The counts so far.
pub fn total() -> Work {
    *WORK.get()
}

/// A child process begins with no work of its own.
pub fn reset() {
    *WORK.get() = Work::default();
}

/// A block of this size was allocated.
#[inline(always)]
pub fn allocation(size: u64) {
    let work = WORK.get();
    work.allocations += 1;
    work.allocated_bytes = work.allocated_bytes.saturating_add(size);
}

/// An inline check missed.
#[inline(always)]
pub fn slow_check() {
    WORK.get().slow_checks += 1;
}

/// A plain access of a watched statement entered the runtime.
#[inline(always)]
pub fn watched_access() {
    WORK.get().watched_accesses += 1;
}

/// A range of this length was checked.
#[inline(always)]
pub fn range(bytes: u64) {
    let work = WORK.get();
    work.range_bytes = work.range_bytes.saturating_add(bytes);
}

/// A descriptor was read or written. `read` is the result of a call that reads, and 0 for one that writes.
pub fn transfer(read: isize) {
    let work = WORK.get();
    work.transfers += 1;
    work.read_bytes += read.max(0) as u64;
}

/// A stream gave this many bytes. Most such calls are served from its buffer, so they count as no transfer.
pub fn stream_read(bytes: usize) {
    WORK.get().read_bytes += bytes as u64;
}
