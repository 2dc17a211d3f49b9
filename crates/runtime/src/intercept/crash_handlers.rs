//! The program's handlers of crashes, which the kernel calls. Ours stands before them in runs that set traps for unseen code.

use crate::base::held::Shared;
use crate::base::real::real;
use crate::detect::crashes::{self, run};
use crate::detect::unseen;
use core::cell::Cell;
use core::ffi::c_void;
use libc::{c_int, siginfo_t};

/// The program's actions.
static ACTIONS: Shared<[Cell<Option<libc::sigaction>>; 65]> = Shared([const { Cell::new(None) }; 65]);

/// Sets and tells the kernel's action for a signal.
///
/// # Safety
/// As `sigaction`.
pub unsafe fn set(signal: c_int, new: *const libc::sigaction, old: *mut libc::sigaction) -> c_int {
    let set = real!(sigaction: fn(c_int, *const libc::sigaction, *mut libc::sigaction) -> c_int);
    // SAFETY: the caller's actions.
    unsafe {
        let known = ACTIONS.get(signal as usize);
        let Some(known) = known.filter(|_| unseen::is_followed()) else {
            return set(signal, new, old);
        };
        let before = known.get();
        let result = match new.as_ref() {
            Some(action) if action.sa_sigaction > libc::SIG_IGN => {
                let ours = libc::sigaction {
                    sa_sigaction: handle as *const () as usize,
                    sa_flags: (action.sa_flags | libc::SA_SIGINFO) & !libc::SA_RESETHAND,
                    ..*action
                };
                known.set(Some(*action));
                let result = set(signal, &raw const ours, old);
                if result != 0 {
                    known.set(before);
                }
                result
            }
            _ => set(signal, new, old),
        };
        if let Some(old) = old.as_mut()
            && old.sa_sigaction == handle as *const () as usize
            && let Some(before) = before
        {
            *old = before;
        }
        result
    }
}

extern "C" fn handle(signal: c_int, info: *const siginfo_t, context: *mut c_void) {
    // SAFETY: the kernel's arguments.
    unsafe {
        if let Some(Some(action)) = ACTIONS.get(signal as usize).map(Cell::get) {
            if action.sa_flags & libc::SA_RESETHAND != 0 {
                crashes::restore(signal);
            }
            run(action.sa_sigaction, signal, info, context);
        }
    }
}
