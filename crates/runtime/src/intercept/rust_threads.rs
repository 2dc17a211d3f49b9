//! The critical sections in which Rust's standard library updates its table of threads. The pass adds these calls (`rust_threads.cc`).

use crate::detect::annotations;
use crate::sched::running;

/// The thread is about to take the table's lock. That lock is not watched, so the thread keeps the token and its accesses are ignored.
#[unsafe(no_mangle)]
pub extern "C" fn dh_hidden_begin() {
    if let Some(t) = running::me().filter(|t| !t.is_hidden.get()) {
        t.keep.update(|depth| depth + 1);
        annotations::hide(t);
    }
}

/// The thread has released the lock.
#[unsafe(no_mangle)]
pub extern "C" fn dh_hidden_end() {
    if let Some(t) = running::me().filter(|t| t.is_hidden.take()) {
        t.keep.update(|depth| depth - 1);
    }
}
