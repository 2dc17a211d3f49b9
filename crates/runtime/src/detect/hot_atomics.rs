//! A fast path for frequent atomic operations that need no scheduling decision and that the search for edges between threads can ignore.
//!
//! This is the [quiet path](crate::sched::token) with all that depends only on the statement and its stack worked out beforehand.
//! The detector sees every operation, and the schedule is the same with and without it.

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

/// The table of cached operations grows by one pair of entries for this many misses, up to `MAX_PAIRS`, since a run pays for its pages.
/// Operations with the same statement and stack pointer, but different callers, share a pair.
const MISSES_PER_PAIR: usize = 32;
const MIN_PAIRS: usize = 128;
const MAX_PAIRS: usize = 4096;

#[derive(Clone, Copy)]
struct Entry {
    /// The statement's descriptor (plus one if the thread was alone), the stack pointer, and the thread.
    key: (u64, u64, ThreadId),
    site: Site,
    /// The operation's contribution to the schedule's hash.
    detail: u64,
    /// The return addresses that identify the callers. Empty if the edge search does not observe the operation, so that they do not matter.
    returns: Returns,
}

static TABLE: Held<Vec<[Entry; 2]>> = Held::new(Vec::new());
static MISSES: Shared<Cell<usize>> = Shared::cell(0);
/// A pending compare-exchange: the site in its table entry, its address, and the value in memory before it.
type Exchange = (*const Site, u64, u64);
/// The compare-exchange that took the fast path and whose result is reported next.
static EXCHANGE: Shared<Cell<Option<Exchange>>> = Shared::cell(None);

#[inline(always)]
fn key(t: &Thread, desc: u64, stack: u64) -> (u64, u64, ThreadId) {
    (desc + u64::from(scheduler().is_quiet_alone()), stack, t.id)
}

#[inline(always)]
fn pair(desc: u64, stack: u64, pairs: usize) -> usize {
    ((desc ^ stack << 17).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - MAX_PAIRS.ilog2())) as usize
        & pairs.wrapping_sub(1)
}

/// Tries the fast path for the atomic operation that the running thread is about to make. Returns true if it is fully handled.
#[inline(always)]
pub fn passes(t: &Thread, address: u64, desc: u64, frame: Frame) -> bool {
    let (s, table) = (scheduler(), TABLE.borrow());
    let Some(entries) = table
        .get(pair(desc, frame.stack, table.len()))
        .filter(|_| s.has_quiet_point(t))
    else {
        return false;
    };
    let key = key(t, desc, frame.stack);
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
    let is_observed = search::observes() && !s.is_quiet_alone();
    if repeated_loads::may_repeat(kind) || weak::is_on() || is_observed && search::follows_cold(t, touch) {
        return false;
    }
    let (found, mut state) = (value(address, len), thread_states::state(t.id));
    if state.spin.may_spin() {
        return false;
    }
    state.spin.operation(kind, address, found);
    t.has_advanced.update(|old| old | state.spin.advanced);
    state.last = address;
    if updates(kind) {
        state.updated(address);
    }
    drop(state);
    t.frame.set(frame);
    s.pass_quiet_point(t, Some(entry.detail), is_observed.then_some(address));
    if kind == SiteKind::AtomicCompareExchange {
        EXCHANGE.set(Some((&raw const entry.site, address, found)));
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
    let Some((site, address, before)) = EXCHANGE.take() else {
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

/// Counts an atomic operation that missed the fast path, and sometimes caches it for next time. The thread's frame must be that of the
/// site.
#[inline(always)]
pub fn consider(t: &Thread, site: &Site, desc: u64) {
    // A compare-exchange that has faulted has no result.
    EXCHANGE.set(None);
    if scheduler().has_quiet_point(t) && !repeated_loads::may_repeat(site.kind) {
        MISSES.update(|misses| misses + 1);
        if MISSES.get() >= MIN_PAIRS * MISSES_PER_PAIR && is_sampled(MISSES.get()) {
            add(t, site, desc);
        }
    }
}

/// Whether this miss is among the one in eight that try to add an entry. The choice is aperiodic, so every operation of a loop gets picked.
#[inline(always)]
fn is_sampled(miss: usize) -> bool {
    (miss as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 61 == 0
}

#[inline(never)]
fn add(t: &Thread, site: &Site, desc: u64) {
    let returns = match search::observes() && table::live() > 1 {
        true => search::hot_returns(t),
        false => Some(Returns::default()),
    };
    let (Some(returns), stack, table) = (returns, t.frame.get().stack, &mut *TABLE.borrow_mut()) else {
        return;
    };
    let entry = Entry {
        key: key(t, desc, stack),
        site: *site,
        detail: Trail::detail(&Operation::Atomic(site.access(t.id, 0, site.size.into()))),
        returns,
    };
    let pairs = MAX_PAIRS.min(1 << (MISSES.get() / MISSES_PER_PAIR).ilog2());
    table.resize(pairs, [entry; 2]);
    let entries = &mut table[pair(desc, stack, pairs)];
    if !entries
        .iter()
        .any(|known| known.key == entry.key && known.returns == returns)
    {
        *entries = [entry, entries[0]];
    }
}
