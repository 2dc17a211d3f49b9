//@ expect: order
// Read-to-write causality needs all accesses to be sequentially consistent, and one load only acquires.
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::{Acquire, SeqCst};
use std::thread;

static X: AtomicU32 = AtomicU32::new(0);
static Y: AtomicU32 = AtomicU32::new(0);

fn main() {
    let writer = thread::spawn(|| X.store(1, SeqCst));
    let reader = thread::spawn(|| (X.load(Acquire), Y.load(SeqCst)));
    Y.store(1, SeqCst);
    let x = X.load(SeqCst);
    writer.join().unwrap();
    assert_ne!((reader.join().unwrap(), x), ((1, 0), 0));
}
