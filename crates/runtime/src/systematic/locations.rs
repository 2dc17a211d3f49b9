//! Numbers the atomic variables and synchronisation objects of a run, and keeps the modification order of each.

use crate::direct::thread_states::value;
use crate::thread::lock_words::{RUNNING, WRITER};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use deadheat_model::execution::EXCLUSIVE;

/// How the current state of a location (an atomic variable or a synchronisation object) is read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Shape {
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
pub struct Target {
    pub address: u64,
    pub size: u64,
    pub shape: Shape,
}

impl Target {
    /// A four-byte location at this address.
    pub fn word(address: u64, shape: Shape) -> Target {
        Target {
            address,
            size: 4,
            shape,
        }
    }
}

#[derive(Clone, Copy)]
pub struct Write {
    pub event: u32,
    /// The write's rank in modification order, from the script. If the script gives none, it is that of the preceding write, or 0.
    pub rank: u32,
    /// Whether the write is in the store histories used for stale reads. What a futex call does to its word is not.
    pub is_atomic: bool,
    pub value: u64,
}

#[derive(Default)]
pub struct Location {
    /// The writes to this location, in modification order.
    pub writes: Vec<Write>,
    pub initial: u64,
}

impl Location {
    /// The value that the log has for the newest write.
    pub fn newest(&mut self) -> &mut u64 {
        self.writes
            .last_mut()
            .map_or(&mut self.initial, |write| &mut write.value)
    }
}

#[derive(Default)]
pub struct Locations {
    /// The size and the number of each live location, by address.
    live: BTreeMap<u64, (u64, u32)>,
    pub all: Vec<Location>,
}

/// The maximum size of an atomic access, in bytes.
const MAX_SIZE: u64 = 16;

impl Locations {
    /// The number of the location at this address.
    pub fn find(&self, address: u64) -> Option<u32> {
        self.live.get(&address).map(|(_, number)| *number)
    }

    /// The number of a location, which is assigned at its first use. `replaces` is called with each other location that it overlaps.
    pub fn number(&mut self, target: Target, replaces: impl FnMut(u32)) -> u32 {
        if let Some((_, number)) = self.live.get(&target.address).filter(|(size, _)| *size == target.size) {
            return *number;
        }
        self.remove(target.address, target.size, replaces);
        self.live.insert(target.address, (target.size, self.all.len() as u32));
        self.all.push(Location::default());
        self.all.len() as u32 - 1
    }

    /// The address and size of the live location that contains this byte.
    pub fn containing(&self, address: u64) -> Option<(u64, u64)> {
        let (start, (size, _)) = self.live.range(..=address).next_back()?;
        (address < start + size).then_some((*start, *size))
    }

    fn remove(&mut self, address: u64, len: u64, mut removed: impl FnMut(u32)) {
        let near = address.saturating_sub(MAX_SIZE)..address.saturating_add(len);
        let overlapping = self.live.extract_if(near, |start, (size, _)| start + *size > address);
        overlapping.for_each(|(_, (_, number))| removed(number));
    }

    pub fn forget(&mut self, address: u64, len: u64) {
        self.remove(address, len, |_| {});
    }

    /// The current state of a location that a thread is about to use.
    pub fn state(&mut self, target: Target) -> u64 {
        let at = target.address;
        match target.shape {
            Shape::Value => value(at, target.size),
            Shape::Mutex => EXCLUSIVE * u64::from(value(at, 4) != 0),
            Shape::RwLock if value(at + WRITER, 4) != 0 => EXCLUSIVE,
            Shape::RwLock => value(at, 4),
            Shape::Once if value(at, 4) & 3 == RUNNING as u64 => 1,
            Shape::Once => value(at, 4) & 2,
            Shape::Guard if value(at - 1, 1) != 0 => 2,
            Shape::Guard => value(at, 1),
            Shape::Logged => self.find(at).map_or(0, |number| *self.all[number as usize].newest()),
        }
    }
}
