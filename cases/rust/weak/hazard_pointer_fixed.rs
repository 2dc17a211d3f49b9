//@ expect: none
// A hazard pointer whose four operations are all `SeqCst`.
use std::sync::atomic::{AtomicUsize, Ordering::*};
use std::thread;

static HAZARD: AtomicUsize = AtomicUsize::new(0);
static RECLAIMED: AtomicUsize = AtomicUsize::new(0);
static CURRENT: AtomicUsize = AtomicUsize::new(1);

fn main() {
    let writer = thread::spawn(|| {
        let old = CURRENT.swap(2, SeqCst);
        if HAZARD.load(SeqCst) != old {
            RECLAIMED.store(old, SeqCst);
        }
    });
    let node = CURRENT.load(Relaxed);
    HAZARD.store(node, SeqCst);
    if CURRENT.load(SeqCst) == node {
        assert_ne!(RECLAIMED.load(SeqCst), node);
    }
    HAZARD.store(0, Release);
    writer.join().unwrap();
}
