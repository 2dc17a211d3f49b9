//@ expect: order
// The flag is relaxed, so the increment can come before the reset in modification order, and is then lost.
use std::sync::atomic::Ordering::{AcqRel, Relaxed};
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::thread;

static USERS: AtomicU32 = AtomicU32::new(7);
static OPEN: AtomicBool = AtomicBool::new(false);

fn main() {
    let user = thread::spawn(|| OPEN.load(Relaxed).then(|| USERS.fetch_add(1, AcqRel)));
    USERS.store(0, Relaxed);
    OPEN.store(true, Relaxed);
    if user.join().unwrap().is_some() {
        assert_eq!(USERS.load(Relaxed), 1);
    }
}
