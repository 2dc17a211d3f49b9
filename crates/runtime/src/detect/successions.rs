//! Which event at an object came right after which other: what tells an order of events that was not seen before
//! from one more switch that changes nothing.
//!
//! An event is a thread, where it called from, and what it did; per object the last one is kept, and each pair of an
//! event and the one before it enters a set. Reads-from pairs (RFF, ASPLOS 2024) for synchronisation and watched accesses:
//! a set of pairs, so that a loop of a thousand rounds is as one of two. The ends of threads and of the process succeed one another as
//! the events at one object would. Objects are known by what happens at them, not by their addresses, which differ
//! between schedules.
//!
//! Kept under policies that may switch at any point; one look-up and one insertion an event. At most [`MOST`] pairs.
//!
//! A plan may also ask for the objects that threads came to most often.

use crate::base::hash::FixedState;
use crate::base::held::{Held, Shared};
use crate::thread::Thread;
use alloc::vec::Vec;
use core::cell::Cell;
use deadheat_model::{ObjectKind, Operation};
use deadheat_wire::record::{Busy, Record};
use hashbrown::{HashMap, HashSet};

/// Most pairs of a run.
const MOST: usize = 1 << 16;
/// Stands for the object at which threads and the process end.
const ENDS: u64 = 0;

/// Most objects of which is told how often threads came.
const BUSY: usize = 16;

/// The visits to all objects.
#[derive(Default)]
struct Visited {
    /// How often each thread came to each object that still exists.
    present: HashMap<u64, Vec<u64>, FixedState>,
    /// The objects that several threads came to most often, descending.
    busy: Vec<Busy>,
}

impl Visited {
    fn is_over(&mut self, object: u64, counts: Vec<u64>) {
        if counts.iter().filter(|count| **count > 0).count() > 1 {
            let all = |counts: &[u64]| counts.iter().sum::<u64>();
            let at = self.busy.partition_point(|busy| all(&busy.counts) >= all(&counts));
            self.busy.insert(at, Busy { object, counts });
            self.busy.truncate(BUSY);
        }
    }
}

struct Successions {
    on: Cell<bool>,
    visited: Held<Option<Visited>>,
    /// The last event of each object.
    last: Held<HashMap<u64, u64, FixedState>>,
    pairs: Held<HashSet<u64, FixedState>>,
    sum: Cell<u64>,
}

static SUCCESSIONS: Shared<Successions> = Shared(Successions {
    on: Cell::new(false),
    visited: Held::new(None),
    last: Held::new(HashMap::with_hasher(FixedState)),
    pairs: Held::new(HashSet::with_hasher(FixedState)),
    sum: Cell::new(0),
});

/// They are kept from now on; so are the visits to objects, if asked for.
pub fn start(counts_visits: bool) {
    let all = &*SUCCESSIONS;
    all.on.set(true);
    crate::sched::state::scheduler().watch_every_point();
    *all.visited.borrow_mut() = counts_visits.then(Visited::default);
}

/// A thread comes to an operation.
#[inline(always)]
pub fn comes(t: &Thread, next: &Operation) {
    if SUCCESSIONS.on.get() {
        arrives(t, next);
    }
}

fn arrives(t: &Thread, next: &Operation) {
    match *next {
        // Who gets a lock counts, not who waits for it.
        Operation::Acquire(
            ObjectKind::Mutex | ObjectKind::RwLock | ObjectKind::SpinLock | ObjectKind::PythonLock,
            _,
        )
        | Operation::Release(
            ObjectKind::Mutex | ObjectKind::RwLock | ObjectKind::SpinLock | ObjectKind::PythonLock,
            _,
        ) => {}
        Operation::Acquire(kind, _) | Operation::Release(kind, _) if is_inside_openmp(t, kind) => {}
        Operation::Acquire(kind, object) => note(t, object.address, 1 << 8 | kind as u64),
        Operation::Release(kind, object) => note(t, object.address, 2 << 8 | kind as u64),
        Operation::Atomic(access) | Operation::Access(access) => {
            let site = u64::from(access.site.module) << 32 | u64::from(access.site.index);
            note(t, access.bytes.start, 1 << 63 | site);
        }
        _ => {}
    }
}

/// The OpenMP library's own locks only put its threads to sleep. What it reports to its tool counts as atomic operations.
fn is_inside_openmp(t: &Thread, kind: ObjectKind) -> bool {
    kind != ObjectKind::Atomic && crate::base::system_libraries::is_openmp(t.frame.get().pc)
}

/// A thread took a lock.
#[inline(always)]
pub fn took(t: &Thread, kind: ObjectKind, address: u64) {
    if SUCCESSIONS.on.get() && !is_inside_openmp(t, kind) {
        note(t, address, 3 << 8 | kind as u64);
    }
}

/// A thread ends, or with it the process.
pub fn ends(t: &Thread) {
    if SUCCESSIONS.on.get() {
        note(t, ENDS, 4 << 8);
    }
}

fn note(t: &Thread, object: u64, what: u64) {
    let mix = |hash: u64, word: u64| (hash.rotate_left(5) ^ word).wrapping_mul(0x517c_c1b7_2722_0a95);
    let event = mix(mix(what, t.id.0.into()), t.place());
    let all = &*SUCCESSIONS;
    let before = all.last.borrow_mut().insert(object, event).unwrap_or(0);
    let pair = mix(mix(0, before), event);
    if all.pairs.borrow().len() < MOST && all.pairs.borrow_mut().insert(pair) {
        all.sum.set(all.sum.get().wrapping_add(pair ^ pair >> 29));
    }
    if object != ENDS
        && let Some(visited) = &mut *all.visited.borrow_mut()
    {
        let counts = visited.present.entry(object).or_default();
        counts.resize(counts.len().max(t.id.index() + 1), 0);
        counts[t.id.index()] += 1;
    }
}

/// The object is gone: another at its address has no past.
pub fn forget(object: u64) {
    let all = &*SUCCESSIONS;
    all.last.borrow_mut().remove(&object);
    if let Some(visited) = &mut *all.visited.borrow_mut()
        && let Some(visits) = visited.present.remove(&object)
    {
        visited.is_over(object, visits);
    }
}

/// The run ends: records the busiest objects.
pub fn finish() {
    let Some(mut visited) = SUCCESSIONS.visited.borrow_mut().take() else {
        return;
    };
    let mut present: Vec<(u64, Vec<u64>)> = visited.present.drain().collect();
    present.sort_unstable_by_key(|(object, _)| *object);
    present
        .into_iter()
        .for_each(|(object, visits)| visited.is_over(object, visits));
    crate::base::report::write(&Record::Busy(visited.busy));
}

/// The same for two runs in which the same pairs succeeded one another; 0 if none were kept.
pub fn hash() -> u64 {
    SUCCESSIONS.sum.get()
}
