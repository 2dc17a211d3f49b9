//! A test value to store in the data structure under test. It detects double drops, use after drop, and leaks.

use crate::hooks::UninstrumentedCounter;
use std::cell::UnsafeCell;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};

/// Counts the live payloads of one execution.
pub(crate) type LivePayloadCounter = &'static UninstrumentedCounter;

/// The heap state of a `Payload`. This is never freed, so that a use after the drop can be reported.
struct PayloadState {
    is_alive: UninstrumentedCounter,
    /// The payload's number. It is plain memory, so that a payload that changes threads without synchronisation has a data race.
    number: UnsafeCell<u8>,
    live_payloads: Option<LivePayloadCounter>,
}

/// A value with a number. It panics if it is dropped twice or used afterwards.
///
/// As an argument, each has a number of its own, and the test fails if it is never dropped although serial runs drop it.
pub struct Payload(
    /// Unlike a reference, a pointer may be in a slot that a library has made with `mem::zeroed` or `mem::uninitialized`.
    *const PayloadState,
);

// SAFETY: the number is only written through the last reference, as in a `Box`.
unsafe impl Send for Payload {}
// SAFETY: as above.
unsafe impl Sync for Payload {}

impl Payload {
    /// Creates a payload with this number, for use in a test's constructor. Such a payload is not checked for leaks.
    pub fn new(number: u8) -> Payload {
        Payload::with_leak_counter(number, None)
    }

    pub(crate) fn with_leak_counter(number: u8, ledger: Option<LivePayloadCounter>) -> Payload {
        ledger.into_iter().for_each(|ledger| _ = ledger.add(1));
        Payload(Box::leak(Box::new(PayloadState {
            is_alive: UninstrumentedCounter::new(1),
            number: number.into(),
            live_payloads: ledger,
        })))
    }

    fn heap_state(&self) -> &'static PayloadState {
        // SAFETY: it is never freed.
        unsafe { &*self.0 }
    }

    /// The payload's number. Panics if the payload has already been dropped.
    #[track_caller]
    pub fn get(&self) -> u8 {
        // SAFETY: only `drop` writes it.
        let number = unsafe { *self.heap_state().number.get() };
        assert!(
            self.heap_state().is_alive.add(0) == 1,
            "a payload is used after it was dropped"
        );
        number
    }
}

impl Drop for Payload {
    fn drop(&mut self) {
        // A second panic would abort the process and hide the first.
        assert!(
            self.heap_state().is_alive.add(-1) == 1 || std::thread::panicking(),
            "a payload is dropped twice"
        );
        // SAFETY: this is the last reference.
        unsafe { *self.heap_state().number.get() = 0 };
        self.heap_state()
            .live_payloads
            .into_iter()
            .for_each(|ledger| _ = ledger.add(-1));
    }
}

impl Clone for Payload {
    fn clone(&self) -> Payload {
        Payload::with_leak_counter(self.get(), self.heap_state().live_payloads)
    }
}

impl Default for Payload {
    fn default() -> Payload {
        Payload::new(0)
    }
}

impl fmt::Debug for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.get().fmt(f)
    }
}

impl PartialEq for Payload {
    fn eq(&self, other: &Payload) -> bool {
        self.get() == other.get()
    }
}

impl Eq for Payload {}

impl PartialOrd for Payload {
    fn partial_cmp(&self, other: &Payload) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Payload {
    fn cmp(&self, other: &Payload) -> Ordering {
        self.get().cmp(&other.get())
    }
}

impl Hash for Payload {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.get().hash(state);
    }
}
