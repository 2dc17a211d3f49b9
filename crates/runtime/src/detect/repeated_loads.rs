//! Atomic loads that a thread repeats while nothing changes: noted now, accounted for later.
//!
//! A *period* is a stretch in which one thread enters the runtime only for atomic operations, and these change no clock,
//! lockset or release sequence ([`deadheat_detect::HappensBefore::changes`]). A load that was made before in the period, by
//! the same statement at the same address, and finds the same value, tells the detector nothing. It is only appended to a
//! batch, which the scheduler accounts for before anything reads its state. Each load remembers which one came after it, so
//! a loop needs no look-up, and a load takes some thirty instructions.
//!
//! Invariant: the schedule and its hash are the same with and without this path, since a batch ends before any decision.
//!
//! The edge search sees only the loads that take the ordinary path: the first of each period, and about one in a thousand. A
//! load's call stack is not walked here. So where edges are observed, a statement qualifies only after [`WARM_UP`] loads
//! that all had the same location at its stack depth.

use crate::base::hash::FixedState;
use crate::base::held::Held;
use crate::detect::{observe, weak};
use crate::direct::{event_trace, meeting, targets};
use crate::sched::thread::Thread;
use crate::sched::trail::Trail;
use crate::sched::{tls, token};
use crate::site::{Site, traps};
use alloc::vec::Vec;
use deadheat_model::Operation;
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

/// A load that was made in the period.
struct Entry {
    key: Key,
    /// The aligned 8 bytes that held the value.
    granule: u64,
    value: u64,
    /// What it adds to the schedule's hash.
    detail: u64,
    /// The index of the load that last followed it.
    next: u32,
}

/// A load that has just taken the ordinary path.
pub struct Load<'a> {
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
    /// The loads of the period. Every index that the state holds lies in it, unless it is empty.
    entries: Vec<Entry>,
    index: HashMap<Key, u32, FixedState>,
    /// The last load that has an entry.
    last: u32,
    /// The loads passed are the first `passed`, which is at most `limit`.
    batch: [u32; SPIN_ROUNDS as usize],
    passed: usize,
    limit: usize,
    is_on: bool,
    /// Of the current period.
    operations: u32,
    changes: u64,
    /// By statement and stack pointer: the location, or `None` if there were several, and the number of loads.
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
    is_on: false,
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
        // Most batches end only because a spin must be looked for.
        // SAFETY: the calling thread's record.
        let t = unsafe { &mut *state.thread };
        settle();
        let limit = token::scheduler().spare_loads(t).unwrap_or(0);
        STATE.get().open_batch(t, limit);
    }
    passes_as_expected(key)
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
    targets::loaded(t.id, batch, |load| (entry(load).key.address, entry(load).value));
    token::scheduler().account_loads(t, batch.iter().map(|load| entry(load).detail));
}

/// `t` has made an atomic operation on the ordinary path.
#[inline(always)]
pub fn resume(t: &mut Thread, continues: Continues, load: Option<Load<'_>>) {
    let state = STATE.get();
    let changes = observe::clocks().map_or(0, |clocks| clocks.changes());
    state.is_on = true;
    if !continues.0 || changes != state.changes {
        (state.changes, state.operations) = (changes, 0);
        if !state.entries.is_empty() {
            state.forget();
        }
    } else if state.operations < SHORT_PERIOD {
        state.operations += 1;
    } else if load.is_some() || !state.entries.is_empty() {
        state.open(t, load);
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
        self.index.shrink_to(4 * self.entries.len());
        self.index.clear();
        self.entries.clear();
        self.last = 0;
    }

    #[inline(never)]
    fn open(&mut self, t: &mut Thread, load: Option<Load<'_>>) {
        let Some(limit) = token::scheduler().spare_loads(t).filter(|_| !needs_every_load()) else {
            return;
        };
        if let Some(load) = load.filter(|load| self.qualifies(load)) {
            self.enter(t, &load);
        }
        if !self.entries.is_empty() {
            self.open_batch(t, limit);
        }
    }

    fn open_batch(&mut self, t: &mut Thread, limit: u32) {
        let limit = limit.min(targets::loads_before_spin(t.id));
        (self.thread, self.limit) = (t, (limit as usize).min(self.batch.len()));
    }

    fn qualifies(&mut self, load: &Load<'_>) -> bool {
        if (load.key.address & 7) + u64::from(load.site.size) > 8 || load.site.flags & FLAG_ASSEMBLY != 0 {
            return false;
        }
        load.location.is_none() || {
            let key = (load.key.statement, load.key.stack);
            let (location, loads) = self.locations.entry(key).or_insert((load.location, 0));
            *location = location.filter(|known| Some(*known) == load.location);
            *loads = loads.saturating_add(1);
            location.is_some() && *loads > WARM_UP
        }
    }

    fn enter(&mut self, t: &Thread, load: &Load<'_>) {
        if self.entries.len() == MAX_ENTRIES && !self.index.contains_key(&load.key) {
            return;
        }
        // SAFETY: the program reads the granule next.
        let granule = unsafe { granule(load.key.address) };
        let index = *self.index.entry(load.key).or_insert(self.entries.len() as u32);
        if let Some(entry) = self.entries.get_mut(index as usize) {
            (entry.granule, entry.value) = (granule, load.value);
        } else {
            let access = load.site.access(t.id, load.key.address, load.site.size.into());
            self.entries.push(Entry {
                key: load.key,
                granule,
                value: load.value,
                detail: Trail::detail(&Operation::Atomic(access)),
                next: index,
            });
        }
        self.entries[self.last as usize].next = index;
        self.last = index;
    }
}
