use std::sync::atomic::{AtomicBool, AtomicIsize, Ordering::Relaxed};
use std::{cmp, fmt, hash};

/// A number on the heap. It panics if it is dropped twice or used afterwards.
pub struct Payload {
    number: Option<Box<u8>>,
    /// This flag is never freed, so that it can be read after the drop.
    is_alive: &'static AtomicBool,
    /// The count of live payloads, if the test looks for a leak.
    live: Option<&'static AtomicIsize>,
}

impl Payload {
    pub fn new(number: u8) -> Self {
        Self::counted(number, None)
    }

    pub fn counted(number: u8, live: Option<&'static AtomicIsize>) -> Self {
        live.map(|live| live.fetch_add(1, Relaxed));
        let is_alive = Box::leak(Box::new(AtomicBool::new(true)));
        Self {
            number: Some(Box::new(number)),
            is_alive,
            live,
        }
    }

    pub fn get(&self) -> u8 {
        assert!(self.is_alive.load(Relaxed), "a payload is used after it was dropped");
        **self.number.as_ref().unwrap()
    }
}

impl Drop for Payload {
    fn drop(&mut self) {
        if !self.is_alive.swap(false, Relaxed) {
            std::mem::forget(self.number.take());
            assert!(std::thread::panicking(), "a payload is dropped twice");
        }
        self.live.map(|live| live.fetch_sub(1, Relaxed));
    }
}

impl Clone for Payload {
    fn clone(&self) -> Self {
        Self::counted(self.get(), self.live)
    }
}

impl Default for Payload {
    fn default() -> Self {
        Self::new(0)
    }
}

impl fmt::Debug for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.get(), f)
    }
}

impl PartialEq for Payload {
    fn eq(&self, other: &Self) -> bool {
        self.get() == other.get()
    }
}

impl Eq for Payload {}

impl PartialOrd for Payload {
    fn partial_cmp(&self, other: &Self) -> Option<cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Payload {
    fn cmp(&self, other: &Self) -> cmp::Ordering {
        self.get().cmp(&other.get())
    }
}

impl hash::Hash for Payload {
    fn hash<H: hash::Hasher>(&self, state: &mut H) {
        hash::Hash::hash(&self.get(), state);
    }
}
