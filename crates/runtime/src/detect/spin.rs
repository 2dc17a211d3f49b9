//! Spin loops on atomics: a thread whose atomic operations change nothing and see nothing new.
//!
//! After [`ROUNDS`] operations in a row that found only (address, value) pairs already seen, the thread
//! loses its turn; if it looked at one address only, until that changes. A failed compare-exchange or an
//! exchange that finds the same value again counts as such an operation; a store does not.
//!
//! A loop that computes and polls a flag meanwhile loses its turn likewise, but it does not idle: its locals change. It comes
//! to a hang, and lets far time-outs come, by its back edges, as a loop without atomics does.

use crate::base::held::Held;
use deadheat_model::SiteKind;

/// Operations in a row that make a spin: more than the hundred after which Rust's locks announce themselves and sleep, or
/// no schedule would get them there while another thread can run. One that goes on loses its turn after half as many.
const ROUNDS: u32 = 128;
/// Addresses that a spin loop may look at.
const WIDTH: usize = 4;

/// What a thread's last atomic operations saw.
#[derive(Clone, Copy, Default)]
pub struct Spin {
    seen: [(u64, u64); WIDTH],
    count: usize,
    rounds: u32,
    /// Which of `seen` were seen by a load.
    loads: u8,
    /// Whether the last operation was a load that found another value than an earlier one did: its thread waited.
    pub waited: bool,
    /// A hash of the thread's locals when it last lost its turn.
    locals: Option<u64>,
}

/// Where the integer locals are of the code that came to the runtime last.
pub struct Locals {
    /// Its stack pointer, and so many bytes below that.
    stack: u64,
    below: u64,
    /// A sum of the registers that are not on the stack.
    registers: u64,
}

static LOCALS: Held<Locals> = Held::new(Locals {
    stack: 0,
    below: 0,
    registers: 0,
});

impl Locals {
    /// Bytes of the nearest frames.
    const ABOVE: u64 = 512;

    /// They are here now.
    pub fn note(stack: u64, below: u64, registers: u64) {
        *LOCALS.get() = Locals {
            stack,
            below,
            registers,
        };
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

/// A spin: the address to wait for, if there is one.
pub type Lost = Option<u64>;

impl Spin {
    /// An operation is about to be made on `address`, which holds `value`. Says whether the thread spins.
    pub fn operation(&mut self, kind: SiteKind, address: u64, value: u64) -> Option<Lost> {
        self.waited = kind == SiteKind::AtomicLoad && self.changed(address, value);
        if kind == SiteKind::AtomicStore {
            self.progress();
            return None;
        }
        if !self.seen[..self.count].contains(&(address, value)) {
            if self.count == WIDTH {
                self.count = 0;
            }
            // A new value at an address already seen is progress; a further address need not be.
            if self.seen[..self.count].iter().any(|s| s.0 == address) {
                self.progress();
            }
            self.seen[self.count] = (address, value);
            self.loads &= !(1 << self.count);
            self.loads |= u8::from(kind == SiteKind::AtomicLoad) << self.count;
            self.count += 1;
            self.rounds = 0;
            return None;
        }
        self.rounds += 1;
        if self.rounds < ROUNDS {
            return None;
        }
        self.rounds = ROUNDS / 2;
        Some((self.count == 1).then_some(address))
    }

    /// Whether the running thread, which spins with this stack pointer, has other locals than the last time.
    pub fn computes(&mut self, stack: u64) -> bool {
        let locals = LOCALS.get().hash(stack);
        let before = core::mem::replace(&mut self.locals, locals);
        before.zip(locals).is_some_and(|(before, now)| before != now)
    }

    /// Whether an earlier load found another value there.
    fn changed(&self, address: u64, value: u64) -> bool {
        let seen = self.seen[..self.count].iter().enumerate();
        seen.rev()
            .any(|(n, s)| s.0 == address && s.1 != value && self.loads & 1 << n != 0)
    }

    /// The thread changed something.
    pub fn progress(&mut self) {
        self.count = 0;
        self.rounds = 0;
    }
}
