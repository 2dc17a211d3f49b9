//! Checks that the calls of the loaded files reach the runtime.

use crate::base::bytes::c_string;
use crate::base::exported::{SYNC_FUNCTION_PREFIXES, exports};
use crate::base::{images, report};
use crate::intercept::{
    barrier, c11, clocks, condition, fork, futex, loader, maps, mutex, once, poll, read_write, rwlock, semaphore,
    signal_calls, sleep, spinlock, threads,
};
use crate::os::ending::refuse;
use alloc::format;
use core::ffi::{CStr, c_void};
use deadheat_wire::record::{Notice, Record};

/// Records the path and load bias of each loaded library that has an absolute path.
pub fn libraries(images: &[images::Image]) {
    for image in images.iter().filter(|image| image.name.starts_with('/')) {
        report::write(&Record::Library {
            path: image.name.clone(),
            bias: image.bias,
        });
    }
}

/// Refuses to run the program unless its calls reach the runtime's interceptors and all its imported synchronisation functions are
/// modelled.
pub fn self_check(images: &[images::Image]) {
    for &(name, own) in INTERCEPTION_CHECK_FUNCTIONS {
        let seen = crate::base::real::look_up(libc::RTLD_DEFAULT, name);
        if seen != own as usize && seen != 0 {
            refuse_unmodelled_call(&name.to_string_lossy(), "does not reach the runtime");
        }
    }
    for image in images {
        crate::detect::dead_frame::detect_fiber_imports(&image.imports);
        for &name in &image.defines {
            if name == "malloc" {
                crate::memory::heap::brings_its_own();
            } else if name.starts_with("pthread_") {
                refuse_unmodelled_call(
                    name,
                    "is defined by the program itself, so that its calls do not reach the runtime",
                );
            }
        }
        for &import in &image.imports {
            let synchronises = SYNC_FUNCTION_PREFIXES.iter().any(|f| import.starts_with(f));
            if synchronises && !is_supported_function(import) && is_defined_by_libc(import) {
                refuse_unmodelled_call(import, "is not modelled");
            }
        }
    }
}

/// Whether this symbol is defined by the C library, and is not a function of the program with a similar prefix.
fn is_defined_by_libc(name: &str) -> bool {
    let Ok(name) = alloc::ffi::CString::new(name) else {
        return false;
    };
    let address = crate::base::real::find(&name);
    let mut info = core::mem::MaybeUninit::<libc::Dl_info>::zeroed();
    // SAFETY: the loader fills the structure; zeroed it is valid, and its names are C strings or null.
    let file = unsafe {
        libc::dladdr(address as *const core::ffi::c_void, info.as_mut_ptr());
        c_string(info.assume_init().dli_fname)
    };
    address != 0
        && file
            .rsplit(|b| *b == b'/')
            .next()
            .is_some_and(|f| f.starts_with(b"libc.so"))
}

fn refuse_unmodelled_call(call: &str, why: &str) -> ! {
    report::write(&Record::Notice(Notice::NotInterposed { call: call.into() }));
    refuse(&format!("{call} {why}; the program cannot be run under control"))
}

/// Functions whose names look like synchronisation functions (`pthread_`, `sem_` and so on), but which need no model.
const FUNCTIONS_NEEDING_NO_MODEL: &[&str] = &[
    "pthread_self",
    "pthread_equal",
    "pthread_gettid_np",
    "pthread_key_create",
    "pthread_key_delete",
    "pthread_getspecific",
    "pthread_setspecific",
    "pthread_setname_np",
    "pthread_getname_np",
    "pthread_setschedparam",
    "pthread_getschedparam",
    "pthread_setschedprio",
    "pthread_getcpuclockid",
    "pthread_getconcurrency",
    "pthread_setconcurrency",
    "pthread_atfork",
    "pthread_mutex_init",
    "pthread_exit",
    "pthread_rwlock_init",
    "pthread_barrier_init",
    "pthread_setcancelstate",
    "pthread_testcancel",
    "pthread_getattr_default_np",
    "pthread_setattr_default_np",
    "sem_init",
    "sem_close",
    "thrd_current",
    "thrd_equal",
    "mtx_init",
    "cnd_init",
    "pthread_kill_other_threads_np",
];

const PREFIXES_NEEDING_NO_MODEL: &[&str] = &[
    "pthread_attr_",
    "pthread_mutexattr_",
    "pthread_condattr_",
    "pthread_rwlockattr_",
    "pthread_barrierattr_",
];

/// Whether a synchronising function is modelled or needs no model.
pub fn is_supported_function(name: &str) -> bool {
    FUNCTIONS_NEEDING_NO_MODEL.contains(&name)
        || PREFIXES_NEEDING_NO_MODEL.iter().any(|p| name.starts_with(p))
        || exports(name)
}

/// One intercepted function of each family, with the runtime's definition, to check that calls reach the runtime.
pub const INTERCEPTION_CHECK_FUNCTIONS: &[(&CStr, *const c_void)] = &[
    (c"pthread_create", threads::pthread_create as *const c_void),
    (c"pthread_mutex_lock", mutex::pthread_mutex_lock as *const c_void),
    (c"pthread_cond_wait", condition::pthread_cond_wait as *const c_void),
    (c"pthread_rwlock_rdlock", rwlock::pthread_rwlock_rdlock as *const c_void),
    (c"pthread_spin_lock", spinlock::pthread_spin_lock as *const c_void),
    (c"pthread_barrier_wait", barrier::pthread_barrier_wait as *const c_void),
    (c"sem_wait", semaphore::sem_wait as *const c_void),
    (c"pthread_once", once::pthread_once as *const c_void),
    (c"mtx_lock", c11::mtx_lock as *const c_void),
    (c"syscall", futex::syscall as *const c_void),
    (c"clock_gettime", clocks::clock_gettime as *const c_void),
    (c"nanosleep", sleep::nanosleep as *const c_void),
    (c"read", read_write::read as *const c_void),
    (c"poll", poll::poll as *const c_void),
    (c"sigaction", signal_calls::sigaction as *const c_void),
    (c"fork", fork::fork as *const c_void),
    (c"dlopen", loader::dlopen as *const c_void),
    (c"mmap", maps::mmap as *const c_void),
];
