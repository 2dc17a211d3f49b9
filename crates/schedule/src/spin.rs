//! Recognises spin loops: a thread whose atomic operations change nothing and see nothing new.
//!
//! The detector keeps the last [`WIDTH`] addresses and the values found there. After [`ROUNDS`] operations in a row that
//! found a known value, the thread spins. A failed compare-exchange, or an exchange that finds the same value again, counts
//! as such an operation; a store does not.
//!
//! Threads that take turns by spinning pay those operations for each turn. So a thread that has spun very often needs fewer.
//!
//! The detector also notices when a thread *advances*: a variable that it has polled has changed, or it updates a variable outside
//! the few that it keeps looking at. A counter that a polling loop increments is neither.
//!
//! The state depends only on the operations since the last `WIDTH + 1` different addresses, so a long walk over memory
//! can be reported afterwards without repeating each operation ([`SpinDetector::passed`]).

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
    /// How the thread last used the address.
    uses: [Use; WIDTH],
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
    /// The thread has advanced in the last operation.
    pub advanced: bool,
}

/// What an operation has done to its variable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Use {
    /// It has left the value that it found, so a later change is another thread's.
    #[default]
    Poll,
    /// It may have changed the value.
    Update,
}

impl Use {
    /// A compare-exchange counts as failed. If it succeeds, [`SpinDetector::progress`] follows.
    #[inline(always)]
    fn of(kind: SiteKind) -> Use {
        match kind {
            SiteKind::AtomicLoad | SiteKind::AtomicCompareExchange => Use::Poll,
            _ => Use::Update,
        }
    }
}

impl SpinDetector {
    /// An operation is about to be made on `address`, which holds `value`.
    #[inline(always)]
    pub fn operation(&mut self, kind: SiteKind, address: u64, value: u64) -> Option<Spin> {
        (self.waited, self.advanced) = (false, false);
        if kind == SiteKind::AtomicStore {
            self.progress();
            return None;
        }
        let is_load = kind == SiteKind::AtomicLoad;
        self.has_one_address = self.count == 0 || self.has_one_address && self.addresses[0] == address;
        let (own, is_full) = (Use::of(kind), self.count == WIDTH);
        match self.move_to_front(address, value, is_load, own) {
            Some((before, by_load, last)) if before == value => {
                self.by_load[0] |= by_load;
                self.rounds += 1;
                // An exchange that finds the same value again is a test-and-set that has failed.
                if last == Use::Update {
                    self.uses[0] = Use::Poll;
                }
            }
            Some((_, by_load, last)) => {
                (self.waited, self.has_one_address) = (is_load && by_load, true);
                (self.rounds, self.is_spinning) = (0, false);
                self.advanced = last == Use::Poll;
            }
            None => {
                (self.rounds, self.is_spinning) = (0, false);
                self.advanced = is_full && own == Use::Update;
            }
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

    /// Returns what was known of the address before: its value, whether a load found it, and its use.
    #[inline(always)]
    fn move_to_front(
        &mut self,
        address: u64,
        mut value: u64,
        mut by_load: bool,
        mut used: Use,
    ) -> Option<(u64, bool, Use)> {
        let mut moved = address;
        for at in 0..WIDTH {
            moved = replace(&mut self.addresses[at], moved);
            value = replace(&mut self.values[at], value);
            by_load = replace(&mut self.by_load[at], by_load);
            used = replace(&mut self.uses[at], used);
            if at == self.count {
                self.count += 1;
                return None;
            }
            if moved == address {
                return Some((value, by_load, used));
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
    /// Returns whether it has advanced in one of them. No other thread ran meanwhile, so that takes an update.
    #[inline]
    pub fn passed<T>(&mut self, mut operations: &[T], read: impl Fn(&T) -> (SiteKind, u64, u64)) -> bool {
        let is_update = |operation: &T| Use::of(read(operation).0) == Use::Update;
        let up_to_last_update = operations.iter().rposition(is_update).map_or(0, |at| at + 1);
        let mut has_advanced = false;
        for (kind, address, value) in operations[..up_to_last_update].iter().map(&read) {
            self.operation(kind, address, value);
            (operations, has_advanced) = (&operations[1..], self.advanced);
            if has_advanced {
                break;
            }
        }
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
        has_advanced
    }
}
