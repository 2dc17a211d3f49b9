//! Randomness that the program asks the system for: from the plan's seed.

use super::interpose;
use crate::base::held::Shared;
use core::cell::Cell;
use core::ffi::c_void;
use deadheat_wire::record::{Notice, Record};
use libc::{c_int, c_uint};

static STATE: Shared<Cell<u64>> = Shared::cell(1);

/// Seeds the run.
pub fn start(seed: u64) {
    STATE.set(seed);
}

/// Records once that the program's behaviour may depend on the seed.
fn note() {
    static IS_NOTED: Shared<Cell<bool>> = Shared::cell(false);
    if !IS_NOTED.replace(true) {
        crate::base::report::write(&Record::Notice(Notice::ReadsRandomness));
    }
}

fn next() -> u64 {
    note();
    draw()
}

/// SplitMix64.
fn draw() -> u64 {
    STATE.update(|state| state.wrapping_add(0x9E37_79B9_7F4A_7C15));
    let mut z = STATE.get();
    z = (z ^ z >> 30).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    z = (z ^ z >> 27).wrapping_mul(0x94D0_49BB_1331_11EB);
    z ^ z >> 31
}

/// Fills a buffer.
///
/// # Safety
/// `len` writable bytes.
pub unsafe fn fill(buffer: *mut c_void, len: usize) {
    // SAFETY: the caller's promise.
    unsafe { fill_as(buffer, len, 0) }
}

/// The same with the flags of `getrandom`. Rust asks for insecure bytes as the keys of hash maps, in nearly every program, so those get
/// no notice.
///
/// # Safety
/// `len` writable bytes.
pub unsafe fn fill_as(buffer: *mut c_void, len: usize, flags: c_uint) {
    if flags & libc::GRND_INSECURE == 0 && len > 0 {
        note();
    }
    let bytes = buffer as *mut u8;
    for at in (0..len).step_by(8) {
        let word = draw().to_le_bytes();
        // SAFETY: the caller's buffer, up to its end.
        unsafe { core::ptr::copy_nonoverlapping(word.as_ptr(), bytes.add(at), 8.min(len - at)) };
    }
    // SAFETY: the caller's buffer, filled.
    unsafe { crate::concolic::sources::random(bytes, len) };
}

/// Whether this is the path of a device that gives random bytes.
pub fn is_device(path: &[u8]) -> bool {
    matches!(path, b"/dev/urandom" | b"/dev/random")
}

interpose! {
    fn getrandom(_t; buffer: *mut c_void, len: usize, flags: c_uint) -> isize {
        fill_as(buffer, len, flags);
        len as isize
    }
    fn getentropy(_t; buffer: *mut c_void, len: usize) -> c_int {
        if len > 256 {
            return crate::base::sys::fail(libc::EIO);
        }
        fill(buffer, len);
        0
    }
    /// libstdc++'s `std::random_device`, which asks the processor.
    #[allow(non_snake_case)]
    fn _ZNSt13random_device9_M_getvalEv(_t; _device: *mut c_void) -> c_uint { next() as c_uint }
    fn arc4random(_t;) -> c_uint { next() as c_uint }
    fn arc4random_uniform(_t; bound: c_uint) -> c_uint {
        if bound < 2 { 0 } else { (next() % u64::from(bound)) as c_uint }
    }
}

/// Fills a buffer with random bytes.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn arc4random_buf(buffer: *mut c_void, len: usize) {
    if crate::sched::running::running() {
        // SAFETY: the caller's buffer.
        unsafe { fill(buffer, len) }
    } else {
        // SAFETY: as above.
        unsafe { crate::base::real::real!(arc4random_buf: fn(*mut c_void, usize) -> ())(buffer, len) }
    }
}
