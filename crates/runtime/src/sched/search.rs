//! The runtime's side of the `search` policy, which finds and reverses edges (pairs of conflicting operations of two threads). Reports
//! operations with their locations (hashes of call stacks), and records the result.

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

/// The number of innermost stack frames that identify an operation's code location. 0 if the run does not look for edges (conflicts between
/// threads).
static FRAMES_PER_LOCATION_HASH: Shared<Cell<usize>> = Shared::cell(0);
/// The hash that identifies a code location, indexed by the number of its interned call stack; 0 until computed.
static LOCATION_HASH_BY_STACK: Held<Vec<u64>> = Held::new(Vec::new());

/// A code location counts as hot for a thread after `HOT_LOCATION_MIN_OPERATIONS` operations there in total, if at least `HOT_LOCATION_MIN_PER_THREAD` were made by that thread.
const HOT_LOCATION_MIN_OPERATIONS: u32 = 1024;
const HOT_LOCATION_MIN_PER_THREAD: u32 = 16;
/// The number of operations that the search has seen at each location, indexed by stack number.
static OPERATION_COUNT_BY_STACK: Held<Vec<u32>> = Held::new(Vec::new());
/// The latest operations at rarely executed code locations, indexed by a hash of their object. Each packs the object, 15 bits of the
/// thread's id, and whether it wrote.
static LAST_COLD_CODE_ACCESS_BY_OBJECT: Shared<[Cell<u64>; 1024]> = Shared([const { Cell::new(0) }; 1024]);

/// The most recently computed location (call stack hash) of an operation.
static LAST_COMPUTED_STACK_HASH: Shared<Cell<Option<u64>>> = Shared::cell(None);

/// The memory ordering of the atomic operation that was reached last.
static LAST_ATOMIC_ORDERING: Shared<Cell<MemoryOrder>> = Shared::cell(MemoryOrder::Relaxed);

/// Notes that the running thread reaches an atomic operation with this ordering, and that the hash of its call stack is not computed yet.
#[inline(always)]
pub fn reaches_atomic(order: MemoryOrder) {
    LAST_COMPUTED_STACK_HASH.set(None);
    LAST_ATOMIC_ORDERING.set(order);
}

/// Whether the next [`Operation::External`] uses state that other threads can change, so that the search may treat it as conflicting with
/// them.
static NEXT_CALL_USES_SHARED_STATE: Shared<Cell<bool>> = Shared::cell(false);

/// Notes that the running thread's next system call uses state that other threads can change, so that the search may reorder it with their
/// operations.
pub fn reaches_shared_state() {
    NEXT_CALL_USES_SHARED_STATE.set(true);
}

/// Tells the search that reorders conflicting operations that the running thread's next system call is a `fork`.
pub fn reaches_fork() {
    if state::scheduler()
        .search()
        .is_some_and(|mut search| search.before_fork())
    {
        reaches_shared_state();
    }
}

/// Whether this run has already reported, with [`Record::TriesLocks`], that the program uses try-locks.
static HAS_REPORTED_TRY_LOCK: Shared<Cell<bool>> = Shared::cell(false);
/// Whether the search may reorder the unlock of a lock that the program builds from atomics with other threads' operations on that lock.
static SEARCH_INCLUDES_ATOMIC_UNLOCKS: Shared<Cell<bool>> = Shared::cell(false);

/// Tells the search that reorders conflicting operations that the running thread's next scheduling point is a try-lock of this lock.
pub fn reaches_try_lock(lock: u64) {
    if let Some(mut search) = state::scheduler().search().filter(|_| table::live() > 1) {
        search.before_try_lock(lock);
        if !HAS_REPORTED_TRY_LOCK.replace(true) {
            report::write(&Record::TriesLocks);
        }
    }
}

/// Takes the location (call stack hash) of an operation that was computed since the last call, if any.
#[inline(always)]
pub fn take_last_location() -> Option<u64> {
    LAST_COMPUTED_STACK_HASH.take()
}

/// Configures the search for edges (conflicting operations of two threads): the number of stack frames that identify a code location, and
/// whether try-locks form edges.
pub fn configure_edge_search(frames: u8, has_try_lock_edges: bool) {
    SEARCH_INCLUDES_ATOMIC_UNLOCKS.set(has_try_lock_edges);
    FRAMES_PER_LOCATION_HASH.set(frames.into());
}

/// The location (call stack hash) of the operation that `t` has reached. `None` if the operation cannot be part of an edge, a pair of
/// conflicting operations that the search may reverse.
#[inline(always)]
pub fn location(t: &Thread, next: &Operation) -> Option<u64> {
    if *next == Operation::External && !NEXT_CALL_USES_SHARED_STATE.take() {
        return None;
    }
    // A thread that may not be preempted cannot be paused, so the edge could never be tested.
    if table::live() == 1 || t.keep.get() > 0 || is_ignored_by_interleaving_search(t, next) {
        return None;
    }
    Some(count_operation_and_hash_stack(t, next))
}

/// Whether an operation of the last live thread conflicts with an earlier one of a thread that has ended, so that the search may reverse
/// the two. After all threads are joined, it could not have come first.
#[inline(always)]
pub fn may_conflict_with_ended_thread(t: &Thread, touch: Touch) -> bool {
    table::all().unjoined.get() > 0 && conflicts_with_last_cold_access(t, touch)
}

/// The object touched by an operation of the last live thread, and the operation's call stack hash, if it may conflict with an earlier
/// operation of a thread that has ended. Call this before [`location`].
#[inline(always)]
pub fn after_ended_thread(t: &Thread, next: &Operation) -> Option<(Touch, u64)> {
    let is_last =
        table::live() == 1 && observes() && (*next != Operation::External || NEXT_CALL_USES_SHARED_STATE.get());
    let touch = Touch::of_operation(next).filter(|touch| is_last && may_conflict_with_ended_thread(t, *touch))?;
    let location = count_operation_and_hash_stack(t, next);
    last_cold_code_access_slot(touch).set(0);
    Some((touch, location))
}

#[inline(always)]
fn count_operation_and_hash_stack(t: &Thread, next: &Operation) -> u64 {
    let exact = matches!(next, Operation::Access(_));
    let (number, uses) = stacks::counted(t, exact, FRAMES_PER_LOCATION_HASH.get());
    let was_hot = is_hot_location((number, uses));
    count_operation_at_stack(number);
    if let Some(touch) = Touch::of_operation(next) {
        let slot = last_cold_code_access_slot(touch);
        if !was_hot && (touch.writes || slot.get() >> 16 != touch.object) {
            slot.set(touch.object << 16 | pack_thread_and_write_flag(t, touch));
        } else if conflicts_with_last_cold_access(t, touch) {
            slot.set(0);
        }
    }
    let known = LOCATION_HASH_BY_STACK.borrow().get(number as usize).copied();
    let location = known
        .filter(|location| *location != 0)
        .unwrap_or_else(|| compute_location_hash(number));
    LAST_COMPUTED_STACK_HASH.set(Some(location));
    location
}

/// Whether this run looks for edges: pairs of conflicting operations of two threads, whose order later runs reverse.
#[inline(always)]
pub fn observes() -> bool {
    FRAMES_PER_LOCATION_HASH.get() > 0
}

/// Whether the search for conflicting operations can skip this operation of `t`: its code location has been seen very often, and it does
/// not follow another thread's conflicting operation at a rare location.
#[inline(always)]
pub fn can_search_skip_operation(t: &Thread, next: &Operation, touch: Touch) -> bool {
    !conflicts_with_last_cold_access(t, touch)
        && is_hot_location(stacks::counted(t, false, FRAMES_PER_LOCATION_HASH.get()))
        || is_ignored_by_interleaving_search(t, next)
}

/// The return addresses that identify the current location of `t`, if that location is hot (seen very often).
pub fn return_addresses_if_hot(t: &Thread) -> Option<stacks::Returns> {
    // Operations that are left out are not counted.
    stacks::returns(t, FRAMES_PER_LOCATION_HASH.get(), |counted| {
        counted.1 >= HOT_LOCATION_MIN_OPERATIONS || is_hot_location(counted)
    })
}

#[inline(always)]
fn is_hot_location((number, uses): (u32, u32)) -> bool {
    uses >= HOT_LOCATION_MIN_PER_THREAD
        && OPERATION_COUNT_BY_STACK
            .borrow()
            .get(number as usize)
            .is_some_and(|seen| *seen >= HOT_LOCATION_MIN_OPERATIONS)
}

#[inline(always)]
fn count_operation_at_stack(number: u32) {
    let seen = &mut *OPERATION_COUNT_BY_STACK.borrow_mut();
    if seen.len() <= number as usize {
        seen.resize(number as usize + 1, 0);
    }
    seen[number as usize] = seen[number as usize].saturating_add(1);
}

/// Whether the search never treats this operation as conflicting with another thread's, whichever threads there are.
#[inline(always)]
fn is_ignored_by_interleaving_search(t: &Thread, next: &Operation) -> bool {
    // The OpenMP library's own locks only put its threads to sleep.
    let is_internal = !matches!(next, Operation::Acquire(ObjectKind::Atomic, _));
    is_unlock_of_atomic_lock(t, next) && !SEARCH_INCLUDES_ATOMIC_UNLOCKS.get()
        || is_internal && crate::base::system_libraries::is_openmp(t.frame.get().pc)
}

#[inline(always)]
fn last_cold_code_access_slot(touch: Touch) -> &'static Cell<u64> {
    &LAST_COLD_CODE_ACCESS_BY_OBJECT[(touch.object.wrapping_mul(0x9e37_79b9_7f4a_7c15)
        >> (64 - LAST_COLD_CODE_ACCESS_BY_OBJECT.len().ilog2())) as usize]
}

#[inline(always)]
fn pack_thread_and_write_flag(t: &Thread, touch: Touch) -> u64 {
    u64::from((t.id.0 << 1) as u16) | u64::from(touch.writes)
}

/// Whether the operation is the first to follow a conflicting operation that another thread made at a rarely seen location.
#[inline(always)]
pub fn conflicts_with_last_cold_access(t: &Thread, touch: Touch) -> bool {
    let (cold, own) = (
        last_cold_code_access_slot(touch).get(),
        pack_thread_and_write_flag(t, touch),
    );
    cold >> 16 == touch.object && (cold ^ own) as u16 > 1 && (cold | own) & 1 == 1
}

#[cold]
fn compute_location_hash(stack: u32) -> u64 {
    let locations = &mut *LOCATION_HASH_BY_STACK.borrow_mut();
    if locations.len() <= stack as usize {
        locations.resize(stack as usize + 1, 0);
    }
    let mix = |hash: u64, pc: &u64| (hash.rotate_left(5) ^ pc).wrapping_mul(0x517c_c1b7_2722_0a95);
    locations[stack as usize] = stacks::get(stack).iter().fold(0, mix) | 1;
    locations[stack as usize]
}

/// Whether the operation unlocks the lock built from atomics that the thread took last. As for a mutex, the search reorders such an unlock
/// only if there are try-locks. Only `release` counts: stronger orderings are the default of many counters, whose first increment looks
/// like a lock.
#[inline(always)]
fn is_unlock_of_atomic_lock(t: &Thread, next: &Operation) -> bool {
    matches!(next, Operation::Atomic(access)
        if LAST_ATOMIC_ORDERING.get() == MemoryOrder::Release && events::innermost_lock_word(t) == Some(access.bytes.start))
}

/// Tells the search for conflicting operations that the running thread has made this many operations in a batch, without reporting their
/// addresses.
#[inline]
pub fn note_skipped_operations(count: u64) {
    let scheduler = state::scheduler();
    let is_alone = table::live() == 1;
    if let Some(mut search) = scheduler.search().filter(|_| !is_alone) {
        search.count_unreported_operations(count);
    }
}

/// Tells the search for conflicting operations that the running thread frees this heap block.
#[inline]
pub fn frees(start: u64, len: u64) {
    let is_joined = |id| table::thread(id).is_none_or(|t| t.pthread.get() == 0 && !t.detached.get());
    if observes()
        && table::all().unjoined.get() > 0
        && let Some(mut search) = state::scheduler().search_policy_without_catching_up()
    {
        search.on_memory_freed(start..start + len, is_joined);
    }
}

/// At the end of the run, records the edges (pairs of conflicting operations of two threads) that the search has found, with their stacks.
pub fn record_search_results() {
    if let Some(observed) = state::scheduler().search().map(|mut search| search.finish_recording()) {
        let is_source = |location| observed.sources.binary_search_by_key(location, |s| s.location).is_ok();
        let locations = LOCATION_HASH_BY_STACK.borrow();
        let sources = (0..).zip(locations.iter()).filter(|(_, location)| is_source(*location));
        let stacks = sources.map(|(number, location)| (*location, stacks::get(number)));
        report::write(&Record::EdgeStacks(stacks.collect()));
        report::write(&Record::Search(observed));
    }
}
