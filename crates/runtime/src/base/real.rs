//! The functions that ours stand in front of, found when first needed.
//!
//! Interposers are called before any constructor ran (by the loader, by global constructors), so nothing
//! here waits for start-up. `dlsym` may allocate: [`resolve`] notes that it is at work, and the malloc
//! family serves such calls from a small static buffer.

use core::ffi::{CStr, c_char, c_void};
use core::sync::atomic::{AtomicU32, AtomicUsize, Ordering::Relaxed};

/// Above zero while a name is looked up.
static RESOLVING: AtomicU32 = AtomicU32::new(0);

/// Whether a name is being looked up (by whichever thread; look-ups are rare and early).
pub fn resolving() -> bool {
    RESOLVING.load(Relaxed) != 0
}

unsafe extern "C" {
    fn dlvsym(handle: *mut c_void, name: *const c_char, version: *const c_char) -> *mut c_void;
}

type Dlsym = unsafe extern "C" fn(*mut c_void, *const c_char) -> *mut c_void;

/// The C library's `dlsym`, 0 before it was looked up.
static DLSYM: AtomicUsize = AtomicUsize::new(0);

/// The address of the C library's `dlsym`; ours stands in front of it.
pub fn dlsym() -> usize {
    let known = DLSYM.load(Relaxed);
    if known != 0 {
        return known;
    }
    RESOLVING.fetch_add(1, Relaxed);
    // SAFETY: C strings and a pseudo-handle.
    let found = unsafe { dlvsym(libc::RTLD_NEXT, c"dlsym".as_ptr(), c"GLIBC_2.2.5".as_ptr()) } as usize;
    RESOLVING.fetch_sub(1, Relaxed);
    if found == 0 {
        crate::base::sys::say("deadheat: the C library has no function dlsym");
        crate::base::sys::exit_group(70);
    }
    DLSYM.store(found, Relaxed);
    found
}

/// What the C library's `dlsym` finds from here.
pub fn look_up(handle: *mut c_void, name: &CStr) -> usize {
    let dlsym = dlsym();
    RESOLVING.fetch_add(1, Relaxed);
    // SAFETY: the function has this type; a C string, and our caller's handle.
    let address = unsafe { core::mem::transmute::<usize, Dlsym>(dlsym)(handle, name.as_ptr()) } as usize;
    RESOLVING.fetch_sub(1, Relaxed);
    address
}

/// Address of the next definition of a name after ours, 0 if there is none.
#[cold]
pub fn find(name: &CStr) -> usize {
    current_version(name).unwrap_or_else(|| look_up(libc::RTLD_NEXT, name))
}

/// The starts of the names of functions that glibc has in two incompatible versions, and the current version.
const VERSIONED: [(&str, &CStr); 10] = [
    ("pthread_cond_", c"GLIBC_2.3.2"),
    ("sched_getaffinity", c"GLIBC_2.3.4"),
    ("sched_setaffinity", c"GLIBC_2.3.4"),
    ("pthread_getaffinity_np", c"GLIBC_2.3.4"),
    ("pthread_setaffinity_np", c"GLIBC_2.3.4"),
    ("pthread_attr_", c"GLIBC_2.3.4"),
    ("timer_", c"GLIBC_2.3.3"),
    ("posix_spawn", c"GLIBC_2.15"),
    ("quick_exit", c"GLIBC_2.24"),
    ("realpath", c"GLIBC_2.3"),
];

/// Whether the C library has this version or a later one.
pub fn has_glibc(version: &[u8]) -> bool {
    // SAFETY: glibc returns a static C string.
    unsafe { CStr::from_ptr(libc::gnu_get_libc_version()) }.to_bytes() >= version
}

/// Before glibc 2.36, `dlsym` with `RTLD_NEXT` finds the oldest version of a function.
fn current_version(name: &CStr) -> Option<usize> {
    let is_named = |(start, _): &&(&str, &CStr)| name.to_bytes().starts_with(start.as_bytes());
    let (_, version) = VERSIONED.iter().find(is_named)?;
    if has_glibc(b"2.36") {
        return None;
    }
    Some(find_version(name, version)).filter(|address| *address != 0)
}

/// As [`find`], for one version of the name.
pub fn find_version(name: &CStr, version: &CStr) -> usize {
    RESOLVING.fetch_add(1, Relaxed);
    // SAFETY: C strings and a pseudo-handle.
    let address = unsafe { dlvsym(libc::RTLD_NEXT, name.as_ptr(), version.as_ptr()) } as usize;
    RESOLVING.fetch_sub(1, Relaxed);
    address
}

/// A C program may load a C++ library with `RTLD_LOCAL`. The C++ runtime is then in no scope that `RTLD_NEXT` searches.
fn find_in_local_runtime(name: &CStr) -> Option<usize> {
    type Dlopen = unsafe extern "C" fn(*const core::ffi::c_char, libc::c_int) -> *mut c_void;
    let dlopen = Some(find(c"dlopen")).filter(|address| *address != 0)?;
    [c"libstdc++.so.6", c"libc++.so.1", c"libc++abi.so.1", c"libgcc_s.so.1"].into_iter().find_map(|library| {
        // SAFETY: the function has this type, and loads nothing. The handle is kept, since the address is.
        let handle = unsafe { core::mem::transmute::<usize, Dlopen>(dlopen)(library.as_ptr(), libc::RTLD_LAZY | libc::RTLD_NOLOAD) };
        (!handle.is_null()).then(|| look_up(handle, name)).filter(|address| *address != 0)
    })
}

/// As [`find`], for functions that must exist.
#[cold]
pub fn resolve(name: &CStr) -> usize {
    let address = Some(find(name)).filter(|address| *address != 0).or_else(|| find_in_local_runtime(name)).unwrap_or(0);
    if address == 0 {
        crate::base::sys::say(&alloc::format!(
            "deadheat: the C library has no function {}",
            name.to_string_lossy()
        ));
        crate::base::sys::exit_group(70);
    }
    address
}

/// `real!(name: fn(types…) -> type)`: the real function of this name.
macro_rules! real {
    ($name:ident : fn($($t:ty),*) -> $r:ty) => {{
        static ADDRESS: core::sync::atomic::AtomicUsize = core::sync::atomic::AtomicUsize::new(0);
        let mut address = ADDRESS.load(core::sync::atomic::Ordering::Relaxed);
        if address == 0 {
            // SAFETY: the literal ends in its only NUL.
            let name = unsafe { core::ffi::CStr::from_bytes_with_nul_unchecked(concat!(stringify!($name), "\0").as_bytes()) };
            address = $crate::base::real::resolve(name);
            ADDRESS.store(address, core::sync::atomic::Ordering::Relaxed);
        }
        // SAFETY: the C library's function of this name has this type.
        unsafe { core::mem::transmute::<usize, unsafe extern "C" fn($($t),*) -> $r>(address) }
    }};
}
pub(crate) use real;
