//@ expect: none
// A work-stealing deque with its fences.
use std::sync::atomic::{AtomicUsize, Ordering::*, fence};
use std::thread;

static TOP: AtomicUsize = AtomicUsize::new(0);
static TAKEN: AtomicUsize = AtomicUsize::new(0);
static BOTTOM: AtomicUsize = AtomicUsize::new(2);

fn claim(index: usize) -> bool {
    TOP.compare_exchange(index, index + 1, SeqCst, Relaxed).is_ok()
}

fn take(index: usize) {
    assert_eq!(TAKEN.fetch_or(1 << index, Relaxed) & 1 << index, 0);
}

fn main() {
    let thief = thread::spawn(|| {
        for _ in 0..2 {
            let first = TOP.load(Acquire);
            fence(SeqCst);
            if first < BOTTOM.load(Acquire) && claim(first) {
                take(first);
            }
        }
    });
    BOTTOM.store(1, Relaxed);
    fence(SeqCst);
    let first = TOP.load(Relaxed);
    if first < 1 || first == 1 && claim(first) {
        take(1);
    }
    thief.join().unwrap();
}
