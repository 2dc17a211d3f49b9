//! Interposed functions, one family a file.
//!
//! Each is the same shape: in a thread that is not under control (plain runs, the loader's early calls)
//! the real function is called and nothing else; under control the thread notes where it left the
//! program's code and the model does the work.

pub mod barrier;
pub mod condition;
pub mod mutex;
mod name_lookups;
mod notification;
pub mod once;
mod processors;
mod rand;
pub mod random;
pub mod rwlock;
pub mod semaphore;
pub mod shared;
pub mod spinlock;
pub mod threads;

mod annotations;
mod assertion;
mod asynchronous;
mod atomic_calls;
mod atomic_wait;
pub mod c11;
pub mod cancel;
mod children;
pub mod clocks;
mod closing;
pub mod crash_handlers;
mod cxx_library;
mod daemon;
mod directories;
mod environment;
pub mod exec;
mod exits;
mod fibers;
mod file_locks;
mod files;
pub mod fork;
pub mod futex;
mod kernel_aio;
mod guard;
mod heap;
mod jumps;
mod kernel_state;
mod keys;
mod library_search;
pub mod loader;
mod look_ups;
mod made;
pub mod maps;
mod masks;
mod message_queues;
pub mod mutex_entry;
pub mod imports;
pub mod library_calls;
mod library_frees;
pub mod library_hooks;
pub mod new_delete;
pub mod openmp;
pub mod poll;
mod python;
pub mod read_write;
mod rust_allocator;
mod rust_threads;
mod sanitizer_calls;
mod sanitizer_queries;
mod scenarios;
mod segments;
pub mod signal_calls;
mod signal_waits;
pub mod sleep;
mod sockets;
mod spawn;
mod stat;
pub mod stdio;
mod system_calls;
mod test_barrier;
mod thread_state;
mod timers;
pub mod unmodelled;
mod wake_ups;

/// `interpose! { fn name(thread; arguments…) -> type { … } }`: an exported function that stands in front of
/// the real one of this name; `thread` is the calling thread's record. A block after `recorded` runs before the real function in
/// a thread that is not under control, if a test command records the process.
macro_rules! interpose {
    ($($(#[$m:meta])* fn $name:ident($t:ident; $($p:ident: $ty:ty),*) -> $r:ty $body:block $(recorded $recorded:block)?)*) => { $(
        $(#[$m])*
        #[unsafe(no_mangle)]
        pub unsafe extern "C" fn $name($($p: $ty),*) -> $r {
            let Some($t) = $crate::sched::running::me() else {
                $(if $crate::os::invocation::is_recorded() {
                    // SAFETY: as the C library's function of this name demands.
                    unsafe { $recorded }
                })?
                // SAFETY: the arguments are the caller's for this very function.
                return unsafe { $crate::base::real::real!($name: fn($($ty),*) -> $r)($($p),*) };
            };
            $t.frame.set($crate::base::frames::frame!());
            $crate::intercept::library_calls::enter($t, stringify!($name));
            // SAFETY: as the C library's function of this name demands.
            #[allow(unused_unsafe)]
            unsafe { $body }
        }
    )* };
}
pub(crate) use interpose;
