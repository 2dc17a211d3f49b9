//! Tells a spin loop ([`deadheat_schedule::SpinDetector`]) from a loop that computes and polls a flag meanwhile.
//!
//! Both lose their turn. The second does not idle, since its locals change. It comes to a hang, and lets far time-outs come,
//! by its back edges, as a loop without atomics does.

use crate::base::held::Shared;
use core::cell::Cell;

/// Where the integer locals are of the code that came to the runtime last.
#[derive(Clone, Copy)]
pub struct Locals {
    /// Its stack pointer, and so many bytes below that.
    stack: u64,
    below: u64,
    /// A sum of the registers that are not on the stack.
    registers: u64,
}

static LOCALS: Shared<Cell<Locals>> = Shared::cell(Locals {
    stack: 0,
    below: 0,
    registers: 0,
});

impl Locals {
    /// Bytes of the nearest frames.
    const ABOVE: u64 = 512;

    /// They are here now.
    #[inline]
    pub fn note(stack: u64, below: u64, registers: u64) {
        LOCALS.set(Locals {
            stack,
            below,
            registers,
        });
    }

    /// Their hash, if they were noted with this stack pointer.
    fn hash(&self, stack: u64) -> Option<u64> {
        (stack == self.stack && stack != 0).then_some(())?;
        let top = crate::memory::stack::bounds(stack).1.clamp(stack, stack + Self::ABOVE);
        let words = (stack - self.below..top).step_by(8);
        // SAFETY: the running thread's stack, in use from there up to its top.
        let words = words.map(|at| unsafe { (at as *const u64).read_unaligned() });
        let mix = |hash: u64, word: u64| (hash.rotate_left(5) ^ word).wrapping_mul(0x517c_c1b7_2722_0a95);
        Some(words.fold(self.registers, mix))
    }
}

/// Whether the running thread, which spins with this stack pointer, has other locals than the last time. `hash` is theirs
/// then, and is replaced.
pub fn computes(hash: &mut Option<u64>, stack: u64) -> bool {
    let locals = LOCALS.get().hash(stack);
    let before = core::mem::replace(hash, locals);
    before.zip(locals).is_some_and(|(before, now)| before != now)
}
