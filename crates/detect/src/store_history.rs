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
use crate::sc_order::{ExpiringSeqCstOperationSet, ScOperationSet, SeqCstOrder};
use crate::store_buffers::{StoreBuffers, StoreId};
use crate::vector_clock::{Clocks, Epoch, VectorClock};
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use deadheat_model::{MemoryOrder, ThreadId};
use hashbrown::HashMap;
use rustc_hash::FxBuildHasher;

/// The maximum number of stores in the history of one location.
const MAX_STORES_PER_LOCATION: usize = 16;
/// The maximum number of sequentially consistent fences that are remembered.
const MAX_REMEMBERED_SC_FENCES: usize = 64;
/// A store is visible to all threads after this many nanoseconds.
const MAX_STORE_DELAY_NANOS: u64 = 1_000_000;

#[derive(Default)]
struct RecordedAtomicStore {
    /// The threads that wrote and read this store, writer first, each with the epoch of its write or its first read.
    known_to: Vec<(ThreadId, Epoch)>,
    /// The position of the store, or else of its first sequentially consistent (SC) read, in the execution order of SC operations.
    sc_position: Option<u64>,
    /// The sequentially consistent operations that must precede every access which comes later in coherence order: index 0 has those due to
    /// the store itself, index 1 those due to its reads.
    precede: [ExpiringSeqCstOperationSet; 2],
    /// A set that holds only this store if it is sequentially consistent, and is empty otherwise.
    sc: ExpiringSeqCstOperationSet,
    /// The store's identity in the store buffers. `None` for the value that was there before the first atomic store.
    id: Option<StoreId>,
    made_at: u64,
    label: u32,
    /// The store is part of a read-modify-write, so no store may be inserted between it and the store that it has read.
    is_read_modify_write: bool,
    /// The stored value. It and the release clock in `release` are filled in when the store is overwritten.
    value: u64,
    release: Release,
}

impl RecordedAtomicStore {
    /// Two sets of sequentially consistent (SC) operations: those that must follow an SC access which precedes this store by coherence, and
    /// those that must follow an SC fence before an access which precedes this store.
    fn required_sc_successors(&self, order: &SeqCstOrder) -> (ScOperationSet, ScOperationSet) {
        let of_access = order.unexpired_operations_in_set(self.sc)
            | order.fences_happening_after(self.known_to.get(..1).unwrap_or_default());
        (of_access, of_access | order.fences_happening_after(&self.known_to))
    }

    fn is_observed_before(&self, clock: &VectorClock) -> bool {
        self.known_to.iter().any(|(thread, epoch)| clock.get(*thread) >= *epoch)
    }
}

struct LocationStoreHistory {
    size: u32,
    /// The location's recent stores, oldest first. Never empty.
    stores: VecDeque<RecordedAtomicStore>,
    /// The only thread that has used the location, as long as that thread has never loaded from it.
    scratch_of: Option<ThreadId>,
}

struct RecordedScFence {
    thread: ThreadId,
    epoch: Epoch,
    sc_position: u64,
    /// The vector clock of everything that happens before this fence or an earlier sequentially consistent fence.
    covered: VectorClock,
}

#[derive(Default)]
pub(crate) struct Histories {
    locations: HashMap<u64, LocationStoreHistory, FxBuildHasher>,
    /// The keys of `locations` in sorted order, for range queries.
    addresses: BTreeSet<u64>,
    fences: VecDeque<RecordedScFence>,
    /// The heads of release sequences: the size and clocks of each thread's last release write to each address. The thread's later writes
    /// to that address release these clocks too.
    heads: BTreeMap<(u64, ThreadId), (u32, Clocks)>,
    pub order: SeqCstOrder,
    pub buffers: StoreBuffers,
    now: u64,
    label: u32,
    /// The number of newest stores that the next load is to miss (by reading a stale value), or that the next store is to precede in
    /// modification order.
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

/// The result of a stale atomic load: the older value that it reads, and the oldest store that it misses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Older {
    /// The stale value that the load reads.
    pub value: u64,
    /// The caller's identifier for the oldest store that the load misses.
    pub missed: u32,
}

impl Histories {
    /// The store history of the accessed location, created if needed. The histories of other locations that overlap it are dropped.
    fn history_for_access(&mut self, thread: ThreadId, event: &AtomicEvent) -> &mut LocationStoreHistory {
        if self
            .locations
            .get(&event.address)
            .is_none_or(|known| known.size != event.size)
        {
            let known = self.locations.len();
            self.drop_histories_in_range(event.address, event.size.into());
            // The constraints of the dropped histories are lost.
            if self.locations.len() < known {
                self.order.finalise_pending_operations();
            }
            self.addresses.insert(event.address);
        }
        self.locations
            .entry(event.address)
            .or_insert_with(|| LocationStoreHistory {
                size: event.size,
                stores: VecDeque::from([RecordedAtomicStore::default()]),
                scratch_of: Some(thread),
            })
    }

    pub fn forget(&mut self, address: u64, len: u64) {
        let inside = (address, ThreadId::MAIN)..(address.saturating_add(len), ThreadId::MAIN);
        self.heads.extract_if(inside, |_, _| true).for_each(drop);
        self.drop_histories_in_range(address, len);
    }

    fn drop_histories_in_range(&mut self, address: u64, len: u64) {
        let near = address.saturating_sub(16)..address.saturating_add(len);
        let overlaps = |start: &u64| start + u64::from(self.locations[start].size) > address;
        let dropped: Vec<u64> = self.addresses.extract_if(near, overlaps).collect();
        for location in dropped.iter().filter_map(|start| self.locations.remove(start)) {
            // All threads read its newest value from now on.
            if let Some(id) = location.stores.back().and_then(|store| store.id) {
                self.buffers.flush_up_to_store(id);
            }
        }
    }

    /// Finds the sequentially consistent operations of closed windows (earlier batches, whose order is final) that precede an access.
    /// Returns the position of the last of them in order of execution, and the last fence among them. If that fence is no longer
    /// remembered, a later one stands for it.
    fn last_closed_window_sc_predecessor(&self, clock: &VectorClock, is_sc: bool) -> (u64, Option<&RecordedScFence>) {
        let oldest = self
            .fences
            .front()
            .filter(|_| self.fences.len() == MAX_REMEMBERED_SC_FENCES);
        let own = self
            .fences
            .iter()
            .rfind(|fence| clock.get(fence.thread) >= fence.epoch)
            .or(oldest);
        let place = match is_sc {
            true => self.order.finalised_operation_count(),
            false => self
                .order
                .last_possible_predecessor(own.map_or(0, |fence| fence.sc_position))
                .min(self.order.finalised_operation_count()),
        };
        let last = self.fences.iter().rfind(|fence| fence.sc_position <= place);
        (place, last.or(oldest.filter(|_| place > 0)))
    }

    /// Adds the constraints that an access `age` stores before the newest one puts on the order of sequentially consistent (SC) operations.
    /// Returns the operations that it orders before all that is later by coherence, and, if the access is SC, its bit and its position.
    fn add_sc_constraints_of_access(
        &mut self,
        (thread, clock): (ThreadId, &VectorClock),
        event: &AtomicEvent,
        (age, is_write): (usize, bool),
    ) -> (ScOperationSet, ScOperationSet, Option<u64>) {
        self.history_for_access(thread, event);
        let (order, stores) = (&mut self.order, &self.locations[&event.address].stores);
        let source = stores.len().saturating_sub(age + 1);
        let all = stores
            .range(..(source + 1) * usize::from(order.has_operations_with_undecided_order()))
            .flat_map(|store| store.precede);
        // Reads of the same store are not ordered.
        let earlier = all
            .take(2 * source + 1 + usize::from(is_write))
            .fold(0, |all, kept| all | order.unexpired_operations_in_set(kept));
        let (before_own, before_fences) = match is_write {
            true => (earlier, earlier),
            false => (0, order.fences_among(earlier)),
        };
        let added =
            is_seq_cst(event.effective_order()).then(|| order.add_access(thread, clock, event.address, before_own));
        let (own, fences) = (added.map_or(0, |(own, _)| own), order.fences_happening_before(clock));
        let precede = own | fences;
        order.constrain_future_fences((thread, clock.get(thread)), before_fences);
        if is_write && event.order.releases() {
            order.note_release_at_address((thread, clock.get(thread)), event.address);
        }
        for later in stores.range(source + 1..).filter(|_| precede != 0) {
            let (of_access, of_fence) = later.required_sc_successors(order);
            order.add_order_constraint(own, of_access);
            order.add_order_constraint(fences, of_fence);
            for (at, access) in later.known_to.iter().enumerate() {
                order.constrain_future_fences(*access, if at == 0 { precede } else { fences });
            }
        }
        (precede, own, added.map(|(_, place)| place))
    }

    /// Whether the newest of these stores can stay in its buffer while the thread's own buffer is written to memory.
    fn can_overtake_on_x86(&self, thread: ThreadId, stores: &VecDeque<RecordedAtomicStore>) -> bool {
        let earlier = stores.iter().nth_back(1).and_then(|store| store.id);
        let newest = stores.back().and_then(|store| store.id);
        newest.is_some_and(|newest| {
            self.buffers.is_still_buffered(newest) && self.buffers.can_overtake(newest, thread, earlier)
        })
    }

    /// Inserts a store into the location's modification order, before the `age` newest stores.
    fn insert_store(
        &mut self,
        address: u64,
        age: usize,
        mut store: RecordedAtomicStore,
        (precede, own): (ScOperationSet, ScOperationSet),
    ) {
        let Some(LocationStoreHistory { stores, .. }) = self.locations.get_mut(&address) else {
            return;
        };
        self.order
            .add_operations_to_expiring_set(&mut store.precede[0], precede);
        self.order.add_operations_to_expiring_set(&mut store.sc, own);
        stores.insert(stores.len() - age, store);
        if stores.len() > MAX_STORES_PER_LOCATION
            && let Some(dropped) = stores.pop_front()
        {
            let earlier = dropped.precede.map(|kept| self.order.unexpired_operations_in_set(kept));
            self.order
                .add_operations_to_expiring_set(&mut stores[0].precede[0], earlier[0] | earlier[1]);
        }
    }
}

impl HappensBefore {
    /// Enables the recording of store histories, which stale atomic loads need. The full happens-before clock must be enabled.
    pub fn enable_store_histories(&mut self) {
        self.histories = Some(Histories::default());
    }

    /// Sets the current time, which limits how long a store can stay invisible, and the caller's identifier (label) for the next store.
    pub fn set_time_and_store_label(&mut self, nanoseconds: u64, label: u32) {
        if let Some(histories) = &mut self.histories {
            (histories.now, histories.label) = (nanoseconds, label);
        }
    }

    /// How many of the location's newest stores this load, or this failing compare-exchange, may miss by reading an older value.
    pub fn count_missable_stores(&mut self, thread: ThreadId, load: &AtomicEvent) -> Missable {
        self.ensure(thread);
        self.histories
            .iter_mut()
            .for_each(|histories| histories.order.reserve_slots_for_read_modify_write());
        let of_load = |histories: &Histories| {
            let location = histories.locations.get(&load.address).filter(|l| l.size == load.size)?;
            let (clock, is_sc) = (
                &self.threads[thread.index()].clocks.full,
                is_seq_cst(load.effective_order()),
            );
            let (order, (place, fence)) = (
                &histories.order,
                histories.last_closed_window_sc_predecessor(clock, is_sc),
            );
            let stores = &location.stores;
            // What the access acquires already precedes all that is later than its source.
            let before_own = is_sc
                .then(|| order.with_all_predecessors(order.predecessors_of_next_access(thread, clock, load.address)));
            let before_fences = order.with_all_predecessors(order.fences_happening_before(clock));
            let may_miss = |store: &&RecordedAtomicStore| {
                let (of_access, of_fence) = store.required_sc_successors(order);
                histories.now.saturating_sub(store.made_at) < MAX_STORE_DELAY_NANOS
                    && !store.is_observed_before(clock)
                    && store.sc_position.is_none_or(|own| own > place)
                    && fence.is_none_or(|fence| !store.is_observed_before(&fence.covered))
                    && before_own.is_none_or(|before| before & of_access == 0)
                    && before_fences & of_fence == 0
            };
            let count = stores.iter().skip(1).rev().take_while(may_miss).count();
            let missed = || stores.iter().rev().take(count);
            let is_buffered =
                |store: &&RecordedAtomicStore| store.id.is_some_and(|id| histories.buffers.is_still_buffered(id));
            let tso = match load.kind {
                AtomicKind::Load => missed().take_while(is_buffered).count(),
                _ => count.min(histories.can_overtake_on_x86(thread, stores).into()),
            };
            Some(Missable { c11: count, tso })
        };
        self.histories.as_ref().and_then(of_load).unwrap_or_default()
    }

    /// The stale value that an access to `address` reads if it misses the `age` newest stores. `age` must be at least 1.
    pub fn stale_value_at_age(&self, address: u64, age: usize) -> Option<Older> {
        let stores = &self.histories.as_ref()?.locations.get(&address)?.stores;
        let at = stores.len().checked_sub(age + 1)?;
        let (value, missed) = (stores[at].value, stores.get(at + 1)?.label);
        Some(Older { value, missed })
    }

    /// Makes the next operation, which must be this load, miss the `age` newest stores, and returns the stale value that it reads. `age`
    /// must be at least 1, and no more than the memory model allows.
    pub fn make_next_load_stale(&mut self, load: &AtomicEvent, age: usize) -> Option<Older> {
        let older = self.stale_value_at_age(load.address, age)?;
        self.histories.as_mut()?.chosen = age;
        Some(older)
    }

    /// How many of the newest stores this store or read-modify-write may overtake, that is, precede in modification order.
    pub fn count_overtakable_stores(&mut self, thread: ThreadId, store: &AtomicEvent) -> Missable {
        let missable = self.count_missable_stores(thread, store);
        let of_store = |histories: &Histories| {
            let stores = &histories.locations.get(&store.address)?.stores;
            let c11 = (1..=missable.c11).rfind(|age| !stores[stores.len() - age].is_read_modify_write)?;
            Some(Missable { c11, ..missable })
        };
        self.histories.as_ref().and_then(of_store).unwrap_or_default()
    }

    /// Makes the next operation, which is this store, precede the `age` newest stores in modification order. `age` must be within the
    /// allowed number. Returns the label of the oldest overtaken store, or `None` if that is a read-modify-write. The caller keeps the
    /// newest value in memory, and reports the value of this store with [`HappensBefore::set_overtaking_store_value`].
    pub fn make_next_store_overtake(&mut self, store: &AtomicEvent, age: usize) -> Option<u32> {
        let histories = self.histories.as_mut()?;
        let oldest = histories
            .locations
            .get(&store.address)?
            .stores
            .iter()
            .nth_back(age.checked_sub(1)?)?;
        let label = (!oldest.is_read_modify_write).then_some(oldest.label)?;
        histories.chosen = age;
        Some(label)
    }

    /// Records the value of the store that has just been inserted before the `age` newest stores of this address.
    pub fn set_overtaking_store_value(&mut self, address: u64, age: usize, value: u64) {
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
        let (precede, own, sc_place) =
            histories.add_sc_constraints_of_access((thread, &writer.clocks.full), event, (age, true));
        let overwrites = histories
            .history_for_access(thread, event)
            .stores
            .iter()
            .nth_back(age)
            .and_then(|store| store.id);
        let id = histories.buffers.buffer_store(thread, overwrites);
        histories.buffers.flush_up_to_store(id);
        let store = RecordedAtomicStore {
            known_to: Vec::from([(thread, epoch)]),
            sc_position: sc_place,
            id: Some(id),
            made_at: histories.now,
            label: histories.label,
            is_read_modify_write: event.reads(),
            release,
            ..RecordedAtomicStore::default()
        };
        histories.insert_store(event.address, age, store, (precede, own));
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
    pub fn is_fence_only_location(&self, thread: ThreadId, address: u64) -> bool {
        let location = self.histories.as_ref().and_then(|h| h.locations.get(&address));
        location.is_none_or(|location| location.scratch_of == Some(thread))
    }

    /// Makes all stores so far visible to all threads, so that no later load can miss them.
    pub fn make_all_stores_visible(&mut self) {
        if let Some(histories) = &mut self.histories {
            histories.locations.clear();
            histories.addresses.clear();
            histories.order.finalise_pending_operations();
        }
    }

    /// Orders all sequentially consistent operations so far before all later ones, as a fence in the kernel does.
    pub fn order_past_sc_before_future(&mut self) {
        self.histories
            .iter_mut()
            .for_each(|histories| histories.order.finalise_pending_operations());
    }

    /// Empties the thread's store buffer, because the thread executes a locked instruction or a system call.
    #[inline]
    pub(crate) fn drain_stores(&mut self, thread: ThreadId) {
        if let Some(histories) = &mut self.histories {
            histories.buffers.flush_thread_buffer(thread);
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
        histories.order.reserve_slots_for_read_modify_write();
        let clock = &self.threads[thread.index()].clocks.full;
        let (precede, _, place) = histories.add_sc_constraints_of_access((thread, clock), event, (age, false));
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
        store.sc_position = store.sc_position.or(place);
        histories
            .order
            .add_operations_to_expiring_set(&mut store.precede[1], precede);
        let id = store.id;
        if let Some(id) = id.filter(|(writer, _)| *writer != thread) {
            histories.buffers.flush_up_to_store(id);
        }
        if !is_load {
            histories.buffers.flush_thread_buffer(thread);
        }
    }

    /// Notes a write, before it changes the release clock of its location.
    pub(crate) fn note_write(&mut self, thread: ThreadId, event: &AtomicEvent) {
        let epoch = self.full_epoch(thread);
        let Some(histories) = &mut self.histories else { return };
        histories.order.reserve_slots_for_read_modify_write();
        let clock = &self.threads[thread.index()].clocks.full;
        let (precede, own, place) = histories.add_sc_constraints_of_access((thread, clock), event, (0, true));
        let overwrites = histories
            .history_for_access(thread, event)
            .stores
            .back()
            .and_then(|store| store.id);
        let id = histories.buffers.buffer_store(thread, overwrites);
        if event.reads() || place.is_some() {
            histories.buffers.flush_up_to_store(id);
        }
        let (made_at, label) = (histories.now, histories.label);
        let location = histories.history_for_access(thread, event);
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
        let store = RecordedAtomicStore {
            known_to: Vec::from([(thread, epoch)]),
            sc_position: place,
            id: Some(id),
            made_at,
            label,
            is_read_modify_write: event.reads(),
            ..RecordedAtomicStore::default()
        };
        histories.insert_store(event.address, 0, store, (precede, own));
        if has_lost_history {
            histories.order.finalise_pending_operations();
        }
    }

    /// Records a sequentially consistent fence. Call this after the fence's acquire has updated the thread's clock, and before its release.
    pub(crate) fn note_sc_fence(&mut self, thread: ThreadId) {
        let Some(histories) = &mut self.histories else { return };
        let clock = &self.threads[thread.index()].clocks.full;
        let mut covered = clock.clone();
        if let Some(last) = histories.fences.back() {
            covered.join(&last.covered);
        }
        if histories.fences.len() == MAX_REMEMBERED_SC_FENCES {
            histories.fences.pop_front();
        }
        let (epoch, place) = (clock.get(thread), histories.order.add_fence(thread, clock));
        histories.fences.push_back(RecordedScFence {
            thread,
            epoch,
            sc_position: place,
            covered,
        });
        histories.buffers.flush_thread_buffer(thread);
    }
}

fn is_seq_cst(order: MemoryOrder) -> bool {
    order == MemoryOrder::SequentiallyConsistent
}
