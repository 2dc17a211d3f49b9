//@ expect: none
// With `SeqCst`, the sleeper sees the work or the waker sees the sleeper.
use std::sync::atomic::{AtomicBool, Ordering::*};
use std::thread;

static WORK: AtomicBool = AtomicBool::new(false);
static ASLEEP: AtomicBool = AtomicBool::new(false);

fn main() {
    let sleeper = thread::spawn(|| {
        ASLEEP.store(true, SeqCst);
        while !WORK.load(SeqCst) {
            thread::park();
        }
    });
    WORK.store(true, SeqCst);
    if ASLEEP.load(SeqCst) {
        sleeper.thread().unpark();
    }
    sleeper.join().unwrap();
}
