//! A fast path for frequent atomic operations that need no scheduling decision, and that the search for reversible orderings between
//! threads can ignore.
//!
//! This is the scheduler's [path without a decision](crate::sched::token), with everything that depends only on the statement and its stack
//! computed in advance. The detector sees every operation, and the schedule is the same with and without this fast path.

use crate::base::frames::Frame;
use crate::base::held::{Held, Shared};
use crate::detect::{atomics, repeated_loads, weak};
use crate::direct::thread_states::{self, updates, value};
use crate::memory::stacks::Returns;
use crate::sched::search;
use crate::sched::state::{progress, scheduler};
use crate::sched::trail::Trail;
use crate::site::Site;
use crate::thread::{Thread, table};
use alloc::vec::Vec;
use core::cell::Cell;
use deadheat_model::{Operation, SiteKind, ThreadId};
use deadheat_schedule::Touch;

/// The cache of atomic operations grows by one bucket of two entries for this many misses, up to `MAX_CACHE_BUCKETS`, since each page it touches
/// slows the run. Operations with the same statement and stack pointer, but different callers, share a bucket.
const MISSES_PER_CACHE_BUCKET: usize = 32;
const MIN_CACHE_BUCKETS: usize = 128;
const MAX_CACHE_BUCKETS: usize = 4096;

#[derive(Clone, Copy)]
struct CachedAtomicOperation {
    /// The statement's descriptor (plus one if the thread was alone), the stack pointer, and the thread.
    key: (u64, u64, ThreadId),
    site: Site,
    /// The operation's contribution to the schedule's hash.
    schedule_hash_input: u64,
    /// The return addresses that identify the callers. Empty if the search for reversible orderings does not observe the operation, so that
    /// they do not matter.
    returns: Returns,
}

static ATOMIC_OPERATION_CACHE: Held<Vec<[CachedAtomicOperation; 2]>> = Held::new(Vec::new());
static CACHE_MISS_COUNT: Shared<Cell<usize>> = Shared::cell(0);
/// A pending compare-exchange: the description of its statement in the cache, its address, and the value in memory before it.
type PendingCompareExchange = (*const Site, u64, u64);
/// The compare-exchange that took the fast path and whose result is reported next.
static PENDING_COMPARE_EXCHANGE: Shared<Cell<Option<PendingCompareExchange>>> = Shared::cell(None);

#[inline(always)]
fn cache_key(t: &Thread, desc: u64, stack: u64) -> (u64, u64, ThreadId) {
    (
        desc + u64::from(scheduler().was_alone_when_skipping_began()),
        stack,
        t.id,
    )
}

#[inline(always)]
fn cache_bucket_index(desc: u64, stack: u64, pairs: usize) -> usize {
    ((desc ^ stack << 17).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - MAX_CACHE_BUCKETS.ilog2())) as usize
        & pairs.wrapping_sub(1)
}

/// Tries the fast path for the atomic operation that the running thread is about to make. Returns true if it is fully handled.
#[inline(always)]
pub fn passes(t: &Thread, address: u64, desc: u64, frame: Frame) -> bool {
    let (s, table) = (scheduler(), ATOMIC_OPERATION_CACHE.borrow());
    let Some(entries) = table
        .get(cache_bucket_index(desc, frame.stack, table.len()))
        .filter(|_| s.can_skip_next_decision(t))
    else {
        return false;
    };
    let key = cache_key(t, desc, frame.stack);
    // SAFETY: the thread's stack had these words when it last had this stack pointer.
    let Some(entry) = entries
        .iter()
        .find(|entry| entry.key == key && unsafe { entry.returns.are_at(frame.stack) })
    else {
        return false;
    };
    let (kind, len) = (entry.site.kind, u64::from(entry.site.size));
    let touch = Touch {
        object: address,
        writes: kind != SiteKind::AtomicLoad,
    };
    let is_observed = search::observes() && !s.was_alone_when_skipping_began();
    if repeated_loads::may_be_batched(kind)
        || weak::is_on()
        || is_observed && search::conflicts_with_last_cold_access(t, touch)
    {
        return false;
    }
    let (found, mut state) = (value(address, len), thread_states::state(t.id));
    if state.spin.is_near_spin_threshold() {
        return false;
    }
    state.spin.on_atomic_operation(kind, address, found);
    t.has_advanced.update(|old| old | state.spin.made_progress);
    state.last = address;
    if updates(kind) {
        state.updated(address);
    }
    drop(state);
    t.frame.set(frame);
    s.pass_point_without_decision(t, Some(entry.schedule_hash_input), is_observed.then_some(address));
    if kind == SiteKind::AtomicCompareExchange {
        PENDING_COMPARE_EXCHANGE.set(Some((&raw const entry.site, address, found)));
        return true;
    }
    if kind == SiteKind::AtomicStore {
        progress();
    }
    atomics::atomic(t.id, &entry.site, address, len, found, false);
    repeated_loads::resume(t, repeated_loads::end(), None);
    true
}

/// Handles the result of a compare-exchange that took the fast path. Returns false if it took the ordinary path instead.
#[inline(always)]
pub fn exchanged(t: &Thread, success: bool) -> bool {
    let Some((site, address, before)) = PENDING_COMPARE_EXCHANGE.take() else {
        return false;
    };
    // SAFETY: the table has not changed since, because only the program's own instruction has run.
    let site = unsafe { &*site };
    atomics::atomic(t.id, site, address, site.size.into(), before, success);
    if success {
        thread_states::state(t.id).spin.progress();
    }
    repeated_loads::resume(t, repeated_loads::end(), None);
    true
}

/// Counts an atomic operation that missed the fast path, and sometimes caches it for next time. The thread's saved frame must be that of
/// the operation's statement.
#[inline(always)]
pub fn consider(t: &Thread, site: &Site, desc: u64) {
    // A compare-exchange that has faulted has no result.
    PENDING_COMPARE_EXCHANGE.set(None);
    if scheduler().can_skip_next_decision(t) && !repeated_loads::may_be_batched(site.kind) {
        CACHE_MISS_COUNT.update(|misses| misses + 1);
        if CACHE_MISS_COUNT.get() >= MIN_CACHE_BUCKETS * MISSES_PER_CACHE_BUCKET
            && is_miss_sampled_for_caching(CACHE_MISS_COUNT.get())
        {
            cache_atomic_operation(t, site, desc);
        }
    }
}

/// Whether this miss is among the one in eight that try to add an entry. The choice is aperiodic, so every operation of a loop gets picked.
#[inline(always)]
fn is_miss_sampled_for_caching(miss: usize) -> bool {
    (miss as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 61 == 0
}

#[inline(never)]
fn cache_atomic_operation(t: &Thread, site: &Site, desc: u64) {
    let returns = match search::observes() && table::live() > 1 {
        true => search::return_addresses_if_hot(t),
        false => Some(Returns::default()),
    };
    let (Some(returns), stack, table) = (returns, t.frame.get().stack, &mut *ATOMIC_OPERATION_CACHE.borrow_mut())
    else {
        return;
    };
    let entry = CachedAtomicOperation {
        key: cache_key(t, desc, stack),
        site: *site,
        schedule_hash_input: Trail::detail(&Operation::Atomic(site.access(t.id, 0, site.size.into()))),
        returns,
    };
    let pairs = MAX_CACHE_BUCKETS.min(1 << (CACHE_MISS_COUNT.get() / MISSES_PER_CACHE_BUCKET).ilog2());
    table.resize(pairs, [entry; 2]);
    let entries = &mut table[cache_bucket_index(desc, stack, pairs)];
    if !entries
        .iter()
        .any(|known| known.key == entry.key && known.returns == returns)
    {
        *entries = [entry, entries[0]];
    }
}
