//@ expect: none
// Requests and the shutdown announce themselves with `SeqCst`.
use std::sync::atomic::{AtomicUsize, Ordering::*};
use std::thread;

static CLOSED: AtomicUsize = AtomicUsize::new(0);
static IN_FLIGHT: AtomicUsize = AtomicUsize::new(0);

fn main() {
    let request = thread::spawn(|| {
        IN_FLIGHT.fetch_add(1, SeqCst);
        CLOSED.load(SeqCst) == 0
    });
    CLOSED.store(1, SeqCst);
    let is_idle = IN_FLIGHT.load(SeqCst) == 0;
    assert!(!(request.join().unwrap() && is_idle));
}
