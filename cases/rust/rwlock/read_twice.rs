//@ expect: deadlock
// A writer that has spun in vain keeps new readers out, also the one that it waits for.
use std::sync::RwLock;
use std::thread;
use std::time::Duration;

fn main() {
    let lock = RwLock::new(1);
    thread::scope(|scope| {
        scope.spawn(|| {
            thread::sleep(Duration::from_millis(20));
            *lock.write().unwrap() += 1; // RACE!(a)
        });
        let first = lock.read().unwrap();
        let second = lock.read().unwrap(); // RACE!(a)
        assert_eq!(*first, *second);
    });
}
