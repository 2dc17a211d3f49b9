//@ expect: order
// A request is accepted although the shutdown has seen none in flight.
use std::sync::atomic::{AtomicUsize, Ordering::*};
use std::thread;

static CLOSED: AtomicUsize = AtomicUsize::new(0);
static IN_FLIGHT: AtomicUsize = AtomicUsize::new(0);

fn main() {
    let request = thread::spawn(|| {
        IN_FLIGHT.fetch_add(1, AcqRel);
        CLOSED.load(Acquire) == 0
    });
    CLOSED.store(1, Release);
    let is_idle = IN_FLIGHT.load(Acquire) == 0;
    assert!(!(request.join().unwrap() && is_idle));
}
