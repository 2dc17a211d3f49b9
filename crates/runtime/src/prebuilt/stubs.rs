//! Generates the machine code of the stub for a window (a sequence of replaced instructions), and of the jump to that stub.

use super::instruction::{DecodedInstruction, InstructionHook};
use super::windows::{InstructionPatchWindow, JUMP_SIZE};
use alloc::vec::Vec;

/// The distance in bytes from the return address of a stub's call into the runtime to the [`InstructionHook`] that is embedded in the stub. The hooked
/// instruction follows the hook.
pub const HOOK_OFFSET_FROM_RETURN: u64 = 2;
/// `lea rsp, [rsp - 128]`, and the start of `call [rip + distance]`. The callee's return frees the red zone.
const HOOK_CALL_CODE: [u8; 7] = [0x48, 0x8d, 0x64, 0x24, 0x80, 0xff, 0x15];
const JMP_OPCODE: u8 = 0xe9;
const SHORT_JMP_OPCODE: u8 = 0xeb;
const INT3_OPCODE: u8 = 0xcc;

/// A buffer of machine code that is being generated for a known address.
struct StubCodeBuffer {
    start: u64,
    bytes: Vec<u8>,
}

impl StubCodeBuffer {
    /// Appends an instruction that ends with the distance to its target.
    fn emit_relative_branch(&mut self, opcode: &[u8], target: u64) -> Option<()> {
        self.bytes.extend(opcode.iter().chain(&[0; 4]));
        self.set_displacement(self.bytes.len() - 4, target)
    }

    /// Sets the displacement at this byte index, which belongs to the last instruction written, so that it leads to `target`.
    fn set_displacement(&mut self, index: usize, target: u64) -> Option<()> {
        let distance = i32::try_from(target.wrapping_sub(self.start + self.bytes.len() as u64) as i64).ok()?;
        self.bytes[index..index + 4].copy_from_slice(&distance.to_le_bytes());
        Some(())
    }

    fn emit_hook_call(&mut self, hook: InstructionHook, entry: u64) -> Option<()> {
        self.emit_relative_branch(&HOOK_CALL_CODE, entry)?;
        self.bytes
            .extend([SHORT_JMP_OPCODE, size_of::<InstructionHook>() as u8]);
        let at = self.bytes.len();
        self.bytes.resize(at + size_of::<InstructionHook>(), 0);
        // SAFETY: the room that was just made.
        unsafe {
            self.bytes
                .as_mut_ptr()
                .add(at)
                .cast::<InstructionHook>()
                .write_unaligned(hook)
        };
        Some(())
    }

    fn emit_relocated_instruction(&mut self, instruction: &DecodedInstruction) -> Option<()> {
        if let Some(jump) = instruction.direct_jump() {
            return match jump.condition {
                Some(condition) => self.emit_relative_branch(&[0x0f, 0x80 | condition], jump.target),
                None => self.emit_relative_branch(&[JMP_OPCODE], jump.target),
            };
        }
        let at = self.bytes.len();
        self.bytes.extend(instruction.bytes);
        instruction
            .rip_relative_operand()
            .map_or(Some(()), |(index, target)| self.set_displacement(at + index, target))
    }
}

/// The maximum size in bytes of the stub that runs the hooks and the replaced instructions of `window`.
pub fn max_stub_bytes(window: &InstructionPatchWindow) -> u64 {
    let hook = HOOK_CALL_CODE.len() + 4 + HOOK_OFFSET_FROM_RETURN as usize + size_of::<InstructionHook>();
    let size = |(instruction, hooks): (DecodedInstruction, [Option<InstructionHook>; 2])| {
        instruction.bytes.len() + 4 + hook * hooks.iter().flatten().count()
    };
    window.instructions_with_hooks().map(size).sum::<usize>() as u64 + JUMP_SIZE
}

/// The machine code of the stub that runs the hooks and the replaced instructions of `window`, to be placed at `start`. The stub calls the
/// address stored at `entry`. `None` if a displacement exceeds 32 bits.
pub fn generate_stub(window: &InstructionPatchWindow, start: u64, entry: u64) -> Option<Vec<u8>> {
    let mut code = StubCodeBuffer {
        start,
        bytes: Vec::new(),
    };
    for (instruction, hooks) in window.instructions_with_hooks() {
        hooks
            .into_iter()
            .flatten()
            .try_for_each(|hook| code.emit_hook_call(hook, entry))?;
        code.emit_relocated_instruction(&instruction)?;
    }
    code.emit_relative_branch(&[JMP_OPCODE], window.code.end)?;
    Some(code.bytes)
}

/// The bytes that replace the window's instructions: a jump to `stub`, padded with breakpoints.
pub fn encode_jump_to_stub(window: &InstructionPatchWindow, stub: u64) -> Option<Vec<u8>> {
    let mut code = StubCodeBuffer {
        start: window.code.start,
        bytes: Vec::new(),
    };
    code.emit_relative_branch(&[JMP_OPCODE], stub)?;
    code.bytes
        .resize((window.code.end - window.code.start) as usize, INT3_OPCODE);
    Some(code.bytes)
}
