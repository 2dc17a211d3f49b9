//@ expect: real
//@ stages: explore
//@ args: 0
// An environment variable holds a name and a number.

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
    let setting = std::env::var("POOL").unwrap_or_default();
    let size = setting
        .strip_prefix("shared:")
        .and_then(|text| text.parse::<i64>().ok());
    run(size.is_some_and(|size| size == -812));
}
