//! The critical sections in which Rust's standard library updates its table of threads. The pass adds these calls (`rust_threads.cc`).

use crate::detect::annotations;
use crate::sched::running;

/// Called before Rust's standard library locks its table of threads. That lock is not instrumented, so until the unlock the thread keeps
/// the scheduler token and its accesses are ignored.
#[unsafe(no_mangle)]
pub extern "C" fn dh_hidden_begin() {
    if let Some(t) = running::me().filter(|t| !t.is_hidden.get()) {
        t.keep.update(|depth| depth + 1);
        annotations::hide(t);
    }
}

/// Called after Rust's standard library has unlocked its table of threads. Ends the section that `dh_hidden_begin` began.
#[unsafe(no_mangle)]
pub extern "C" fn dh_hidden_end() {
    if let Some(t) = running::me().filter(|t| t.is_hidden.take()) {
        t.keep.update(|depth| depth - 1);
    }
}
