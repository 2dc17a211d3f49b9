//@ expect: none
// The approved session is kept alive, so no other can get its address.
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
        *session = Some(Arc::new("guest")); // MAY(hunt:a) the lock hands the session over
    });
    let approved = Some(current()).filter(|s| **s == "owner"); // MAY(hunt:a) likewise
    thread::sleep(Duration::from_millis(60));
    let now = current();
    if approved.is_some_and(|s| Arc::ptr_eq(&s, &now)) {
        assert_eq!(*now, "owner", "a guest passed for the owner");
    }
    switcher.join().unwrap();
}
