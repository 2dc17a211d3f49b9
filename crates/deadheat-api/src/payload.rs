//! A value to put into a structure, which checks how it is dropped.

use crate::hooks::Counter;
use std::cell::UnsafeCell;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};

/// Counts the live payloads of one execution.
pub(crate) type Ledger = &'static Counter;

/// It is never freed, so that a use after the drop can be reported.
struct State {
    is_alive: Counter,
    /// Plain memory, so that a payload that changes threads without synchronisation has a data race.
    number: UnsafeCell<u8>,
    ledger: Option<Ledger>,
}

/// A value with a number. It panics if it is dropped twice or used afterwards.
///
/// As an argument, each has a number of its own, and the test fails if it is never dropped although serial runs drop it.
pub struct Payload(
    /// Unlike a reference, a pointer may be in a slot that a library has made with `mem::zeroed` or `mem::uninitialized`.
    *const State,
);

// SAFETY: the number is only written through the last reference, as in a `Box`.
unsafe impl Send for Payload {}
// SAFETY: as above.
unsafe impl Sync for Payload {}

impl Payload {
    /// A payload for a constructor. It is not checked for leaks.
    pub fn new(number: u8) -> Payload {
        Payload::counted(number, None)
    }

    pub(crate) fn counted(number: u8, ledger: Option<Ledger>) -> Payload {
        ledger.into_iter().for_each(|ledger| _ = ledger.add(1));
        Payload(Box::leak(Box::new(State {
            is_alive: Counter::new(1),
            number: number.into(),
            ledger,
        })))
    }

    fn state(&self) -> &'static State {
        // SAFETY: it is never freed.
        unsafe { &*self.0 }
    }

    /// Its number.
    #[track_caller]
    pub fn get(&self) -> u8 {
        // SAFETY: only `drop` writes it.
        let number = unsafe { *self.state().number.get() };
        assert!(
            self.state().is_alive.add(0) == 1,
            "a payload is used after it was dropped"
        );
        number
    }
}

impl Drop for Payload {
    fn drop(&mut self) {
        // A second panic would abort the process and hide the first.
        assert!(
            self.state().is_alive.add(-1) == 1 || std::thread::panicking(),
            "a payload is dropped twice"
        );
        // SAFETY: this is the last reference.
        unsafe { *self.state().number.get() = 0 };
        self.state().ledger.into_iter().for_each(|ledger| _ = ledger.add(-1));
    }
}

impl Clone for Payload {
    fn clone(&self) -> Payload {
        Payload::counted(self.get(), self.state().ledger)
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
