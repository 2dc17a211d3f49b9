//! Recognises spin loops: a thread whose atomic operations change nothing and see nothing new.
//!
//! The detector keeps the last [`MAX_POLLED_ADDRESSES`] addresses and the values found there. After [`ROUNDS`] operations in a row that
//! found a known value, the thread spins. A failed compare-exchange, or an exchange that finds the same value again, counts
//! as such an operation; a store does not.
//!
//! Threads that take turns by spinning pay those operations for each turn. So a thread that has spun very often needs fewer.
//!
//! The detector also notices when a thread *advances*: a variable that it has polled has changed, or it updates a variable outside
//! the few that it keeps looking at. A counter that a polling loop increments is neither.
//!
//! The state depends only on the operations since the last `WIDTH + 1` different addresses, so a long walk over memory
//! can be reported afterwards without repeating each operation ([`SpinDetector::process_past_operations`]).

use core::mem::replace;
use deadheat_model::SiteKind;

/// The number of consecutive atomic operations without a change that count as a spin. Rust's locks go to sleep after a hundred, and must
/// get there while another thread can run. A thread that goes on spinning is reported again after half as many.
pub const ROUNDS: u32 = 128;
/// After a thread has spun this many times, half as many unchanged atomic operations suffice to report a spin; after twice as many spins, a
/// third; and so on, down to [`MIN_OPERATIONS_PER_SPIN`].
const SPINS_TO_HALVE_THRESHOLD: u32 = 1024;
const MIN_OPERATIONS_PER_SPIN: u32 = 8;
/// The maximum number of addresses that a loop may poll and still be recognised as a spin loop.
const MAX_POLLED_ADDRESSES: usize = 4;

/// The report that a thread is in a spin loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Spin {
    /// The address that the thread polls, if there is only one.
    pub address: Option<u64>,
}

/// Detects one thread's spin loops from the addresses and values of its latest atomic operations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SpinDetector {
    /// The addresses of the latest atomic operations, the most recent first. Only the first `count` are valid.
    addresses: [u64; MAX_POLLED_ADDRESSES],
    values: [u64; MAX_POLLED_ADDRESSES],
    /// For each entry of `addresses`, whether a load has seen the value in `values`.
    by_load: [bool; MAX_POLLED_ADDRESSES],
    /// For each entry of `addresses`, how the thread last used it.
    uses: [AtomicOperationEffect; MAX_POLLED_ADDRESSES],
    count: usize,
    rounds: u32,
    /// The number of times that the thread was found spinning. `discount` is the amount by which that has lowered [`ROUNDS`], the number of
    /// unchanged operations that count as a spin.
    spins: u32,
    discount: u32,
    /// Whether a spin was reported, and the thread has seen no new address or value since.
    is_spinning: bool,
    /// Whether the thread has used only one address since a value last changed.
    has_one_address: bool,
    /// Whether the last operation was a load that saw a different value than an earlier load of that address.
    pub waited: bool,
    /// Whether the last operation showed progress: a polled variable had changed, or the thread updated one outside the few that it polls.
    pub made_progress: bool,
}

/// Whether an atomic operation may have changed its variable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum AtomicOperationEffect {
    /// The operation left the value as it found it, so a later change comes from another thread.
    #[default]
    Poll,
    /// The operation may have changed the value.
    Update,
}

impl AtomicOperationEffect {
    /// Classifies an atomic operation. A compare-exchange counts as failed; if it succeeds, [`SpinDetector::progress`] is called
    /// afterwards.
    #[inline(always)]
    fn of_access_kind(kind: SiteKind) -> AtomicOperationEffect {
        match kind {
            SiteKind::AtomicLoad | SiteKind::AtomicCompareExchange => AtomicOperationEffect::Poll,
            _ => AtomicOperationEffect::Update,
        }
    }
}

impl SpinDetector {
    /// Notes an atomic operation that is about to be made on `address`, which holds `value`. Returns a `Spin` if the thread is spinning.
    #[inline(always)]
    pub fn on_atomic_operation(&mut self, kind: SiteKind, address: u64, value: u64) -> Option<Spin> {
        (self.waited, self.made_progress) = (false, false);
        if kind == SiteKind::AtomicStore {
            self.progress();
            return None;
        }
        let is_load = kind == SiteKind::AtomicLoad;
        self.has_one_address = self.count == 0 || self.has_one_address && self.addresses[0] == address;
        let (own, is_full) = (
            AtomicOperationEffect::of_access_kind(kind),
            self.count == MAX_POLLED_ADDRESSES,
        );
        match self.move_address_to_front(address, value, is_load, own) {
            Some((before, by_load, last)) if before == value => {
                self.by_load[0] |= by_load;
                self.rounds += 1;
                // An exchange that finds the same value again is a test-and-set that has failed.
                if last == AtomicOperationEffect::Update {
                    self.uses[0] = AtomicOperationEffect::Poll;
                }
            }
            Some((_, by_load, last)) => {
                (self.waited, self.has_one_address) = (is_load && by_load, true);
                (self.rounds, self.is_spinning) = (0, false);
                self.made_progress = last == AtomicOperationEffect::Poll;
            }
            None => {
                (self.rounds, self.is_spinning) = (0, false);
                self.made_progress = is_full && own == AtomicOperationEffect::Update;
            }
        }
        if self.rounds < self.spin_threshold() {
            return None;
        }
        if !replace(&mut self.is_spinning, true) {
            self.spins = self.spins.saturating_add(1);
            self.discount = ROUNDS
                - (ROUNDS * SPINS_TO_HALVE_THRESHOLD)
                    .div_ceil(self.spins.saturating_add(SPINS_TO_HALVE_THRESHOLD))
                    .max(MIN_OPERATIONS_PER_SPIN);
        }
        self.rounds = ROUNDS / 2;
        let address = self.has_one_address.then_some(address);
        Some(Spin { address })
    }

    /// The number of consecutive atomic operations without a change (`rounds`) at which a spin is reported.
    #[inline(always)]
    fn spin_threshold(&self) -> u32 {
        ROUNDS - if self.is_spinning { 0 } else { self.discount }
    }

    /// Makes `address` the most recent entry. Returns its previous entry, if any: the value, whether a load saw it, and how it was used.
    #[inline(always)]
    fn move_address_to_front(
        &mut self,
        address: u64,
        mut value: u64,
        mut by_load: bool,
        mut used: AtomicOperationEffect,
    ) -> Option<(u64, bool, AtomicOperationEffect)> {
        let mut moved = address;
        for at in 0..MAX_POLLED_ADDRESSES {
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

    /// Resets the detection of the current spin, because the thread has changed something.
    #[inline]
    pub fn progress(&mut self) {
        (self.count, self.rounds, self.is_spinning) = (0, 0, false);
    }

    /// Whether the thread's next atomic operation could be reported as a spin.
    #[inline(always)]
    pub fn is_near_spin_threshold(&self) -> bool {
        self.rounds + self.discount + 1 >= ROUNDS
    }

    /// The number of further atomic operations that cannot be reported as a spin, whatever values they see.
    #[inline]
    pub fn operations_until_spin_possible(&self) -> u32 {
        // A spin that goes on may end at once, and the next one may be reported early.
        (self.spin_threshold() - self.rounds).min(ROUNDS - self.discount) - 1
    }

    /// Processes atomic operations that the thread has already made without reporting them, at most [`operations_until_spin_possible`](Self::spare). `read` gives
    /// the kind, address and value of each. Returns whether one of them showed progress (set `made_progress`). Only an update can do so, since
    /// no other thread ran meanwhile.
    #[inline]
    pub fn process_past_operations<T>(
        &mut self,
        mut operations: &[T],
        read: impl Fn(&T) -> (SiteKind, u64, u64),
    ) -> bool {
        let is_update =
            |operation: &T| AtomicOperationEffect::of_access_kind(read(operation).0) == AtomicOperationEffect::Update;
        let up_to_last_update = operations.iter().rposition(is_update).map_or(0, |at| at + 1);
        let mut has_advanced = false;
        for (kind, address, value) in operations[..up_to_last_update].iter().map(&read) {
            self.on_atomic_operation(kind, address, value);
            (operations, has_advanced) = (&operations[1..], self.made_progress);
            if has_advanced {
                break;
            }
        }
        let (mut addresses, mut count) = ([0; MAX_POLLED_ADDRESSES], 0);
        for (at, operation) in operations.iter().enumerate().rev() {
            let (_, address, _) = read(operation);
            if addresses.iter().take(count).any(|known| *known == address) {
                continue;
            }
            if count == MAX_POLLED_ADDRESSES {
                self.progress();
                operations = &operations[at..];
                break;
            }
            addresses[count] = address;
            count += 1;
        }
        for (kind, address, value) in operations.iter().map(read) {
            self.on_atomic_operation(kind, address, value);
        }
        has_advanced
    }
}
