//! Numbers the atomic variables and synchronisation objects of a run, and keeps the modification order of each.

use crate::direct::thread_states::value;
use crate::thread::lock_words::{RUNNING, WRITER};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use deadheat_model::execution::WRITE_LOCKED_STATE;

/// How the current state of a location (an atomic variable or a synchronisation object) is read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SyncObjectRepresentation {
    /// The state is the value in memory.
    Value,
    /// A word that is 0 while the lock is free.
    Mutex,
    /// A `pthread_rwlock_t`.
    RwLock,
    /// A `pthread_once_t`.
    Once,
    /// The second byte of the guard of a C++ static variable.
    Guard,
    /// The state exists only in the log, as for a number of waiters.
    Logged,
}

/// The address and size of an atomic variable or synchronisation object, and how its state is read.
#[derive(Clone, Copy)]
pub struct SyncLocationRef {
    pub address: u64,
    pub size: u64,
    pub shape: SyncObjectRepresentation,
}

impl SyncLocationRef {
    /// Describes a four-byte atomic variable or synchronisation object at this address.
    pub fn four_bytes_at(address: u64, shape: SyncObjectRepresentation) -> SyncLocationRef {
        SyncLocationRef {
            address,
            size: 4,
            shape,
        }
    }
}

#[derive(Clone, Copy)]
pub struct LoggedWrite {
    pub event: u32,
    /// The write's rank in modification order, from the exhaustive search's script. If the script gives none, it is that of the preceding
    /// write, or 0.
    pub rank: u32,
    /// Whether the write is in the store histories used for stale reads. What a futex call does to its word is not.
    pub is_atomic: bool,
    pub value: u64,
}

#[derive(Default)]
pub struct LocationWriteHistory {
    /// The writes to this location, in modification order.
    pub writes: Vec<LoggedWrite>,
    pub initial: u64,
}

impl LocationWriteHistory {
    /// The value that the log has for the newest write.
    pub fn newest_value_mut(&mut self) -> &mut u64 {
        self.writes
            .last_mut()
            .map_or(&mut self.initial, |write| &mut write.value)
    }
}

#[derive(Default)]
pub struct SyncLocationTable {
    /// The size and the number of each live atomic variable or synchronisation object, by address.
    live: BTreeMap<u64, (u64, u32)>,
    pub all: Vec<LocationWriteHistory>,
}

/// The maximum size of an atomic access, in bytes.
const MAX_ATOMIC_ACCESS_BYTES: u64 = 16;

impl SyncLocationTable {
    /// The number that the event log uses for the atomic variable or synchronisation object at this address, if it has one.
    pub fn location_number_at(&self, address: u64) -> Option<u32> {
        self.live.get(&address).map(|(_, number)| *number)
    }

    /// The number that the event log uses for an atomic variable or synchronisation object. It is assigned at the first use. `replaces` is
    /// called with the number of each older object that it overlaps.
    pub fn find_or_assign_location_number(&mut self, target: SyncLocationRef, replaces: impl FnMut(u32)) -> u32 {
        if let Some((_, number)) = self.live.get(&target.address).filter(|(size, _)| *size == target.size) {
            return *number;
        }
        self.remove_overlapping(target.address, target.size, replaces);
        self.live.insert(target.address, (target.size, self.all.len() as u32));
        self.all.push(LocationWriteHistory::default());
        self.all.len() as u32 - 1
    }

    /// The address and size of the live atomic variable or synchronisation object that contains this byte.
    pub fn location_containing(&self, address: u64) -> Option<(u64, u64)> {
        let (start, (size, _)) = self.live.range(..=address).next_back()?;
        (address < start + size).then_some((*start, *size))
    }

    fn remove_overlapping(&mut self, address: u64, len: u64, mut removed: impl FnMut(u32)) {
        let near = address.saturating_sub(MAX_ATOMIC_ACCESS_BYTES)..address.saturating_add(len);
        let overlapping = self.live.extract_if(near, |start, (size, _)| start + *size > address);
        overlapping.for_each(|(_, (_, number))| removed(number));
    }

    pub fn forget_memory_range(&mut self, address: u64, len: u64) {
        self.remove_overlapping(address, len, |_| {});
    }

    /// The current state of an atomic variable or synchronisation object that a thread is about to use, as a number: its value, or for
    /// example whether it is locked.
    pub fn read_current_state(&mut self, target: SyncLocationRef) -> u64 {
        let at = target.address;
        match target.shape {
            SyncObjectRepresentation::Value => value(at, target.size),
            SyncObjectRepresentation::Mutex => WRITE_LOCKED_STATE * u64::from(value(at, 4) != 0),
            SyncObjectRepresentation::RwLock if value(at + WRITER, 4) != 0 => WRITE_LOCKED_STATE,
            SyncObjectRepresentation::RwLock => value(at, 4),
            SyncObjectRepresentation::Once if value(at, 4) & 3 == RUNNING as u64 => 1,
            SyncObjectRepresentation::Once => value(at, 4) & 2,
            SyncObjectRepresentation::Guard if value(at - 1, 1) != 0 => 2,
            SyncObjectRepresentation::Guard => value(at, 1),
            SyncObjectRepresentation::Logged => self
                .location_number_at(at)
                .map_or(0, |number| *self.all[number as usize].newest_value_mut()),
        }
    }
}
