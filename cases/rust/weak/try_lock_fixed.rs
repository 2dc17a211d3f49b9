//@ expect: none
// A lock that nobody holds is tried with a strong compare-exchange.
use std::sync::atomic::{AtomicUsize, Ordering::*};
use std::thread;

static LOCK: AtomicUsize = AtomicUsize::new(0);

fn main() {
    let worker = thread::spawn(|| LOCK.compare_exchange(0, 1, Acquire, Relaxed).is_ok());
    assert!(worker.join().unwrap());
}
