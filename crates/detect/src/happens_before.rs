//! Happens-before of one execution, as it runs.
//!
//! Each thread has two vector clocks. The *hybrid* clock (O'Callahan and Choi, PPoPP 2003) takes the
//! edges of create, join, condition variables, barriers, semaphores, once, and atomics, but none of
//! locks: what merely happened not to overlap stays unordered, and locksets say what could not overlap.
//! The *full* clock takes lock edges too: what it leaves unordered is a data race by C11/C++11.
//!
//! Invariants. An access in a thread's epoch `e` happened before what another thread does now exactly if
//! that thread's clock has at least `e` for the first. One epoch has at most one release, at its end. The
//! full clock covers the hybrid clock's order. A thread's `version` changes when its hybrid clock learns
//! of other threads, and only then: while it stands, which contexts are ordered before the thread is
//! fixed.
//!
//! Cost: releases and acquisitions copy or join a clock, linear in the threads of the run; an acquisition
//! of what is known already is constant. Lock operations touch only the full clock and the lockset.

use crate::atomic_table::Atomics;
use crate::atomics::{Release, Source};
use crate::context::{Context, Contexts};
use crate::fenced_writes::FencedWrites;
use crate::locks::LockTable;
use crate::lockset::{Lockset, Locksets};
use crate::store_history::Histories;
use crate::vector_clock::{Clocks, Epoch, VectorClock};
use alloc::vec::Vec;
use deadheat_model::ThreadId;
use hashbrown::{HashMap, HashSet};
use rustc_hash::FxBuildHasher;

/// Which clocks are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    /// The hybrid clock only: run 1.
    Hybrid,
    /// The full clock only: confirmation.
    Full,
    /// Both: run 2.
    Both,
}

impl Keep {
    fn hybrid(self) -> bool {
        self != Keep::Full
    }

    fn full(self) -> bool {
        self != Keep::Hybrid
    }
}

#[derive(Default)]
pub(crate) struct Thread {
    pub clocks: Clocks,
    pub version: u32,
    /// How often the full clock learned of others.
    pub learned: u32,
    pub held: crate::held_locks::HeldLocks,
    /// Locks taken so far, the outermost of recursive holds.
    pub takings: u64,
    pub lockset: Lockset,
    /// A write was recorded since it last held no lock.
    pub has_written_under_lock: bool,
    /// Clocks at the last release fence: relaxed stores give these.
    pub release_fence: Option<Release>,
    /// Tells that fence from all others of the run; 0 without one.
    pub fence_number: u64,
    /// What relaxed loads saw: the next acquire fence learns it.
    pub unfenced: Clocks,
    /// Addresses of tentative lock words held, oldest first.
    pub tentative: crate::lock_word::Tentative,
    pub has_ended: bool,
}

/// What [`HappensBefore::acquire_all`] keeps, so that it visits an ended thread only once.
#[derive(Default)]
struct Census {
    /// Each thread's own epoch at its last visit.
    epochs: Clocks,
    /// The threads that had not ended at that visit.
    active: Vec<ThreadId>,
    /// The number of threads that existed then.
    counted: usize,
}

/// The clocks, locksets and contexts of one run.
pub struct HappensBefore {
    pub(crate) keep: Keep,
    pub(crate) threads: Vec<Thread>,
    pub(crate) versions: u32,
    pub(crate) changes: u64,
    pub(crate) locks: LockTable,
    pub(crate) locksets: Locksets,
    pub(crate) contexts: Contexts,
    edges: HashMap<u64, Release, FxBuildHasher>,
    pub(crate) atomics: Atomics,
    pub(crate) fenced_writes: FencedWrites,
    pub(crate) known_words: HashSet<u64, FxBuildHasher>,
    pub(crate) freed_words: HashSet<u64, FxBuildHasher>,
    pub(crate) learned_late: u64,
    /// The hybrid clock takes reads-from edges.
    pub(crate) follows_reads: bool,
    /// Present if loads may be stale.
    pub(crate) histories: Option<Histories>,
    /// What unseen code may have released, to any location.
    pub(crate) unseen: Option<Release>,
    /// The current atomic operation takes no hybrid edge.
    pub(crate) is_counting: bool,
    /// What threads had done when they were last in a prebuilt library.
    libraries: Release,
    census: Census,
}

impl HappensBefore {
    /// The start of a run, with its main thread.
    pub fn new(keep: Keep) -> HappensBefore {
        let mut hb = HappensBefore {
            keep,
            threads: Vec::new(),
            versions: 0,
            changes: 0,
            locks: LockTable::default(),
            locksets: Locksets::new(),
            contexts: Contexts::new(),
            edges: HashMap::default(),
            atomics: Atomics::new(),
            fenced_writes: FencedWrites::default(),
            known_words: HashSet::default(),
            freed_words: HashSet::default(),
            learned_late: 0,
            follows_reads: false,
            histories: None,
            unseen: None,
            libraries: Release::default(),
            census: Census::default(),
            is_counting: false,
        };
        hb.ensure(ThreadId::MAIN);
        hb
    }

    /// A new thread begins knowing what its creator knows.
    pub fn created(&mut self, parent: ThreadId, child: ThreadId) {
        self.ensure(parent.max(child));
        self.drain_stores(parent);
        if let Ok([from, to]) = self.threads.get_disjoint_mut([parent.index(), child.index()]) {
            to.clocks.join(&from.clocks);
            to.learned += 1;
        }
        self.new_version(child);
        self.advance(parent, true);
    }

    /// A thread ended; what it held it holds no more (robust mutexes are released by their own event).
    pub fn ended(&mut self, thread: ThreadId) {
        self.drain_stores(thread);
        self.ensure(thread);
        let t = &mut self.threads[thread.index()];
        (t.release_fence, t.fence_number) = (None, 0);
        (t.unfenced, t.has_ended) = (Clocks::default(), true);
        self.contexts.ended(thread);
        self.advance(thread, true);
    }

    /// A thread joined one that ended.
    pub fn joined(&mut self, thread: ThreadId, child: ThreadId) {
        self.ensure(thread.max(child));
        if thread == child {
            return;
        }
        let clocks = core::mem::take(&mut self.threads[child.index()].clocks);
        self.learn(thread, &clocks, None, true);
        self.threads[child.index()].clocks = clocks;
    }

    /// Every thread that was created has been joined.
    pub fn all_joined(&mut self) {
        self.contexts.all_joined();
    }

    /// What a thread did so far happens before what follows [`acquire_edge`](Self::acquire_edge) with
    /// this key. Call it only where someone may receive it: a signal that finds no waiter is no edge.
    pub fn release_edge(&mut self, thread: ThreadId, key: u64) {
        self.drain_stores(thread);
        self.ensure(thread);
        self.edges.entry(key).or_default().add(&self.threads[thread.index()], thread, true);
        self.advance(thread, true);
    }

    /// See [`release_edge`](Self::release_edge).
    pub fn acquire_edge(&mut self, thread: ThreadId, key: u64) {
        self.drain_stores(thread);
        self.ensure(thread);
        if let Some(release) = self.edges.get(&key) {
            self.threads[thread.index()].learn(&release.clocks, release.owner, true, &mut self.versions, &mut self.changes);
        }
    }

    /// The thread was told something by a way that is not followed: all that any thread did so far happens before what
    /// it does next. More order than there is, never less.
    pub fn acquire_all(&mut self, thread: ThreadId) {
        self.ensure(thread);
        let mut census = core::mem::take(&mut self.census);
        census.active.extend((census.counted..self.threads.len()).map(|index| ThreadId(index as u32)));
        census.counted = self.threads.len();
        for &id in &census.active {
            let own = &self.threads[id.index()].clocks;
            census.epochs.hybrid.set(id, own.hybrid.get(id));
            census.epochs.full.set(id, own.full.get(id));
        }
        self.learn(thread, &census.epochs, None, true);
        census.active.retain(|id| *id == thread || !self.threads[id.index()].has_ended);
        census.active.iter().for_each(|id| self.advance(*id, true));
        self.census = census;
    }

    /// The thread executed code that may have acquired from and released to any location.
    pub fn ran_unseen_code(&mut self, thread: ThreadId) {
        self.acquire_all(thread);
        self.unseen.get_or_insert_default().add(&self.threads[thread.index()], thread, true);
        self.advance(thread, true);
    }

    /// The thread is in a prebuilt library, which may order it after all that were in one before. Like a lock, that gives no hybrid edge.
    pub fn passed_library(&mut self, thread: ThreadId) {
        self.ensure(thread);
        self.acquire_libraries(thread);
        self.release_to_libraries(thread);
        self.advance(thread, false);
    }

    pub(crate) fn acquire_libraries(&mut self, thread: ThreadId) {
        let (own, release) = (&mut self.threads[thread.index()], &self.libraries);
        own.learn(&release.clocks, release.owner, false, &mut self.versions, &mut self.changes);
    }

    pub(crate) fn release_to_libraries(&mut self, thread: ThreadId) {
        self.libraries.add(&self.threads[thread.index()], thread, false);
    }

    /// The thread makes an acquire load of a location that unseen code may have written.
    #[inline]
    pub fn acquire_unseen(&mut self, thread: ThreadId) {
        if let Some(release) = self.unseen.take() {
            self.ensure(thread);
            self.learn(thread, &release.clocks, release.owner, true);
            self.unseen = Some(release);
        }
    }

    /// Nobody will acquire by this key any more (a barrier's round is over, the object is destroyed).
    pub fn edge_forgotten(&mut self, key: u64) {
        self.edges.remove(&key);
    }

    /// The number of the running thread's present moment for shadow cells, at least 1. It changes with
    /// lock operations and releases; the same number may come again with the same lockset, until the next release.
    #[inline(always)]
    pub fn context(&mut self, thread: ThreadId, atomic: bool) -> u32 {
        self.ensure(thread);
        self.context_with(thread, self.threads[thread.index()].lockset) | u32::from(atomic)
    }

    /// The same for a plain access with this lockset. It is 0 in a run without the hybrid clock.
    #[inline(always)]
    pub(crate) fn context_with(&mut self, thread: ThreadId, lockset: Lockset) -> u32 {
        match self.keep.hybrid() {
            true => self.contexts.enter(thread, &mut self.threads[thread.index()].clocks.hybrid, lockset),
            false => 0,
        }
    }

    /// The first components of the thread's hybrid clock. They do not move in memory.
    #[inline(always)]
    pub fn first_epochs(&mut self, thread: ThreadId) -> &[Epoch] {
        self.threads[thread.index()].clocks.hybrid.pin()
    }

    /// What a context's number stands for.
    #[inline(always)]
    pub fn context_of(&self, context: u32) -> Context {
        self.contexts.get(context)
    }

    /// All contexts: their number, their limit, what was cut.
    #[inline(always)]
    pub fn contexts(&mut self) -> &mut Contexts {
        &mut self.contexts
    }

    /// All locksets.
    pub fn locksets(&self) -> &Locksets {
        &self.locksets
    }

    /// The thread's present lockset.
    #[inline]
    pub fn lockset(&self, thread: ThreadId) -> Lockset {
        self.threads.get(thread.index()).map_or(Lockset::EMPTY, |t| t.lockset)
    }

    /// Changes when what the thread knows of others by the hybrid clock changes, and never comes again:
    /// a memo of transitions is good for one (context, version).
    #[inline]
    pub fn version(&self, thread: ThreadId) -> u32 {
        self.threads.get(thread.index()).map_or(0, |t| t.version)
    }

    /// A number that grows whenever an atomic operation changes a clock, a lockset or a lock word.
    /// While it stays the same, and one thread makes atomic operations only, a load that the thread has made before has no
    /// effect if it finds the same value.
    #[inline]
    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// The thread's present epoch by the hybrid clock.
    #[inline]
    pub fn hybrid_epoch(&self, thread: ThreadId) -> Epoch {
        self.knows(thread, thread)
    }

    /// The thread's present epoch by the full clock.
    #[inline]
    pub fn full_epoch(&self, thread: ThreadId) -> Epoch {
        self.threads
            .get(thread.index())
            .map_or(0, |t| t.clocks.full.get(thread))
    }

    /// Whether what `other` did in its hybrid epoch `epoch` is ordered before `thread`'s present.
    #[inline(always)]
    pub fn ordered(&self, thread: ThreadId, other: ThreadId, epoch: Epoch) -> bool {
        self.knows(thread, other) >= epoch
    }

    /// The same by the full clock.
    #[inline]
    pub fn fully_ordered(&self, thread: ThreadId, other: ThreadId, epoch: Epoch) -> bool {
        self.threads
            .get(thread.index())
            .is_some_and(|t| t.clocks.full.get(other) >= epoch)
    }

    /// Atomic operations on locations beyond the bound; their order is coarser than it was.
    pub fn atomics_cut(&self) -> u64 {
        self.atomics.overflowed
    }

    /// The most 8-byte granules that had release sequences or lock words of their own at once.
    pub fn atomic_variables(&self) -> u64 {
        self.atomics.most_states() as u64
    }

    /// Bounds the number of 8-byte granules whose release sequences are told apart.
    pub fn limit_atomics(&mut self, granules: usize) {
        self.atomics.limit = granules;
    }

    /// Whether the full clock is kept.
    #[inline]
    pub fn keeps_full(&self) -> bool {
        self.keep.full()
    }

    #[inline(always)]
    fn knows(&self, thread: ThreadId, other: ThreadId) -> Epoch {
        self.threads
            .get(thread.index())
            .map_or(0, |t| t.clocks.hybrid.get(other))
    }

    /// Makes the thread known; it then knows nothing but its own first epoch.
    #[inline]
    pub(crate) fn ensure(&mut self, thread: ThreadId) {
        if thread.index() >= self.threads.len() {
            self.add_threads(thread);
        }
    }

    #[cold]
    fn add_threads(&mut self, last: ThreadId) {
        for i in self.threads.len()..=last.index() {
            let mut thread = Thread::default();
            let own = |keep: bool, clock: &mut VectorClock| {
                if keep {
                    clock.set(ThreadId(i as u32), 1)
                }
            };
            own(self.keep.hybrid(), &mut thread.clocks.hybrid);
            own(self.keep.full(), &mut thread.clocks.full);
            self.threads.push(thread);
            self.new_version(ThreadId(i as u32));
        }
    }

    #[inline]
    pub(crate) fn new_version(&mut self, thread: ThreadId) {
        self.versions = self.versions.wrapping_add(1);
        self.threads[thread.index()].version = self.versions;
    }

    /// Begins the next epoch: always of the full clock, of the hybrid clock only after a hybrid edge.
    #[inline(always)]
    pub(crate) fn advance(&mut self, thread: ThreadId, hybrid: bool) {
        self.changes += 1;
        let clocks = &mut self.threads[thread.index()].clocks;
        if self.keep.full() {
            clocks.full.advance(thread);
        }
        if hybrid && self.keep.hybrid() {
            clocks.hybrid.advance(thread);
        }
    }

    /// The thread learns a release's clocks; tells whether the hybrid clock learned anything.
    pub(crate) fn learn(
        &mut self,
        thread: ThreadId,
        from: &Clocks,
        owner: Option<(ThreadId, Epoch, Epoch)>,
        hybrid: bool,
    ) -> bool {
        self.threads[thread.index()].learn(from, owner, hybrid, &mut self.versions, &mut self.changes)
    }
}

impl Thread {
    /// What it gives in a release, apart from its own epochs.
    #[inline(always)]
    pub fn source(&self, hybrid: bool) -> Source {
        Source(u64::from(self.version) << 32 | u64::from(self.learned << 1 | u32::from(hybrid)))
    }

    /// A relaxed load has read from this release: the next acquire fence learns it.
    #[inline(always)]
    pub fn keep_for_fence(&mut self, release: &Release, hybrid: bool) {
        if release.owner.is_some_and(|o| knows_owner(&self.clocks, o, hybrid)) {
            return;
        }
        self.join_unfenced(release, hybrid);
    }

    fn join_unfenced(&mut self, release: &Release, hybrid: bool) {
        self.unfenced.full.join(&release.clocks.full);
        if hybrid {
            self.unfenced.hybrid.join(&release.clocks.hybrid);
        }
    }

    /// See [`HappensBefore::learn`], whose counters these are.
    #[inline(always)]
    pub fn learn(
        &mut self,
        from: &Clocks,
        owner: Option<(ThreadId, Epoch, Epoch)>,
        hybrid: bool,
        versions: &mut u32,
        changes: &mut u64,
    ) -> bool {
        !owner.is_some_and(|o| knows_owner(&self.clocks, o, hybrid)) && self.join(from, hybrid, versions, changes)
    }

    fn join(&mut self, from: &Clocks, hybrid: bool, versions: &mut u32, changes: &mut u64) -> bool {
        if self.clocks.full.join(&from.full) {
            self.learned += 1;
            *changes += 1;
        }
        if hybrid && self.clocks.hybrid.join(&from.hybrid) {
            *versions = versions.wrapping_add(1);
            self.version = *versions;
            *changes += 1;
            return true;
        }
        false
    }
}

/// Whether these clocks cover the release of this owner's epochs, and so all that it gave.
#[inline(always)]
fn knows_owner(clocks: &Clocks, (owner, hybrid_epoch, full_epoch): (ThreadId, Epoch, Epoch), hybrid: bool) -> bool {
    (full_epoch == 0 || clocks.full.get(owner) >= full_epoch) && (!hybrid || clocks.hybrid.get(owner) >= hybrid_epoch)
}

impl Release {
    /// Adds a thread's clocks to what is given; without hybrid edge only the full clock.
    #[inline(always)]
    pub fn add(&mut self, t: &Thread, thread: ThreadId, hybrid: bool) {
        let source = t.source(hybrid);
        if core::mem::replace(&mut self.source, source) != source {
            return self.add_clocks(&t.clocks, thread, hybrid);
        }
        let own = |clock: &mut VectorClock, from: &VectorClock| {
            let epoch = from.get(thread);
            if epoch > 0 {
                clock.set(thread, epoch);
            }
            epoch
        };
        let hybrid_epoch = if hybrid { own(&mut self.clocks.hybrid, &t.clocks.hybrid) } else { 0 };
        let full_epoch = own(&mut self.clocks.full, &t.clocks.full);
        self.owner = self.owner.map(|_| (thread, hybrid_epoch, full_epoch));
    }

    fn add_clocks(&mut self, from: &Clocks, thread: ThreadId, hybrid: bool) {
        let empty = || self.clocks.hybrid.is_empty() && self.clocks.full.is_empty();
        if self.owner.is_some_and(|o| knows_owner(from, o, true)) || empty() {
            self.clocks.full.copy_from(&from.full);
            if hybrid {
                self.clocks.hybrid.copy_from(&from.hybrid);
            }
            // Without hybrid edge an owner would vouch for a hybrid clock that may be older than it.
            let pure = hybrid || self.clocks.hybrid.is_empty();
            let hybrid_epoch = if hybrid { from.hybrid.get(thread) } else { 0 };
            self.owner = pure.then(|| (thread, hybrid_epoch, from.full.get(thread)));
        } else {
            self.clocks.full.join(&from.full);
            if hybrid {
                self.clocks.hybrid.join(&from.hybrid);
            }
            self.owner = None;
        }
    }

    /// Whether it gives all that this fence of the thread gives.
    #[inline]
    pub fn has_fence(&self, fence: &Release, thread: ThreadId) -> bool {
        self.has_head(thread) && fence.owner.is_some_and(|owner| knows_owner(&self.clocks, owner, true))
    }

    /// Adds what a fence gave.
    pub fn add_release(&mut self, from: &Release, hybrid: bool) {
        self.source = Source::default();
        let empty = || self.clocks.hybrid.is_empty() && self.clocks.full.is_empty();
        if hybrid && (self.owner.is_some_and(|o| knows_owner(&from.clocks, o, true)) || empty()) {
            self.clocks.copy_from(&from.clocks);
            self.owner = from.owner;
        } else {
            self.clocks.full.join(&from.clocks.full);
            if hybrid {
                self.clocks.hybrid.join(&from.clocks.hybrid);
            }
            self.owner = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unseen_code_orders_only_the_acquires_that_follow_it() {
        use crate::{AtomicEvent, AtomicKind};
        use deadheat_model::MemoryOrder::{Acquire, Relaxed};
        let (a, b) = (ThreadId(1), ThreadId(2));
        let load = |order| AtomicEvent { address: 64, size: 4, kind: AtomicKind::Load, order, before: Some(0) };
        let mut hb = HappensBefore::new(Keep::Full);
        hb.created(ThreadId::MAIN, a);
        hb.created(ThreadId::MAIN, b);
        let before = hb.full_epoch(a);
        hb.ran_unseen_code(a);
        hb.atomic(b, load(Relaxed));
        assert!(!hb.fully_ordered(b, a, before));
        hb.fence(b, Acquire);
        assert!(hb.fully_ordered(b, a, before));
        hb.atomic(b, load(Acquire));
        assert!(!hb.fully_ordered(b, a, hb.full_epoch(a)));
    }

    #[test]
    fn whoever_is_told_by_anybody_comes_after_all_that_was_done_and_nothing_that_follows() {
        let (a, b) = (ThreadId(1), ThreadId(2));
        let mut hb = HappensBefore::new(Keep::Both);
        hb.created(ThreadId::MAIN, a);
        hb.created(ThreadId::MAIN, b);
        let done = hb.full_epoch(a);
        assert!(!hb.fully_ordered(b, a, done));
        hb.acquire_all(b);
        assert!(hb.fully_ordered(b, a, done) && hb.ordered(b, a, done));
        let next = hb.full_epoch(a);
        assert!(!hb.fully_ordered(b, a, next) && !hb.fully_ordered(a, b, hb.full_epoch(b)));
    }

    #[test]
    fn acquiring_everything_covers_ended_threads_without_visiting_them_again() {
        let (late, mut hb, mut last_epochs) = (ThreadId(1), HappensBefore::new(Keep::Both), Vec::new());
        hb.created(ThreadId::MAIN, late);
        for thread in (2..300).map(ThreadId) {
            hb.created(ThreadId::MAIN, thread);
            hb.acquire_all(ThreadId::MAIN);
            hb.release_edge(thread, 7);
            last_epochs.push((thread, hb.full_epoch(thread)));
            assert!(!hb.fully_ordered(ThreadId::MAIN, thread, hb.full_epoch(thread)));
            hb.ended(thread);
        }
        hb.acquire_all(late);
        assert_eq!(hb.census.active, [ThreadId::MAIN, late]);
        for (thread, epoch) in last_epochs {
            assert!(hb.fully_ordered(late, thread, epoch) && hb.ordered(late, thread, epoch));
        }
    }
}
