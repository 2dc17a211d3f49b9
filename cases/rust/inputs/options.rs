//@ expect: real
//@ stages: explore
//@ args: 0
// A loop over the arguments matches a flag and an option with a value.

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
    let (mut is_fast, mut jobs) = (false, 1usize);
    let mut arguments = std::env::args().skip(1);
    while let Some(argument) = arguments.next() {
        match argument.as_str() {
            "--fast" => is_fast = true,
            "--jobs" => jobs = arguments.next().and_then(|text| text.parse().ok()).unwrap_or(1),
            _ => {}
        }
    }
    run(is_fast && jobs == 356);
}
