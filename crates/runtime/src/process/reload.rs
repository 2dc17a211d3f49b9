//! Gives the process fixed addresses without the `personality` system call, which containers refuse.
//!
//! Runs are compared by their addresses, so every run needs the same ones. If the kernel has randomised them, the
//! process loads its own executable and the dynamic loader a second time, at fixed addresses, and starts again on a new
//! stack. That happens before any constructor has run. It stays the same process, so `/proc/self/exe` is still right.
//!
//! The kernel puts a new mapping into the highest gap below a random base. All gaps above [`MMAP_AREA_END`] are therefore
//! reserved, which also blocks the program break and so makes `malloc` use mappings too. From low to high:
//!
//! | from | holds |
//! |---|---|
//! | the start of the shadowed range | libraries, heap and thread stacks: 320 GiB, growing down |
//! | [`MMAP_AREA_END`] | stubs of patched sites |
//! | [`EXECUTABLE_LOAD_ADDRESS`] | the executable |
//! | below [`STACK_END`] | the main thread's stack |
//! | [`STACK_END`] | the first copies, which are never used again; the kernel puts nothing of an executable below this |
//!
//! Nothing here allocates, since the second copy of the runtime maps its own memory.

mod elf;
mod initial_stack;

use crate::base::fixed_addresses::{
    EXECUTABLE_LOAD_ADDRESS, MMAP_AREA_END, RELOADED_AT_FIXED_ADDRESSES, STACK_END, has_fixed_addresses,
    set_page_protection,
};
use crate::base::sys::sys;
use core::ops::Range;
use elf::OpenElfFile;
use initial_stack::InitialStack;
use libc::c_char;

/// `replay --gdb` sets this variable, because a debugger loses track of a program that loads itself again.
pub const DEBUGGER_VARIABLE: &str = "DEADHEAT_DEBUGGER";
const PAGE_BYTES: u64 = 4096;
const MAX_MAIN_STACK_BYTES: u64 = 8 << 30;
/// The bytes below the original stack that need no reservation: the kernel keeps more than this free, and puts no mapping there.
const GAP_BELOW_STACK_BYTES: u64 = 32 << 20;
/// The maximum number of gaps that are reserved between the mappings of a process that has just been linked.
const MAX_RESERVED_ADDRESS_GAPS: usize = 256;

/// Starts the program again at fixed addresses, unless it has them. Returns only in the process that goes on.
///
/// # Safety
/// `arguments` is the dynamic loader's, and no code of the program has run.
pub unsafe fn ensure_fixed_addresses(arguments: *const *const c_char) {
    RELOADED_AT_FIXED_ADDRESSES.set((MMAP_AREA_END..STACK_END).contains(&(arguments as u64)));
    if !has_fixed_addresses() {
        // SAFETY: the caller's promise.
        unsafe { reload_at_fixed_addresses(InitialStack::from_argv(arguments)) };
    }
}

/// Lets the main thread's stack grow to `limit` bytes.
pub fn extend_stack(limit: u64) {
    if RELOADED_AT_FIXED_ADDRESSES.get() {
        set_page_protection(main_stack_range(limit), libc::PROT_READ | libc::PROT_WRITE);
    }
}

fn main_stack_range(limit: u64) -> Range<u64> {
    STACK_END - limit.min(MAX_MAIN_STACK_BYTES).next_multiple_of(PAGE_BYTES)..STACK_END
}

/// Loads the executable and the dynamic loader again at fixed addresses, and restarts. Returns only on failure; the tool then refuses to
/// test the program.
unsafe fn reload_at_fixed_addresses(old: InitialStack) -> Option<()> {
    // Without a base, the dynamic loader was started as the program.
    old.auxv_value(libc::AT_BASE).filter(|base| *base != 0)?;
    let program = OpenElfFile::open(c"/proc/self/exe".as_ptr())?;
    let loader = OpenElfFile::open(program.interpreter_path(old.auxv_value(libc::AT_PHDR)?)?)?;
    if !program.is_position_independent()
        || program.loaded_end_offset() > STACK_END - MAX_MAIN_STACK_BYTES - EXECUTABLE_LOAD_ADDRESS
    {
        return None;
    }
    reserve_unmapped_gaps(old.argv_address() - GAP_BELOW_STACK_BYTES);
    let loader_bias = reserve_address_range(0, loader.loaded_end_offset(), 0)?;
    if loader_bias + loader.loaded_end_offset() != MMAP_AREA_END {
        return None;
    }

    let executable = if program.wants_executable_stack() {
        libc::PROT_EXEC
    } else {
        0
    };
    set_page_protection(
        main_stack_range(stack_limit()),
        libc::PROT_READ | libc::PROT_WRITE | executable,
    )
    .then_some(())?;
    let changed = [
        (
            libc::AT_PHDR,
            EXECUTABLE_LOAD_ADDRESS + program.program_headers_offset()?,
        ),
        (libc::AT_ENTRY, EXECUTABLE_LOAD_ADDRESS + program.entry_point()),
        (libc::AT_BASE, loader_bias),
    ];
    // SAFETY: the new stack has the size of the old one, and both files go into reserved ranges.
    let stack_pointer = unsafe {
        loader.map_segments(loader_bias)?;
        program.map_segments(EXECUTABLE_LOAD_ADDRESS)?;
        old.copy_below(STACK_END, &changed)
    };
    let entry = loader_bias + loader.entry_point();
    drop((program, loader));
    // SAFETY: the state in which the kernel starts a dynamic loader.
    unsafe {
        core::arch::asm!("mov rsp, rdi", "xor ebp, ebp", "xor edx, edx", "jmp rsi",
            in("rdi") stack_pointer, in("rsi") entry, options(noreturn))
    }
}

/// Reserves all unmapped addresses between [`MMAP_AREA_END`] and `end`.
fn reserve_unmapped_gaps(end: u64) {
    let mut gaps = [(0, 0); MAX_RESERVED_ADDRESS_GAPS];
    let (mut count, mut free) = (0, MMAP_AREA_END);
    crate::memory::any_mapping(|mapping| {
        let taken = mapping.start.min(end & !(PAGE_BYTES - 1));
        if free < taken {
            gaps[count] = (free, taken - free);
            count += 1;
        }
        free = free.max(mapping.end);
        count == MAX_RESERVED_ADDRESS_GAPS
    });
    for (at, len) in &gaps[..count] {
        reserve_address_range(*at, *len, libc::MAP_FIXED_NOREPLACE);
    }
}

/// Maps inaccessible memory, which costs address space only.
fn reserve_address_range(at: u64, len: u64, flags: i32) -> Option<u64> {
    let flags = flags | libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
    // SAFETY: a new mapping that replaces nothing.
    u64::try_from(unsafe { sys!(libc::SYS_mmap, at, len, libc::PROT_NONE, flags, -1i32, 0usize) }).ok()
}

fn stack_limit() -> u64 {
    let mut limits = [8u64 << 20; 2];
    // SAFETY: a buffer of ours.
    unsafe { sys!(libc::SYS_getrlimit, libc::RLIMIT_STACK, limits.as_mut_ptr()) };
    limits[0]
}
