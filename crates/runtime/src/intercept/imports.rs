//! Lets [`library_calls`] see the functions of the C library that the runtime does not intercept.
//!
//! Every reference to such a function, in every loaded file, is bound to a stub. The stub reports the call and jumps to the function.

use super::library_calls::{self, Effect};
use crate::base::frames::frame_at;
use crate::base::loaded_file::{LoadedFile, Reference};
use crate::base::real;
use crate::sched::running::me;
use core::arch::global_asm;
use core::ffi::{CStr, c_char, c_void};
use core::sync::atomic::{AtomicPtr, AtomicU64, Ordering::Relaxed};

/// The maximum number of imported functions that can get a stub.
const STUBS: usize = 512;
const STUB_SIZE: u64 = 16;
/// The file name prefixes of the C library's shared objects. Since glibc 2.34, `libc.so` has all functions.
const LIBRARIES: [&[u8]; 5] = [b"libc.so", b"libpthread.so", b"libdl.so", b"librt.so", b"libutil.so"];

/// The address and the name of each stub's function. Threads that the scheduler does not control read them too.
static FUNCTIONS: [(AtomicU64, AtomicPtr<c_char>); STUBS] =
    [const { (AtomicU64::new(0), AtomicPtr::new(core::ptr::null_mut())) }; STUBS];

unsafe extern "C" {
    static deadheat_import_stubs: u8;
}

global_asm!(
    ".balign 16", ".globl deadheat_import_stubs", ".hidden deadheat_import_stubs", "deadheat_import_stubs:", ".cfi_startproc",
    ".set .Limport, 0", ".rept {stubs}",
    // mov r11d, number
    ".byte 0x41, 0xbb", ".long .Limport", "jmp 772f", ".balign 16",
    ".set .Limport, .Limport + 1", ".endr",
    "772: push rbp", ".cfi_def_cfa_offset 16", ".cfi_offset rbp, -16", "mov rbp, rsp", ".cfi_def_cfa_register rbp",
    "push rdi", "push rsi", "push rdx", "push rcx", "push r8", "push r9", "push rax", "sub rsp, 136",
    ".irp n, 0, 1, 2, 3, 4, 5, 6, 7", r"movups [rsp + 16 * \n], xmm\n", ".endr",
    "mov edi, r11d", "mov rsi, rbp", "call {called}", "mov r11, rax",
    ".irp n, 0, 1, 2, 3, 4, 5, 6, 7", r"movups xmm\n, [rsp + 16 * \n]", ".endr",
    "add rsp, 136", "pop rax", "pop r9", "pop r8", "pop rcx", "pop rdx", "pop rsi", "pop rdi",
    "pop rbp", ".cfi_def_cfa rsp, 8", ".cfi_restore rbp", "jmp r11", ".cfi_endproc",
    stubs = const STUBS, called = sym called,
);

/// Reports a call through the stub with this index, whose frame pointer is `base`. Returns the address of the real function.
extern "C" fn called(stub: usize, base: u64) -> u64 {
    let (address, name) = &FUNCTIONS[stub];
    if let Some(t) = me() {
        t.frame.set(frame_at(base));
        // SAFETY: a name that `stub_of` has leaked, and this thread's `errno`, which `perror` prints.
        unsafe {
            let errno = *libc::__errno_location();
            library_calls::enter(t, CStr::from_ptr(name.load(Relaxed)).to_str().unwrap_or_default());
            *libc::__errno_location() = errno;
        }
    }
    address.load(Relaxed)
}

/// Finds or assigns the stub of a function. All references get the same stub, so that pointers to the function stay equal.
fn stub_of(function: u64, name: &CStr) -> Option<u64> {
    let is_usable = |(address, _): &(AtomicU64, _)| [0, function].contains(&address.load(Relaxed));
    let number = FUNCTIONS.iter().position(is_usable)?;
    if FUNCTIONS[number].0.swap(function, Relaxed) == 0 {
        let name = alloc::ffi::CString::from(name);
        FUNCTIONS[number].1.store(name.into_raw(), Relaxed);
    }
    Some(&raw const deadheat_import_stubs as u64 + STUB_SIZE * number as u64)
}

fn is_cxx_library(file: &[u8]) -> bool {
    file.starts_with(b"libstdc++.so") || file.starts_with(b"libc++.so")
}

/// The function of the C++ library that a reference leads to, if the accesses of that function are not checked.
fn unchecked_cxx_function(import: &Reference, files: &[LoadedFile]) -> Option<u64> {
    import
        .name
        .to_str()
        .ok()
        .filter(|symbol| library_calls::is_unchecked_cxx(symbol))?;
    let function = real::look_up(libc::RTLD_DEFAULT, import.name) as u64;
    let is_in_library = files
        .iter()
        .any(|file| is_cxx_library(file.name) && file.contains(function));
    (is_in_library && import.is_in_table && !is_stub(import.value())).then_some(function)
}

fn is_library(file: &[u8]) -> bool {
    LIBRARIES.iter().any(|library| file.starts_with(library))
}

/// Redirects the imports of library functions to stubs, where not done yet, if the plan makes library calls scheduling points.
pub fn bind() {
    if !library_calls::is_on() {
        return;
    }
    let files = LoadedFile::all();
    let is_in_library = |address: u64| files.iter().any(|file| is_library(file.name) && file.contains(address));
    for (number, file) in files.iter().enumerate() {
        if is_library(file.name) || file.name.starts_with(b"ld-linux") {
            continue;
        }
        let imports = file.references().filter(Reference::is_imported_function);
        for import in imports {
            if !is_cxx_library(file.name)
                && let Some(function) = unchecked_cxx_function(&import, &files)
                && !stub_of(function, import.name).is_some_and(|stub| file.write(import.slot, stub))
            {
                library_calls::misses(import.name.to_str().unwrap_or_default());
            }
            let Some((_, version)) = file.needed_version(&import).filter(|(library, _)| is_library(library)) else {
                continue;
            };
            if library_calls::effect(import.name.to_str().unwrap_or_default()) == Some(Effect::Independent) {
                continue;
            }
            let mut function = import.value();
            // The loader has not bound it yet. If the executable has that name, a library's call goes there.
            let is_lazy = import.is_call && file.contains(function) && !is_stub(function);
            if is_lazy && (number == 0 || is_in_library(real::look_up(libc::RTLD_DEFAULT, import.name) as u64)) {
                function = real::find_version(import.name, version) as u64;
            }
            if is_in_library(function)
                && !stub_of(function, import.name).is_some_and(|stub| file.write(import.slot, stub))
            {
                library_calls::misses(import.name.to_str().unwrap_or_default());
            }
        }
    }
}

/// Handles a `dlsym` look-up by the program. Calls through the result bypass the stubs, so a C library function is noted as unobserved.
pub fn note_look_up(handle: *mut c_void, name: &CStr) {
    let symbol = name.to_str().unwrap_or_default();
    if !library_calls::is_on() || me().is_none() || library_calls::effect(symbol) == Some(Effect::Independent) {
        return;
    }
    let function = real::look_up(handle, name) as u64;
    if (LoadedFile::all().iter()).any(|file| is_library(file.name) && file.contains(function)) {
        library_calls::misses(symbol);
    }
}

fn is_stub(address: u64) -> bool {
    address.wrapping_sub(&raw const deadheat_import_stubs as u64) < STUB_SIZE * STUBS as u64
}
