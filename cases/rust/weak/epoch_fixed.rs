//@ expect: none
// Pinning as crossbeam does it on x86-64: a locked instruction and a compiler fence.
use std::sync::atomic::{AtomicUsize, Ordering::*, compiler_fence, fence};
use std::thread;

static PINNED: AtomicUsize = AtomicUsize::new(0);
static CURRENT: AtomicUsize = AtomicUsize::new(0);
static FIRST_RECLAIMED: AtomicUsize = AtomicUsize::new(0);

fn main() {
    assert_eq!(PINNED.load(Relaxed), 0);
    let collector = thread::spawn(|| {
        CURRENT.store(1, Release);
        fence(SeqCst);
        if PINNED.load(Acquire) == 0 {
            FIRST_RECLAIMED.store(1, SeqCst);
        }
    });
    PINNED.swap(1, SeqCst);
    compiler_fence(SeqCst);
    if CURRENT.load(Acquire) == 0 {
        assert_eq!(FIRST_RECLAIMED.load(SeqCst), 0);
    }
    PINNED.store(0, Release);
    collector.join().unwrap();
}
