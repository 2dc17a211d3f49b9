//@ expect: none
// unpark happens before the park that takes its token.
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;

static mut MESSAGE: u32 = 0;
// It orders nothing. Without it, `park` could return spuriously before the token is there.
static HAS_TOKEN: AtomicBool = AtomicBool::new(false);

fn main() {
    let waiter = thread::spawn(|| {
        while !HAS_TOKEN.load(Relaxed) {
            thread::yield_now();
        }
        thread::park();
        unsafe { MESSAGE }
    });
    unsafe { MESSAGE = 5 }
    waiter.thread().unpark();
    HAS_TOKEN.store(true, Relaxed);
    assert_eq!(waiter.join().unwrap(), 5);
}
