//! Counts the panics of the process. Printing a backtrace takes so long that a call which panics looks blocked.

use crate::log::lock_ignoring_poison;
use std::panic;
use std::sync::{Mutex, Once};

/// The number of panics in the process. The mutex is held while a panic is being printed.
static PANIC_COUNT: Mutex<u64> = Mutex::new(0);

/// Waits until no panic is being printed, and returns the number of panics since the first call.
pub(super) fn panic_count() -> u64 {
    static INSTALL_PANIC_HOOK: Once = Once::new();
    INSTALL_PANIC_HOOK.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            let mut count = lock_ignoring_poison(&PANIC_COUNT);
            *count += 1;
            print(info);
        }));
    });
    *lock_ignoring_poison(&PANIC_COUNT)
}
