//@ expect: real
// `main` sleeps and then drops the handle in place of a join. The thread yields so often that the process usually exits before its write.
use std::thread;
use std::time::Duration;

static mut RESULT: u64 = 0;

fn main() {
    let writer = thread::spawn(|| {
        (0..3000).for_each(|_| thread::yield_now());
        unsafe { RESULT = 7 } // RACE!(a)
    });
    thread::sleep(Duration::from_millis(5));
    drop(writer);
    std::hint::black_box(unsafe { RESULT }); // RACE!(a)
}
