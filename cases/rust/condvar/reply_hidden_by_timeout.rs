//@ expect: lost-wakeup
// The client looks for the reply and waits in two critical sections. If the reply comes in between, it waits for three seconds.
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

fn main() {
    let slot = Arc::new((Mutex::new(None), Condvar::new()));
    let shared = slot.clone();
    let server = std::thread::spawn(move || {
        *shared.0.lock().unwrap() = Some(7);
        shared.1.notify_one();
    });
    while slot.0.lock().unwrap().is_none() {
        drop(slot.1.wait_timeout(slot.0.lock().unwrap(), Duration::from_secs(3)));
    }
    server.join().unwrap();
}
