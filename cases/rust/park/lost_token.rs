//@ expect: lost-wakeup
// Two tokens that come before the first is taken are one. The parked thread holds no lock.
use std::thread;
use std::time::Duration;

fn main() {
    let waiter = thread::spawn(|| {
        thread::park();
        thread::park();
    });
    waiter.thread().unpark();
    thread::sleep(Duration::from_millis(300));
    waiter.thread().unpark();
    waiter.join().unwrap();
}
