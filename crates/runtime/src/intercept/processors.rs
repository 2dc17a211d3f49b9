//! The processors of threads, as the program asks for them and sets them: see `processor.rs`.

use super::interpose;
use crate::base::processor::{self, Mask};
use crate::base::real::real;
use crate::base::sys::sys;
use crate::thread::Thread;
use core::ffi::{c_char, c_void};
use libc::{c_int, c_uint, pid_t, pthread_t, size_t};

/// Puts what is to be told in the place of the kernel's answer about a thread, 0 for one of this process.
///
/// # Safety
/// The mask has this size.
pub unsafe fn tell(thread: pid_t, mask: *mut u8, size: size_t) {
    // SAFETY: as demanded.
    let answer = unsafe { core::slice::from_raw_parts_mut(mask, size) };
    if let Some(all) = processor::told(thread, answer) {
        let all = all.map(u64::to_le_bytes);
        let size = size.min(size_of::<Mask>());
        answer[..size].copy_from_slice(&all.as_flattened()[..size]);
    }
}

/// The processor that a thread is told it runs on: of those that it may use, one by its number. Where it does run differs
/// from run to run, and programs choose their data by it.
fn own(t: &Thread) -> c_uint {
    let mut mask = [0u8; size_of::<Mask>()];
    // SAFETY: a mask of ours.
    unsafe {
        sys!(
            libc::SYS_sched_getaffinity,
            t.kernel_id.get(),
            mask.len(),
            mask.as_mut_ptr()
        );
        tell(0, mask.as_mut_ptr(), mask.len());
    }
    let count: u32 = mask.iter().map(|byte| byte.count_ones()).sum();
    let mut allowed = (0..mask.len() * 8).filter(|n| mask[n / 8] >> (n % 8) & 1 != 0);
    allowed.nth((t.id.0 % count.max(1)) as usize).unwrap_or(0) as c_uint
}

interpose! {
    fn sched_getcpu(t;) -> c_int { own(t) as c_int }
    fn getcpu(t; processor: *mut c_uint, node: *mut c_uint) -> c_int {
        for (place, value) in [(processor, own(t)), (node, 0)] {
            if !place.is_null() {
                *place = value;
            }
        }
        0
    }
    fn sched_getaffinity(t; process: pid_t, size: size_t, mask: *mut u8) -> c_int {
        let process = crate::os::own_ids::to_kernel(process);
        let result = real!(sched_getaffinity: fn(pid_t, size_t, *mut u8) -> c_int)(process, size, mask);
        if result == 0 {
            tell(process, mask, size);
        }
        result
    }
    fn pthread_getaffinity_np(_t; thread: pthread_t, size: size_t, mask: *mut u8) -> c_int {
        let result = real!(pthread_getaffinity_np: fn(pthread_t, size_t, *mut u8) -> c_int)(thread, size, mask);
        if result == 0 {
            tell(0, mask, size);
        }
        result
    }
    fn sched_setaffinity(t; process: pid_t, size: size_t, mask: *const u8) -> c_int {
        let process = crate::os::own_ids::to_kernel(process);
        processor::release();
        real!(sched_setaffinity: fn(pid_t, size_t, *const u8) -> c_int)(process, size, mask)
    }
    fn pthread_setaffinity_np(_t; thread: pthread_t, size: size_t, mask: *const u8) -> c_int {
        processor::release();
        real!(pthread_setaffinity_np: fn(pthread_t, size_t, *const u8) -> c_int)(thread, size, mask)
    }
    // A thread that is made with it gets its processors by the library.
    fn pthread_attr_setaffinity_np(_t; attributes: *mut c_void, size: size_t, mask: *const u8) -> c_int {
        processor::release();
        real!(pthread_attr_setaffinity_np: fn(*mut c_void, size_t, *const u8) -> c_int)(attributes, size, mask)
    }
    fn pthread_getattr_np(_t; thread: pthread_t, attributes: *mut c_void) -> c_int {
        let result = real!(pthread_getattr_np: fn(pthread_t, *mut c_void) -> c_int)(thread, attributes);
        let mut mask = [0u8; size_of::<Mask>()];
        if result == 0
            && real!(pthread_attr_getaffinity_np: fn(*const c_void, size_t, *mut u8) -> c_int)(attributes, mask.len(), mask.as_mut_ptr()) == 0
            && let Some(all) = processor::told(0, &mask)
        {
            // The library has allocated the first of these sizes that the kernel takes. With another, it would allocate again, and
            // the program's addresses would depend on whether it is pinned.
            let fits = |size: &usize| sys!(libc::SYS_sched_getaffinity, 0i32, *size, mask.as_mut_ptr()) > 0;
            let size = [32, 64].into_iter().find(fits).unwrap_or(size_of::<Mask>());
            real!(pthread_attr_setaffinity_np: fn(*mut c_void, size_t, *const u8) -> c_int)(attributes, size, all.as_ptr().cast());
        }
        result
    }
    fn wordexp(t; words: *const c_char, expanded: *mut c_void, flags: c_int) -> c_int {
        let call = real!(wordexp: fn(*const c_char, *mut c_void, c_int) -> c_int);
        processor::lent(|| call(words, expanded, flags))
    }
}
