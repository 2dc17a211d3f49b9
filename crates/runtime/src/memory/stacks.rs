//! Interned call stacks: a moment keeps a number.

use crate::base::frames::Frame;
use crate::base::hash::FixedState;
use crate::base::held::Held;
use crate::base::python;
use crate::thread::{Thread, table};
use alloc::boxed::Box;
use alloc::vec::Vec;
use deadheat_wire::record::Stack;
use hashbrown::HashMap;

/// Frames kept of an interned stack.
const DEPTH: usize = 24;

/// Slots of the cache of walks.
const WALKS: usize = 1024;

/// A walk: where it began, the words that it went by, and what it came to. As long as they are the same, so is the
/// stack.
#[derive(Default)]
struct Walk {
    at: Frame,
    exact: bool,
    depth: usize,
    bounds: (u64, u64),
    words: Vec<(u64, u64)>,
    number: u32,
}

impl Walk {
    #[inline(always)]
    fn holds(&self, at: Frame, exact: bool, bounds: (u64, u64)) -> bool {
        self.at == at
            && self.exact == exact
            && self.bounds == bounds
            // SAFETY: within the bounds, which are those of the calling thread's stack.
            && self.words.iter().all(|&(at, word)| unsafe { (at as *const u64).read() } == word)
    }
}

struct Stacks {
    list: Vec<Stack>,
    numbers: HashMap<Stack, u32, FixedState>,
    walks: Vec<Option<Box<Walk>>>,
}

static STACKS: Held<Stacks> = Held::new(Stacks {
    list: Vec::new(),
    numbers: HashMap::with_hasher(FixedState),
    walks: Vec::new(),
});

/// How stacks are followed changed.
pub fn rules_changed() {
    STACKS.borrow_mut().walks.clear();
}

/// The number of the stack from a frame on; see [`crate::memory::stack::walk`].
pub fn number(at: Frame, exact: bool, bounds: (u64, u64)) -> u32 {
    number_of_depth(at, exact, bounds, DEPTH)
}

#[inline(always)]
fn number_of_depth(at: Frame, exact: bool, bounds: (u64, u64), depth: usize) -> u32 {
    let mixed = (at.pc ^ at.frame.rotate_left(23) ^ at.stack ^ depth as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let slot = (mixed >> (64 - WALKS.ilog2())) as usize;
    if let Some(Some(walk)) = STACKS.borrow().walks.get(slot)
        && walk.depth == depth
        && walk.holds(at, exact, bounds)
    {
        return walk.number;
    }
    walk_anew(slot, at, exact, bounds, depth)
}

#[inline(never)]
fn walk_anew(slot: usize, at: Frame, exact: bool, bounds: (u64, u64), depth: usize) -> u32 {
    if python::is_on() {
        return of_python(at, exact, bounds, depth);
    }
    let stacks = &mut *STACKS.borrow_mut();
    stacks.walks.resize_with(WALKS, || None);
    let mut walk = stacks.walks[slot].take().unwrap_or_default();
    let mut frames = ([0; DEPTH], 0);
    let mut words = core::mem::take(&mut walk.words);
    words.clear();
    let visit = |frame: Frame| {
        frames.0[frames.1] = frame.pc;
        frames.1 += 1;
    };
    crate::memory::stack::frames_by(at, exact, bounds, depth, visit, |at, word| words.push((at, word)));
    let number = stacks.intern(&frames.0[..frames.1]);
    *walk = Walk {
        at,
        exact,
        depth,
        bounds,
        words,
        number,
    };
    stacks.walks[slot] = Some(walk);
    number
}

/// The C stack does not tell which lines of Python run, so these walks are not cached. An interpreter with one thread allocates too often to walk each time.
fn of_python(at: Frame, exact: bool, bounds: (u64, u64), depth: usize) -> u32 {
    let depth = if table::live() == 1 && python::is_internal(at.pc) { 1 } else { depth };
    let (mut frames, mut count) = ([0; DEPTH], 0);
    crate::memory::stack::frames(at, exact, bounds, depth, |frame| {
        frames[count] = frame.pc;
        count += 1;
    });
    STACKS.borrow_mut().intern(&frames[..count])
}

/// The number of the stack with which the running thread last left the program's code.
pub fn last_of(t: &Thread, exact: bool) -> u32 {
    innermost_of(t, exact, DEPTH)
}

/// The same for only the innermost `depth` frames of that stack.
pub fn innermost_of(t: &Thread, exact: bool, depth: usize) -> u32 {
    // A thread that has not called the runtime yet has no frame.
    let bounds = match t.frame.get().stack {
        0 => (0, 0),
        pointer => crate::memory::stack::bounds(pointer),
    };
    number_of_depth(t.frame.get(), exact, bounds, depth.min(DEPTH))
}

impl Stacks {
    fn intern(&mut self, frames: &[u64]) -> u32 {
        if let Some(number) = self.numbers.get(frames) {
            return *number;
        }
        let number = self.list.len() as u32;
        self.list.push(frames.to_vec());
        self.numbers.insert(frames.to_vec(), number);
        number
    }
}

/// The stack with this number.
pub fn get(number: u32) -> Stack {
    STACKS.borrow().list.get(number as usize).cloned().unwrap_or_default()
}
