//! A fast path for atomic loads that a thread repeats while nothing changes. They are logged in a batch and accounted for later.
//!
//! A *period* is a stretch in which one thread enters the runtime only for atomic operations, and these change no clock,
//! lockset or lock word ([`deadheat_detect::HappensBefore::changes`]). A load that was made before in the period, by
//! the same statement at the same address, and finds the same value, tells the detector nothing. It is only appended to a
//! batch, which the scheduler accounts for before anything reads its state. Each load remembers which one came after it, so
//! a loop needs no look-up, and a load takes some thirty instructions. Some writes join the batch too ([`repeated_writes`]).
//!
//! Invariant: the schedule and its hash are the same with and without this path, since a batch ends before any decision.
//!
//! The edge search sees only the operations that take the ordinary path: the first of each period, and about one in a thousand. A
//! call stack is not walked here. So where edges are observed, a statement qualifies only after [`MIN_SAME_STACK_OPERATIONS`] operations
//! in a row that had the same location at its stack depth.

use crate::base::hash::FixedState;
use crate::base::held::{Held, Shared};
use crate::detect::clocks;
use crate::detect::repeated_writes::{self, Write};
use crate::direct::{event_trace, meeting, thread_states};
use crate::sched::state;
use crate::sched::trail::Trail;
use crate::site::{Site, traps};
use crate::thread::{Thread, tls};
use alloc::vec::Vec;
use core::cell::Cell;
use deadheat_model::{Operation, SiteKind};
use deadheat_schedule::SPIN_ROUNDS;
use deadheat_wire::object::FLAG_ASSEMBLY;
use deadheat_wire::plan::Mode;
use hashbrown::HashMap;

/// The number of atomic operations without a clock change (a period) after which loads are remembered. Most periods end sooner.
const OPERATIONS_BEFORE_CACHING: u32 = 32;
/// The number of consecutive operations with the same call stack that a statement needs for the fast path, if the run searches for
/// reversible orderings between threads.
const MIN_SAME_STACK_OPERATIONS: u32 = 64;
/// The maximum number of table entries in one period, a stretch of atomic operations without a clock change.
const MAX_CACHED_LOADS: usize = 1 << 15;
/// The reduced limit on cache entries after none of the cached loads was repeated. A walk over a large array would fill the cache in vain.
const REDUCED_CACHED_LOAD_LIMIT: usize = BATCHED_WRITE_SLOTS + 256;
/// The number of entries at the start of the table that hold the writes of a batch, each at its position in the batch.
const BATCHED_WRITE_SLOTS: usize = SPIN_ROUNDS as usize;
/// A pointer that is not the record of any thread. It means that no batch is open.
const NO_BATCH_OWNER: *const Thread = core::ptr::dangling_mut();

/// The identity of an atomic load: two loads with equal keys count as repetitions.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Key {
    /// The address that the load reads.
    pub address: u64,
    /// Any number that distinguishes the statement from others.
    pub statement: u64,
    /// The program's stack pointer.
    pub stack: u64,
}

/// A remembered atomic load that may be repeated, or a write in the current batch.
#[derive(Clone)]
struct RepeatableOperation {
    key: Key,
    kind: SiteKind,
    /// The contents of the aligned 8 bytes that held the loaded value.
    granule: u64,
    value: u64,
    /// The operation's contribution to the schedule's hash.
    schedule_hash_input: u64,
    /// The index of the load that most recently followed this one.
    next: u32,
}

/// A filler entry that matches no load.
const EMPTY_CACHE_ENTRY: RepeatableOperation = RepeatableOperation {
    key: Key {
        address: 0,
        statement: 0,
        stack: 0,
    },
    kind: SiteKind::AtomicStore,
    granule: 0,
    value: 0,
    schedule_hash_input: 0,
    next: 0,
};

/// An atomic write that is added to the batch of operations that are accounted for later.
pub struct BatchedWrite {
    /// The kind of atomic operation.
    pub kind: SiteKind,
    /// The address that the operation writes.
    pub address: u64,
    /// The value that the operation finds at the address.
    pub value: u64,
    /// The operation's contribution to the schedule's hash.
    pub schedule_hash_input: u64,
}

/// An operation that has just taken the ordinary path, and that may be repeated.
pub struct Made<'a> {
    /// The detector's state before the operation. `None` for a load that is remembered by its address.
    pub write: Option<Write>,
    /// The description of the instrumented statement that makes the operation.
    pub site: &'a Site,
    /// The key with which [`passes`] looks the operation up.
    pub key: Key,
    /// The value that the operation finds in memory.
    pub value: u64,
    /// The operation's call-stack location, if the search for edges between threads has computed one.
    pub location: Option<u64>,
}

/// Whether the running thread's period, its stretch of atomic operations without a clock change, can continue after the current operation.
#[derive(Clone, Copy)]
pub struct Continues(pub bool);

type SameStackCountsByStatement = HashMap<(u64, u64), (Option<u64>, u32), FixedState>;

struct RepeatedLoadCache {
    /// The thread whose batch is open, so that it may use the fast path, or [`NO_BATCH_OWNER`].
    thread: Cell<*const Thread>,
    /// [`BATCHED_WRITE_SLOTS`] entries for writes, followed by the remembered loads. Unless this vector is empty, every index stored in this struct is
    /// valid for it.
    entries: Held<Vec<RepeatableOperation>>,
    index: Held<HashMap<Key, u32, FixedState>>,
    /// The index in `entries` of the most recent load that has an entry.
    last: Cell<u32>,
    /// The entry indices of the operations that took the fast path. The first `batch_len` are valid, and `batch_len` is at most `limit`.
    batch: Held<[u32; SPIN_ROUNDS as usize]>,
    batch_len: Cell<usize>,
    limit: Cell<usize>,
    batched_writes: Cell<u64>,
    is_on: Cell<bool>,
    /// Whether some operation has been remembered since the clocks last changed, and so can be repeated.
    has_cached_operation: Cell<bool>,
    /// The maximum length of `entries` until the clocks next change.
    max_entries: Cell<usize>,
    /// Whether a load that has an entry was repeated since the clocks last changed.
    has_repeated_load: Cell<bool>,
    /// The number of atomic operations since the clocks last changed, counted up to `OPERATIONS_BEFORE_CACHING`.
    operations: Cell<u32>,
    changes: Cell<u64>,
    /// By statement and stack pointer: the last call-stack location, and the number of consecutive operations that had it.
    locations: Held<SameStackCountsByStatement>,
}

static REPEATED_LOAD_CACHE: Shared<RepeatedLoadCache> = Shared(RepeatedLoadCache {
    thread: Cell::new(NO_BATCH_OWNER),
    entries: Held::new(Vec::new()),
    index: Held::new(HashMap::with_hasher(FixedState)),
    last: Cell::new(0),
    batch: Held::new([0; SPIN_ROUNDS as usize]),
    batch_len: Cell::new(0),
    limit: Cell::new(0),
    batched_writes: Cell::new(0),
    is_on: Cell::new(false),
    has_cached_operation: Cell::new(false),
    max_entries: Cell::new(MAX_CACHED_LOADS),
    has_repeated_load: Cell::new(false),
    operations: Cell::new(0),
    changes: Cell::new(0),
    locations: Held::new(HashMap::with_hasher(FixedState)),
});

/// Tries the fast path for the load that the calling thread is about to make. Returns true if it is a repetition and is fully handled.
#[inline(always)]
pub fn passes(key: Key) -> bool {
    tls::thread() == REPEATED_LOAD_CACHE.thread.get() && (passes_as_expected(key) || try_batch_load_by_lookup(key))
}

/// Tries the fast path without a look-up: returns true if the atomic operation repeats the load that followed the previous one last time.
#[inline(always)]
pub fn passes_as_expected(key: Key) -> bool {
    let state = &*REPEATED_LOAD_CACHE;
    if tls::thread() != state.thread.get() {
        return false;
    }
    // SAFETY: a batch is open only while there are entries, and `limit` is at most its length. The program reads the
    // granule next. No borrow is live when the program calls, and nothing is called here. Counting the two borrows
    // would add a fifth to the cost of a load.
    unsafe {
        let entries = &*state.entries.as_ptr();
        let next = entries.get_unchecked(state.last.get() as usize).next;
        let entry = entries.get_unchecked(next as usize);
        if entry.key.address != key.address || entry.key.statement != key.statement || entry.key.stack != key.stack {
            return false;
        }
        if state.batch_len.get() == state.limit.get() || entry.granule != read_aligned_word(key.address) {
            return false;
        }
        *(*state.batch.as_ptr()).get_unchecked_mut(state.batch_len.get()) = next;
        state.last.set(next);
    }
    state.batch_len.update(|old| old + 1);
    true
}

fn try_batch_load_by_lookup(key: Key) -> bool {
    let state = &*REPEATED_LOAD_CACHE;
    let Some(found) = state.index.borrow().get(&key).copied() else {
        return false;
    };
    state.entries.borrow_mut()[state.last.get() as usize].next = found;
    state.has_repeated_load.set(true);
    state.max_entries.set(MAX_CACHED_LOADS);
    if state.batch_len.get() == state.limit.get() {
        flush_and_reopen_batch();
    }
    passes_as_expected(key)
}

/// Accounts for the full batch and opens the next. Most batches end only because the spin detector must run.
#[inline(never)]
fn flush_and_reopen_batch() {
    // SAFETY: the calling thread's record.
    let t = unsafe { &*REPEATED_LOAD_CACHE.thread.get() };
    flush_batch();
    let limit = state::scheduler().loads_before_next_decision(t).unwrap_or(0);
    REPEATED_LOAD_CACHE.open_batch(t, limit);
}

/// Whether the calling thread has an open batch of repeated atomic operations.
#[inline(always)]
pub fn is_open() -> bool {
    tls::thread() == REPEATED_LOAD_CACHE.thread.get()
}

/// Whether the latest stretch of atomic operations without a clock change was long enough for operations to be remembered.
#[inline(always)]
pub fn is_caching_operations() -> bool {
    REPEATED_LOAD_CACHE.operations.get() == OPERATIONS_BEFORE_CACHING
}

/// Whether an operation of this kind must take the ordinary path, where it may be remembered or must end a batch.
#[inline(always)]
pub fn may_be_batched(kind: SiteKind) -> bool {
    is_caching_operations()
        && (kind != SiteKind::AtomicCompareExchange || REPEATED_LOAD_CACHE.has_cached_operation.get())
}

/// Whether the table of remembered loads has reached its limit.
#[inline(always)]
pub fn is_load_cache_full() -> bool {
    REPEATED_LOAD_CACHE.entries.borrow().len() >= REPEATED_LOAD_CACHE.max_entries.get()
}

/// Adds a write to the calling thread's batch. Returns false if the scheduler must see the write instead.
#[inline(always)]
pub fn try_batch_write(write: BatchedWrite) -> bool {
    if REPEATED_LOAD_CACHE.batch_len.get() == REPEATED_LOAD_CACHE.limit.get() {
        flush_and_reopen_batch();
    }
    let state = &*REPEATED_LOAD_CACHE;
    if state.batch_len.get() == state.limit.get() {
        return false;
    }
    let entry = &mut state.entries.borrow_mut()[state.batch_len.get()];
    (entry.kind, entry.key.address, entry.value, entry.schedule_hash_input) =
        (write.kind, write.address, write.value, write.schedule_hash_input);
    state.batch.borrow_mut()[state.batch_len.get() % BATCHED_WRITE_SLOTS] = state.batch_len.get() as u32;
    state.batch_len.update(|count| count + 1);
    state.batched_writes.update(|count| count + 1);
    true
}

/// # Safety
/// The address can be read.
#[inline(always)]
unsafe fn read_aligned_word(address: u64) -> u64 {
    // SAFETY: the same page.
    unsafe { ((address & !7) as *const u64).read_volatile() }
}

/// Accounts for the open batch and ends the current stretch of atomic operations without a clock change, unless the caller goes on to
/// [`resume`] it. Called by the holder of the scheduler token.
#[inline(always)]
pub fn end() -> Continues {
    let state = &*REPEATED_LOAD_CACHE;
    if !state.is_on.get() {
        return Continues(false);
    }
    state.is_on.set(false);
    if state.thread.get() != NO_BATCH_OWNER {
        flush_batch();
    }
    Continues(true)
}

/// Accounts for the batch and closes it.
#[inline(never)]
fn flush_batch() {
    let state = &*REPEATED_LOAD_CACHE;
    // SAFETY: the record of the thread that opened the batch.
    let t = unsafe { &*state.thread.replace(NO_BATCH_OWNER) };
    let batch = &state.batch.borrow()[..state.batch_len.take()];
    let entries = &state.entries.borrow()[..];
    let entry = |index: &u32| &entries[*index as usize];
    let read = |index: &u32| (entry(index).kind, entry(index).key.address, entry(index).value);
    thread_states::feed_spin_detector(t.id, batch, read);
    let writes = state.batched_writes.take();
    if writes > 0 {
        thread_states::note_batched_atomic_writes(t.id, batch.iter().map(read));
        crate::sched::search::note_skipped_operations(writes);
    }
    state::scheduler().account_for_batched_loads(t, batch.iter().map(|load| entry(load).schedule_hash_input));
}

/// After `t` has made an atomic operation on the ordinary path, continues or restarts its stretch of operations without a clock change, and
/// may cache that operation for the fast path.
#[inline(always)]
pub fn resume(t: &Thread, continues: Continues, made: Option<Made<'_>>) {
    let state = &*REPEATED_LOAD_CACHE;
    let changes = clocks::clocks().map_or(0, |clocks| clocks.changes());
    state.is_on.set(true);
    if !continues.0 || changes != state.changes.get() {
        state.changes.set(changes);
        state.operations.set(0);
        if state.has_cached_operation.get() {
            state.clear_cached_operations();
        }
    } else if state.operations.get() < OPERATIONS_BEFORE_CACHING {
        state.operations.update(|old| old + 1);
    } else if made.is_some() || state.has_cached_operation.get() {
        state.cache_and_open_batch(t, made);
    }
}

/// Whether the run needs to see every load.
fn must_observe_every_load() -> bool {
    let measures_functions = matches!(crate::base::settings::mode(), Some(Mode::Functions));
    measures_functions
        || clocks::plans_stale_reads()
        || event_trace::on()
        || traps::has_trappable_regions()
        || !meeting::none()
}

impl RepeatedLoadCache {
    #[inline(never)]
    fn clear_cached_operations(&self) {
        if is_load_cache_full() && !self.has_repeated_load.get() {
            self.max_entries.set(REDUCED_CACHED_LOAD_LIMIT);
        }
        self.has_repeated_load.set(false);
        // Clearing takes time for the capacity.
        let len = self.index.borrow().len();
        self.index.borrow_mut().shrink_to(4 * len);
        self.index.borrow_mut().clear();
        self.entries.borrow_mut().truncate(BATCHED_WRITE_SLOTS);
        self.entries.borrow_mut()[0].next = 0;
        self.last.set(0);
        self.has_cached_operation.set(false);
        repeated_writes::invalidate_cached_effects();
    }

    #[inline(never)]
    fn cache_and_open_batch(&self, t: &Thread, made: Option<Made<'_>>) {
        repeated_writes::clear_cache_if_state_ids_reused();
        let Some(limit) = state::scheduler()
            .loads_before_next_decision(t)
            .filter(|_| !must_observe_every_load())
        else {
            return;
        };
        if let Some(made) = made.filter(|made| self.qualifies_for_fast_path(made)) {
            if self.entries.borrow().is_empty() {
                self.entries.borrow_mut().resize(BATCHED_WRITE_SLOTS, EMPTY_CACHE_ENTRY);
            }
            let access = made.site.access(t.id, made.key.address, made.site.size.into());
            let detail = Trail::detail(&Operation::Atomic(access));
            match made.write {
                Some(write) => self
                    .has_cached_operation
                    .update(|old| old | write.cache_write_effect(t.id, made.site, made.key, detail)),
                None => self.cache_load(&made, detail),
            }
        }
        if self.has_cached_operation.get() {
            self.open_batch(t, limit);
        }
    }

    fn open_batch(&self, t: &Thread, limit: u32) {
        let limit = limit.min(thread_states::loads_until_spin_detectable(t.id));
        self.thread.set(t);
        self.limit.set((limit as usize).min(self.batch.borrow().len()));
    }

    fn qualifies_for_fast_path(&self, made: &Made<'_>) -> bool {
        if (made.key.address & 7) + u64::from(made.site.size) > 8 || made.site.flags & FLAG_ASSEMBLY != 0 {
            return false;
        }
        made.location.is_none() || {
            let key = (made.key.statement, made.key.stack);
            let mut locations = self.locations.borrow_mut();
            let (location, operations) = locations.entry(key).or_insert((made.location, 0));
            let earlier = if *location == made.location { *operations } else { 0 };
            (*location, *operations) = (made.location, earlier.saturating_add(1));
            earlier >= MIN_SAME_STACK_OPERATIONS
        }
    }

    fn cache_load(&self, load: &Made<'_>, detail: u64) {
        if is_load_cache_full() && !self.index.borrow().contains_key(&load.key) {
            return;
        }
        // SAFETY: the program reads the granule next.
        let granule = unsafe { read_aligned_word(load.key.address) };
        let index = *self
            .index
            .borrow_mut()
            .entry(load.key)
            .or_insert(self.entries.borrow().len() as u32);
        if let Some(entry) = self.entries.borrow_mut().get_mut(index as usize) {
            (entry.granule, entry.value) = (granule, load.value);
        } else {
            self.entries.borrow_mut().push(RepeatableOperation {
                key: load.key,
                kind: SiteKind::AtomicLoad,
                granule,
                value: load.value,
                schedule_hash_input: detail,
                next: index,
            });
        }
        self.entries.borrow_mut()[self.last.get() as usize].next = index;
        self.last.set(index);
        self.has_cached_operation.set(true);
    }
}
