//! Our own `memcpy` and kin. The compiler calls these names on its own account; the program's belong
//! to the program and use vector registers that our slow paths must not touch. They are made local
//! when the runtime is linked into one object. Assembly keeps the compiler from turning a
//! loop here into a call of itself.

use core::arch::asm;
use core::ffi::c_void;

/// Fewer bytes are copied before a string instruction has started; most of the runtime's copies are of a few.
const SHORT: usize = 64;

/// Copies `n` bytes forwards.
#[unsafe(no_mangle)]
unsafe extern "C" fn memcpy(to: *mut c_void, from: *const c_void, n: usize) -> *mut c_void {
    // SAFETY: the caller's promise is memcpy's.
    unsafe {
        asm!(
            "cmp rcx, {short}; jb 3f",
            "rep movsb; jmp 6f",
            "2: mov rax, [rsi]; mov [rdi], rax; add rsi, 8; add rdi, 8",
            "3: sub rcx, 8; jae 2b",
            "add rcx, 8; jz 6f",
            "5: mov al, [rsi]; mov [rdi], al; inc rsi; inc rdi; dec rcx; jnz 5b",
            "6:",
            short = const SHORT,
            inout("rcx") n => _, inout("rdi") to => _, inout("rsi") from => _, out("rax") _,
            options(nostack),
        );
    }
    to
}

/// Copies `n` bytes that may overlap.
#[unsafe(no_mangle)]
unsafe extern "C" fn memmove(to: *mut c_void, from: *const c_void, n: usize) -> *mut c_void {
    if (to as usize).wrapping_sub(from as usize) >= n {
        // SAFETY: copying forwards reads each byte before it is overwritten.
        return unsafe { memcpy(to, from, n) };
    }
    // SAFETY: backwards from the last byte. A string instruction is very slow in that direction.
    unsafe {
        asm!(
            "jmp 3f",
            "2: mov rax, [rsi + rcx]; mov [rdi + rcx], rax",
            "3: sub rcx, 8; jae 2b",
            "add rcx, 8; jz 6f",
            "5: mov al, [rsi + rcx - 1]; mov [rdi + rcx - 1], al; dec rcx; jnz 5b",
            "6:",
            inout("rcx") n => _, in("rdi") to, in("rsi") from, out("rax") _,
            options(nostack),
        );
    }
    to
}

/// Fills `n` bytes.
#[unsafe(no_mangle)]
unsafe extern "C" fn memset(to: *mut c_void, byte: i32, n: usize) -> *mut c_void {
    // SAFETY: the caller's promise is memset's.
    unsafe {
        asm!(
            "cmp rcx, {short}; jbe 3f",
            "rep stosb; jmp 6f",
            "2: mov [rdi], rax; add rdi, 8",
            "3: sub rcx, 8; jae 2b",
            "add rcx, 8; jz 6f",
            "5: mov [rdi], al; inc rdi; dec rcx; jnz 5b",
            "6:",
            short = const SHORT,
            inout("rcx") n => _, inout("rdi") to => _, in("rax") u64::from(byte as u8) * 0x0101_0101_0101_0101,
            options(nostack),
        );
    }
    to
}

/// Compares `n` bytes.
#[unsafe(no_mangle)]
unsafe extern "C" fn memcmp(a: *const c_void, b: *const c_void, n: usize) -> i32 {
    let (a, b) = (a as *const u8, b as *const u8);
    let mut equal = 0;
    // SAFETY: whole words below n.
    while equal + 8 <= n
        && unsafe { a.add(equal).cast::<u64>().read_unaligned() == b.add(equal).cast::<u64>().read_unaligned() }
    {
        equal += 8;
    }
    for i in equal..n {
        // SAFETY: i < n; volatile keeps this loop from becoming a call of itself.
        let (x, y) = unsafe { (a.add(i).read_volatile(), b.add(i).read_volatile()) };
        if x != y {
            return x as i32 - y as i32;
        }
    }
    0
}

/// Compares `n` bytes for equality.
#[unsafe(no_mangle)]
unsafe extern "C" fn bcmp(a: *const c_void, b: *const c_void, n: usize) -> i32 {
    // SAFETY: as memcmp.
    unsafe { memcmp(a, b, n) }
}

/// Length of a C string.
#[unsafe(no_mangle)]
unsafe extern "C" fn strlen(text: *const core::ffi::c_char) -> usize {
    let mut n = 0;
    // SAFETY: up to and including the terminator; volatile as above.
    while unsafe { text.add(n).read_volatile() } != 0 {
        n += 1;
    }
    n
}

/// The bytes of a C string without the terminator; empty for null.
///
/// # Safety
/// `text` is null or a C string that lives long enough.
pub unsafe fn c_string<'a>(text: *const libc::c_char) -> &'a [u8] {
    if text.is_null() {
        return &[];
    }
    // SAFETY: the caller's promise.
    unsafe { core::slice::from_raw_parts(text as *const u8, strlen(text.cast())) }
}
