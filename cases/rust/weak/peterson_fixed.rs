//@ expect: none
// Peterson's lock with `SeqCst`.
use std::sync::atomic::{AtomicUsize, Ordering::*};
use std::thread;

static TURN: AtomicUsize = AtomicUsize::new(0);
static COUNTER: AtomicUsize = AtomicUsize::new(0);
static WANTS: [AtomicUsize; 2] = [const { AtomicUsize::new(0) }; 2];

fn add(me: usize) {
    WANTS[me].store(1, SeqCst);
    TURN.store(1 - me, SeqCst);
    while WANTS[1 - me].load(SeqCst) == 1 && TURN.load(SeqCst) != me {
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
