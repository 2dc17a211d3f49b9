//@ expect: real
//@ stages: explore
//@ args: 0
// Commands on the lines of standard input.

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
    let mut limit = 0u16;
    for line in std::io::stdin().lines().map_while(Result::ok) {
        if let ["limit", value] = line.split_whitespace().collect::<Vec<_>>()[..] {
            limit = value.parse().unwrap_or(0);
        }
    }
    run(limit == 5120);
}
