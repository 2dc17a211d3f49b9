//! Decodes and classifies x86-64 instructions for the rewriting of prebuilt libraries.

use core::ops::Range;
use yaxpeax_arch::LengthedInstruction;
use yaxpeax_x86::long_mode::{self, InstDecoder, Opcode, Operand, RegSpec};

const RET_OPCODE: u8 = 0xc3;
const PAUSE_INSTRUCTION_BYTES: [u8; 2] = [0xf3, 0x90];

/// Why the runtime is called before an instruction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum HookKind {
    /// The instruction is the first of a function that instrumented code calls.
    Entry,
    /// The instruction is an `xchg`, or a locked instruction that no other kind covers.
    Update,
    /// The instruction adds or subtracts atomically.
    Arithmetic,
    /// The instruction is a locked `cmpxchg` of up to eight bytes.
    CompareExchange,
    /// The instruction stores 0 just before its function returns, as the unlock of a spin lock does.
    LastStore,
    /// The instruction is a full fence, or follows an indirect call in a function that synchronises.
    Fence,
    /// The instruction is a `pause`.
    Pause,
    /// The instruction is the backward jump of a loop that may only poll memory.
    Poll,
    /// The instruction is an `rdtsc` or an `rdtscp`.
    TimeStamp,
    /// The instruction is a `syscall`.
    SystemCall,
}

/// The description of a hooked instruction, which its stub passes to the runtime.
#[derive(Clone, Copy, Debug)]
#[repr(C)]
pub struct InstructionHook {
    /// An address inside the instruction, which serves as a return address in stacks.
    pub pc: u64,
    operand: MemoryOperand,
    /// What the instruction does.
    pub kind: HookKind,
    /// The size in bytes of the instruction's memory access, or the length of the instruction if it has none.
    pub size: u8,
}

/// A memory operand. A register that is not used has the factor 0.
#[derive(Clone, Copy, Debug, Default)]
#[repr(C)]
struct MemoryOperand {
    displacement: u64,
    /// The base and the index of the operand, each as a register number and a scale factor.
    terms: [[u8; 2]; 2],
}

impl InstructionHook {
    /// A hook without an operand, for the instruction at this address.
    pub(super) fn without_operand(kind: HookKind, start: u64) -> InstructionHook {
        InstructionHook {
            pc: start + 1,
            operand: MemoryOperand::default(),
            kind,
            size: 0,
        }
    }

    /// The address that the instruction accesses with these values in the registers.
    #[inline]
    pub fn effective_address(&self, registers: &[u64; 16]) -> u64 {
        let term = |[register, factor]: [u8; 2]| registers[usize::from(register & 15)].wrapping_mul(factor.into());
        self.operand
            .terms
            .map(term)
            .into_iter()
            .fold(self.operand.displacement, u64::wrapping_add)
    }
}

/// A direct jump.
#[derive(Clone, Copy)]
pub struct DirectJump {
    /// The x86 condition code, if the jump is conditional.
    pub condition: Option<u8>,
    /// The address that the jump leads to.
    pub target: u64,
}

/// A decoded instruction in loaded code.
pub struct DecodedInstruction {
    /// The address of the instruction.
    pub start: u64,
    /// The machine code of the instruction.
    pub bytes: &'static [u8],
    decoded: long_mode::Instruction,
    /// The first byte after the instruction, if that byte is in the same function.
    next_byte: Option<u8>,
}

/// Decodes the instructions in a range of loaded code. Stops early at bytes that are not a valid instruction.
pub fn decode_instructions(code: &Range<u64>) -> impl Iterator<Item = DecodedInstruction> + use<> {
    // SAFETY: the range is that of a function in a loaded file.
    let mut rest = unsafe { core::slice::from_raw_parts(code.start as *const u8, (code.end - code.start) as usize) };
    let decoder = InstDecoder::default();
    core::iter::from_fn(move || {
        let decoded = decoder.decode_slice(rest).ok()?;
        let bytes;
        (bytes, rest) = rest.split_at(decoded.len().to_const() as usize);
        let (start, next_byte) = (bytes.as_ptr() as u64, rest.first().copied());
        Some(DecodedInstruction {
            start,
            bytes,
            decoded,
            next_byte,
        })
    })
}

impl DecodedInstruction {
    /// The address just after this instruction.
    pub fn end_address(&self) -> u64 {
        self.start + self.bytes.len() as u64
    }

    /// The hook (a call into the runtime) to insert before this instruction, if the instruction needs one.
    #[inline]
    pub fn required_hook(&self) -> Option<InstructionHook> {
        use Opcode::*;
        let (opcode, is_locked) = (self.decoded.opcode(), self.decoded.prefixes.lock());
        let kind = match opcode {
            SYSCALL => HookKind::SystemCall,
            RDTSC | RDTSCP => HookKind::TimeStamp,
            MFENCE => HookKind::Fence,
            NOP if self.bytes == PAUSE_INSTRUCTION_BYTES => HookKind::Pause,
            MOV if self.next_byte == Some(RET_OPCODE) && self.has_zero_immediate() => HookKind::LastStore,
            OR | ADD if is_locked && self.has_zero_immediate() => HookKind::Fence,
            ADD | SUB | XADD | INC | DEC if is_locked => HookKind::Arithmetic,
            CMPXCHG if is_locked => HookKind::CompareExchange,
            _ if is_locked || opcode == XCHG => HookKind::Update,
            _ => return None,
        };
        let (operand, size) = match kind {
            HookKind::SystemCall | HookKind::TimeStamp | HookKind::Fence | HookKind::Pause => {
                (MemoryOperand::default(), self.bytes.len() as u8)
            }
            _ => (self.memory_operand()?, self.decoded.mem_size()?.bytes_size()?),
        };
        Some(InstructionHook {
            pc: self.start + 1,
            operand,
            kind,
            size,
        })
    }

    fn operands(&self) -> impl Iterator<Item = Operand> {
        (0..self.decoded.operand_count()).map(|number| self.decoded.operand(number))
    }

    fn has_zero_immediate(&self) -> bool {
        let is_zero = |operand| {
            use Operand::*;
            matches!(
                operand,
                ImmediateI8 { imm: 0 } | ImmediateU8 { imm: 0 } | ImmediateI32 { imm: 0 } | ImmediateI64 { imm: 0 }
            )
        };
        self.operands().any(is_zero)
    }

    /// The instruction's memory operand, unless that is thread-local or uses 32-bit addressing.
    fn memory_operand(&self) -> Option<MemoryOperand> {
        let parts = |operand| match operand {
            Operand::MemDeref { base } => Some((Some(base), None, 0)),
            Operand::Disp { base, disp } => Some((Some(base), None, disp)),
            Operand::MemIndexScale { index, scale } => Some((None, Some((index, scale)), 0)),
            Operand::MemIndexScaleDisp { index, scale, disp } => Some((None, Some((index, scale)), disp)),
            Operand::MemBaseIndexScale { base, index, scale } => Some((Some(base), Some((index, scale)), 0)),
            Operand::MemBaseIndexScaleDisp {
                base,
                index,
                scale,
                disp,
            } => Some((Some(base), Some((index, scale)), disp)),
            _ => None,
        };
        let prefixes = self.decoded.prefixes;
        let (base, index, displacement) = self
            .operands()
            .find_map(parts)
            .filter(|_| !prefixes.fs() && !prefixes.gs())?;
        if let Some((_, displacement)) = self.rip_relative_operand() {
            return Some(MemoryOperand {
                displacement,
                ..MemoryOperand::default()
            });
        }
        let term = |term: Option<(RegSpec, u8)>| match term {
            Some((register, factor)) => (register.width() == 8).then(|| [register.num(), factor]),
            None => Some([0; 2]),
        };
        let terms = [term(base.map(|base| (base, 1)))?, term(index)?];
        Some(MemoryOperand {
            displacement: i64::from(displacement) as u64,
            terms,
        })
    }

    /// For an instruction with a RIP-relative operand: the index of the displacement in the instruction's bytes, and the operand's address.
    pub fn rip_relative_operand(&self) -> Option<(usize, u64)> {
        let displacement = self.operands().find_map(|operand| match operand {
            Operand::MemDeref { base } | Operand::MemDerefMasked { base, .. } if base == RegSpec::RIP => Some(0),
            Operand::Disp { base, disp } | Operand::DispMasked { base, disp, .. } if base == RegSpec::RIP => Some(disp),
            _ => None,
        })?;
        // It follows the byte that names this addressing mode.
        let is_it = |bytes: &[u8]| bytes[0] & 0xc7 == 5 && bytes[1..] == displacement.to_le_bytes();
        let index = self.bytes.windows(5).position(is_it)? + 1;
        Some((index, self.end_address().wrapping_add_signed(displacement.into())))
    }

    /// The condition and target of this instruction, if it is a direct jump.
    #[inline]
    pub fn direct_jump(&self) -> Option<DirectJump> {
        // These prefixes are hints.
        let hints = self
            .bytes
            .iter()
            .take_while(|byte| matches!(byte, 0x2e | 0x3e | 0xf2))
            .count();
        let (condition, distance) = match self.bytes[hints..] {
            [code @ (0x70..=0x7f | 0xe0..=0xe3), distance] => (Some(code & 15), i32::from(distance as i8)),
            [0xeb, distance] => (None, i32::from(distance as i8)),
            [0x0f, code @ 0x80..=0x8f, a, b, c, d] => (Some(code & 15), i32::from_le_bytes([a, b, c, d])),
            [0xe9, a, b, c, d] => (None, i32::from_le_bytes([a, b, c, d])),
            _ => return None,
        };
        Some(DirectJump {
            condition,
            target: self.end_address().wrapping_add_signed(distance.into()),
        })
    }

    /// Whether this instruction jumps to a computed address.
    pub fn is_indirect_jump(&self) -> bool {
        self.decoded.opcode() == Opcode::JMP && self.direct_jump().is_none()
    }

    /// Whether this instruction calls a function through a register, and so may call back into the program.
    pub fn is_indirect_call(&self) -> bool {
        self.decoded.opcode() == Opcode::CALL && self.bytes[0] != 0xe8 && self.rip_relative_operand().is_none()
    }

    /// Whether execution can continue from this instruction to the next one.
    pub fn falls_through(&self) -> bool {
        !matches!(
            self.decoded.opcode(),
            Opcode::JMP | Opcode::RETURN | Opcode::UD2 | Opcode::HLT | Opcode::INT
        )
    }

    /// Whether this instruction may be part of a loop that only waits for another thread: it neither writes memory nor counts.
    pub fn can_be_in_polling_loop(&self) -> bool {
        use Opcode::*;
        match self.decoded.opcode() {
            CMP | TEST | BT | NOP => true,
            MOV | MOVZX | MOVSX | MOVSXD | LEA | AND | OR | XOR | SHR => !self.decoded.operand(0).is_memory(),
            _ => self.direct_jump().is_some(),
        }
    }

    /// Whether this instruction is a no-op, like the padding before the target of a jump.
    pub fn is_padding(&self) -> bool {
        self.decoded.opcode() == Opcode::NOP && self.bytes != PAUSE_INSTRUCTION_BYTES
    }

    /// Whether this instruction can move to a stub. The unwinder must find a call at its original address, and some jumps have no long
    /// form.
    pub fn can_move_to_stub(&self) -> bool {
        use Opcode::*;
        !matches!(
            self.decoded.opcode(),
            CALL | CALLF | JMPF | LOOP | LOOPZ | LOOPNZ | JRCXZ | XBEGIN | INT | UD2
        )
    }
}
