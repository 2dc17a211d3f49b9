//! The entry points of the emulation layer: direct calls from the runtime, and the kernel's signals for other system calls and faults.
//!
//! The flag [`IS_EMULATED`] is also the selector of syscall user dispatch. It is cleared inside the layer, whose own calls therefore
//! reach the kernel.

use super::calls::{InterceptedSyscall, SyscallOrigin};
use super::control::abandon_run;
use super::{EMULATION_STACK_BYTES, EmulationStack, emulation_layer};
use crate::base::sys::{IS_EMULATED, exit_group, sys};
use core::arch::{asm, global_asm};
use core::sync::atomic::{AtomicI32, Ordering::Relaxed};
use libc::{c_int, siginfo_t, ucontext_t};

/// The general registers, in the order of a signal's context.
pub type GeneralRegisters = [i64; 23];

/// The signals that the kernel sends synchronously, when an instruction faults or traps.
const SYNCHRONOUS_SIGNALS: [i32; 6] = [
    libc::SIGSYS,
    libc::SIGSEGV,
    libc::SIGBUS,
    libc::SIGFPE,
    libc::SIGILL,
    libc::SIGTRAP,
];
const PR_SET_SYSCALL_USER_DISPATCH: i32 = 59;
const SYS_USER_DISPATCH: i32 = 2;
const SA_RESTORER: u64 = 0x0400_0000;
const PARENT_DEATH_SIGNAL: i32 = 63;

static PARENT_PID: AtomicI32 = AtomicI32::new(0);

global_asm!(
    ".pushsection .text.dh_resume,\"ax\",@progbits",
    // Goes on after a system call, which may change rcx and r11.
    ".hidden dh_resume",
    ".globl dh_resume",
    "dh_resume:",
    "push [rdi + 136]; popfq",
    "mov r8, [rdi]; mov r9, [rdi + 8]; mov r10, [rdi + 16]",
    "mov r12, [rdi + 32]; mov r13, [rdi + 40]; mov r14, [rdi + 48]; mov r15, [rdi + 56]",
    "mov rsi, [rdi + 72]; mov rbp, [rdi + 80]; mov rbx, [rdi + 88]; mov rdx, [rdi + 96]; mov rax, [rdi + 104]",
    "mov r11, [rdi + 120]; mov rcx, [rdi + 128]; mov rdi, [rdi + 64]",
    "mov rsp, r11; jmp rcx",
    // The return address of a handler. Unwinders recognise a signal's frame by these very bytes.
    ".hidden dh_handler_returns",
    ".globl dh_handler_returns",
    "nop",
    "dh_handler_returns:",
    ".byte 0x48, 0xc7, 0xc0, 15, 0, 0, 0",
    "syscall; ud2",
    // The only system call that the kernel always accepts.
    ".hidden dh_signal_return",
    ".globl dh_signal_return",
    "dh_signal_return:",
    "mov eax, 15; syscall; ud2",
    ".popsection",
);

unsafe extern "C" {
    /// Loads these registers, and so resumes the program after a system call.
    pub fn dh_resume(context: *const GeneralRegisters) -> !;
    pub fn dh_handler_returns();
    pub fn dh_signal_return();
}

/// Arranges for all system calls and faults to reach the emulation layer from the next run on. Returns whether the kernel supports that.
pub fn enable_syscall_dispatch(stack: &mut EmulationStack, parent: i32) -> bool {
    const ARCH_SHSTK_STATUS: i32 = 0x5005;
    let stack = libc::stack_t {
        ss_sp: stack.0.as_mut_ptr().cast(),
        ss_flags: 0,
        ss_size: EMULATION_STACK_BYTES,
    };
    let flags = (libc::SA_SIGINFO | libc::SA_ONSTACK | libc::SA_NODEFER) as u64 | SA_RESTORER;
    let restorer = dh_signal_return as *const () as u64;
    let action = [on_synchronous_signal as *const () as u64, flags, restorer, 0];
    let (ignored, mut shadow_stack, unblocked) = ([libc::SIG_IGN as u64, 0, 0, 0], 0u64, 0u64);
    // SAFETY: structures of this frame, and a selector that lives as long as the process.
    unsafe {
        sys!(libc::SYS_arch_prctl, ARCH_SHSTK_STATUS, &raw mut shadow_stack);
        sys!(libc::SYS_sigaltstack, &raw const stack, 0usize);
        for signal in SYNCHRONOUS_SIGNALS {
            sys!(libc::SYS_rt_sigaction, signal, &raw const action, 0usize, 8usize);
        }
        sys!(
            libc::SYS_rt_sigaction,
            libc::SIGPIPE,
            &raw const ignored,
            0usize,
            8usize
        );
        sys!(
            libc::SYS_rt_sigprocmask,
            libc::SIG_SETMASK,
            &raw const unblocked,
            0usize,
            8usize
        );
        PARENT_PID.store(parent, Relaxed);
        let action = [
            exit_if_parent_died as *const () as u64,
            flags | libc::SA_RESTART as u64,
            restorer,
            0,
        ];
        sys!(
            libc::SYS_rt_sigaction,
            PARENT_DEATH_SIGNAL,
            &raw const action,
            0usize,
            8usize
        );
        sys!(libc::SYS_prctl, libc::PR_SET_PDEATHSIG, PARENT_DEATH_SIGNAL);
        exit_if_parent_died();
        let selector = IS_EMULATED.as_ptr();
        shadow_stack == 0
            && sys!(
                libc::SYS_prctl,
                PR_SET_SYSCALL_USER_DISPATCH,
                1i32,
                restorer,
                8usize,
                selector
            ) == 0
    }
}

/// Ends the worker if its parent is gone. The signal also comes when only one of the parent's threads has ended.
extern "C" fn exit_if_parent_died() {
    let was_emulated = IS_EMULATED.swap(false, Relaxed);
    // SAFETY: no arguments.
    if unsafe { sys!(libc::SYS_getppid) } as i32 != PARENT_PID.load(Relaxed) {
        exit_group(1);
    }
    IS_EMULATED.store(was_emulated, Relaxed);
}

/// Emulates a system call that the runtime itself makes. It runs on the layer's stack, so that it leaves nothing on the program's.
#[unsafe(no_mangle)]
unsafe extern "C" fn dh_emulated_call(number: usize, arguments: &[usize; 6]) -> isize {
    extern "C" fn emulate(number: usize, arguments: &[usize; 6], stack_pointer: u64) -> isize {
        let (arguments, caller) = (*arguments, SyscallOrigin::Runtime);
        // SAFETY: the layer was just entered.
        unsafe {
            emulation_layer().emulate_syscall(
                number as i64,
                InterceptedSyscall {
                    arguments,
                    caller,
                    stack_pointer,
                },
            )
        }
    }
    IS_EMULATED.store(false, Relaxed);
    let result;
    // SAFETY: the layer's stack is not in use, and its top is aligned.
    unsafe {
        asm!(
            "mov r12, rsp", "mov rsp, {top}", "mov rdx, r12", "call {emulate}", "mov rsp, r12",
            top = in(reg) emulation_layer().call_stack.top_address(), emulate = sym emulate,
            in("rdi") number, in("rsi") arguments, lateout("rax") result, out("r12") _, clobber_abi("C"),
        );
    }
    IS_EMULATED.store(true, Relaxed);
    result
}

/// The arguments that the kernel passes to a signal handler.
pub struct SignalHandlerArgs<'a> {
    pub info: &'a mut siginfo_t,
    pub context: &'a mut ucontext_t,
}

extern "C" fn on_synchronous_signal(signal: c_int, info: &mut siginfo_t, context: &mut ucontext_t) {
    // SAFETY: every signal has room for an address. The caller of the layer does not go on.
    unsafe {
        if signal == libc::SIGSEGV && super::HIDDEN_ARGV_TRAP_ADDRESSES.contains(&(info.si_addr() as u64)) {
            emulation_layer().abandon_run_if_argv_hidden();
        }
    }
    // A fault inside the layer comes from a bad pointer in a call, which only the kernel can refuse properly.
    if !IS_EMULATED.swap(false, Relaxed) {
        abandon_run();
    }
    // SAFETY: the layer was just entered.
    let layer = unsafe { emulation_layer() };
    if signal != libc::SIGSYS || info.si_code != SYS_USER_DISPATCH {
        layer.deliver_fault(signal, SignalHandlerArgs { info, context });
    }
    let register = |register: i32| context.uc_mcontext.gregs[register as usize];
    let registers = [
        libc::REG_RDI,
        libc::REG_RSI,
        libc::REG_RDX,
        libc::REG_R10,
        libc::REG_R8,
        libc::REG_R9,
    ];
    let (number, arguments) = (register(libc::REG_RAX), registers.map(|name| register(name) as usize));
    if !layer
        .address_space
        .may_restore_range(&layer.shortcuts.patchable_pages())
    {
        layer.shortcuts.patch_syscall(number, register(libc::REG_RIP) as u64);
    }
    let stack_pointer = register(libc::REG_RSP) as u64;
    let caller = SyscallOrigin::Signal(SignalHandlerArgs { info, context });
    // SAFETY: the program's own call.
    let result = unsafe {
        layer.emulate_syscall(
            number,
            InterceptedSyscall {
                arguments,
                caller,
                stack_pointer,
            },
        )
    };
    context.uc_mcontext.gregs[libc::REG_RAX as usize] = result as i64;
    IS_EMULATED.store(true, Relaxed);
    // SAFETY: the registers that the kernel has saved. Returning through the kernel would take as long again.
    unsafe {
        asm!(
            "xrstor64 [{vectors}]", "jmp dh_resume",
            vectors = in(reg) context.uc_mcontext.fpregs, in("eax") crate::thread::registers::COMPONENTS, in("edx") 0,
            in("rdi") &raw const context.uc_mcontext.gregs, options(noreturn),
        )
    }
}
