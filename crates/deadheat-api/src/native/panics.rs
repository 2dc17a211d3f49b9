//! Counts the panics of the process. Printing a backtrace takes so long that a call which panics looks blocked.

use crate::log::lock;
use std::panic;
use std::sync::{Mutex, Once};

/// It is locked while a panic is printed.
static COUNT: Mutex<u64> = Mutex::new(0);

/// Waits until no panic is being printed, and returns the number of panics since the first call.
pub(super) fn count() -> u64 {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            let mut count = lock(&COUNT);
            *count += 1;
            print(info);
        }));
    });
    *lock(&COUNT)
}
