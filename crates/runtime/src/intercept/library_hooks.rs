//! The handlers of the hooks that the runtime patches into [prebuilt] libraries.
//!
//! A call into the library is a scheduling point, and conflicts with other threads' calls that have the same first argument. A locked
//! instruction is a sequentially consistent atomic operation that cannot race. A `syscall` instruction is handled like a call of the
//! function `syscall`, and `rdtsc` returns the virtual clock's nanoseconds.
//!
//! Conflicts go by the first argument because, with one object for each library, every two calls would conflict.

use crate::base::frames::Frame;
use crate::base::images::Image;
use crate::base::{objects, python, work};
use crate::detect::{atomics, clocks, library_locks, library_order, unseen};
use crate::direct::thread_states::{self, value};
use crate::os::clock;
use crate::prebuilt::{self, HOOK_OFFSET_FROM_RETURN, HookKind, InstructionHook};
use crate::sched::running::me;
use crate::sched::state::{progress, scheduler};
use crate::sched::token;
use crate::thread::{Thread, table};
use core::arch::global_asm;
use deadheat_detect::{AtomicEvent, AtomicKind};
use deadheat_model::{MemoryOrder, ObjectKind, Operation, SiteKind};

/// The x86-64 register numbers, which index the saved registers.
const RAX: usize = 0;
const RCX: usize = 1;
const RDX: usize = 2;
const RSP: usize = 4;
const RBP: usize = 5;
const RDI: usize = 7;
const SYSCALL_ARGUMENT_REGISTERS: [usize; 6] = [RDI, 6, RDX, 10, 8, 9];
const STACK_RED_ZONE_BYTES: u64 = 128;
/// The range of argument values that may be pointers.
const PLAUSIBLE_POINTER_RANGE: core::ops::Range<u64> = 1 << 16..1 << 47;
/// A thread yields after this many iterations of library loops that may be waiting for another thread.
const POLLS_BEFORE_YIELD: u32 = 1024;
/// The number of polling iterations that one `pause` instruction counts as. Loops that back off execute up to sixteen in a row.
const POLLS_PER_PAUSE_INSTRUCTION: u32 = 32;

/// The registers and return address that `dh_library_entry` saves, as they lie on its stack.
#[repr(C)]
struct HookSavedRegisters {
    pc: u64,
    registers: [u64; 16],
    flags: u64,
    frame: u64,
    return_address: u64,
}

// Its unwind information leads straight to the library's function, since a stub has none.
global_asm!(
    ".pushsection .text.dh_library_entry,\"ax\",@progbits",
    ".globl dh_library_entry", ".hidden dh_library_entry", "dh_library_entry:",
    ".cfi_startproc", ".cfi_def_cfa rsp, 136", ".cfi_undefined rip",
    "push rbp", ".cfi_def_cfa_offset 144", ".cfi_offset rbp, -144", "mov rbp, rsp", ".cfi_def_cfa_register rbp",
    "pushfq",
    ".irp register, r15, r14, r13, r12, r11, r10, r9, r8, rdi, rsi, rbp, rsp, rbx, rdx, rcx, rax", r"push \register", ".endr",
    "mov rax, [rbp + 8]", "push [rax + {hook}]", ".cfi_offset rip, -288",
    "mov rdi, rsp", "sub rsp, 256", "and rsp, -16",
    ".irp n, 0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15", r"movaps [rsp + 16 * \n], xmm\n", ".endr",
    "call {dispatch}",
    ".irp n, 0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15", r"movaps xmm\n, [rsp + 16 * \n]", ".endr",
    "lea rsp, [rbp - 136]", "pop rax", "pop rcx", "pop rdx", "add rsp, 24",
    ".irp register, rsi, rdi, r8, r9, r10, r11", r"pop \register", ".endr",
    "add rsp, 32", "popfq", "pop rbp", ".cfi_def_cfa rsp, 136", ".cfi_restore rbp", "ret {red_zone}",
    ".cfi_endproc", ".popsection",
    hook = const HOOK_OFFSET_FROM_RETURN, red_zone = const STACK_RED_ZONE_BYTES, dispatch = sym dispatch_hook,
);

unsafe extern "C" {
    fn dh_library_entry();
}

/// Patches hooks into the prebuilt (uninstrumented) libraries among these loaded files. `opened` is passed on to [`prebuilt::patch_libraries`].
pub fn attach(images: &[Image], opened: Option<u64>) {
    if !python::is_on() && images.iter().any(prebuilt::needs_patching) {
        unseen::with_traps_lifted(|| prebuilt::patch_libraries(images, opened, dh_library_entry as *const () as u64));
    }
}

extern "C" fn dispatch_hook(saved: &mut HookSavedRegisters) {
    let at = saved.return_address + HOOK_OFFSET_FROM_RETURN;
    // SAFETY: the stub that has called holds its hook there.
    let hook = unsafe { (at as *const InstructionHook).read_unaligned() };
    work::count_rare(|rare| &mut rare.hooks);
    let is_alone = table::all().unjoined.get() == 0 || python::is_on();
    if is_alone && !matches!(hook.kind, HookKind::SystemCall | HookKind::TimeStamp) {
        return;
    }
    let Some(t) = me() else { return };
    let stack = &raw const saved.return_address as u64 + size_of::<u64>() as u64 + STACK_RED_ZONE_BYTES;
    (saved.registers[RSP], saved.registers[RBP]) = (stack, saved.frame);
    let frame = Frame {
        pc: hook.pc,
        frame: saved.frame,
        stack,
    };
    let address = hook.effective_address(&saved.registers);
    let after_instruction = at + size_of::<InstructionHook>() as u64 + u64::from(hook.size);
    match hook.kind {
        HookKind::Entry => on_library_function_entry(t, frame, saved.registers[RDI]),
        HookKind::Update | HookKind::Arithmetic | HookKind::CompareExchange => {
            t.frame.set(frame);
            // Neither the exhaustive search nor the stale reads know this operation, and libc++ has no trap that would tell them.
            crate::systematic::give_up(deadheat_model::execution::Obstacle::UnseenCode);
            on_locked_instruction(t, &hook, address, saved.registers[RAX]);
            crate::detect::weak::barrier();
            library_locks::after_lock_word_change(t, address);
            library_order::on_possible_library_entry(t.id, hook.pc);
        }
        HookKind::LastStore => on_possible_unlock_store(t, address, hook.size),
        HookKind::Fence => library_order::on_possible_library_entry(t.id, hook.pc),
        HookKind::Pause | HookKind::Poll => {
            t.polls.update(|count| {
                count
                    + if hook.kind == HookKind::Pause {
                        POLLS_PER_PAUSE_INSTRUCTION
                    } else {
                        1
                    }
            });
            if t.polls.get() >= POLLS_BEFORE_YIELD {
                t.polls.set(0);
                t.frame.set(frame);
                token::yield_spin(None);
            }
        }
        HookKind::TimeStamp if python::is_on() => {}
        HookKind::TimeStamp => {
            clock::tick();
            let cycles = clock::base(libc::CLOCK_MONOTONIC)
                .unwrap_or(0)
                .wrapping_add(clock::now());
            (saved.registers[RAX], saved.registers[RDX]) = (cycles & u64::from(u32::MAX), cycles >> 32);
            // The longer instruction also tells the processor.
            saved.registers[RCX] *= u64::from(hook.size == 2);
            saved.return_address = after_instruction;
        }
        HookKind::SystemCall => {
            if let Some(result) = on_syscall_instruction(frame, &saved.registers) {
                saved.registers[RAX] = result as u64;
                saved.return_address = after_instruction;
            }
        }
    }
}

/// Handles the entry of a prebuilt library's function, whose first argument is `argument`. A call from outside is a scheduling point.
fn on_library_function_entry(t: &Thread, callee: Frame, argument: u64) {
    // SAFETY: the return address of the call.
    let pc = unsafe { *(callee.stack as *const u64) };
    if prebuilt::contains(pc) {
        return;
    }
    t.frame.set(Frame {
        pc,
        stack: callee.stack + size_of::<u64>() as u64,
        ..callee
    });
    t.library_call.set(t.frame.get());
    let library = || prebuilt::with_library(callee.pc, |library| library.code.start);
    let object = Some(argument)
        .filter(|argument| PLAUSIBLE_POINTER_RANGE.contains(argument))
        .or_else(library);
    if !scheduler().can_skip_next_decision(t)
        && let Some((object, mut search)) = object.zip(scheduler().search())
    {
        search.before_prebuilt_library_call(object);
    }
    library_order::on_possible_library_entry(t.id, callee.pc);
    token::point(Operation::Continue);
    library_order::on_possible_library_entry(t.id, callee.pc);
}

/// Models the `lock`-prefixed instruction that a prebuilt library is about to execute. A compare-exchange expects the low bytes of
/// `expected`.
fn on_locked_instruction(t: &Thread, hook: &InstructionHook, address: u64, expected: u64) {
    let size = u64::from(hook.size);
    let usual = || Operation::Acquire(ObjectKind::Atomic, objects::object(address));
    match thread_states::operation(t.id, SiteKind::AtomicUpdate, address, value(address, size)) {
        Some(spin) => {
            crate::sched::stall::note_spin(t);
            token::yield_spin(spin.address);
        }
        None if hook.kind == HookKind::Arithmetic => token::point(usual()),
        None => token::point(library_locks::operation_before_lock_word_write(t, address, usual())),
    }
    let (before, order) = (value(address, size), MemoryOrder::SequentiallyConsistent);
    let kind = match hook.kind {
        HookKind::CompareExchange => AtomicKind::CompareExchange {
            success: (before ^ expected) << (64 - 8 * size) == 0,
            failure: order,
        },
        HookKind::Arithmetic => AtomicKind::Arithmetic,
        _ => AtomicKind::Update,
    };
    let mut state = thread_states::state(t.id);
    // An unlock finds another value than its lock did. A thread that spins finds the same one again.
    if state.last == address && state.locked_instruction_value != before && hook.kind != HookKind::Arithmetic {
        progress();
    }
    (state.last, state.locked_instruction_value) = (address, before);
    state.updated(address);
    if matches!(kind, AtomicKind::CompareExchange { success: true, .. }) {
        state.spin.progress();
    }
    drop(state);
    let before = (size <= 8).then_some(before);
    atomics::by_library(
        t.id,
        AtomicEvent {
            address,
            size: size as u32,
            kind,
            order,
            before,
        },
    );
}

/// Models a plain store of 0 that is about to execute. It counts as an atomic release only if it unlocks a lock that the thread holds.
fn on_possible_unlock_store(t: &Thread, address: u64, size: u8) {
    if thread_states::recent_atomic_addresses(t.id).1.contains(&address) {
        thread_states::state(t.id).spin.progress();
        progress();
    }
    if clocks::holds_word(t.id, address) {
        let (kind, order, before) = (
            AtomicKind::Store,
            MemoryOrder::Release,
            Some(value(address, size.into())),
        );
        atomics::by_library(
            t.id,
            AtomicEvent {
                address,
                size: size.into(),
                kind,
                order,
                before,
            },
        );
        library_locks::after_lock_word_change(t, address);
    }
}

/// Makes the system call that these registers describe. Returns none if the instruction itself must make it, on the library's stack.
fn on_syscall_instruction(frame: Frame, registers: &[u64; 16]) -> Option<isize> {
    let (number, arguments) = (
        registers[RAX] as usize,
        SYSCALL_ARGUMENT_REGISTERS.map(|register| registers[register] as usize),
    );
    let needs_stack = match number as i64 {
        libc::SYS_clone => arguments[1] != 0,
        number => [libc::SYS_clone3, libc::SYS_rt_sigreturn].contains(&number),
    };
    // SAFETY: the library's own system call.
    (!needs_stack).then(|| unsafe { super::system_calls::by_instruction(frame, number, arguments) })
}
