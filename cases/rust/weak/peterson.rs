//@ expect: order
// Peterson's lock with release and acquire alone loses an update.
use std::sync::atomic::{AtomicUsize, Ordering::*};
use std::thread;

static TURN: AtomicUsize = AtomicUsize::new(0);
static COUNTER: AtomicUsize = AtomicUsize::new(0);
static WANTS: [AtomicUsize; 2] = [const { AtomicUsize::new(0) }; 2];

fn add(me: usize) {
    WANTS[me].store(1, Release);
    TURN.store(1 - me, Release);
    while WANTS[1 - me].load(Acquire) == 1 && TURN.load(Acquire) != me {
        thread::yield_now();
    }
    COUNTER.store(COUNTER.load(Relaxed) + 1, Relaxed);
    WANTS[me].store(0, Release);
}

fn main() {
    let other = thread::spawn(|| add(1));
    add(0);
    other.join().unwrap();
    assert_eq!(COUNTER.load(Relaxed), 2);
}
