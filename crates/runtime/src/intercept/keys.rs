//! The creation of keys for thread-specific data. The end of each thread looks at all keys that may exist, so it needs a bound.

use crate::base::real::real;
use core::ffi::c_void;
use core::sync::atomic::{AtomicU32, Ordering::Relaxed};
use libc::{c_int, pthread_key_t};

type Destructor = Option<unsafe extern "C" fn(*mut c_void)>;

static LIMIT: AtomicU32 = AtomicU32::new(0);

/// All keys that were ever created are below this.
pub fn limit() -> pthread_key_t {
    LIMIT.load(Relaxed)
}

macro_rules! creations {
    ($($name:ident),*) => { $(
        /// As the C library's function of this name.
        #[unsafe(no_mangle)]
        pub unsafe extern "C" fn $name(key: *mut pthread_key_t, destructor: Destructor) -> c_int {
            // SAFETY: the caller's arguments. Success is 0 for all of these functions.
            unsafe {
                let result = real!($name: fn(*mut pthread_key_t, Destructor) -> c_int)(key, destructor);
                if result == 0 {
                    LIMIT.fetch_max(*key + 1, Relaxed);
                }
                result
            }
        }
    )* };
}

creations!(pthread_key_create, __pthread_key_create, tss_create);
