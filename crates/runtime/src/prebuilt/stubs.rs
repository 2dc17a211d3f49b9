//! Generates the machine code of the stub for a window (a sequence of replaced instructions), and of the jump to that stub.

use super::instruction::{Hook, Instruction};
use super::windows::{JUMP_SIZE, Window};
use alloc::vec::Vec;

/// The distance from the return address of a stub's call to its [`Hook`]. The hooked instruction follows that.
pub const HOOK_OFFSET: u64 = 2;
/// `lea rsp, [rsp - 128]`, and the start of `call [rip + distance]`. The callee's return frees the red zone.
const CALL: [u8; 7] = [0x48, 0x8d, 0x64, 0x24, 0x80, 0xff, 0x15];
const JUMP: u8 = 0xe9;
const SHORT_JUMP: u8 = 0xeb;
const BREAKPOINT: u8 = 0xcc;

/// Code that is being written at a known address.
struct Code {
    start: u64,
    bytes: Vec<u8>,
}

impl Code {
    /// Appends an instruction that ends with the distance to its target.
    fn put_relative(&mut self, opcode: &[u8], target: u64) -> Option<()> {
        self.bytes.extend(opcode.iter().chain(&[0; 4]));
        self.set_distance(self.bytes.len() - 4, target)
    }

    /// Sets the displacement at this byte index, which belongs to the last instruction written, so that it leads to `target`.
    fn set_distance(&mut self, index: usize, target: u64) -> Option<()> {
        let distance = i32::try_from(target.wrapping_sub(self.start + self.bytes.len() as u64) as i64).ok()?;
        self.bytes[index..index + 4].copy_from_slice(&distance.to_le_bytes());
        Some(())
    }

    fn put_hook(&mut self, hook: Hook, entry: u64) -> Option<()> {
        self.put_relative(&CALL, entry)?;
        self.bytes.extend([SHORT_JUMP, size_of::<Hook>() as u8]);
        let at = self.bytes.len();
        self.bytes.resize(at + size_of::<Hook>(), 0);
        // SAFETY: the room that was just made.
        unsafe { self.bytes.as_mut_ptr().add(at).cast::<Hook>().write_unaligned(hook) };
        Some(())
    }

    fn put_moved(&mut self, instruction: &Instruction) -> Option<()> {
        if let Some(jump) = instruction.jump() {
            return match jump.condition {
                Some(condition) => self.put_relative(&[0x0f, 0x80 | condition], jump.target),
                None => self.put_relative(&[JUMP], jump.target),
            };
        }
        let at = self.bytes.len();
        self.bytes.extend(instruction.bytes);
        instruction
            .relative_operand()
            .map_or(Some(()), |(index, target)| self.set_distance(at + index, target))
    }
}

/// The maximum size in bytes of the window's stub.
pub fn max_size(window: &Window) -> u64 {
    let hook = CALL.len() + 4 + HOOK_OFFSET as usize + size_of::<Hook>();
    let size = |(instruction, hooks): (Instruction, [Option<Hook>; 2])| {
        instruction.bytes.len() + 4 + hook * hooks.iter().flatten().count()
    };
    window.steps().map(size).sum::<usize>() as u64 + JUMP_SIZE
}

/// The code of the window's stub, to be placed at `start`. It calls the address stored at `entry`. `None` if a displacement exceeds 32
/// bits.
pub fn stub(window: &Window, start: u64, entry: u64) -> Option<Vec<u8>> {
    let mut code = Code {
        start,
        bytes: Vec::new(),
    };
    for (instruction, hooks) in window.steps() {
        hooks
            .into_iter()
            .flatten()
            .try_for_each(|hook| code.put_hook(hook, entry))?;
        code.put_moved(&instruction)?;
    }
    code.put_relative(&[JUMP], window.code.end)?;
    Some(code.bytes)
}

/// The bytes that replace the window's instructions: a jump to `stub`, padded with breakpoints.
pub fn jump(window: &Window, stub: u64) -> Option<Vec<u8>> {
    let mut code = Code {
        start: window.code.start,
        bytes: Vec::new(),
    };
    code.put_relative(&[JUMP], stub)?;
    code.bytes
        .resize((window.code.end - window.code.start) as usize, BREAKPOINT);
    Some(code.bytes)
}
