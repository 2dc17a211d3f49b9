//@ expect: none
// A thread reads a variable through a raw pointer, and a flag orders that before the end of the variable's scope.
use std::sync::atomic::{
    AtomicBool,
    Ordering::{Acquire, Release},
};

static READ: AtomicBool = AtomicBool::new(false);

fn main() {
    let reader;
    {
        let value = std::hint::black_box(7u64);
        let address = &raw const value as usize;
        reader = std::thread::spawn(move || {
            let seen = unsafe { (address as *const u64).read_volatile() };
            READ.store(true, Release);
            seen
        });
        while !READ.load(Acquire) {
            std::thread::yield_now();
        }
    }
    reader.join().unwrap();
}
