//@ expect: real
//@ levels: O1 O2 unoptimised code ends its variables at the return
// A thread reads a variable through a raw pointer, and nothing orders that before the end of the variable's scope.
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

static READ: AtomicBool = AtomicBool::new(false);

fn main() {
    let reader;
    {
        let value = std::hint::black_box(7u64);
        let address = &raw const value as usize;
        reader = std::thread::spawn(move || {
            let seen = unsafe { (address as *const u64).read_volatile() }; // RACE!(a)
            READ.store(true, Relaxed);
            seen
        });
        while !READ.load(Relaxed) {
            std::thread::yield_now();
        }
    } // RACE!(a)
    reader.join().unwrap();
}
