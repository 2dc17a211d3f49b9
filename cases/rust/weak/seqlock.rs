//@ expect: order
// The reader of a sequence lock has no fence before it checks the version again.
use std::sync::atomic::{AtomicUsize, Ordering::*, fence};
use std::thread;

static VERSION: AtomicUsize = AtomicUsize::new(0);
static LOW: AtomicUsize = AtomicUsize::new(0);
static HIGH: AtomicUsize = AtomicUsize::new(0);

fn main() {
    let writer = thread::spawn(|| {
        VERSION.store(1, Relaxed);
        fence(Release);
        LOW.store(7, Relaxed);
        HIGH.store(7, Relaxed);
        VERSION.store(2, Release);
    });
    for _ in 0..3 {
        let before = VERSION.load(Acquire);
        let pair = (LOW.load(Relaxed), HIGH.load(Relaxed));
        if before != 1 && before == VERSION.load(Relaxed) {
            assert_eq!(pair.0, pair.1);
        }
    }
    writer.join().unwrap();
}
