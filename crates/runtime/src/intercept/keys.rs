//! Intercepts the creation of keys for thread-specific data. Thread exit examines every key that may exist, so it needs an upper bound.

use crate::base::real::real;
use core::ffi::c_void;
use core::sync::atomic::{AtomicU32, Ordering::Relaxed};
use libc::{c_int, pthread_key_t};

type KeyDestructor = Option<unsafe extern "C" fn(*mut c_void)>;

static PTHREAD_KEY_UPPER_BOUND: AtomicU32 = AtomicU32::new(0);

/// An exclusive upper bound of all thread-specific data keys that were ever created.
pub fn limit() -> pthread_key_t {
    PTHREAD_KEY_UPPER_BOUND.load(Relaxed)
}

macro_rules! creations {
    ($($name:ident),*) => { $(
        /// Calls the C library's function of this name, and raises the upper bound of thread-specific data keys.
        #[unsafe(no_mangle)]
        pub unsafe extern "C" fn $name(key: *mut pthread_key_t, destructor: KeyDestructor) -> c_int {
            // SAFETY: the caller's arguments. Success is 0 for all of these functions.
            unsafe {
                let result = real!($name: fn(*mut pthread_key_t, KeyDestructor) -> c_int)(key, destructor);
                if result == 0 {
                    PTHREAD_KEY_UPPER_BOUND.fetch_max(*key + 1, Relaxed);
                }
                result
            }
        }
    )* };
}

creations!(pthread_key_create, __pthread_key_create, tss_create);
