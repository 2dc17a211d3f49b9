//! Recognises spin loops: a thread whose atomic operations change nothing and see nothing new.
//!
//! The detector keeps the last [`WIDTH`] addresses and the values found there. After [`ROUNDS`] operations in a row that
//! found a known value, the thread spins. A failed compare-exchange, or an exchange that finds the same value again, counts
//! as such an operation; a store does not.
//!
//! Threads that take turns by spinning pay those operations for each turn. So a thread that has spun very often needs fewer.
//!
//! The state depends only on the operations since the last `WIDTH + 1` different addresses, so a long walk over memory
//! can be reported afterwards at constant cost ([`SpinDetector::passed`]).

use core::mem::replace;
use deadheat_model::SiteKind;

/// Operations in a row that make a spin. Rust's locks go to sleep after a hundred, and must get there while another thread
/// can run. A thread that goes on spinning is reported again after half as many.
pub const ROUNDS: u32 = 128;
/// The operations that make a spin are halved after this many spins, and a third after twice as many, down to [`MIN_ROUNDS`].
const HALVING: u32 = 1024;
const MIN_ROUNDS: u32 = 8;
/// Addresses that a spin loop may look at.
const WIDTH: usize = 4;

/// A thread spins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Spin {
    /// The address that it polls, if there is only one.
    pub address: Option<u64>,
}

/// What one thread's last atomic operations saw.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SpinDetector {
    /// The most recent first. Only the first `count` are valid.
    addresses: [u64; WIDTH],
    values: [u64; WIDTH],
    /// Whether a load has found the value.
    by_load: [bool; WIDTH],
    count: usize,
    rounds: u32,
    /// The thread's spins so far, and by how much they have lowered [`ROUNDS`].
    spins: u32,
    discount: u32,
    /// A spin was reported, and nothing new was seen since.
    is_spinning: bool,
    /// No other address was used since a value last changed.
    has_one_address: bool,
    /// The last operation was a load that found another value than an earlier load did.
    pub waited: bool,
}

impl SpinDetector {
    /// An operation is about to be made on `address`, which holds `value`.
    #[inline(always)]
    pub fn operation(&mut self, kind: SiteKind, address: u64, value: u64) -> Option<Spin> {
        self.waited = false;
        if kind == SiteKind::AtomicStore {
            self.progress();
            return None;
        }
        let is_load = kind == SiteKind::AtomicLoad;
        self.has_one_address = self.count == 0 || self.has_one_address && self.addresses[0] == address;
        match self.move_to_front(address, value, is_load) {
            Some((before, by_load)) if before == value => {
                self.by_load[0] |= by_load;
                self.rounds += 1;
            }
            Some((_, by_load)) => {
                (self.waited, self.has_one_address) = (is_load && by_load, true);
                (self.rounds, self.is_spinning) = (0, false);
            }
            None => (self.rounds, self.is_spinning) = (0, false),
        }
        if self.rounds < self.limit() {
            return None;
        }
        if !replace(&mut self.is_spinning, true) {
            self.spins = self.spins.saturating_add(1);
            self.discount = ROUNDS
                - (ROUNDS * HALVING)
                    .div_ceil(self.spins.saturating_add(HALVING))
                    .max(MIN_ROUNDS);
        }
        self.rounds = ROUNDS / 2;
        let address = self.has_one_address.then_some(address);
        Some(Spin { address })
    }

    /// The value of `rounds` at which a spin is reported.
    #[inline(always)]
    fn limit(&self) -> u32 {
        ROUNDS - if self.is_spinning { 0 } else { self.discount }
    }

    /// Returns what was known of the address before: its value, and whether a load found it.
    #[inline(always)]
    fn move_to_front(&mut self, address: u64, mut value: u64, mut by_load: bool) -> Option<(u64, bool)> {
        let mut moved = address;
        for at in 0..WIDTH {
            moved = replace(&mut self.addresses[at], moved);
            value = replace(&mut self.values[at], value);
            by_load = replace(&mut self.by_load[at], by_load);
            if at == self.count {
                self.count += 1;
                return None;
            }
            if moved == address {
                return Some((value, by_load));
            }
        }
        None
    }

    /// The thread changed something.
    #[inline]
    pub fn progress(&mut self) {
        (self.count, self.rounds, self.is_spinning) = (0, 0, false);
    }

    /// False if the next operation cannot be a spin.
    #[inline(always)]
    pub fn may_spin(&self) -> bool {
        self.rounds + self.discount + 1 >= ROUNDS
    }

    /// How many further operations cannot be a spin, whatever they find.
    #[inline]
    pub fn spare(&self) -> u32 {
        // A spin that goes on may end at once, and the next one may be reported early.
        (self.limit() - self.rounds).min(ROUNDS - self.discount) - 1
    }

    /// The thread has made these operations, at most [`spare`](Self::spare). `read` gives the arguments of each.
    #[inline]
    pub fn passed<T>(&mut self, mut operations: &[T], read: impl Fn(&T) -> (SiteKind, u64, u64)) {
        let (mut addresses, mut count) = ([0; WIDTH], 0);
        for (at, operation) in operations.iter().enumerate().rev() {
            let (_, address, _) = read(operation);
            if addresses.iter().take(count).any(|known| *known == address) {
                continue;
            }
            if count == WIDTH {
                self.progress();
                operations = &operations[at..];
                break;
            }
            addresses[count] = address;
            count += 1;
        }
        for (kind, address, value) in operations.iter().map(read) {
            self.operation(kind, address, value);
        }
    }
}
