//@ expect: order
// A session is identified by its address, and a new one gets the address of the freed one.
use std::sync::{Arc, Mutex};
use std::{thread, time::Duration};
static SESSION: Mutex<Option<Arc<&str>>> = Mutex::new(None);
fn current() -> Arc<&'static str> {
    SESSION.lock().unwrap().clone().unwrap()
}
fn main() {
    *SESSION.lock().unwrap() = Some(Arc::new("owner"));
    let switcher = thread::spawn(|| {
        thread::sleep(Duration::from_millis(20));
        let mut session = SESSION.lock().unwrap();
        *session = None;
        *session = Some(Arc::new("guest")); // MAY(hunt:a) MAY(hunt:b) MAY(hunt:c) MAY(hunt:d) the lock hands the session over
    });
    let approved = {
        let s = current();
        (*s == "owner").then(|| Arc::as_ptr(&s) as usize) // MAY(hunt:c) likewise
    }; // MAY(hunt:d) likewise
    thread::sleep(Duration::from_millis(60));
    let now = current();
    if approved == Some(Arc::as_ptr(&now) as usize) {
        assert_eq!(*now, "owner", "a guest passed for the owner"); // MAY(hunt:a) likewise
    }
    switcher.join().unwrap();
} // MAY(hunt:b) likewise
