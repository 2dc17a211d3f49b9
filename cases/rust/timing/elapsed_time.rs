//@ expect: timing(80)
// The check fails if the other sleeper ends its sleep while the measuring thread stalls.
use std::thread;
use std::time::{Duration, Instant};

fn main() {
    let other = thread::spawn(|| thread::sleep(Duration::from_millis(100)));
    let begun = Instant::now();
    thread::sleep(Duration::from_millis(20));
    assert!(begun.elapsed() < Duration::from_millis(95));
    other.join().unwrap();
}
