//@ expect: real
//@ stages: explore
//@ args: 0
// One thread writes the slot that the input names, the other a fixed one.

static mut SLOTS: [u32; 512] = [0; 512];

fn main() {
    let which = std::env::args().nth(1).and_then(|text| text.parse::<usize>().ok());
    let thread = std::thread::spawn(move || unsafe {
        SLOTS[which.unwrap_or(0) % 512] = 1; // RACE!(a)
    });
    unsafe { SLOTS[345] = 2 }; // RACE!(a)
    thread.join().unwrap();
    std::hint::black_box(&raw const SLOTS);
}
