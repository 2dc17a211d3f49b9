//@ expect: atomicity
// A fill from before an invalidation uses the lease of a later reader. It needs four ordering constraints among three threads.
use std::sync::{Arc, Mutex};
use std::thread;

#[derive(Default)]
struct Entry {
    value: Option<u32>,
    lease: Option<u32>,
    issued: u32,
}

struct Store {
    cache: Mutex<Entry>,
    table: Mutex<u32>,
}

impl Store {
    fn get(&self) -> u32 {
        let _lease = {
            let mut entry = self.cache.lock().unwrap();
            if let Some(value) = entry.value {
                return value;
            }
            entry.issued += 1;
            entry.lease = Some(entry.issued);
            entry.lease
        };
        let value = *self.table.lock().unwrap();
        let mut entry = self.cache.lock().unwrap();
        if entry.lease.is_some() {
            entry.value = Some(value);
            entry.lease = None;
        }
        value
    }
    fn set(&self, value: u32) {
        *self.table.lock().unwrap() = value;
        let mut entry = self.cache.lock().unwrap();
        entry.value = None;
        entry.lease = None;
    }
}

fn main() {
    let store = Arc::new(Store {
        cache: Mutex::new(Entry::default()),
        table: Mutex::new(1),
    });
    let readers = [store.clone(), store.clone()].map(|s| thread::spawn(move || s.get()));
    store.set(2);
    for reader in readers {
        reader.join().unwrap();
    }
    assert_eq!(store.get(), 2, "the cache keeps an old value");
}
