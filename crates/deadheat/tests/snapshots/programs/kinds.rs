//! One bug of each kind, chosen by the argument.

use std::sync::atomic::{AtomicPtr, AtomicU32, Ordering::*};
use std::sync::{Condvar, Mutex};
use std::thread;
use std::time::Duration;

static mut VISITS: u64 = 0;
static SEATS: Mutex<i32> = Mutex::new(1);
static GATE: Mutex<()> = Mutex::new(());
static CHANGED: Condvar = Condvar::new();
static READY: AtomicU32 = AtomicU32::new(0);
static SHARED: AtomicPtr<u32> = AtomicPtr::new(std::ptr::null_mut());
static mut C_MUTEX: [u64; 5] = [0; 5];

unsafe extern "C" {
    fn pthread_mutex_unlock(mutex: *mut [u64; 5]) -> i32;
}

fn count() {
    unsafe { VISITS += 1 };
}

fn book() {
    if *SEATS.lock().unwrap() > 0 {
        *SEATS.lock().unwrap() -= 1;
    }
}

fn forwards() {
    let _gate = GATE.lock().unwrap();
    let _seats = SEATS.lock().unwrap();
}

fn backwards() {
    let _seats = SEATS.lock().unwrap();
    let _gate = GATE.lock().unwrap();
}

fn wake() {
    READY.store(1, SeqCst);
    CHANGED.notify_one();
}

fn await_ready() {
    let mut guard = GATE.lock().unwrap();
    while READY.load(SeqCst) == 0 {
        guard = CHANGED.wait(guard).unwrap();
    }
}

fn publish() {
    SHARED.store(Box::into_raw(Box::new(0)), SeqCst);
}

fn check() {
    thread::sleep(Duration::from_millis(10));
    assert!(!SHARED.load(SeqCst).is_null(), "not published");
}

fn use_shared() {
    thread::sleep(Duration::from_millis(10));
    unsafe { *SHARED.load(SeqCst) = 1 };
}

fn unlock_only() {
    assert!(unsafe { pthread_mutex_unlock(&raw mut C_MUTEX) } >= 0);
}

fn beat() {
    loop {
        thread::sleep(Duration::from_millis(1));
    }
}

fn main() {
    let kind = std::env::args().nth(1).unwrap();
    if kind == "hang" {
        thread::spawn(beat);
    }
    let (first, second): (fn(), fn()) = match kind.as_str() {
        "data-race" => (count, count),
        "atomicity-violation" => (book, book),
        "deadlock" => (forwards, backwards),
        "lost-wakeup" | "hang" => (wake, await_ready),
        "order-violation" => (publish, check),
        "crash" => (publish, use_shared),
        _ => (publish, unlock_only),
    };
    let one = thread::Builder::new().name("first".into()).spawn(first).unwrap();
    let other = thread::spawn(second);
    one.join().unwrap();
    other.join().unwrap();
    assert!(*SEATS.lock().unwrap() >= 0, "oversold");
}
