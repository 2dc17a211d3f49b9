//@ expect: order
// A four-slot register with acquire and release where it needs full fences.
use std::sync::Arc;
use std::sync::atomic::{
    AtomicUsize,
    Ordering::{Acquire, Relaxed, Release},
};
use std::thread;

struct Register {
    latest: AtomicUsize,
    reading: AtomicUsize,
    index: [AtomicUsize; 2],
    slot: [[AtomicUsize; 2]; 4],
}

impl Register {
    fn write(&self, value: usize) {
        let pair = 1 - self.reading.load(Acquire);
        let index = 1 - self.index[pair].load(Relaxed);
        let slot = &self.slot[pair * 2 + index];
        slot[0].store(value, Relaxed);
        slot[1].store(value, Relaxed);
        self.index[pair].store(index, Release);
        self.latest.store(pair, Release);
    }
    fn read(&self) -> (usize, usize) {
        let pair = self.latest.load(Acquire);
        self.reading.store(pair, Release);
        let slot = &self.slot[pair * 2 + self.index[pair].load(Acquire)];
        (slot[0].load(Relaxed), slot[1].load(Relaxed))
    }
}

fn main() {
    let pair = || [0; 2].map(AtomicUsize::new);
    let register = Arc::new(Register {
        latest: AtomicUsize::new(0),
        reading: AtomicUsize::new(0),
        index: pair(),
        slot: [pair(), pair(), pair(), pair()],
    });
    let r = register.clone();
    let reader = thread::spawn(move || r.read());
    for value in 1..=3 {
        register.write(value);
    }
    let (a, b) = reader.join().unwrap();
    assert_eq!(a, b, "a torn pair");
}
