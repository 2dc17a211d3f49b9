//! The runtime's side of the `search` policy: reports operations with their locations (hashes of call stacks), and records the result.

use crate::base::held::{Held, Shared};
use crate::base::report;
use crate::events;
use crate::memory::stacks;
use crate::sched::state;
use crate::thread::{Thread, table};
use alloc::vec::Vec;
use core::cell::Cell;
use deadheat_model::{MemoryOrder, ObjectKind, Operation};
use deadheat_schedule::Touch;
use deadheat_wire::record::Record;

/// The number of innermost stack frames that identify an operation's location. 0 if the run observes no edges.
static FRAMES: Shared<Cell<usize>> = Shared::cell(0);
/// The location (a hash of the stack) for each stack number; 0 until computed.
static LOCATIONS: Held<Vec<u64>> = Held::new(Vec::new());

/// A location is hot for a thread after `HOT` operations there in total, if at least `OWN` were made by that thread.
const HOT: u32 = 1024;
const OWN: u32 = 16;
/// The number of operations that the search has seen at each location, indexed by stack number.
static SEEN: Held<Vec<u32>> = Held::new(Vec::new());
/// The latest operations at locations that are not hot, indexed by a hash of their object. Each packs the object, 15 bits of the thread's
/// id, and whether it wrote.
static COLD: Shared<[Cell<u64>; 1024]> = Shared([const { Cell::new(0) }; 1024]);

/// The location (stack hash) of the operation for which one was computed last.
static LAST: Shared<Cell<Option<u64>>> = Shared::cell(None);

/// The memory ordering of the atomic operation that was reached last.
static ORDER: Shared<Cell<MemoryOrder>> = Shared::cell(MemoryOrder::Relaxed);

/// Notes that the running thread reaches an atomic operation with this ordering, whose location is not computed yet.
#[inline(always)]
pub fn reaches_atomic(order: MemoryOrder) {
    LAST.set(None);
    ORDER.set(order);
}

/// Whether the next [`Operation::External`] can be part of an edge.
static IS_SHARED_STATE: Shared<Cell<bool>> = Shared::cell(false);

/// Notes that the running thread's next system call uses state that other threads can change, so that it can be part of an edge.
pub fn reaches_shared_state() {
    IS_SHARED_STATE.set(true);
}

/// Tells the edge search that the running thread's next system call is a `fork`.
pub fn reaches_fork() {
    if state::scheduler()
        .search()
        .is_some_and(|mut search| search.reaches_fork())
    {
        reaches_shared_state();
    }
}

/// Whether [`Record::TriesLocks`] has already been written.
static HAS_TRIED_LOCK: Shared<Cell<bool>> = Shared::cell(false);
/// Whether the unlock of a lock that the program builds from atomics can be part of an edge.
static HAS_TRY_LOCK_EDGES: Shared<Cell<bool>> = Shared::cell(false);

/// Tells the edge search that the running thread's next scheduling point is a try-lock of this lock.
pub fn reaches_try_lock(lock: u64) {
    if let Some(mut search) = state::scheduler().search().filter(|_| table::live() > 1) {
        search.reaches_try_lock(lock);
        if !HAS_TRIED_LOCK.replace(true) {
            report::write(&Record::TriesLocks);
        }
    }
}

/// The location that was computed since the last call, if any.
#[inline(always)]
pub fn take_last_location() -> Option<u64> {
    LAST.take()
}

/// Configures the edge search: the number of stack frames that identify a location, and whether try-locks have edges.
pub fn start(frames: u8, has_try_lock_edges: bool) {
    HAS_TRY_LOCK_EDGES.set(has_try_lock_edges);
    FRAMES.set(frames.into());
}

/// The location of the operation that `t` has reached; none if it is no part of an edge.
#[inline(always)]
pub fn location(t: &Thread, next: &Operation) -> Option<u64> {
    if *next == Operation::External && !IS_SHARED_STATE.take() {
        return None;
    }
    // A thread that may not be preempted cannot be paused, so the edge could never be tested.
    if table::live() == 1 || t.keep.get() > 0 || is_left_out(t, next) {
        return None;
    }
    Some(observed_location(t, next))
}

/// Whether an operation of the last live thread can end an edge. After all joins it could not have come first.
#[inline(always)]
pub fn may_follow_ended_thread(t: &Thread, touch: Touch) -> bool {
    table::all().unjoined.get() > 0 && follows_cold(t, touch)
}

/// The object touched by an operation of the last live thread, and its location, if it can end an edge from a thread that has ended. Call
/// this before [`location`].
#[inline(always)]
pub fn after_ended_thread(t: &Thread, next: &Operation) -> Option<(Touch, u64)> {
    let is_last = table::live() == 1 && observes() && (*next != Operation::External || IS_SHARED_STATE.get());
    let touch = Touch::of(next).filter(|touch| is_last && may_follow_ended_thread(t, *touch))?;
    let location = observed_location(t, next);
    cold_slot(touch).set(0);
    Some((touch, location))
}

#[inline(always)]
fn observed_location(t: &Thread, next: &Operation) -> u64 {
    let exact = matches!(next, Operation::Access(_));
    let (number, uses) = stacks::counted(t, exact, FRAMES.get());
    let was_hot = is_hot_location((number, uses));
    count(number);
    if let Some(touch) = Touch::of(next) {
        let slot = cold_slot(touch);
        if !was_hot && (touch.writes || slot.get() >> 16 != touch.object) {
            slot.set(touch.object << 16 | cold_key(t, touch));
        } else if follows_cold(t, touch) {
            slot.set(0);
        }
    }
    let known = LOCATIONS.borrow().get(number as usize).copied();
    let location = known
        .filter(|location| *location != 0)
        .unwrap_or_else(|| new_location(number));
    LAST.set(Some(location));
    location
}

/// Whether the run observes edges.
#[inline(always)]
pub fn observes() -> bool {
    FRAMES.get() > 0
}

/// Whether the edge search can skip this operation of `t`: its location has been seen very often, and it does not follow another thread's
/// conflicting operation at a rare location.
#[inline(always)]
pub fn is_hot(t: &Thread, next: &Operation, touch: Touch) -> bool {
    !follows_cold(t, touch) && is_hot_location(stacks::counted(t, false, FRAMES.get())) || is_left_out(t, next)
}

/// The return addresses that identify the current location of `t`, if that location is hot (seen very often).
pub fn hot_returns(t: &Thread) -> Option<stacks::Returns> {
    // Operations that are left out are not counted.
    stacks::returns(t, FRAMES.get(), |counted| counted.1 >= HOT || is_hot_location(counted))
}

#[inline(always)]
fn is_hot_location((number, uses): (u32, u32)) -> bool {
    uses >= OWN && SEEN.borrow().get(number as usize).is_some_and(|seen| *seen >= HOT)
}

#[inline(always)]
fn count(number: u32) {
    let seen = &mut *SEEN.borrow_mut();
    if seen.len() <= number as usize {
        seen.resize(number as usize + 1, 0);
    }
    seen[number as usize] = seen[number as usize].saturating_add(1);
}

/// Whether the operation is no part of an edge, whichever threads there are.
#[inline(always)]
fn is_left_out(t: &Thread, next: &Operation) -> bool {
    // The OpenMP library's own locks only put its threads to sleep.
    let is_internal = !matches!(next, Operation::Acquire(ObjectKind::Atomic, _));
    unlocks_word(t, next) && !HAS_TRY_LOCK_EDGES.get()
        || is_internal && crate::base::system_libraries::is_openmp(t.frame.get().pc)
}

#[inline(always)]
fn cold_slot(touch: Touch) -> &'static Cell<u64> {
    &COLD[(touch.object.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - COLD.len().ilog2())) as usize]
}

#[inline(always)]
fn cold_key(t: &Thread, touch: Touch) -> u64 {
    u64::from((t.id.0 << 1) as u16) | u64::from(touch.writes)
}

/// Whether the operation is the first to follow a conflicting operation that another thread made at a rarely seen location.
#[inline(always)]
pub fn follows_cold(t: &Thread, touch: Touch) -> bool {
    let (cold, own) = (cold_slot(touch).get(), cold_key(t, touch));
    cold >> 16 == touch.object && (cold ^ own) as u16 > 1 && (cold | own) & 1 == 1
}

#[cold]
fn new_location(stack: u32) -> u64 {
    let locations = &mut *LOCATIONS.borrow_mut();
    if locations.len() <= stack as usize {
        locations.resize(stack as usize + 1, 0);
    }
    let mix = |hash: u64, pc: &u64| (hash.rotate_left(5) ^ pc).wrapping_mul(0x517c_c1b7_2722_0a95);
    locations[stack as usize] = stacks::get(stack).iter().fold(0, mix) | 1;
    locations[stack as usize]
}

/// Whether the operation unlocks the lock built from atomics that the thread took last. Like a mutex's unlock, that is an edge only beside
/// try-locks. Only `release` counts: stronger orderings are the default of many counters, whose first increment looks like a lock.
#[inline(always)]
fn unlocks_word(t: &Thread, next: &Operation) -> bool {
    matches!(next, Operation::Atomic(access)
        if ORDER.get() == MemoryOrder::Release && events::innermost_lock_word(t) == Some(access.bytes.start))
}

/// Tells the edge search that the running thread has made this many operations in a batch, without reporting their addresses.
#[inline]
pub fn skipped(count: u64) {
    let scheduler = state::scheduler();
    let is_alone = table::live() == 1;
    if let Some(mut search) = scheduler.search().filter(|_| !is_alone) {
        search.skipped(count);
    }
}

/// Tells the edge search that the running thread frees this heap block.
#[inline]
pub fn frees(start: u64, len: u64) {
    let is_joined = |id| table::thread(id).is_none_or(|t| t.pthread.get() == 0 && !t.detached.get());
    if observes()
        && table::all().unjoined.get() > 0
        && let Some(mut search) = state::scheduler().unsettled_search()
    {
        search.frees(start..start + len, is_joined);
    }
}

/// Records the results of the edge search, with the stacks of its edges, at the end of the run.
pub fn finish() {
    if let Some(observed) = state::scheduler().search().map(|mut search| search.finish()) {
        let is_source = |location| observed.sources.binary_search_by_key(location, |s| s.location).is_ok();
        let locations = LOCATIONS.borrow();
        let sources = (0..).zip(locations.iter()).filter(|(_, location)| is_source(*location));
        let stacks = sources.map(|(number, location)| (*location, stacks::get(number)));
        report::write(&Record::EdgeStacks(stacks.collect()));
        report::write(&Record::Search(observed));
    }
}
