//@ expect: order
// The consumer reads the tail relaxed, and then an old slot.
use std::sync::atomic::{AtomicUsize, Ordering::*};
use std::thread;

static TAIL: AtomicUsize = AtomicUsize::new(0);
static SLOTS: [AtomicUsize; 3] = [const { AtomicUsize::new(0) }; 3];

fn main() {
    let producer = thread::spawn(|| {
        for (index, slot) in SLOTS.iter().enumerate() {
            slot.store(index + 1, Relaxed);
            TAIL.store(index + 1, Release);
        }
    });
    for (index, slot) in SLOTS.iter().enumerate() {
        while TAIL.load(Relaxed) <= index {
            thread::yield_now();
        }
        assert_eq!(slot.load(Relaxed), index + 1);
    }
    producer.join().unwrap();
}
