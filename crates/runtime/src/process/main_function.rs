//! Intercepts the call of the program's `main`.

use super::start_up;
use crate::base::real::real;
use crate::intercept::openmp;
use crate::sched::token;
use core::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use libc::{c_char, c_int, c_void};

type CMainFunction = unsafe extern "C" fn(c_int, *mut *mut c_char, *mut *mut c_char) -> c_int;
type InitOrFiniFunction = Option<unsafe extern "C" fn()>;

/// The address of the program's real `main`.
static REAL_MAIN_ADDRESS: AtomicUsize = AtomicUsize::new(0);

/// Wraps the program's `main` in a controlled run, so that the runtime can act before and after it.
unsafe extern "C" fn main_wrapper(count: c_int, arguments: *mut *mut c_char, environment: *mut *mut c_char) -> c_int {
    start_up::snapshot_before_main();
    // SAFETY: what `__libc_start_main` was given, with the arguments that it gives.
    let status = unsafe {
        core::mem::transmute::<usize, CMainFunction>(REAL_MAIN_ADDRESS.load(Relaxed))(count, arguments, environment)
    };
    token::leave_process();
    openmp::before_exit();
    status
}

/// Intercepts the C library function that a program's entry point calls, in order to wrap `main` in a controlled run.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn __libc_start_main(
    main: CMainFunction,
    count: c_int,
    arguments: *mut *mut c_char,
    begin: InitOrFiniFunction,
    end: InitOrFiniFunction,
    loader_end: InitOrFiniFunction,
    stack: *mut c_void,
) -> c_int {
    REAL_MAIN_ADDRESS.store(main as usize, Relaxed);
    // SAFETY: the loader's: behind the arguments and a null pointer lies the environment.
    let controlled =
        unsafe { crate::base::settings::is_deadheat_environment(arguments.add(count as usize + 1).cast()) };
    let start = real!(__libc_start_main: fn(CMainFunction, c_int, *mut *mut c_char, InitOrFiniFunction, InitOrFiniFunction, InitOrFiniFunction, *mut c_void) -> c_int);
    let main = if controlled { main_wrapper } else { main };
    // SAFETY: our caller's arguments.
    unsafe { start(main, count, arguments, begin, end, loader_end, stack) }
}
