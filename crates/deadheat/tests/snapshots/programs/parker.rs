//! A lost wake-up that needs a stale read.
//! Sleeper and waker both read an old flag, also on x86-64, and nobody unparks.
use std::sync::atomic::{AtomicBool, Ordering::*};
use std::thread;

static WORK: AtomicBool = AtomicBool::new(false);
static ASLEEP: AtomicBool = AtomicBool::new(false);

fn main() {
    let sleeper = thread::spawn(|| {
        ASLEEP.store(true, Release);
        while !WORK.load(Acquire) {
            thread::park();
        }
    });
    WORK.store(true, Release);
    if ASLEEP.load(Acquire) {
        sleeper.thread().unpark();
    }
    sleeper.join().unwrap();
}
