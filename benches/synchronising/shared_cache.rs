//! Four threads take shared strings from a map behind a mutex, and replace one in sixteen.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::thread;

const ROUNDS: u64 = 250_000;

fn use_cache(cache: &Mutex<BTreeMap<u64, Arc<String>>>, id: u64) {
    for round in 0..ROUNDS {
        let key = (round * 7 + id) % 64;
        let known = cache.lock().unwrap().get(&key).cloned();
        match known.filter(|_| round % 16 != 0) {
            Some(text) => assert_eq!(text.len() as u64, key),
            None => drop(cache.lock().unwrap().insert(key, Arc::new("x".repeat(key as usize)))),
        }
    }
}

fn main() {
    let cache = &Mutex::new(BTreeMap::new());
    thread::scope(|scope| (0..4).for_each(|id| drop(scope.spawn(move || use_cache(cache, id)))));
}
