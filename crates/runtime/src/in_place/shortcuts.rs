//! Patches the C library's system calls to jump straight to the emulation layer. Trapping each by a signal would take a sixth of a short
//! run.
//!
//! The signal of a trapped call shows where a `syscall` instruction is. If a `mov eax` with the call's number precedes it, the `mov` is
//! replaced by a jump to a stub in the unused rest of the library's last page of code. The `syscall` itself stays, for code that jumps to
//! it.

use super::calls::{InterceptedSyscall, SyscallOrigin};
use super::control::{EMULATION_MEMORY_RANGE, PAGE_BYTES};
use super::{EMULATION_STACK_BYTES, EmulationLayer, emulation_layer};
use crate::base::sys::{IS_EMULATED, sys};
use core::arch::global_asm;
use core::ops::Range;
use core::sync::atomic::Ordering::Relaxed;

const MOV_EAX_OPCODE: u8 = 0xb8;
const JMP_OPCODE: u8 = 0xe9;
/// The lengths in bytes of a patch site (the `mov eax` and the `syscall`), and of a stub.
const PATCH_SITE_BYTES: u64 = 7;
const STUB_BYTES: u64 = 26;

global_asm!(
    ".pushsection .text.dh_shortcut,\"ax\",@progbits",
    // Does what `syscall` does, and goes on at rcx. The C library keeps no wider vectors than these across a call.
    ".hidden dh_shortcut",
    ".globl dh_shortcut",
    "dh_shortcut:",
    "mov r11, rsp; movabs rsp, {top}",
    "push r11; push rcx; push r9; push r8; push r10; push rdx; push rsi; push rdi",
    "mov rdi, rax; mov rsi, rsp; mov rdx, r11; sub rsp, 256",
    ".irp n, 0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15",
    "movaps [rsp + 16 * \\n], xmm\\n",
    ".endr",
    "call {emulate}",
    ".irp n, 0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15",
    "movaps xmm\\n, [rsp + 16 * \\n]",
    ".endr",
    "add rsp, 256",
    "pop rdi; pop rsi; pop rdx; pop r10; pop r8; pop r9; pop rcx; pop rsp",
    "jmp rcx",
    ".popsection",
    top = const EMULATION_MEMORY_RANGE.start + (core::mem::offset_of!(EmulationLayer, call_stack) + EMULATION_STACK_BYTES) as u64,
    emulate = sym emulate_patched_syscall,
);

unsafe extern "C" {
    fn dh_shortcut();
}

extern "C" fn emulate_patched_syscall(number: i64, arguments: &[usize; 6], stack_pointer: u64) -> isize {
    IS_EMULATED.store(false, Relaxed);
    let (arguments, caller) = (*arguments, SyscallOrigin::Shortcut);
    // SAFETY: the layer was just entered, with the program's own call.
    let result = unsafe {
        emulation_layer().emulate_syscall(
            number,
            InterceptedSyscall {
                arguments,
                caller,
                stack_pointer,
            },
        )
    };
    IS_EMULATED.store(true, Relaxed);
    result
}

/// The address range of the C library's code, in which system calls are patched. The range grows with each stub that is appended.
pub struct SyscallPatcher(Range<u64>);

impl SyscallPatcher {
    pub fn new() -> SyscallPatcher {
        let library = crate::base::images::loaded()
            .into_iter()
            .find(|image| image.name.ends_with("/libc.so.6"));
        SyscallPatcher(library.and_then(|mut image| image.code.pop()).unwrap_or_default())
    }

    /// The pages of the C library that patching may change.
    pub fn patchable_pages(&self) -> Range<u64> {
        self.0.start / PAGE_BYTES * PAGE_BYTES..self.0.end.next_multiple_of(PAGE_BYTES)
    }

    /// Patches a system call to jump directly to the emulation layer, if possible. `next` is the address after its `syscall` instruction.
    pub fn patch_syscall(&mut self, number: i64, next: u64) {
        let needs_context = [
            libc::SYS_clone,
            libc::SYS_clone3,
            libc::SYS_rt_sigreturn,
            libc::SYS_tgkill,
        ];
        let (site, stub) = (next - PATCH_SITE_BYTES, self.0.end);
        if !self.0.contains(&(site - 1))
            || stub + STUB_BYTES > self.patchable_pages().end
            || needs_context.contains(&number)
        {
            return;
        }
        // SAFETY: bytes of the library's code.
        let [before, found @ .., _, _] = unsafe { *((site - 1) as *const [u8; 1 + PATCH_SITE_BYTES as usize]) };
        let [a, b, c, d] = (number as u32).to_le_bytes();
        // With this prefix, the move would be one to r8.
        if found != [MOV_EAX_OPCODE, a, b, c, d] || before & 0xf1 == 0x41 {
            return;
        }
        let distance = |from: u64, to: u64| (to.wrapping_sub(from) as u32).to_le_bytes();
        let target = (dh_shortcut as *const () as u64).to_le_bytes();
        // The move, `lea rcx, [next]`, and a jump through the word that follows.
        let parts: [&[u8]; 5] = [
            &found,
            &[0x48, 0x8d, 0x0d],
            &distance(stub + 12, next),
            &[0xff, 0x25, 0, 0, 0, 0],
            &target,
        ];
        let mut code = [0u8; STUB_BYTES as usize];
        code.iter_mut()
            .zip(parts.into_iter().flatten())
            .for_each(|(to, byte)| *to = *byte);
        let [a, b, c, d] = distance(site + 5, stub);
        self.0.end += STUB_BYTES;
        // SAFETY: unused bytes, and then an instruction that no thread is in.
        unsafe {
            let (pages, protection) = (self.patchable_pages(), libc::PROT_READ | libc::PROT_EXEC);
            let (start, length) = (pages.start, pages.end - pages.start);
            if sys!(libc::SYS_mprotect, start, length, protection | libc::PROT_WRITE) == 0 {
                (stub as *mut [u8; STUB_BYTES as usize]).write(code);
                (site as *mut [u8; 5]).write([JMP_OPCODE, a, b, c, d]);
                sys!(libc::SYS_mprotect, start, length, protection);
            }
        }
    }
}
