//@ expect: real
//@ stages: explore
//@ args: 0
// An argument is parsed as a number.

static mut HITS: u32 = 0;

fn run(together: bool) {
    let thread = std::thread::spawn(|| unsafe {
        HITS += 1; // RACE!(a)
    });
    if together {
        unsafe { HITS += 1 }; // RACE!(a)
    }
    thread.join().unwrap();
    std::hint::black_box(unsafe { HITS });
}

fn main() {
    let number = std::env::args().nth(1).and_then(|text| text.parse::<u32>().ok());
    run(number == Some(7301));
}
