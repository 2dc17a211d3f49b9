//! Store histories: which older stores an atomic load may read.
//!
//! The model follows Lidbury and Donaldson (POPL 2017) with the rules of RC11. A load may go back as far as the newest store
//! that it must see. It must see a store if that, or a read of it, happens before the load, or if missing it would leave the
//! sequentially consistent (SC) operations without a total order ([`crate::sc_order`]).
//!
//! Modification order is the order of execution, with one exception. A store may *overtake* the stores that a load in its place
//! could miss, unless it would come directly before a read-modify-write. It is then overwritten at once. So may a read-modify-write,
//! which then reads the store before those.
//!
//! Wherever a bound is reached or something is unknown, fewer stores are readable, never more.

use crate::atomics::{AtomicEvent, AtomicKind, Release};
use crate::happens_before::HappensBefore;
use crate::sc_order::{Kept, Nodes, ScOrder};
use crate::store_buffers::{StoreBuffers, StoreId};
use crate::vector_clock::{Clocks, Epoch, VectorClock};
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use deadheat_model::{MemoryOrder, ThreadId};
use hashbrown::HashMap;
use rustc_hash::FxBuildHasher;

/// The maximum number of stores in the history of one location.
const STORES: usize = 16;
/// The maximum number of sequentially consistent fences that are remembered.
const FENCES: usize = 64;
/// A store is visible to all threads after this many nanoseconds.
const VISIBLE_AFTER: u64 = 1_000_000;

#[derive(Default)]
struct Store {
    /// The threads that wrote and read this store, writer first, each with the first epoch in which it knew the store.
    known_to: Vec<(ThreadId, Epoch)>,
    /// The position of the store, or else of its first sequentially consistent (SC) read, in the execution order of SC operations.
    sc_place: Option<u64>,
    /// The sequentially consistent operations that the store (index 0) and its reads (index 1) order before all that is later by coherence.
    precede: [Kept; 2],
    /// A set that holds only this store if it is sequentially consistent, and is empty otherwise.
    sc: Kept,
    /// The store's identity in the store buffers. `None` for the value that was there before the first atomic store.
    id: Option<StoreId>,
    made_at: u64,
    label: u32,
    /// The store is part of a read-modify-write, so no store may be inserted between it and the store that it has read.
    is_update: bool,
    /// The stored value. It and the release clock in `release` are filled in when the store is overwritten.
    value: u64,
    release: Release,
}

impl Store {
    /// Two sets of sequentially consistent (SC) operations: those that must follow an SC access which precedes this store by coherence, and
    /// those that must follow an SC fence before an access which precedes this store.
    fn followers(&self, order: &ScOrder) -> (Nodes, Nodes) {
        let of_access = order.get(self.sc) | order.fences_after(self.known_to.get(..1).unwrap_or_default());
        (of_access, of_access | order.fences_after(&self.known_to))
    }

    fn is_known_to(&self, clock: &VectorClock) -> bool {
        self.known_to.iter().any(|(thread, epoch)| clock.get(*thread) >= *epoch)
    }
}

struct Location {
    size: u32,
    /// The location's recent stores, oldest first. Never empty.
    stores: VecDeque<Store>,
    /// The only thread that has used the location, as long as that thread has never loaded from it.
    scratch_of: Option<ThreadId>,
}

struct Fence {
    thread: ThreadId,
    epoch: Epoch,
    place: u64,
    /// The vector clock of everything that happens before this fence or an earlier sequentially consistent fence.
    covered: VectorClock,
}

#[derive(Default)]
pub(crate) struct Histories {
    locations: HashMap<u64, Location, FxBuildHasher>,
    /// The keys of `locations` in sorted order, for range queries.
    addresses: BTreeSet<u64>,
    fences: VecDeque<Fence>,
    /// The heads of release sequences: the size and clocks of each thread's last release write to each address. The thread's later writes
    /// to that address release these clocks too.
    heads: BTreeMap<(u64, ThreadId), (u32, Clocks)>,
    pub order: ScOrder,
    pub buffers: StoreBuffers,
    now: u64,
    label: u32,
    /// The number of stores that the next load misses, or that the next store overtakes.
    pub chosen: usize,
}

/// How many of the newest stores to a location a load may miss by reading an older value, under each memory model.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Missable {
    /// The number of stores that the C11 memory model allows the load to miss.
    pub c11: usize,
    /// The number of stores that the load may miss on x86-64 (TSO). Never more than `c11`.
    pub tso: usize,
}

/// What a stale load reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Older {
    /// The stale value that the load reads.
    pub value: u64,
    /// The label of the oldest store that the load misses.
    pub missed: u32,
}

impl Histories {
    /// The store history of the accessed location, created if needed. The histories of other locations that overlap it are dropped.
    fn location(&mut self, thread: ThreadId, event: &AtomicEvent) -> &mut Location {
        if self
            .locations
            .get(&event.address)
            .is_none_or(|known| known.size != event.size)
        {
            let known = self.locations.len();
            self.drop_histories(event.address, event.size.into());
            // The constraints of the dropped histories are lost.
            if self.locations.len() < known {
                self.order.close();
            }
            self.addresses.insert(event.address);
        }
        self.locations.entry(event.address).or_insert_with(|| Location {
            size: event.size,
            stores: VecDeque::from([Store::default()]),
            scratch_of: Some(thread),
        })
    }

    pub fn forget(&mut self, address: u64, len: u64) {
        let inside = (address, ThreadId::MAIN)..(address.saturating_add(len), ThreadId::MAIN);
        self.heads.extract_if(inside, |_, _| true).for_each(drop);
        self.drop_histories(address, len);
    }

    fn drop_histories(&mut self, address: u64, len: u64) {
        let near = address.saturating_sub(16)..address.saturating_add(len);
        let overlaps = |start: &u64| start + u64::from(self.locations[start].size) > address;
        let dropped: Vec<u64> = self.addresses.extract_if(near, overlaps).collect();
        for location in dropped.iter().filter_map(|start| self.locations.remove(start)) {
            // All threads read its newest value from now on.
            if let Some(id) = location.stores.back().and_then(|store| store.id) {
                self.buffers.drain(id);
            }
        }
    }

    /// Returns the position up to which the sequentially consistent operations of closed windows precede an access, and the last fence
    /// among those operations. If that fence is no longer remembered, a later one stands for it.
    fn closed_before(&self, clock: &VectorClock, is_sc: bool) -> (u64, Option<&Fence>) {
        let oldest = self.fences.front().filter(|_| self.fences.len() == FENCES);
        let own = self
            .fences
            .iter()
            .rfind(|fence| clock.get(fence.thread) >= fence.epoch)
            .or(oldest);
        let place = match is_sc {
            true => self.order.closed(),
            false => self
                .order
                .latest_before(own.map_or(0, |fence| fence.place))
                .min(self.order.closed()),
        };
        let last = self.fences.iter().rfind(|fence| fence.place <= place);
        (place, last.or(oldest.filter(|_| place > 0)))
    }

    /// Adds the constraints that an access `age` stores before the newest one puts on the order of sequentially consistent (SC) operations.
    /// Returns the operations that it orders before all that is later by coherence, and, if the access is SC, its bit and its position.
    fn order_access(
        &mut self,
        (thread, clock): (ThreadId, &VectorClock),
        event: &AtomicEvent,
        (age, is_write): (usize, bool),
    ) -> (Nodes, Nodes, Option<u64>) {
        self.location(thread, event);
        let (order, stores) = (&mut self.order, &self.locations[&event.address].stores);
        let source = stores.len().saturating_sub(age + 1);
        let all = stores
            .range(..(source + 1) * usize::from(order.has_operations()))
            .flat_map(|store| store.precede);
        // Reads of the same store are not ordered.
        let earlier = all
            .take(2 * source + 1 + usize::from(is_write))
            .fold(0, |all, kept| all | order.get(kept));
        let (before_own, before_fences) = match is_write {
            true => (earlier, earlier),
            false => (0, order.only_fences(earlier)),
        };
        let added = is_sc(event.effective_order()).then(|| order.add_access(thread, clock, event.address, before_own));
        let (own, fences) = (added.map_or(0, |(own, _)| own), order.fences_before(clock));
        let precede = own | fences;
        order.owe((thread, clock.get(thread)), before_fences);
        if is_write && event.order.releases() {
            order.releases((thread, clock.get(thread)), event.address);
        }
        for later in stores.range(source + 1..).filter(|_| precede != 0) {
            let (of_access, of_fence) = later.followers(order);
            order.order(own, of_access);
            order.order(fences, of_fence);
            for (at, access) in later.known_to.iter().enumerate() {
                order.owe(*access, if at == 0 { precede } else { fences });
            }
        }
        (precede, own, added.map(|(_, place)| place))
    }

    /// Whether the newest of these stores can stay in its buffer while the thread's own buffer is written to memory.
    fn can_overtake_on_x86(&self, thread: ThreadId, stores: &VecDeque<Store>) -> bool {
        let earlier = stores.iter().nth_back(1).and_then(|store| store.id);
        let newest = stores.back().and_then(|store| store.id);
        newest.is_some_and(|newest| self.buffers.holds(newest) && self.buffers.can_overtake(newest, thread, earlier))
    }

    /// Inserts a store into the location's modification order, before the `age` newest stores.
    fn insert(&mut self, address: u64, age: usize, mut store: Store, (precede, own): (Nodes, Nodes)) {
        let Some(Location { stores, .. }) = self.locations.get_mut(&address) else {
            return;
        };
        self.order.keep(&mut store.precede[0], precede);
        self.order.keep(&mut store.sc, own);
        stores.insert(stores.len() - age, store);
        if stores.len() > STORES
            && let Some(dropped) = stores.pop_front()
        {
            let earlier = dropped.precede.map(|kept| self.order.get(kept));
            self.order.keep(&mut stores[0].precede[0], earlier[0] | earlier[1]);
        }
    }
}

impl HappensBefore {
    /// Keeps store histories from now on. The full clock must be kept.
    pub fn keep_histories(&mut self) {
        self.histories = Some(Histories::default());
    }

    /// Sets the time, and the label that the next store gets.
    pub fn set_moment(&mut self, nanoseconds: u64, label: u32) {
        if let Some(histories) = &mut self.histories {
            (histories.now, histories.label) = (nanoseconds, label);
        }
    }

    /// How many stores this load, or this compare-exchange that fails, may miss.
    pub fn missable(&mut self, thread: ThreadId, load: &AtomicEvent) -> Missable {
        self.ensure(thread);
        self.histories
            .iter_mut()
            .for_each(|histories| histories.order.reserve());
        let of_load = |histories: &Histories| {
            let location = histories.locations.get(&load.address).filter(|l| l.size == load.size)?;
            let (clock, is_sc) = (&self.threads[thread.index()].clocks.full, is_sc(load.effective_order()));
            let (order, (place, fence)) = (&histories.order, histories.closed_before(clock, is_sc));
            let stores = &location.stores;
            // What the access acquires already precedes all that is later than its source.
            let before_own = is_sc.then(|| order.closure(order.before_access(thread, clock, load.address)));
            let before_fences = order.closure(order.fences_before(clock));
            let may_miss = |store: &&Store| {
                let (of_access, of_fence) = store.followers(order);
                histories.now.saturating_sub(store.made_at) < VISIBLE_AFTER
                    && !store.is_known_to(clock)
                    && store.sc_place.is_none_or(|own| own > place)
                    && fence.is_none_or(|fence| !store.is_known_to(&fence.covered))
                    && before_own.is_none_or(|before| before & of_access == 0)
                    && before_fences & of_fence == 0
            };
            let count = stores.iter().skip(1).rev().take_while(may_miss).count();
            let missed = || stores.iter().rev().take(count);
            let is_buffered = |store: &&Store| store.id.is_some_and(|id| histories.buffers.holds(id));
            let tso = match load.kind {
                AtomicKind::Load => missed().take_while(is_buffered).count(),
                _ => count.min(histories.can_overtake_on_x86(thread, stores).into()),
            };
            Some(Missable { c11: count, tso })
        };
        self.histories.as_ref().and_then(of_load).unwrap_or_default()
    }

    /// What an access reads if it misses `age` stores, which must be at least one.
    pub fn older(&self, address: u64, age: usize) -> Option<Older> {
        let stores = &self.histories.as_ref()?.locations.get(&address)?.stores;
        let at = stores.len().checked_sub(age + 1)?;
        let (value, missed) = (stores[at].value, stores.get(at + 1)?.label);
        Some(Older { value, missed })
    }

    /// The next operation, which is this load, misses `age` stores: at least one, and no more than are missable.
    pub fn miss(&mut self, load: &AtomicEvent, age: usize) -> Option<Older> {
        let older = self.older(load.address, age)?;
        self.histories.as_mut()?.chosen = age;
        Some(older)
    }

    /// How many of the newest stores this store or read-modify-write may overtake, that is, precede in modification order.
    pub fn overtakable(&mut self, thread: ThreadId, store: &AtomicEvent) -> Missable {
        let missable = self.missable(thread, store);
        let of_store = |histories: &Histories| {
            let stores = &histories.locations.get(&store.address)?.stores;
            let c11 = (1..=missable.c11).rfind(|age| !stores[stores.len() - age].is_update)?;
            Some(Missable { c11, ..missable })
        };
        self.histories.as_ref().and_then(of_store).unwrap_or_default()
    }

    /// Makes the next operation, which is this store, precede the `age` newest stores in modification order. `age` must be within the
    /// allowed number. Returns the label of the oldest overtaken store, or `None` if that is a read-modify-write. The caller keeps the
    /// newest value in memory, and reports the value of this store with [`HappensBefore::overtaken_with`].
    pub fn overtake(&mut self, store: &AtomicEvent, age: usize) -> Option<u32> {
        let histories = self.histories.as_mut()?;
        let oldest = histories
            .locations
            .get(&store.address)?
            .stores
            .iter()
            .nth_back(age.checked_sub(1)?)?;
        let label = (!oldest.is_update).then_some(oldest.label)?;
        histories.chosen = age;
        Some(label)
    }

    /// Records the value of the store that has just been inserted before the `age` newest stores of this address.
    pub fn overtaken_with(&mut self, address: u64, age: usize, value: u64) {
        let location = self.histories.as_mut().and_then(|h| h.locations.get_mut(&address));
        if let Some(store) = location.and_then(|location| location.stores.iter_mut().nth_back(age)) {
            store.value = value;
        }
    }

    /// Records a store that is inserted before newer ones in modification order. The release clock of its location does not change.
    pub(crate) fn note_overtaking_write(&mut self, thread: ThreadId, event: &AtomicEvent) {
        let (epoch, continued) = (self.full_epoch(thread), self.continued_release(thread, event));
        let mut release = self.older_release(event).filter(|_| event.reads()).unwrap_or_default();
        let Some(histories) = &mut self.histories else { return };
        let (writer, age) = (&self.threads[thread.index()], core::mem::take(&mut histories.chosen));
        match continued.as_ref().or(writer.release_fence.as_ref()) {
            _ if event.order.releases() => _ = release.clocks.join(&writer.clocks),
            Some(earlier) => _ = release.clocks.join(&earlier.clocks),
            None => {}
        }
        let (precede, own, sc_place) = histories.order_access((thread, &writer.clocks.full), event, (age, true));
        let overwrites = histories
            .location(thread, event)
            .stores
            .iter()
            .nth_back(age)
            .and_then(|store| store.id);
        let id = histories.buffers.push(thread, overwrites);
        histories.buffers.drain(id);
        let store = Store {
            known_to: Vec::from([(thread, epoch)]),
            sc_place,
            id: Some(id),
            made_at: histories.now,
            label: histories.label,
            is_update: event.reads(),
            release,
            ..Store::default()
        };
        histories.insert(event.address, age, store, (precede, own));
    }

    /// The clocks that a write without release ordering releases, if it continues a release sequence of its thread. A write with release
    /// ordering is recorded as the head of a release sequence, and the result is `None`.
    pub(crate) fn continued_release(&mut self, thread: ThreadId, event: &AtomicEvent) -> Option<Release> {
        let (heads, writer) = (&mut self.histories.as_mut()?.heads, &self.threads[thread.index()]);
        if event.order.releases() {
            let head = heads.entry((event.address, thread)).or_default();
            head.0 = event.size;
            head.1.copy_from(&writer.clocks);
            return None;
        }
        let end = event.address + u64::from(event.size);
        let near = heads.range((event.address.saturating_sub(16), ThreadId::MAIN)..(end, ThreadId::MAIN));
        let mut release: Option<Release> = None;
        for ((start, owner), (size, clocks)) in near {
            if *owner == thread && start + u64::from(*size) > event.address {
                let release = release.get_or_insert_with(|| writer.release_fence.clone().unwrap_or_default());
                release.clocks.join(clocks);
                release.owner = None;
            }
        }
        release
    }

    /// Whether only this thread has used the location, and has never loaded it. Code for x86-64 updates such a word as a fence.
    pub fn is_scratch(&self, thread: ThreadId, address: u64) -> bool {
        let location = self.histories.as_ref().and_then(|h| h.locations.get(&address));
        location.is_none_or(|location| location.scratch_of == Some(thread))
    }

    /// Makes all stores so far visible to all threads, so that no later load can miss them.
    pub fn publish_all(&mut self) {
        if let Some(histories) = &mut self.histories {
            histories.locations.clear();
            histories.addresses.clear();
            histories.order.close();
        }
    }

    /// Orders all sequentially consistent operations so far before all later ones, as a fence in the kernel does.
    pub fn order_in_time(&mut self) {
        self.histories.iter_mut().for_each(|histories| histories.order.close());
    }

    /// Empties the thread's store buffer, because the thread executes a locked instruction or a system call.
    #[inline]
    pub(crate) fn drain_stores(&mut self, thread: ThreadId) {
        if let Some(histories) = &mut self.histories {
            histories.buffers.drain_thread(thread);
            histories.order.end_streak(thread);
        }
    }

    /// The release clock of the store that a load reads, if that is not the newest.
    pub(crate) fn older_release(&self, event: &AtomicEvent) -> Option<Release> {
        let histories = self.histories.as_ref().filter(|histories| histories.chosen > 0)?;
        let store = histories
            .locations
            .get(&event.address)?
            .stores
            .iter()
            .nth_back(histories.chosen)?;
        Some(store.release.clone())
    }

    /// Records an atomic read in the store history. Call this after any acquire of the read has updated the thread's clock.
    pub(crate) fn note_read(&mut self, thread: ThreadId, event: &AtomicEvent) {
        let epoch = self.full_epoch(thread);
        let Some(histories) = &mut self.histories else { return };
        let age = histories.chosen;
        // The write part of a read-modify-write overtakes as many stores.
        histories.chosen = if event.writes() { age } else { 0 };
        histories.order.reserve();
        let clock = &self.threads[thread.index()].clocks.full;
        let (precede, _, place) = histories.order_access((thread, clock), event, (age, false));
        let is_load = event.kind == AtomicKind::Load;
        let Some(location) = histories.locations.get_mut(&event.address) else {
            return;
        };
        location.scratch_of = location.scratch_of.filter(|owner| *owner == thread && !is_load);
        let Some(store) = location.stores.iter_mut().nth_back(age) else {
            return;
        };
        if store.known_to.iter().all(|(known, _)| *known != thread) {
            store.known_to.push((thread, epoch));
        }
        store.sc_place = store.sc_place.or(place);
        histories.order.keep(&mut store.precede[1], precede);
        let id = store.id;
        if let Some(id) = id.filter(|(writer, _)| *writer != thread) {
            histories.buffers.drain(id);
        }
        if !is_load {
            histories.buffers.drain_thread(thread);
        }
    }

    /// Notes a write, before it changes the release clock of its location.
    pub(crate) fn note_write(&mut self, thread: ThreadId, event: &AtomicEvent) {
        let epoch = self.full_epoch(thread);
        let Some(histories) = &mut self.histories else { return };
        histories.order.reserve();
        let clock = &self.threads[thread.index()].clocks.full;
        let (precede, own, place) = histories.order_access((thread, clock), event, (0, true));
        let overwrites = histories
            .location(thread, event)
            .stores
            .back()
            .and_then(|store| store.id);
        let id = histories.buffers.push(thread, overwrites);
        if event.reads() || place.is_some() {
            histories.buffers.drain(id);
        }
        let (made_at, label) = (histories.now, histories.label);
        let location = histories.location(thread, event);
        location.scratch_of = location.scratch_of.filter(|owner| *owner == thread);
        match (event.before, location.stores.back_mut()) {
            (Some(value), Some(newest)) => {
                newest.value = value;
                for (granule, mask) in event.parts() {
                    let Some(at) = self.atomics.place(granule) else {
                        continue;
                    };
                    for release in self.atomics.at(at).releases(mask) {
                        newest.release.clocks.join(&release.clocks);
                    }
                }
            }
            _ => location.stores.clear(),
        }
        let has_lost_history = location.stores.is_empty();
        let store = Store {
            known_to: Vec::from([(thread, epoch)]),
            sc_place: place,
            id: Some(id),
            made_at,
            label,
            is_update: event.reads(),
            ..Store::default()
        };
        histories.insert(event.address, 0, store, (precede, own));
        if has_lost_history {
            histories.order.close();
        }
    }

    /// Notes an SC fence, after it has acquired and before it releases.
    pub(crate) fn note_sc_fence(&mut self, thread: ThreadId) {
        let Some(histories) = &mut self.histories else { return };
        let clock = &self.threads[thread.index()].clocks.full;
        let mut covered = clock.clone();
        if let Some(last) = histories.fences.back() {
            covered.join(&last.covered);
        }
        if histories.fences.len() == FENCES {
            histories.fences.pop_front();
        }
        let (epoch, place) = (clock.get(thread), histories.order.add_fence(thread, clock));
        histories.fences.push_back(Fence {
            thread,
            epoch,
            place,
            covered,
        });
        histories.buffers.drain_thread(thread);
    }
}

fn is_sc(order: MemoryOrder) -> bool {
    order == MemoryOrder::SequentiallyConsistent
}
