//! Handles Ctrl-C and SIGTERM.

use super::refusal::Refusal;
use deadheat_campaign::HuntError;
use deadheat_campaign::budget::Budget;
use signal_hook::consts::{SIGINT, SIGTERM};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

/// Does preparatory work whose time does not count against the budget. The first interrupt ends the wait for that work.
pub fn before_budget<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, Refusal> {
    match Budget::unlimited(interrupts()).run_until_deadline(work) {
        Ok(Some(result)) => result.map_err(Refusal::Failed),
        Ok(None) => Err(HuntError::Interrupted.into()),
        Err(error) => Err(Refusal::Failed(format!("a thread cannot be started: {error}"))),
    }
}

/// The flag that the first Ctrl-C or SIGTERM sets; a second one ends deadheat at once. All sessions of a process share the flag.
pub fn interrupts() -> Arc<AtomicBool> {
    static INTERRUPT_FLAG: OnceLock<Arc<AtomicBool>> = OnceLock::new();
    INTERRUPT_FLAG.get_or_init(install_interrupt_handlers).clone()
}

fn install_interrupt_handlers() -> Arc<AtomicBool> {
    let flag = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM] {
        let again = signal_hook::flag::register_conditional_shutdown(signal, 3, flag.clone());
        let first = signal_hook::flag::register(signal, flag.clone());
        if again.and(first).is_err() {
            anstream::eprintln!("deadheat: warning: Ctrl-C cannot be caught, so it will end the hunt without a report");
        }
    }
    // Writing beyond the limit on file sizes (`ulimit -f`) is then an error like a full disk.
    let _ = signal_hook::flag::register(signal_hook::consts::SIGXFSZ, Arc::default());
    flag
}
