//@ expect: real
//@ levels: O1 O2 without optimisation the address goes through calls first
// A block of zeros is handed over by a relaxed store, which does not order its allocation.
use std::alloc::{Layout, alloc_zeroed};
use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};

static TABLE: AtomicPtr<u8> = AtomicPtr::new(std::ptr::null_mut());

fn main() {
    let reader = std::thread::spawn(|| {
        loop {
            let table = TABLE.load(Relaxed);
            if !table.is_null() {
                return unsafe { *table.add(3) }; // RACE!(a)
            }
            std::thread::yield_now();
        }
    });
    TABLE.store(unsafe { alloc_zeroed(Layout::new::<[u8; 8]>()) }, Relaxed); // RACE!(a)
    assert_eq!(reader.join().unwrap(), 0);
}
