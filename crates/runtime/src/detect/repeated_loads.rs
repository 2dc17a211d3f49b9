//! Atomic loads that a thread repeats while nothing changes: noted now, accounted for later.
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
//! call stack is not walked here. So where edges are observed, a statement qualifies only after [`WARM_UP`] operations
//! in a row that had the same location at its stack depth.

use crate::base::hash::FixedState;
use crate::base::held::Held;
use crate::detect::repeated_writes::{self, Write};
use crate::detect::{observe, weak};
use crate::direct::{event_trace, meeting, targets};
use crate::sched::thread::Thread;
use crate::sched::trail::Trail;
use crate::sched::{tls, token};
use crate::site::{Site, traps};
use alloc::vec::Vec;
use deadheat_model::{Operation, SiteKind};
use deadheat_schedule::SPIN_ROUNDS;
use deadheat_wire::object::FLAG_ASSEMBLY;
use deadheat_wire::plan::Mode;
use hashbrown::HashMap;

/// Operations of a period before its loads are remembered. Most periods end sooner.
const SHORT_PERIOD: u32 = 8;
/// See the module.
const WARM_UP: u32 = 64;
/// Loads that are remembered in one period.
const MAX_ENTRIES: usize = 1 << 15;
/// The first entries hold the writes of a batch, each at its position in the batch.
const WRITES: usize = SPIN_ROUNDS as usize;
/// No thread's record.
const NOBODY: *mut Thread = core::ptr::dangling_mut();

/// What makes two loads the same.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Key {
    /// What it reads.
    pub address: u64,
    /// Any number that tells the statement from others.
    pub statement: u64,
    /// The program's stack pointer.
    pub stack: u64,
}

/// A load that was made in the period, or a write of the batch.
#[derive(Clone)]
struct Entry {
    key: Key,
    kind: SiteKind,
    /// The aligned 8 bytes that held the value.
    granule: u64,
    value: u64,
    /// What it adds to the schedule's hash.
    detail: u64,
    /// The index of the load that last followed it.
    next: u32,
}

/// It matches no load.
const UNUSED: Entry = Entry {
    key: Key {
        address: 0,
        statement: 0,
        stack: 0,
    },
    kind: SiteKind::AtomicStore,
    granule: 0,
    value: 0,
    detail: 0,
    next: 0,
};

/// A write for the batch.
pub struct Passed {
    /// Its kind.
    pub kind: SiteKind,
    /// What it writes.
    pub address: u64,
    /// What it finds there.
    pub value: u64,
    /// What it adds to the schedule's hash.
    pub detail: u64,
}

/// An operation that has just taken the ordinary path, and that may be repeated.
pub struct Made<'a> {
    /// None for a load that is remembered by its address.
    pub write: Option<Write>,
    /// Its site.
    pub site: &'a Site,
    /// As [`passes`] is asked about it.
    pub key: Key,
    /// What it finds.
    pub value: u64,
    /// Its location, if the edge search has computed one.
    pub location: Option<u64>,
}

/// Whether the running thread's period can go on after the current operation.
#[derive(Clone, Copy)]
pub struct Continues(pub bool);

struct State {
    /// The thread that may pass loads, or [`NOBODY`].
    thread: *mut Thread,
    /// [`WRITES`] entries, and then the loads of the period. Every index that the state holds lies in it, unless it is empty.
    entries: Vec<Entry>,
    index: HashMap<Key, u32, FixedState>,
    /// The last load that has an entry.
    last: u32,
    /// The loads passed are the first `passed`, which is at most `limit`.
    batch: [u32; SPIN_ROUNDS as usize],
    passed: usize,
    limit: usize,
    passed_writes: u64,
    is_on: bool,
    /// An operation of the period can be repeated.
    has_known: bool,
    /// Of the current period.
    operations: u32,
    changes: u64,
    /// By statement and stack pointer: the last location, and the operations in a row that had it.
    locations: HashMap<(u64, u64), (Option<u64>, u32), FixedState>,
}

static STATE: Held<State> = Held::new(State {
    thread: NOBODY,
    entries: Vec::new(),
    index: HashMap::with_hasher(FixedState),
    last: 0,
    batch: [0; SPIN_ROUNDS as usize],
    passed: 0,
    limit: 0,
    passed_writes: 0,
    is_on: false,
    has_known: false,
    operations: 0,
    changes: 0,
    locations: HashMap::with_hasher(FixedState),
});

/// The calling thread is about to make a load. Returns true if it is a repetition, which needs nothing else.
#[inline(always)]
pub fn passes(key: Key) -> bool {
    tls::thread() == STATE.get().thread && (passes_as_expected(key) || passes_out_of_turn(key))
}

/// The same for any atomic operation, if it also follows the same load as the last time.
#[inline(always)]
pub fn passes_as_expected(key: Key) -> bool {
    let state = STATE.get();
    if tls::thread() != state.thread {
        return false;
    }
    // SAFETY: a batch is open only while there are entries, and `limit` is at most its length. The program reads the
    // granule next.
    unsafe {
        let next = state.entries.get_unchecked(state.last as usize).next;
        let entry = state.entries.get_unchecked(next as usize);
        if entry.key.address != key.address || entry.key.statement != key.statement || entry.key.stack != key.stack {
            return false;
        }
        if state.passed == state.limit || entry.granule != granule(key.address) {
            return false;
        }
        *state.batch.get_unchecked_mut(state.passed) = next;
        state.last = next;
    }
    state.passed += 1;
    true
}

fn passes_out_of_turn(key: Key) -> bool {
    let state = STATE.get();
    let Some(found) = state.index.get(&key) else {
        return false;
    };
    state.entries[state.last as usize].next = *found;
    if state.passed == state.limit {
        next_batch();
    }
    passes_as_expected(key)
}

/// Most batches end only because a spin must be looked for.
#[inline(never)]
fn next_batch() {
    // SAFETY: the calling thread's record.
    let t = unsafe { &mut *STATE.get().thread };
    settle();
    let limit = token::scheduler().spare_loads(t).unwrap_or(0);
    STATE.get().open_batch(t, limit);
}

/// Whether the calling thread has a batch.
#[inline(always)]
pub fn is_open() -> bool {
    tls::thread() == STATE.get().thread
}

/// Whether the last period was long enough for operations to be remembered.
#[inline(always)]
pub fn is_long() -> bool {
    STATE.get().operations == SHORT_PERIOD
}

/// Whether no further load of the period can be remembered.
#[inline(always)]
pub fn is_full() -> bool {
    STATE.get().entries.len() == MAX_ENTRIES
}

/// Adds a write to the calling thread's batch, unless the scheduler must see it.
#[inline(always)]
pub fn pass_write(write: Passed) -> bool {
    if STATE.get().passed == STATE.get().limit {
        next_batch();
    }
    let state = STATE.get();
    if state.passed == state.limit {
        return false;
    }
    let entry = &mut state.entries[state.passed];
    (entry.kind, entry.key.address, entry.value, entry.detail) = (write.kind, write.address, write.value, write.detail);
    state.batch[state.passed % WRITES] = state.passed as u32;
    (state.passed, state.passed_writes) = (state.passed + 1, state.passed_writes + 1);
    true
}

/// # Safety
/// The address can be read.
#[inline(always)]
unsafe fn granule(address: u64) -> u64 {
    // SAFETY: the same page.
    unsafe { ((address & !7) as *const u64).read_volatile() }
}

/// Ends the period, unless the caller goes on to [`resume`] it. Called by the holder of the token.
#[inline(always)]
pub fn end() -> Continues {
    let state = STATE.get();
    if !state.is_on {
        return Continues(false);
    }
    state.is_on = false;
    if state.thread != NOBODY {
        settle();
    }
    Continues(true)
}

/// Accounts for the batch and closes it.
#[inline(never)]
fn settle() {
    let state = STATE.get();
    // SAFETY: the record of the thread that opened the batch.
    let t = unsafe { &mut *core::mem::replace(&mut state.thread, NOBODY) };
    let batch = &state.batch[..core::mem::take(&mut state.passed)];
    let entries = state.entries.as_slice();
    let entry = |index: &u32| &entries[*index as usize];
    let read = |index: &u32| (entry(index).kind, entry(index).key.address, entry(index).value);
    targets::passed(t.id, batch, read);
    let writes = core::mem::take(&mut state.passed_writes);
    if writes > 0 {
        targets::passed_writes(t.id, batch.iter().map(read));
        crate::sched::search::skipped(writes);
    }
    token::scheduler().account_loads(t, batch.iter().map(|load| entry(load).detail));
}

/// `t` has made an atomic operation on the ordinary path.
#[inline(always)]
pub fn resume(t: &mut Thread, continues: Continues, made: Option<Made<'_>>) {
    let state = STATE.get();
    let changes = observe::clocks().map_or(0, |clocks| clocks.changes());
    state.is_on = true;
    if !continues.0 || changes != state.changes {
        (state.changes, state.operations) = (changes, 0);
        if state.has_known {
            state.forget();
        }
    } else if state.operations < SHORT_PERIOD {
        state.operations += 1;
    } else if made.is_some() || state.has_known {
        state.open(t, made);
    }
}

/// Whether the run needs to see every load.
fn needs_every_load() -> bool {
    let measures_functions = matches!(crate::base::settings::mode(), Some(Mode::Functions));
    measures_functions || weak::is_planned() || event_trace::on() || traps::exist() || !meeting::none()
}

impl State {
    #[inline(never)]
    fn forget(&mut self) {
        // Clearing takes time for the capacity.
        self.index.shrink_to(4 * self.index.len());
        self.index.clear();
        self.entries.truncate(WRITES);
        (self.entries[0].next, self.last, self.has_known) = (0, 0, false);
        repeated_writes::forget();
    }

    #[inline(never)]
    fn open(&mut self, t: &mut Thread, made: Option<Made<'_>>) {
        repeated_writes::check_states();
        let Some(limit) = token::scheduler().spare_loads(t).filter(|_| !needs_every_load()) else {
            return;
        };
        if let Some(made) = made.filter(|made| self.qualifies(made)) {
            if self.entries.is_empty() {
                self.entries.resize(WRITES, UNUSED);
            }
            let access = made.site.access(t.id, made.key.address, made.site.size.into());
            let detail = Trail::detail(&Operation::Atomic(access));
            match made.write {
                Some(write) => self.has_known |= write.note(t.id, made.site, made.key, detail),
                None => self.enter(&made, detail),
            }
        }
        if self.has_known {
            self.open_batch(t, limit);
        }
    }

    fn open_batch(&mut self, t: &mut Thread, limit: u32) {
        let limit = limit.min(targets::loads_before_spin(t.id));
        (self.thread, self.limit) = (t, (limit as usize).min(self.batch.len()));
    }

    fn qualifies(&mut self, made: &Made<'_>) -> bool {
        if (made.key.address & 7) + u64::from(made.site.size) > 8 || made.site.flags & FLAG_ASSEMBLY != 0 {
            return false;
        }
        made.location.is_none() || {
            let key = (made.key.statement, made.key.stack);
            let (location, operations) = self.locations.entry(key).or_insert((made.location, 0));
            let earlier = if *location == made.location { *operations } else { 0 };
            (*location, *operations) = (made.location, earlier.saturating_add(1));
            earlier >= WARM_UP
        }
    }

    fn enter(&mut self, load: &Made<'_>, detail: u64) {
        if self.entries.len() == MAX_ENTRIES && !self.index.contains_key(&load.key) {
            return;
        }
        // SAFETY: the program reads the granule next.
        let granule = unsafe { granule(load.key.address) };
        let index = *self.index.entry(load.key).or_insert(self.entries.len() as u32);
        if let Some(entry) = self.entries.get_mut(index as usize) {
            (entry.granule, entry.value) = (granule, load.value);
        } else {
            self.entries.push(Entry {
                key: load.key,
                kind: SiteKind::AtomicLoad,
                granule,
                value: load.value,
                detail,
                next: index,
            });
        }
        self.entries[self.last as usize].next = index;
        (self.last, self.has_known) = (index, true);
    }
}
