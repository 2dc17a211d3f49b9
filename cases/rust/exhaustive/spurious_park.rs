//@ expect: order
// `park` may return without an `unpark`.
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread;

static DONE: AtomicBool = AtomicBool::new(false);

fn main() {
    let waiter = thread::current();
    let worker = thread::spawn(move || {
        DONE.store(true, SeqCst);
        waiter.unpark();
    });
    thread::park();
    assert!(DONE.load(SeqCst));
    worker.join().unwrap();
}
