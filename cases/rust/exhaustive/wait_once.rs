//@ expect: order
// The only waiter tests its condition with `if`, and wakes up spuriously.
use std::sync::{Arc, Condvar, Mutex};
use std::thread;

struct Reply {
    value: Mutex<Option<u32>>,
    ready: Condvar,
}

fn main() {
    let reply = Arc::new(Reply {
        value: Mutex::new(None),
        ready: Condvar::new(),
    });
    let r = reply.clone();
    let worker = thread::spawn(move || {
        *r.value.lock().unwrap() = Some(42);
        r.ready.notify_one();
    });
    let mut value = reply.value.lock().unwrap();
    if value.is_none() {
        value = reply.ready.wait(value).unwrap();
    }
    let got = *value;
    drop(value);
    worker.join().unwrap();
    assert_eq!(got, Some(42), "woke without a reply");
}
