//! Store histories: which older stores an atomic load may read.
//!
//! The model follows Lidbury and Donaldson (POPL 2017) with the rules of C++20. The total order of sequentially
//! consistent (SC) operations is the order of execution. A load may go back as far as the newest store
//! that it must see. It must see a store if that, or a read of it,
//! - happens before the load; or
//! - is SC, or happens before an SC fence, and that comes before the load in the total order. A load that is not SC takes
//!   the place of the last SC fence that happens before it.
//!
//! Modification order is the order of execution too, with one exception. A store that is not SC may *overtake* the newest one,
//! if a load in its place could miss that and it is no read-modify-write. It then comes directly before it, and is overwritten at once.
//!
//! Wherever a bound is reached or something is unknown, fewer stores are readable, never more.

use crate::atomics::{AtomicEvent, AtomicKind, Release};
use crate::happens_before::HappensBefore;
use crate::store_buffers::{StoreBuffers, StoreId};
use crate::vector_clock::{Epoch, VectorClock};
use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use deadheat_model::{MemoryOrder, ThreadId};

/// Stores that are kept of a location.
const STORES: usize = 8;
/// SC fences that are kept.
const FENCES: usize = 64;
/// A store is visible to all threads after this many nanoseconds.
const VISIBLE_AFTER: u64 = 1_000_000;

#[derive(Default)]
struct Store {
    /// Its writer and its readers, each with the first epoch in which it knew the store.
    known_to: Vec<(ThreadId, Epoch)>,
    /// Its place in the total order, or that of its first SC read.
    sc_place: Option<u64>,
    /// None for the value that was there before the first atomic store.
    id: Option<StoreId>,
    made_at: u64,
    label: u32,
    /// Nothing comes between a read-modify-write and the store that it has read.
    is_update: bool,
    /// Its value and release clock, from the moment that it is overwritten.
    value: u64,
    release: Release,
}

impl Store {
    fn is_known_to(&self, clock: &VectorClock) -> bool {
        self.known_to.iter().any(|(thread, epoch)| clock.get(*thread) >= *epoch)
    }
}

struct Location {
    size: u32,
    /// Oldest first; never empty.
    stores: VecDeque<Store>,
    /// The one thread that has used it, as long as that has never loaded it.
    scratch_of: Option<ThreadId>,
}

struct Fence {
    thread: ThreadId,
    epoch: Epoch,
    place: u64,
    /// What happens before it or an earlier SC fence.
    covered: VectorClock,
}

#[derive(Default)]
pub(crate) struct Histories {
    locations: BTreeMap<u64, Location>,
    fences: VecDeque<Fence>,
    /// The last place in the total order.
    places: u64,
    pub buffers: StoreBuffers,
    now: u64,
    label: u32,
    /// The age that was chosen for the next load.
    chosen: usize,
    /// The next store overtakes the newest.
    pub overtakes: bool,
}

/// How many stores a load may miss.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Missable {
    /// By the rules of the language.
    pub c11: usize,
    /// On x86-64; at most as many.
    pub tso: usize,
}

/// What a stale load reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Older {
    /// The value.
    pub value: u64,
    /// The label of the first store that it misses.
    pub missed: u32,
}

impl Histories {
    fn next_place(&mut self) -> u64 {
        self.places += 1;
        self.places
    }

    /// The history of a location. That of any other that overlaps it is dropped.
    fn location(&mut self, thread: ThreadId, event: &AtomicEvent) -> &mut Location {
        if self
            .locations
            .get(&event.address)
            .is_none_or(|known| known.size != event.size)
        {
            self.forget(event.address, event.size.into());
        }
        self.locations.entry(event.address).or_insert_with(|| Location {
            size: event.size,
            stores: VecDeque::from([Store::default()]),
            scratch_of: Some(thread),
        })
    }

    pub fn forget(&mut self, address: u64, len: u64) {
        let near = address.saturating_sub(16)..address.saturating_add(len);
        let overlaps = |start: &u64, location: &mut Location| start + u64::from(location.size) > address;
        for (_, location) in self.locations.extract_if(near, overlaps) {
            // All threads read its newest value from now on.
            if let Some(id) = location.stores.back().and_then(|store| store.id) {
                self.buffers.drain(id);
            }
        }
    }

    /// The SC fence as of which a load sees the total order. If it was dropped, a later one stands for it.
    fn fence_before(&self, clock: &VectorClock, is_sc: bool) -> Option<&Fence> {
        let mut newest_first = self.fences.iter().rev();
        let found = newest_first.find(|fence| is_sc || clock.get(fence.thread) >= fence.epoch);
        found.or(self.fences.front().filter(|_| self.fences.len() == FENCES))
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

    /// How many stores this load may miss.
    pub fn missable(&mut self, thread: ThreadId, load: &AtomicEvent) -> Missable {
        self.ensure(thread);
        let of_load = |histories: &Histories| {
            let location = histories.locations.get(&load.address).filter(|l| l.size == load.size)?;
            let (clock, is_sc) = (&self.threads[thread.index()].clocks.full, is_sc(load.order));
            let fence = histories.fence_before(clock, is_sc);
            let place = if is_sc { u64::MAX } else { fence.map_or(0, |f| f.place) };
            let may_miss = |store: &&Store| {
                histories.now.saturating_sub(store.made_at) < VISIBLE_AFTER
                    && !store.is_known_to(clock)
                    && store.sc_place.is_none_or(|own| own > place)
                    && fence.is_none_or(|fence| !store.is_known_to(&fence.covered))
            };
            let missed = || location.stores.iter().skip(1).rev().take_while(may_miss);
            let is_buffered = |store: &&Store| store.id.is_some_and(|id| histories.buffers.holds(id));
            Some(Missable {
                c11: missed().count(),
                tso: missed().take_while(is_buffered).count(),
            })
        };
        self.histories.as_ref().and_then(of_load).unwrap_or_default()
    }

    /// The next operation, which is this load, misses `age` stores: at least one, and no more than are missable.
    pub fn miss(&mut self, load: &AtomicEvent, age: usize) -> Option<Older> {
        let histories = self.histories.as_mut()?;
        let stores = &histories.locations.get(&load.address)?.stores;
        let at = stores.len().checked_sub(age + 1)?;
        let (value, missed) = (stores[at].value, stores.get(at + 1)?.label);
        histories.chosen = age;
        Some(Older { value, missed })
    }

    /// Whether this store may overtake the newest one: 1 under the models that allow it, else 0.
    pub fn overtakable(&mut self, thread: ThreadId, store: &AtomicEvent) -> Missable {
        let may_miss = !is_sc(store.order) && self.missable(thread, store).c11 > 0;
        let of_store = |histories: &Histories| {
            let mut newest_first = histories.locations.get(&store.address)?.stores.iter().rev();
            let (newest, earlier) = (newest_first.next().filter(|s| !s.is_update)?, newest_first.next()?);
            Some(Missable {
                c11: 1,
                tso: histories.buffers.can_overtake(newest.id?, thread, earlier.id).into(),
            })
        };
        let histories = self.histories.as_ref().filter(|_| may_miss);
        histories.and_then(of_store).unwrap_or_default()
    }

    /// The next operation, which is this store, overtakes the newest. Returns the label of that. The caller keeps the newest
    /// value in memory, and tells that of this store with [`HappensBefore::overtaken_with`].
    pub fn overtake(&mut self, store: &AtomicEvent) -> Option<u32> {
        let histories = self.histories.as_mut()?;
        let label = histories.locations.get(&store.address)?.stores.back()?.label;
        histories.overtakes = true;
        Some(label)
    }

    /// The store that has just overtaken another one wrote this value.
    pub fn overtaken_with(&mut self, address: u64, value: u64) {
        let location = self.histories.as_mut().and_then(|h| h.locations.get_mut(&address));
        if let Some(store) = location.and_then(|location| location.stores.iter_mut().nth_back(1)) {
            store.value = value;
        }
    }

    /// Notes a store that overtakes the newest. It leaves the release clock of its location alone.
    pub(crate) fn note_overtaking_write(&mut self, thread: ThreadId, event: &AtomicEvent) {
        let epoch = self.full_epoch(thread);
        let Some(histories) = &mut self.histories else { return };
        let Some(location) = histories.locations.get_mut(&event.address) else {
            return;
        };
        let writer = &self.threads[thread.index()];
        let mut release = Release::default();
        match &writer.release_fence {
            _ if event.order.releases() => release.clocks.copy_from(&writer.clocks),
            Some(fence) => release.clocks.copy_from(&fence.clocks),
            None => {}
        }
        let at = location.stores.len() - 1;
        let id = histories.buffers.push(thread, location.stores[at - 1].id);
        histories.buffers.drain(id);
        let store = Store {
            known_to: Vec::from([(thread, epoch)]),
            id: Some(id),
            made_at: histories.now,
            label: histories.label,
            release,
            ..Store::default()
        };
        location.stores.insert(at, store);
        if location.stores.len() > STORES {
            location.stores.pop_front();
        }
    }

    /// Whether only this thread has used the location, and has never loaded it. Code for x86-64 updates such a word as a fence.
    pub fn is_scratch(&self, thread: ThreadId, address: u64) -> bool {
        let location = self.histories.as_ref().and_then(|h| h.locations.get(&address));
        location.is_none_or(|location| location.scratch_of == Some(thread))
    }

    /// All stores so far are visible to all threads.
    pub fn publish_all(&mut self) {
        if let Some(histories) = &mut self.histories {
            histories.locations.clear();
        }
    }

    /// The thread executes a locked instruction or a system call.
    #[inline]
    pub(crate) fn drain_stores(&mut self, thread: ThreadId) {
        if let Some(histories) = &mut self.histories {
            histories.buffers.drain_thread(thread);
        }
    }

    /// Notes a read. Returns the release clock of the store if that is not the newest.
    pub(crate) fn note_read(&mut self, thread: ThreadId, event: &AtomicEvent) -> Option<Release> {
        let epoch = self.full_epoch(thread);
        let histories = self.histories.as_mut()?;
        let age = core::mem::take(&mut histories.chosen);
        let place = is_sc(event.effective_order()).then(|| histories.next_place());
        let is_load = event.kind == AtomicKind::Load;
        let location = histories.location(thread, event);
        location.scratch_of = location.scratch_of.filter(|owner| *owner == thread && !is_load);
        let store = location.stores.iter_mut().nth_back(age)?;
        if store.known_to.iter().all(|(known, _)| *known != thread) {
            store.known_to.push((thread, epoch));
        }
        store.sc_place = store.sc_place.or(place);
        let (id, release) = (store.id, (age > 0).then(|| store.release.clone()));
        if let Some(id) = id.filter(|(writer, _)| *writer != thread) {
            histories.buffers.drain(id);
        }
        if !is_load {
            histories.buffers.drain_thread(thread);
        }
        release
    }

    /// Notes a write, before it changes the release clock of its location.
    pub(crate) fn note_write(&mut self, thread: ThreadId, event: &AtomicEvent) {
        let epoch = self.full_epoch(thread);
        let Some(histories) = &mut self.histories else { return };
        let place = is_sc(event.order).then(|| histories.next_place());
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
        if location.stores.len() == STORES {
            location.stores.pop_front();
        }
        location.stores.push_back(Store {
            known_to: Vec::from([(thread, epoch)]),
            sc_place: place,
            id: Some(id),
            made_at,
            label,
            is_update: event.reads(),
            ..Store::default()
        });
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
        let (epoch, place) = (clock.get(thread), histories.next_place());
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
