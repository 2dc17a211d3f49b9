//! Who waits for what while holding what: the events from which cycles of waiting are predicted.
//!
//! Source: Goodlock (Havelund, SPIN 2000) and iGoodlock (Joshi, Park, Sen and Naik, PLDI 2009, section 2.2): a
//! *dependency* says that a thread waited for a resource at a place while it held others. What differs:
//! - resources are not only locks. A thread holds its own end until it ends, so a join is a wait for it; a
//!   condition variable or semaphore is *owed* by a thread that is about to signal it: what the thread took
//!   since it last did so, it took while owing. So cycles through joins, condition variables and semaphores are
//!   chains of dependencies like any other;
//! - how a lock is held counts: two readers do not wait for each other;
//! - what was only tried or taken with a time-out is held, and never waited for;
//! - dependencies at the same places on the same resources are one, with the threads and moments it was seen in;
//! - two dependencies go together only if creation and joining of threads leave them unordered. Other
//!   synchronisation orders by accident of one schedule and is not used.
//!
//! The result is a suspicion: only an execution shows a deadlock. Cost: a hash over what the thread holds, per
//! wait; a bounded number of dependencies, and what is left out is counted. Beyond their bound, moments are merged into one
//! that is ordered with fewer others, so no cycle is lost. Dependencies that are ordered before everything to come make room for new ones.

use crate::vector_clock::{Epoch, VectorClock};
use alloc::collections::VecDeque;
use alloc::rc::Rc;
use alloc::vec::Vec;
use deadheat_model::{LockMode, ObjectId, ObjectKind, ThreadId};
use hashbrown::HashMap;
use rustc_hash::FxBuildHasher;

/// Most dependencies kept.
const DEPENDENCIES: usize = 1 << 15;
/// With fewer dependencies, it does not pay to look for those of the past.
const MIN_SWEEP: usize = 1 << 10;
/// The maximum of distinct moments of a dependency.
const MOMENTS: usize = 24;
/// Most moments of one thread.
const PER_THREAD: usize = 4;
/// What a thread took since it last signalled is looked back at so far.
const RECENT: usize = 12;
/// Dependencies that are known to have a moment without a look-up.
const NOTED: usize = 1024;
/// More locks than this held at once are not told apart.
const HELD: usize = 64;
/// A lock word is not added to this many held locks.
const HELD_BEFORE_WORD: usize = 8;

/// What can be waited for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Resource {
    /// Its kind; [`ObjectKind::Thread`] is a thread's end, the address being its number.
    pub kind: ObjectKind,
    /// Which.
    pub object: ObjectId,
}

impl Resource {
    /// The end of a thread.
    pub fn end_of(thread: ThreadId) -> Resource {
        let object = ObjectId {
            address: thread.0.into(),
            generation: 0,
        };
        Resource {
            kind: ObjectKind::Thread,
            object,
        }
    }

    /// Whether it is a word that has behaved as a lock.
    pub fn is_word(self) -> bool {
        self.kind == ObjectKind::LockWord
    }

    /// Whether it is held by who took it, and by nobody else.
    pub fn is_lock(self) -> bool {
        use ObjectKind::*;
        matches!(self.kind, Mutex | RwLock | SpinLock | PythonLock | LockWord)
    }
}

/// A place in the program, as the caller numbers them.
pub type Place = u32;

/// A resource that is held.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Hold {
    /// Which.
    pub resource: Resource,
    /// How.
    pub mode: LockMode,
    /// Where it was taken; where it was signalled, if it was owed.
    pub place: Place,
    /// Whether it was taken before: a lock, a semaphore used as one. If not, it was only owed.
    pub taken: bool,
}

/// A wait that came about with these resources held.
#[derive(Clone, Debug)]
pub struct Dependency {
    /// What was waited for.
    pub wants: Resource,
    /// How.
    pub mode: LockMode,
    /// Where.
    pub place: Place,
    /// What was held, in order of taking; what is owed is no lock.
    pub holds: Vec<Hold>,
    /// Who, when.
    pub moments: Vec<Moment>,
    /// The threads that came when there was no room for their moments, ascending. The last moment stands for them all.
    further_threads: Vec<ThreadId>,
}

impl Dependency {
    /// The threads that it was seen in, some of them more than once.
    pub(crate) fn threads(&self) -> impl Iterator<Item = ThreadId> {
        self.moments.iter().map(|m| m.thread).chain(self.further_threads.iter().copied())
    }

    /// Whether this one of its moments may be of the thread whose end is `end`.
    pub(crate) fn may_end(&self, moment: &Moment, end: Resource) -> bool {
        let is_it = |thread: &ThreadId| Resource::end_of(*thread) == end;
        is_it(&moment.thread) || moment.is_of_several() && self.further_threads.iter().any(is_it)
    }

    fn add_moment(&mut self, moment: Moment) {
        let is_own = |m: &Moment| m.thread == moment.thread && !m.is_of_several();
        let own = self.moments.iter().rev().filter(|m| is_own(m));
        if own.clone().any(|m| Rc::ptr_eq(&m.clock, &moment.clock)) {
            return;
        }
        if self.moments.len() < MOMENTS && own.count() < PER_THREAD {
            return self.moments.push(moment);
        }
        if let Some(last) = self.moments.iter_mut().rfind(|m| is_own(m)) {
            // A thread's knowledge only grows, but a signal reports earlier waits again.
            if moment.epoch <= last.clock.get(last.thread) && !moment.clock.covers(&last.clock) {
                last.clock = moment.clock;
            }
            last.epoch = last.epoch.max(moment.epoch);
            return;
        }
        if let Err(at) = self.further_threads.binary_search(&moment.thread) {
            self.further_threads.insert(at, moment.thread);
        }
        match self.moments.get_mut(MOMENTS) {
            Some(several) => Rc::make_mut(&mut several.clock).restrict_to(&moment.clock),
            None => self.moments.push(Moment { epoch: SEVERAL, ..moment }),
        }
    }
}

/// A thread at a time.
#[derive(Clone, Debug)]
pub struct Moment {
    /// Who.
    pub thread: ThreadId,
    /// What is known at its beginning.
    clock: Rc<VectorClock>,
    /// The thread's epoch at its end, or [`SEVERAL`].
    epoch: Epoch,
}

/// The epoch of a moment that stands for several threads: it is before nothing.
const SEVERAL: Epoch = Epoch::MAX;

impl Moment {
    fn new(thread: ThreadId, clock: Rc<VectorClock>) -> Moment {
        let epoch = clock.get(thread);
        Moment { thread, clock, epoch }
    }

    fn is_of_several(&self) -> bool {
        self.epoch == SEVERAL
    }

    /// Whether neither is before the other by creation and joining of threads.
    pub fn unordered(&self, other: &Moment) -> bool {
        let before = |a: &Moment, b: &Moment| b.clock.get(a.thread) >= a.epoch;
        let may_differ = self.thread != other.thread || self.is_of_several() || other.is_of_several();
        may_differ && !before(self, other) && !before(other, self)
    }
}

#[derive(Default)]
struct Thread {
    clock: VectorClock,
    /// The clock as moments share it; none since it changed.
    shared: Option<Rc<VectorClock>>,
    held: Vec<Hold>,
    /// Tells this thread and state of its clock from all others.
    stamp: u64,
    /// What it waited for lately, the latest last.
    recent: VecDeque<Wait>,
    /// What it owed at its last signal, and its waits since.
    signalled: Option<Hold>,
    unsignalled: usize,
    is_joined: bool,
}

/// A wait, with its thread's clock and stamp.
#[derive(Clone)]
struct Wait {
    hold: Hold,
    clock: Rc<VectorClock>,
    stamp: u64,
}

/// Adds a hold to a hash.
#[inline(always)]
fn mix(hash: u64, hold: &Hold) -> u64 {
    const ODD: u64 = 0x9e37_79b9_7f4a_7c15;
    let Hold { resource, mode, place, taken } = *hold;
    let how = (resource.kind as u64) << 2 | (mode as u64) << 1 | u64::from(taken);
    let hash = (hash.rotate_left(29) ^ resource.object.address ^ how << 56).wrapping_mul(ODD);
    (hash.rotate_left(29) ^ u64::from(resource.object.generation) << 32 ^ u64::from(place)).wrapping_mul(ODD)
}

/// The dependencies of one run.
#[derive(Default)]
pub struct LockOrder {
    threads: Vec<Thread>,
    dependencies: Vec<Dependency>,
    /// Dependencies by the hash of all but their moments.
    index: HashMap<u64, u32, FxBuildHasher>,
    /// Such hashes, each with the stamp of a moment that the dependency has.
    noted: Vec<(u64, u64)>,
    stamps: u64,
    /// The dependencies that were left by the last search for those of the past.
    swept: usize,
    /// Dependencies not kept for want of room.
    pub cut: u64,
}

impl LockOrder {
    /// No dependency yet.
    pub fn new() -> LockOrder {
        LockOrder::default()
    }

    /// The dependencies so far.
    pub fn dependencies(&self) -> &[Dependency] {
        &self.dependencies
    }

    #[inline(always)]
    fn thread(&mut self, thread: ThreadId) -> &mut Thread {
        if self.threads.len() <= thread.index() {
            self.add_threads(thread);
        }
        &mut self.threads[thread.index()]
    }

    #[cold]
    fn add_threads(&mut self, thread: ThreadId) {
        while self.threads.len() <= thread.index() {
            let own = ThreadId(self.threads.len() as u32);
            let mut new = Thread::default();
            new.clock.set(own, 1);
            self.threads.push(new);
        }
    }

    /// `parent` creates `child`.
    pub fn created(&mut self, parent: ThreadId, child: ThreadId) {
        self.thread(child.max(parent));
        let known = self.threads[parent.index()].clock.clone();
        let child = &mut self.threads[child.index()];
        child.clock.join(&known);
        child.shared = None;
        let parent_record = &mut self.threads[parent.index()];
        parent_record.clock.advance(parent);
        parent_record.shared = None;
    }

    /// `thread` has joined `child`; its wait was told before by [`waits`](Self::waits).
    pub fn joined(&mut self, thread: ThreadId, child: ThreadId) {
        self.thread(child.max(thread));
        self.threads[child.index()].is_joined = true;
        let known = self.threads[child.index()].clock.clone();
        let record = &mut self.threads[thread.index()];
        record.clock.join(&known);
        record.shared = None;
    }

    /// Says for each dependency whether it is *past*: creation and joining order it before all later waits, so it forms no cycle with them.
    /// There is an answer only if the table has doubled since the last one, and most of it is past.
    pub(crate) fn past(&mut self) -> Option<Vec<bool>> {
        if self.dependencies.len() < MIN_SWEEP.max(2 * self.swept) {
            return None;
        }
        // A signal may still report a thread's recent waits.
        let live = self.threads.iter().enumerate().filter(|(_, thread)| !thread.is_joined);
        let earliest = live.map(|(index, thread)| (index, thread.recent.front().map_or(&thread.clock, |wait| &*wait.clock)));
        let earliest = Vec::from_iter(earliest);
        let is_past = |moment: &Moment| {
            let is_known = |(index, clock): &(usize, &VectorClock)| *index == moment.thread.index() || clock.get(moment.thread) >= moment.epoch;
            !moment.is_of_several() && earliest.iter().all(is_known)
        };
        let past = Vec::from_iter(self.dependencies.iter().map(|dependency| dependency.moments.iter().all(is_past)));
        let left = past.iter().filter(|is_past| !**is_past).count();
        let pays = 2 * left < past.len();
        self.swept = if pays { left } else { past.len() };
        pays.then_some(past)
    }

    /// Drops the dependencies that are [`past`](Self::past).
    pub(crate) fn forget(&mut self, past: &[bool]) {
        let mut kept = 0;
        let moved = Vec::from_iter(past.iter().map(|is_past| {
            kept += u32::from(!is_past);
            (!is_past).then(|| kept - 1)
        }));
        self.index.retain(|_, at| moved[*at as usize].map(|new| *at = new).is_some());
        let mut past = past.iter();
        self.dependencies.retain(|_| past.next() == Some(&false));
        self.noted.clear();
    }

    /// `thread` waits, or would have waited, without a time limit for a resource; `but` is a lock that it gives
    /// back meanwhile.
    #[inline]
    pub fn waits(&mut self, thread: ThreadId, wants: Resource, mode: LockMode, place: Place, but: Option<Resource>) {
        self.thread(thread);
        let record = &mut self.threads[thread.index()];
        let clock = record.shared.get_or_insert_with(|| {
            self.stamps += 1;
            record.stamp = self.stamps;
            Rc::new(record.clock.clone())
        });
        let hold = Hold {
            resource: wants,
            mode,
            place,
            taken: true,
        };
        if record.recent.len() == RECENT {
            record.recent.pop_front();
        }
        record.recent.push_back(Wait { hold, clock: clock.clone(), stamp: record.stamp });
        record.unsignalled += 1;
        let is_held = move |h: &&Hold| Some(h.resource) != but;
        let key = record.held.iter().filter(is_held).fold(mix(0, &hold), mix);
        if self.noted.get(slot(key, record.stamp)) != Some(&(key, record.stamp)) {
            let (held, last) = (core::mem::take(&mut record.held), record.recent.len() - 1);
            self.add(key, thread, last, held.iter().filter(is_held).copied());
            self.threads[thread.index()].held = held;
        }
    }

    /// `thread` would have waited for a lock, took it, and gives it back before it waits for anything else: what
    /// [`waits`](Self::waits), [`took`](Self::took) and [`gave`](Self::gave) do together.
    pub fn passed_through(&mut self, thread: ThreadId, resource: Resource, mode: LockMode, place: Place) {
        self.waits(thread, resource, mode, place, None);
        self.cut += u64::from(self.thread(thread).held.len() >= HELD);
    }

    /// `thread` has taken a lock word, and would have waited for it. That matters only while it holds another lock. Words leave half of
    /// all room to other resources.
    pub fn took_word(&mut self, thread: ThreadId, word: Resource, place: Place) {
        let has_room = self.dependencies.len() < DEPENDENCIES / 2;
        let record = self.thread(thread);
        if has_room && !record.held.is_empty() {
            // No signal is owed during this wait.
            let (recent, unsignalled) = (core::mem::take(&mut record.recent), record.unsignalled);
            self.waits(thread, word, LockMode::Write, place, None);
            let record = self.thread(thread);
            (record.recent, record.unsignalled) = (recent, unsignalled);
        }
        if self.thread(thread).held.len() < HELD_BEFORE_WORD {
            self.took(thread, word, LockMode::Write, place);
        }
    }

    /// `thread` has taken a lock.
    #[inline]
    pub fn took(&mut self, thread: ThreadId, resource: Resource, mode: LockMode, place: Place) {
        let record = self.thread(thread);
        if record.held.len() < HELD {
            record.held.push(Hold {
                resource,
                mode,
                place,
                taken: true,
            });
        } else {
            self.cut += 1;
        }
    }

    /// `thread` gives a lock back.
    #[inline]
    pub fn gave(&mut self, thread: ThreadId, resource: Resource) {
        let record = self.thread(thread);
        if record.held.pop_if(|h| h.resource == resource).is_none()
            && let Some(at) = record.held.iter().rposition(|h| h.resource == resource)
        {
            record.held.remove(at);
        }
    }

    /// `thread` signals a condition variable or posts a semaphore: it owed that in the waits before, back to where
    /// it took the semaphore itself, if it did.
    pub fn signals(&mut self, thread: ThreadId, resource: Resource, place: Place) {
        let record = self.thread(thread);
        let mut owed = Hold {
            resource,
            mode: LockMode::Write,
            place,
            taken: false,
        };
        // The same signal has reported the earlier waits already.
        let is_same = record.signalled.replace(owed) == Some(owed) && resource.kind != ObjectKind::Semaphore;
        let (count, unsignalled) = (record.recent.len(), core::mem::take(&mut record.unsignalled));
        let first = if is_same { count.saturating_sub(unsignalled) } else { 0 };
        let since = (first..count).rfind(|at| record.recent[*at].hold.resource == resource);
        owed.taken = since.is_some() && resource.kind == ObjectKind::Semaphore;
        for at in since.map_or(first, |at| at + 1)..count {
            let wait = &self.threads[thread.index()].recent[at];
            let key = mix(mix(0, &wait.hold), &owed);
            if self.noted.get(slot(key, wait.stamp)) != Some(&(key, wait.stamp)) {
                self.add(key, thread, at, core::iter::once(owed));
            }
        }
    }

    /// Keeps the dependency with this hash of the thread's recent wait with index `at`.
    #[inline(never)]
    fn add(&mut self, key: u64, thread: ThreadId, at: usize, holds: impl Iterator<Item = Hold>) {
        let Wait { hold, clock, stamp } = self.threads[thread.index()].recent[at].clone();
        let moment = Moment::new(thread, clock);
        if let Some(known) = self.index.get(&key) {
            self.dependencies[*known as usize].add_moment(moment);
            // A run in which no wait is repeated needs no table.
            self.noted.resize(NOTED, (0, 0));
            self.noted[slot(key, stamp)] = (key, stamp);
        } else if self.dependencies.len() == DEPENDENCIES {
            self.cut += 1;
        } else {
            self.index.insert(key, self.dependencies.len() as u32);
            self.dependencies.push(Dependency {
                wants: hold.resource,
                mode: hold.mode,
                place: hold.place,
                holds: holds.collect(),
                moments: alloc::vec![moment],
                further_threads: Vec::new(),
            });
        }
    }
}

#[inline(always)]
fn slot(key: u64, stamp: u64) -> usize {
    ((key >> 40) ^ stamp) as usize % NOTED
}
