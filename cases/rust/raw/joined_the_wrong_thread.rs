//@ expect: real
// `main` joins a later thread, and takes that for the end of the writer too.
use std::thread;
use std::time::Duration;

static mut RESULT: u64 = 0;

fn main() {
    let writer = thread::spawn(|| unsafe { RESULT = 7 }); // RACE!(a)
    let helper = thread::spawn(|| thread::sleep(Duration::from_millis(2)));
    helper.join().unwrap();
    std::hint::black_box(unsafe { RESULT }); // RACE!(a)
    writer.join().unwrap();
}
