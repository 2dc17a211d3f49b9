//@ expect: crash
// A worker drops its box and then reads it through a raw pointer.
use std::hint::black_box;

fn main() {
    let ticket = Box::new([7u64; 8]);
    let worker = std::thread::spawn(move || {
        let number = black_box(&raw const ticket[5]);
        drop(ticket);
        black_box(unsafe { number.read_volatile() });
    });
    worker.join().unwrap();
}
