//! The thunks that detecting bodies call when a check finds another context in the cell.
//!
//! `preserve_all`: every register but `r11` is kept. In run 1 a thunk makes the commonest steps by what it sees of
//! the detector ([`view`]), and looks others up in the known steps ([`memo`]), without a call; in run 2 it looks whether the same check was
//! made in the same moment; else it saves what a call may change, the SSE registers included, and asks
//! [`entries::slow`].

use crate::detect::view::{self, View};
use crate::detect::{entries, memo, shadow, statements};
use core::arch::global_asm;
use core::mem::offset_of;
use deadheat_detect::Block;

/// `label`: calls `target` with `rdi` and `rsi` as they are, `r11d` and the program's frame pointer as third
/// and fourth argument, and keeps every register but `r11`.
macro_rules! keeping {
    ($label:literal, $target:path) => {
        global_asm!(
            concat!(".pushsection .text.", $label, ",\"ax\",@progbits"),
            ".balign 16",
            concat!(".globl ", $label),
            concat!(".type ", $label, ",@function"),
            concat!($label, ":"),
            "push rbp",
            "mov rbp, rsp",
            "push rax",
            "push rcx",
            "push rdx",
            "push rsi",
            "push rdi",
            "push r8",
            "push r9",
            "push r10",
            "sub rsp, 256",
            "and rsp, -16",
            "movaps [rsp], xmm0",
            "movaps [rsp + 16], xmm1",
            "movaps [rsp + 32], xmm2",
            "movaps [rsp + 48], xmm3",
            "movaps [rsp + 64], xmm4",
            "movaps [rsp + 80], xmm5",
            "movaps [rsp + 96], xmm6",
            "movaps [rsp + 112], xmm7",
            "movaps [rsp + 128], xmm8",
            "movaps [rsp + 144], xmm9",
            "movaps [rsp + 160], xmm10",
            "movaps [rsp + 176], xmm11",
            "movaps [rsp + 192], xmm12",
            "movaps [rsp + 208], xmm13",
            "movaps [rsp + 224], xmm14",
            "movaps [rsp + 240], xmm15",
            "mov edx, r11d",
            "mov rcx, [rbp]",
            "call {target}",
            "movaps xmm0, [rsp]",
            "movaps xmm1, [rsp + 16]",
            "movaps xmm2, [rsp + 32]",
            "movaps xmm3, [rsp + 48]",
            "movaps xmm4, [rsp + 64]",
            "movaps xmm5, [rsp + 80]",
            "movaps xmm6, [rsp + 96]",
            "movaps xmm7, [rsp + 112]",
            "movaps xmm8, [rsp + 128]",
            "movaps xmm9, [rsp + 144]",
            "movaps xmm10, [rsp + 160]",
            "movaps xmm11, [rsp + 176]",
            "movaps xmm12, [rsp + 192]",
            "movaps xmm13, [rsp + 208]",
            "movaps xmm14, [rsp + 224]",
            "movaps xmm15, [rsp + 240]",
            "lea rsp, [rbp - 64]",
            "pop r10",
            "pop r9",
            "pop r8",
            "pop rdi",
            "pop rsi",
            "pop rdx",
            "pop rcx",
            "pop rax",
            "pop rbp",
            "ret",
            ".popsection",
            target = sym $target,
        );
    };
}

keeping!("dh_check_call", entries::slow);
keeping!("dh_back_edge", entries::back_edge);

// Run 2: a check already made in this moment of the thread adds nothing. Slot by the high bits of
// 0x9e3779b1 (address ^ descriptor), mod 2^32.
global_asm!(
    ".pushsection .text.dh_check_slow,\"ax\",@progbits",
    ".balign 32",
    "dh_check_slow:",
    "cmp dword ptr [rip + {moment}], 0",
    "je dh_check_refused",
    "push rax",
    "push rcx",
    "mov eax, edi",
    "xor eax, esi",
    "imul eax, eax, {mix}",
    "shr eax, {shift}",
    "shl eax, 4",
    "lea rcx, [rip + {seen}]",
    "add rcx, rax",
    "cmp rdi, [rcx]",
    "jne 2f",
    "cmp esi, [rcx + 8]",
    "jne 2f",
    "mov eax, [rip + {moment}]",
    "cmp eax, [rcx + 12]",
    "jne 2f",
    "pop rcx",
    "pop rax",
    "ret",
    "2:",
    "mov [rcx], rdi",
    "mov [rcx + 8], esi",
    "mov eax, [rip + {moment}]",
    "mov [rcx + 12], eax",
    "pop rcx",
    "pop rax",
    "jmp dh_check_call",
    ".popsection",
    moment = sym statements::MOMENT,
    seen = sym statements::SEEN,
    mix = const statements::MIX as i32,
    shift = const statements::SLOT_SHIFT,
);

// Run 1: a suspicious step that is refused a flag each time, as `memo::refuse` made it known. Within one
// granule; r11d is twice the size plus one for writes.
global_asm!(
    ".pushsection .text.dh_check_refused,\"ax\",@progbits",
    ".balign 32",
    "dh_check_refused:",
    "cmp byte ptr [rip + {any}], 0",
    "je dh_check_call",
    "push rax",
    "push rcx",
    "push rdx",
    "mov eax, r11d",
    "shr eax, 1",
    "lea rax, [rdi + rax - 1]",
    "xor rax, rdi",
    "cmp rax, 7",
    "ja 9f",
    "mov rax, rdi",
    "shr rax, 6",
    "movabs rcx, {side}",
    "movzx ecx, byte ptr [rcx + rax]",
    "test ecx, {uniform}",
    "jnz 9f",
    "push rbx",
    "push rcx",
    "mov rax, rdi",
    "and rax, -8",
    "mov rcx, gs:[rax]",
    "mov edx, r11d",
    "and edx, 1",
    "xor rdx, rsi",
    "mov eax, edx",
    "xor eax, ecx",
    "imul eax, eax, {mix}",
    "shr eax, {shift}",
    "shl eax, {size}",
    "lea rbx, [rip + {known}]",
    "add rbx, rax",
    "cmp rcx, [rbx]",
    "jne 8f",
    "cmp rdx, [rbx + 8]",
    "jne 8f",
    "mov rcx, [rip + {running}]",
    "cmp rcx, [rbx + 16]",
    "jne 8f",
    // Both sets; neither may be there unless the side byte, on the stack, says so.
    "mov rcx, [rbx + 32]",
    "cmp dword ptr [rsp], 0",
    "jne 3f",
    "test rcx, rcx",
    "jne 8f",
    "2:",
    "mov rcx, [rbx + 24]",
    "mov rax, rdi",
    "and rax, -8",
    "mov gs:[rax], rcx",
    "inc qword ptr [rip + {cut}]",
    "pop rcx",
    "pop rbx",
    "pop rdx",
    "pop rcx",
    "pop rax",
    "ret",
    "3:",
    "mov rax, rdi",
    "shr rax, 3",
    "movabs rdx, {sets}",
    "lea rax, [rdx + rax * 4]",
    "cmp ecx, [rax]",
    "jne 8f",
    "shr rcx, 32",
    "mov [rax], ecx",
    "jmp 2b",
    "8:",
    "pop rcx",
    "pop rbx",
    "9:",
    "pop rdx",
    "pop rcx",
    "pop rax",
    "jmp dh_check_call",
    ".popsection",
    side = const shadow::SIDE,
    sets = const shadow::SETS,
    uniform = const shadow::IS_UNIFORM,
    mix = const memo::MIX as i32,
    shift = const memo::REFUSED_SHIFT,
    size = const memo::REFUSED_SIZE_SHIFT,
    any = sym memo::HAS_KNOWN,
    known = sym memo::KNOWN,
    running = sym memo::MOMENT,
    cut = sym memo::CUT,
);

/// The text of assembly that puts the address of the block of the context in `ecx` into `rax`, and its thread into `edx`.
macro_rules! block {
    () => {
        "mov eax, ecx; shr eax, {block_shift}; imul eax, eax, {block_size}; add rax, [rip + {view} + {blocks}]
         mov edx, [rax + {block_thread}];"
    };
}

/// Jumps to `fail` unless the context in `ecx` is 0 or ordered before the running thread's.
macro_rules! is_ordered {
    ($fail:literal) => {
        concat!(
            "test ecx, ecx; jz 22f;",
            block!(),
            "cmp edx, [rip + {view} + {thread}]; je 22f; cmp edx, [rip + {view} + {threads}]; jae ", $fail, ";",
            "shr ecx, 1; add ecx, [rax + {to_epoch}]; mov rax, [rip + {view} + {epochs}]; cmp ecx, [rax + rdx * 4]; ja ", $fail, ";",
            "22:"
        )
    };
}

/// Jumps to `fail` unless the context in `ecx` is a plain one of the running thread with its present lockset.
macro_rules! is_alike {
    ($fail:literal) => {
        concat!(
            block!(),
            "cmp edx, [rip + {view} + {thread}]; jne ", $fail, "; shr ecx, 1; jc ", $fail, ";",
            "add ecx, [rax + {to_lockset}]; mov rax, [rip + {view} + {locksets}]; mov ecx, [rax + rcx * 4];",
            "cmp ecx, [rip + {view} + {lockset}]; jne ", $fail, ";"
        )
    };
}

/// Puts the history set of the granule at `rdi` into `edx`, and jumps to `9` if its block is uniform. `rcx` is then the address of
/// the set, or 0 if its line has none.
macro_rules! set {
    () => {
        "mov rax, rdi; shr rax, 6; movabs rcx, {side}; movzx ecx, byte ptr [rcx + rax]; xor edx, edx; test ecx, ecx; jz 23f
         test ecx, {uniform}; jnz 9f
         mov rcx, rdi; shr rcx, 3; movabs rdx, {sets}; lea rcx, [rdx + rcx * 4]; mov edx, [rcx]
         23:"
    };
}

/// The steps that leave the set as it is, and only put the running context into the cell in `r11`. Jumps to `2` for one of those,
/// and to `3` for any other. An access takes such a step if it repeats one ([`deadheat_detect::Granules::repeats`]), or if it holds
/// no lock, and the granule has no set and only accesses that are ordered before it.
macro_rules! simple_step {
    (0) => {
        concat!(
            "test r11, r11; jz 2f; mov rcx, r11; shr rcx, 32;",
            is_alike!("4f"),
            "jmp 2f; 4: cmp dword ptr [rsp], 0; jne 3f; cmp dword ptr [rip + {view} + {lockset}], 0; jne 3f;",
            simple_step!(ordered)
        )
    };
    (1) => {
        concat!(
            "test r11, r11; jz 2f; cmp dword ptr [rsp], 0; je 4f; cmp r11d, [rip + {view} + {before_turn}]; jbe 3f; jmp 5f;",
            "4: cmp dword ptr [rip + {view} + {lockset}], 0; je 6f;",
            "5: mov ecx, r11d;",
            is_alike!("3f"),
            "mov rcx, r11; shr rcx, 32; cmp ecx, r11d; je 2f;",
            is_alike!("3f"),
            "jmp 2f; 6:",
            simple_step!(ordered)
        )
    };
    (ordered) => {
        concat!("mov ecx, r11d;", is_ordered!("3f"), "mov rcx, r11; shr rcx, 32; cmp ecx, r11d; je 2f;", is_ordered!("3f"))
    };
}

/// Makes `rcx` the cell after a simple step.
macro_rules! simple_cell {
    (0) => {
        "mov ecx, [rip + {view} + {context}]; shl rcx, 32; mov eax, r11d; or rcx, rax;"
    };
    (1) => {
        "mov eax, [rip + {view} + {context}]; mov ecx, eax; shl rcx, 32; or rcx, rax; mov byte ptr [rip + {view} + {has_written}], 1;"
    };
}

/// A thunk: `size` bytes at `rdi`, `write` 0 or 1. It makes a step by itself if the bytes lie in one granule, or are two whole
/// granules in the same state without sets. The set is kept at `rsp`, and its address above it.
macro_rules! thunk {
    ($name:literal, $size:literal, $write:tt) => {
        global_asm!(
            concat!(".pushsection .text.", $name, ",\"ax\",@progbits"),
            ".balign 32",
            concat!(".globl ", $name),
            concat!(".type ", $name, ",@function"),
            concat!($name, ":"),
            // Neither run 2 nor an observed run has a view.
            "mov r11d, [rip + {view} + {context}]; inc r11d; cmp r11d, 1; jbe 29f",
            "push rax; push rcx; push rdx",
            concat!(".if ", $size, " == 16"),
            "test edi, 7; jnz 9f",
            "mov r11, gs:[rdi]; cmp r11, gs:[rdi + 8]; jne 9f",
            "lea rax, [rdi + 8]; shr rax, 6; movabs rcx, {side}; cmp byte ptr [rcx + rax], 0; jne 9f",
            set!(),
            "test rcx, rcx; jnz 9f",
            ".else",
            concat!("lea rax, [rdi + ", $size, " - 1]; xor rax, rdi; cmp rax, 7; ja 9f"),
            "mov rax, rdi; and rax, -8; mov r11, gs:[rax]",
            set!(),
            ".endif",
            "push rcx; push rdx",
            simple_step!($write),
            "2:",
            simple_cell!($write),
            "7: mov rax, rdi; and rax, -8; mov gs:[rax], rcx",
            concat!(".if ", $size, " == 16"),
            "mov gs:[rax + 8], rcx",
            ".endif",
            "24: add rsp, 16; pop rdx; pop rcx; pop rax; ret",
            // A known step, in the slot that `memo` computes.
            "3: mov rax, r11; shr rax, 32; lea eax, [rax + rax * 4]; add eax, r11d; mov edx, [rsp]; add eax, edx",
            "mov ecx, [rip + {view} + {context}]; lea eax, [rax + rcx * 8]; imul eax, eax, {mix}; shr eax, {slot_shift}; shl eax, {step_shift}",
            concat!("lea rcx, [rip + {table} + ", $write, " * {kind}]; add rax, rcx"),
            "mov rcx, [rip + {moment}]; cmp rcx, [rax + 24]; jne 8f; cmp r11, [rax]; jne 8f; cmp edx, [rax + 16]; jne 8f",
            "cmp edx, [rax + 20]; jne 25f; mov rcx, [rax + 8]; cmp rcx, r11; jne 7b",
            // The state stays as it is, for some time.
            "dec dword ptr [rip + {stays}]; jns 24b; jmp 8f",
            // The runtime gives a line its first set.
            "25: mov rcx, [rsp + 8]; test rcx, rcx; jz 8f; mov edx, [rax + 20]; mov [rcx], edx; mov rcx, [rax + 8]; jmp 7b",
            "8: add rsp, 16",
            "9: pop rdx; pop rcx; pop rax",
            concat!("29: mov r11d, 2 * ", $size, " + ", $write),
            "jmp dh_check_slow",
            "/* {has_written} {before_turn} */",
            ".popsection",
            view = sym view::VIEW,
            context = const offset_of!(View, context),
            thread = const offset_of!(View, thread),
            lockset = const offset_of!(View, lockset),
            before_turn = const offset_of!(View, before_turn),
            epochs = const offset_of!(View, epochs),
            threads = const offset_of!(View, threads),
            has_written = const offset_of!(View, has_written),
            blocks = const offset_of!(View, blocks),
            locksets = const offset_of!(View, locksets),
            block_shift = const deadheat_detect::BLOCK_SHIFT,
            block_size = const size_of::<Block>(),
            block_thread = const offset_of!(Block, thread),
            to_epoch = const offset_of!(Block, to_epoch),
            to_lockset = const offset_of!(Block, to_lockset),
            table = sym memo::TABLE,
            moment = sym memo::MOMENT,
            stays = sym memo::STAYS,
            mix = const memo::MIX as i32,
            slot_shift = const memo::SLOT_SHIFT,
            step_shift = const memo::STEP_SHIFT,
            kind = const memo::KIND_SIZE,
            side = const shadow::SIDE,
            sets = const shadow::SETS,
            uniform = const shadow::IS_UNIFORM,
        );
    };
}

thunk!("dh_check_r1", 1, 0);
thunk!("dh_check_r2", 2, 0);
thunk!("dh_check_r4", 4, 0);
thunk!("dh_check_r8", 8, 0);
thunk!("dh_check_r16", 16, 0);
thunk!("dh_check_w1", 1, 1);
thunk!("dh_check_w2", 2, 1);
thunk!("dh_check_w4", 4, 1);
thunk!("dh_check_w8", 8, 1);
thunk!("dh_check_w16", 16, 1);
