//! A thread that polls under a lock does not keep a test from its detection run.

use super::report;
use crate::programs::Place;

/// Two threads pass a turn back and forth. With a full time slice for each pass, a run would have 1,000 million scheduling points.
const SOURCE: &str = r#"
#include <pthread.h>
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static long passes;
static void *play(void *side) {
    for (long seen = 0; seen < 10000;) {
        pthread_mutex_lock(&lock);
        seen = passes += passes % 2 == (long)side;
        pthread_mutex_unlock(&lock);
    }
    return 0;
}
int main(void) {
    pthread_t other;
    pthread_create(&other, 0, play, (void *)1);
    play(0);
    pthread_join(other, 0);
}
"#;

#[test]
fn ten_thousand_polled_hand_offs_get_detection() {
    let place = Place::new("search-polling");
    let program = place.build("polling", SOURCE);
    let options = ["hunt", "--effort", "quick", "--budget", "10m", "--timeout", "3m", "--"];
    let report = report(&place, &[&options[..], &[program.to_str().unwrap()]].concat()).unwrap();
    let stats = &report["stats"];
    assert!(stats["schedules"] == 3 && stats["inconclusive"] == 0, "{stats}");
    assert_eq!(report["findings"].as_array().unwrap().len(), 0);
}

/// The same under Rust's mutex, which is made of atomics. The other thread waits for a condition variable.
const RUST_SOURCE: &str = r#"
use std::sync::{Condvar, Mutex};
fn main() {
    let (state, changed) = (Mutex::new(0u32), Condvar::new());
    std::thread::scope(|scope| {
        scope.spawn(|| loop {
            let mut passes = state.lock().unwrap();
            if *passes >= 1000 { break; }
            if *passes % 2 == 0 { *passes += 1; changed.notify_one(); }
        });
        for _ in 0..500 { *changed.wait_while(state.lock().unwrap(), |p| *p % 2 == 0).unwrap() += 1; }
    });
}
"#;

#[test]
fn polled_hand_offs_under_a_rust_mutex_get_detection() {
    let place = Place::new("search-polling-rust");
    place.write("polling.rs", RUST_SOURCE);
    let (status, text) = place.run(&["rustc", "-g", "-Copt-level=2", "polling.rs"]);
    assert_eq!(status, 0, "{text}");
    let suite = report(&place, &["test", "--effort", "quick", "./polling"]).unwrap();
    assert_eq!(suite["tests"][0]["status"], "clean", "{suite}");
}

/// Readers of a spin lock announce themselves and withdraw, so each round writes. The writer yields while it holds the lock.
const WRITING_READERS: &str = r#"
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
static atomic_int lock = 1;
static void *reader(void *unused) {
    while (atomic_fetch_add(&lock, 2) & 1) atomic_fetch_sub(&lock, 2);
    return unused;
}
int main(void) {
    pthread_t readers[4];
    for (int i = 0; i < 4; i++) pthread_create(&readers[i], 0, reader, 0);
    for (int i = 0; i < 3; i++) sched_yield();
    atomic_fetch_and(&lock, ~1);
    for (int i = 0; i < 4; i++) pthread_join(readers[i], 0);
}
"#;

/// The main thread counts its polls until a worker has run.
const COUNTED_POLLS: &str = r#"
#include <pthread.h>
#include <stdatomic.h>
static atomic_long polls, is_done;
static void *worker(void *unused) { is_done = 1; return unused; }
int main(void) {
    for (int round = 0; round < 3; round++) {
        pthread_t thread;
        pthread_create(&thread, 0, worker, 0);
        while (!atomic_exchange(&is_done, 0)) polls++;
        pthread_join(thread, 0);
    }
}
"#;

#[test]
fn a_test_that_is_long_only_because_it_polls_gets_a_whole_search() {
    for (name, source) in [("polling-readers", WRITING_READERS), ("polling-counted", COUNTED_POLLS)] {
        let place = Place::new(name);
        let program = place.build("polling", source);
        let suite = report(&place, &["test", program.to_str().unwrap()]).unwrap();
        let test = &suite["tests"][0];
        let is_searched = test["status"] == "clean" || test["schedules"].as_u64().unwrap() >= 300;
        assert!(
            is_searched && test["findings"] == serde_json::json!([]),
            "{name}: {test}"
        );
    }
}
