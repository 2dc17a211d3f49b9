//@ expect: none
// A scheduler ticks each second, and a change of its settings wakes it early. The main thread waits for three ticks in every order.
use std::sync::{Condvar, Mutex};
use std::time::Duration;

fn main() {
    let (settings, changed) = (Mutex::new(0), Condvar::new());
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for _ in 0..3 {
                drop(changed.wait_timeout(settings.lock().unwrap(), Duration::from_secs(1)));
            }
        });
        *settings.lock().unwrap() = 1;
        changed.notify_one();
    });
}
