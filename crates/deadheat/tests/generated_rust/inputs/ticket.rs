use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

#[derive(Default)]
pub struct Tickets(AtomicU32);

impl Tickets {
    pub fn take(&self) -> u32 {
        let next = self.0.load(SeqCst);
        self.0.store(next + 1, SeqCst);
        next
    }
}
