//! A thread's registers, saved and loaded: what a call keeps. Where a thread stops at a site, in the midst of a statement,
//! also x87 and vector registers, of which the site's handler saves only what the runtime's own code changes.
//!
//! Cost of one exchange: about 0.05 µs; 0.15 more (`xsavec`, `xrstor`) with vector registers.

use core::arch::{asm, global_asm};
use core::ffi::c_void;
use core::mem::offset_of;
use core::sync::atomic::{AtomicU8, Ordering::Relaxed};

/// Where a thread's registers are kept while another one runs in its place.
#[derive(Clone, Copy)]
#[repr(C)]
pub struct Registers {
    /// Stack pointer, below which the others lie; 0 while they are not saved.
    stack: u64,
    /// FS base, by which code finds the thread's own variables.
    pub thread_pointer: u64,
    /// Room for vector registers, 64-byte aligned.
    vectors: u64,
    /// Whether that holds any.
    whole: u32,
}

/// Bytes of that room: the compacted form of the components of [`COMPONENTS`], with what aligning them may take.
const VECTORS: u64 = 3072;
/// x87, SSE, AVX, AVX-512. Not AMX nor the keys of protected memory: a program has to ask for them.
pub const COMPONENTS: u32 = 0xe7;

impl Registers {
    /// Without room.
    pub const fn new() -> Registers {
        Registers {
            stack: 0,
            thread_pointer: 0,
            vectors: 0,
            whole: 0,
        }
    }

    /// Takes the top of a block for vector registers.
    ///
    /// # Safety
    /// The block is larger than that and stays the thread's own.
    pub unsafe fn take_room(&mut self, block: *mut u8, size: usize) {
        self.vectors = (block as u64 + size as u64 - VECTORS) & !63;
        /// Offset and size of the header, which `xrstor` demands to be zero where it means nothing.
        const HEADER: (u64, usize) = (512, 64);
        // SAFETY: within the block.
        unsafe { core::ptr::write_bytes((self.vectors + HEADER.0) as *mut u8, 0, HEADER.1) };
    }

    /// Makes these the registers of a thread that calls `function` with `argument`, on the stack that ends with `frame`. `modes` are its
    /// MXCSR and its x87 control and status words, unless it has the usual ones.
    pub fn begin_with(&mut self, frame: &mut [u64; 8], function: usize, argument: *mut c_void, modes: Option<(u32, u16, u16)>) {
        let (vector_modes, x87_modes, x87_flags) = modes.unwrap_or((0x1f80, 0x37f, 0));
        let modes = u64::from(vector_modes) | u64::from(x87_modes) << 32 | u64::from(x87_flags) << 48;
        *frame = [modes, 0, 0, 0, function as u64, argument as u64, 0, dh_begin as *const () as u64];
        (self.stack, self.whole) = (frame.as_ptr() as u64, 0);
    }

    /// The saved stack pointer.
    pub fn stack_pointer(&self) -> u64 {
        self.stack
    }

    /// Whether they are saved, because the thread does not run.
    pub fn are_saved(&self) -> bool {
        self.stack != 0
    }

    /// Whether the processor and the kernel can do this. The first question takes microseconds where the machine is virtual,
    /// so a server of runs asks it for all of them.
    pub fn can_be_exchanged() -> bool {
        static ANSWER: AtomicU8 = AtomicU8::new(0);
        const NO: u8 = 1;
        const YES: u8 = 2;
        match ANSWER.load(Relaxed) {
            0 => {
                let can = Self::are_supported();
                ANSWER.store(if can { YES } else { NO }, Relaxed);
                can
            }
            known => known == YES,
        }
    }

    fn are_supported() -> bool {
        /// Kernel's word of processor features, and the one by which programs may write the FS base.
        const HWCAP2_FSGSBASE: u64 = 2;
        const XSAVEC: u32 = 2;
        // SAFETY: asks the C library and the processor.
        unsafe {
            libc::getauxval(libc::AT_HWCAP2) & HWCAP2_FSGSBASE != 0
                && core::arch::x86_64::__cpuid_count(13, 1).eax & XSAVEC != 0
        }
    }
}

/// This thread's FS base.
pub fn thread_pointer() -> u64 {
    let pointer;
    // SAFETY: only where programs may use the instruction.
    unsafe { asm!("rdfsbase {}", out(reg) pointer, options(nomem, nostack, preserves_flags)) };
    pointer
}

/// Room for [`COMPONENTS`] as `xsave` lays them out.
#[repr(C, align(64))]
struct Components([u8; 4096]);

/// Calls a handler of signals in the midst of a statement, whose x87 and vector registers are the same afterwards. Nothing is
/// lost by one that does not return.
pub fn keeping(call: impl FnOnce()) {
    const OSXSAVE: u32 = 1 << 27;
    /// As the kernel has it where a handler begins.
    static USUAL: u32 = 0x1f80;
    if core::arch::x86_64::__cpuid(1).ecx & OSXSAVE == 0 {
        return call();
    }
    let mut kept = Components([0; 4096]);
    // SAFETY: room for all of them; what is loaded was saved.
    unsafe {
        asm!("xsave64 [{}]", in(reg) &raw mut kept, in("eax") COMPONENTS, in("edx") 0, options(nostack));
        asm!("fninit", "ldmxcsr [{}]", in(reg) &raw const USUAL, options(nostack));
        call();
        asm!("xrstor64 [{}]", in(reg) &raw const kept, in("eax") COMPONENTS, in("edx") 0, options(nostack, readonly),
             out("xmm0") _, out("xmm1") _, out("xmm2") _, out("xmm3") _, out("xmm4") _, out("xmm5") _, out("xmm6") _,
             out("xmm7") _, out("xmm8") _, out("xmm9") _, out("xmm10") _, out("xmm11") _, out("xmm12") _,
             out("xmm13") _, out("xmm14") _, out("xmm15") _);
    }
}

global_asm!(
    ".pushsection .rodata.dh_untouched,\"a\",@progbits",
    // All components as at the start of a program.
    ".balign 64",
    "dh_untouched:",
    ".zero 512",
    ".quad 0, 0x8000000000000000, 0, 0, 0, 0, 0, 0",
    ".popsection",
    ".pushsection .text.dh_exchange,\"ax\",@progbits",
    // rdi: who stops, and edx whether in a statement; rsi: who goes on.
    ".hidden dh_exchange",
    ".globl dh_exchange",
    ".type dh_exchange,@function",
    "dh_exchange:",
    "push rbp; push rbx; push r12; push r13; push r14; push r15",
    "sub rsp, 8; stmxcsr [rsp]; fnstcw [rsp + 4]; fnstsw [rsp + 6]",
    "mov [rdi + {whole}], edx",
    "mov ecx, edx",
    "jecxz 8f",
    "mov r9, [rdi + {vectors}]; mov eax, {components}; xor edx, edx; xsavec64 [r9]",
    "8: mov [rdi + {stack}], rsp",
    "2:",
    "or ecx, [rsi + {whole}]",
    "jecxz 3f",
    // In a call's place the x87 stack is empty, whatever the other had there.
    "cmp dword ptr [rsi + {whole}], 0",
    "mov r9, [rsi + {vectors}]",
    "lea rax, [rip + dh_untouched]",
    "cmove r9, rax",
    "mov eax, {components}",
    "xor edx, edx",
    "xrstor64 [r9]",
    "3:",
    // Each thread has its own x87 exception flags, which only a whole environment can load.
    "mov r9, [rsi + {stack}]; fnstsw ax; xor al, [r9 + 6]; jz 4f",
    "fnstenv [rsp - 32]; xor [rsp - 28], al; fldenv [rsp - 32]",
    "4:",
    "mov rax, [rsi + {pointer}]",
    "wrfsbase rax",
    "mov rsp, [rsi + {stack}]",
    "mov qword ptr [rsi + {stack}], 0",
    "fldcw [rsp + 4]; ldmxcsr [rsp]; add rsp, 8",
    "pop r15; pop r14; pop r13; pop r12; pop rbx; pop rbp",
    "ret",
    // rdi: who goes on.
    ".hidden dh_go_on",
    ".globl dh_go_on",
    ".type dh_go_on,@function",
    "dh_go_on:",
    "mov rsi, rdi",
    "mov ecx, 1",
    "jmp 2b",
    ".hidden dh_begin",
    ".globl dh_begin",
    "dh_begin:",
    "mov rdi, rbx; jmp r12",
    ".popsection",
    stack = const offset_of!(Registers, stack),
    pointer = const offset_of!(Registers, thread_pointer),
    vectors = const offset_of!(Registers, vectors),
    whole = const offset_of!(Registers, whole),
    components = const COMPONENTS,
);

unsafe extern "C" {
    fn dh_begin();
    /// Saves the registers of who stops (if in a statement, not in a call, also those that calls change) and loads those
    /// of who goes on. Returns when somebody goes on with those saved.
    pub fn dh_exchange(stops: *mut Registers, goes_on: *mut Registers, in_statement: u32);
    /// Loads registers.
    pub fn dh_go_on(goes_on: *mut Registers) -> !;
}
