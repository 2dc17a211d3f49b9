//@ expect: real
//@ stages: explore
//@ args: 0
//@ file: settings name=a\n
// The settings of a file are collected in a hash map.
use std::collections::HashMap;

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
    let text = std::fs::read_to_string("settings").unwrap_or_default();
    let settings: HashMap<&str, &str> = text.lines().filter_map(|line| line.split_once('=')).collect();
    let shards = settings
        .get("shards")
        .and_then(|value| value.trim().parse::<u32>().ok());
    run(shards == Some(1931));
}
