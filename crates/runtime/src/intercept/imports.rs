//! Lets [`library_calls`] see the functions of the C library that the runtime does not intercept.
//!
//! Every reference to such a function, in every loaded file, is bound to a stub. The stub reports the call and jumps to the function.

use super::library_calls::{self, LibraryCallEffect};
use crate::base::frames::frame_at;
use crate::base::loaded_file::{LoadedFile, SymbolRelocation};
use crate::base::real;
use crate::sched::running::me;
use core::arch::global_asm;
use core::ffi::{CStr, c_char, c_void};
use core::sync::atomic::{AtomicPtr, AtomicU64, Ordering::Relaxed};

/// The maximum number of imported functions that can get a stub.
const MAX_IMPORT_STUBS: usize = 512;
const STUB_SIZE: u64 = 16;
/// The file name prefixes of the C library's shared objects. Since glibc 2.34, `libc.so` has all functions.
const LIBC_FILE_PREFIXES: [&[u8]; 5] = [b"libc.so", b"libpthread.so", b"libdl.so", b"librt.so", b"libutil.so"];

/// The address and the name of each stub's function. Threads that the scheduler does not control read them too.
static STUB_TARGETS: [(AtomicU64, AtomicPtr<c_char>); MAX_IMPORT_STUBS] =
    [const { (AtomicU64::new(0), AtomicPtr::new(core::ptr::null_mut())) }; MAX_IMPORT_STUBS];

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
    stubs = const MAX_IMPORT_STUBS, called = sym on_stub_call,
);

/// Reports a call through the stub with this index, whose frame pointer is `base`. Returns the address of the real function.
extern "C" fn on_stub_call(stub: usize, base: u64) -> u64 {
    let (address, name) = &STUB_TARGETS[stub];
    if let Some(t) = me() {
        t.frame.set(frame_at(base));
        // SAFETY: a name that `find_or_assign_stub` has leaked, and this thread's `errno`, which `perror` prints.
        unsafe {
            let errno = *libc::__errno_location();
            library_calls::enter(t, CStr::from_ptr(name.load(Relaxed)).to_str().unwrap_or_default());
            *libc::__errno_location() = errno;
        }
    }
    address.load(Relaxed)
}

/// Finds or assigns the stub of a function. All references get the same stub, so that pointers to the function stay equal.
fn find_or_assign_stub(function: u64, name: &CStr) -> Option<u64> {
    let is_usable = |(address, _): &(AtomicU64, _)| [0, function].contains(&address.load(Relaxed));
    let number = STUB_TARGETS.iter().position(is_usable)?;
    if STUB_TARGETS[number].0.swap(function, Relaxed) == 0 {
        let name = alloc::ffi::CString::from(name);
        STUB_TARGETS[number].1.store(name.into_raw(), Relaxed);
    }
    Some(&raw const deadheat_import_stubs as u64 + STUB_SIZE * number as u64)
}

fn is_cxx_library(file: &[u8]) -> bool {
    file.starts_with(b"libstdc++.so") || file.starts_with(b"libc++.so")
}

/// The address of the C++ library function that an import refers to, if the memory accesses of that function are not checked for races.
fn unmodelled_cxx_function_address(import: &SymbolRelocation, files: &[LoadedFile]) -> Option<u64> {
    import
        .name
        .to_str()
        .ok()
        .filter(|symbol| library_calls::is_unmodelled_cxx_symbol(symbol))?;
    let function = real::look_up(libc::RTLD_DEFAULT, import.name) as u64;
    let is_in_library = files
        .iter()
        .any(|file| is_cxx_library(file.name) && file.contains_address(function));
    (is_in_library && import.is_in_got && !is_stub(import.slot_value())).then_some(function)
}

fn is_libc_file(file: &[u8]) -> bool {
    LIBC_FILE_PREFIXES.iter().any(|library| file.starts_with(library))
}

/// Redirects the imports of library functions to stubs, where not done yet, if the plan makes library calls scheduling points.
pub fn bind() {
    if !library_calls::are_calls_scheduling_points() {
        return;
    }
    let files = LoadedFile::list_all();
    let is_in_library = |address: u64| {
        files
            .iter()
            .any(|file| is_libc_file(file.name) && file.contains_address(address))
    };
    for (number, file) in files.iter().enumerate() {
        if is_libc_file(file.name) || file.name.starts_with(b"ld-linux") {
            continue;
        }
        let imports = file.symbol_relocations().filter(SymbolRelocation::is_imported_function);
        for import in imports {
            if !is_cxx_library(file.name)
                && let Some(function) = unmodelled_cxx_function_address(&import, &files)
                && !find_or_assign_stub(function, import.name)
                    .is_some_and(|stub| file.write_relocation_slot(import.slot, stub))
            {
                library_calls::note_unobserved_function(import.name.to_str().unwrap_or_default());
            }
            let Some((_, version)) = file
                .required_symbol_version(&import)
                .filter(|(library, _)| is_libc_file(library))
            else {
                continue;
            };
            if library_calls::effect_of_function(import.name.to_str().unwrap_or_default())
                == Some(LibraryCallEffect::Independent)
            {
                continue;
            }
            let mut function = import.slot_value();
            // The loader has not bound it yet. If the executable has that name, a library's call goes there.
            let is_lazy = import.is_plt_slot && file.contains_address(function) && !is_stub(function);
            if is_lazy && (number == 0 || is_in_library(real::look_up(libc::RTLD_DEFAULT, import.name) as u64)) {
                function = real::find_version(import.name, version) as u64;
            }
            if is_in_library(function)
                && !find_or_assign_stub(function, import.name)
                    .is_some_and(|stub| file.write_relocation_slot(import.slot, stub))
            {
                library_calls::note_unobserved_function(import.name.to_str().unwrap_or_default());
            }
        }
    }
}

/// Handles a `dlsym` look-up by the program. Calls through the result bypass the stubs, so a C library function is noted as unobserved.
pub fn note_look_up(handle: *mut c_void, name: &CStr) {
    let symbol = name.to_str().unwrap_or_default();
    if !library_calls::are_calls_scheduling_points()
        || me().is_none()
        || library_calls::effect_of_function(symbol) == Some(LibraryCallEffect::Independent)
    {
        return;
    }
    let function = real::look_up(handle, name) as u64;
    if (LoadedFile::list_all().iter()).any(|file| is_libc_file(file.name) && file.contains_address(function)) {
        library_calls::note_unobserved_function(symbol);
    }
}

fn is_stub(address: u64) -> bool {
    address.wrapping_sub(&raw const deadheat_import_stubs as u64) < STUB_SIZE * MAX_IMPORT_STUBS as u64
}
