//! Interned call stacks: a moment keeps a number.

use crate::base::frames::Frame;
use crate::base::hash::FixedState;
use crate::base::held::Held;
use crate::base::python;
use crate::thread::{Thread, table};
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::cell::Cell;
use deadheat_wire::record::Stack;
use hashbrown::HashMap;

/// Frames kept of an interned stack.
pub const DEPTH: usize = 24;

/// Slots of the cache of walks, at first and after as many misses.
const WALKS: usize = 1024;
const MORE_WALKS: usize = 16 * WALKS;
/// The slots that a walk may be in. Walks that begin at the same place and differ further up share those.
const WAYS: usize = 4;

/// A walk: where it began, the return addresses that it went by, and what it came to. As long as they are the same, so is the
/// stack.
#[derive(Default)]
struct Walk {
    at: Frame,
    exact: bool,
    depth: usize,
    bounds: (u64, u64),
    words: Vec<(u64, u64)>,
    number: u32,
    /// How often it was found.
    uses: u32,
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

/// The return addresses of a short stack, each with its distance from the stack pointer.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Returns {
    count: u32,
    offsets: [u32; 7],
    addresses: [u64; 7],
}

impl Returns {
    /// Whether they are on the stack with this stack pointer.
    ///
    /// # Safety
    /// The words can be read.
    #[inline(always)]
    pub unsafe fn are_at(&self, stack: u64) -> bool {
        // SAFETY: as our caller.
        let is_there = |at: usize| unsafe { ((stack + u64::from(self.offsets[at])) as *const u64).read() } == self.addresses[at];
        (0..self.offsets.len()).take_while(|at| *at < self.count as usize).all(is_there)
    }
}

/// Those of the running thread's innermost `depth` frames, if they lie on its own stack and what [`counted`] returns passes the test.
pub fn returns(t: &Thread, depth: usize, test: impl Fn((u32, u32)) -> bool) -> Option<Returns> {
    let (at, (low, high), mut returns) = (t.frame.get(), t.stack.get(), Returns::default());
    let (bounds, mut stacks) = (crate::memory::stack::bounds(at.stack), STACKS.borrow_mut());
    let mut walks = stacks.ways(hash(at, depth)).iter().flatten();
    let walk = walks.find(|walk| walk.depth == depth && walk.holds(at, false, bounds))?;
    if !test((walk.number, walk.uses)) || walk.words.len() > returns.offsets.len() || !(low..high).contains(&at.stack) {
        return None;
    }
    for (index, (address, word)) in walk.words.iter().enumerate() {
        (returns.offsets[index], returns.addresses[index]) = (address.checked_sub(at.stack)?.try_into().ok()?, *word);
    }
    returns.count = walk.words.len() as u32;
    Some(returns)
}

#[inline(always)]
fn hash(at: Frame, depth: usize) -> usize {
    ((at.pc ^ at.stack.rotate_left(23) ^ depth as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as usize
}

struct Stacks {
    list: Vec<Stack>,
    numbers: HashMap<Stack, u32, FixedState>,
    walks: Vec<Option<Box<Walk>>>,
    misses: usize,
}

static STACKS: Held<Stacks> = Held::new(Stacks {
    list: Vec::new(),
    numbers: HashMap::with_hasher(FixedState),
    walks: Vec::new(),
    misses: 0,
});

/// How stacks are followed changed.
pub fn rules_changed() {
    STACKS.borrow_mut().walks.clear();
}

/// The number of the stack from a frame on; see [`crate::memory::stack::walk`].
pub fn number(at: Frame, exact: bool, bounds: (u64, u64)) -> u32 {
    number_of_depth(at, exact, bounds, DEPTH).0
}

/// The same for its innermost `depth` frames, and at most how often they were asked for before.
#[inline(always)]
pub fn number_of_depth(at: Frame, exact: bool, bounds: (u64, u64), depth: usize) -> (u32, u32) {
    let hash = hash(at, depth);
    for walk in STACKS.borrow_mut().ways(hash).iter_mut().flatten() {
        if walk.depth == depth && walk.holds(at, exact, bounds) {
            walk.uses = walk.uses.saturating_add(1);
            return (walk.number, walk.uses);
        }
    }
    (walk_anew(hash, at, exact, bounds, depth), 0)
}

#[inline(never)]
fn walk_anew(hash: usize, at: Frame, exact: bool, bounds: (u64, u64), depth: usize) -> u32 {
    if python::is_on() {
        return of_python(at, exact, bounds, depth);
    }
    let stacks = &mut *STACKS.borrow_mut();
    stacks.misses += 1;
    stacks.walks.resize_with(if stacks.misses > WALKS { MORE_WALKS } else { WALKS }, || None);
    stacks.ways(hash).rotate_right(1);
    let mut walk = stacks.ways(hash)[0].take().unwrap_or_default();
    // A frame's return address is the last word that is read for it.
    let (mut frames, mut slots, last_read) = (([0; DEPTH], 0), [0; DEPTH], Cell::new(0));
    let visit = |frame: Frame| {
        (frames.0[frames.1], slots[frames.1]) = (frame.pc, last_read.get());
        frames.1 += 1;
    };
    crate::memory::stack::frames_by(at, exact, bounds, depth, visit, |at, _| last_read.set(at));
    let mut words = core::mem::take(&mut walk.words);
    words.clear();
    words.extend((1..frames.1).map(|frame| (slots[frame], frames.0[frame])));
    let number = stacks.intern(&frames.0[..frames.1]);
    *walk = Walk {
        at,
        exact,
        depth,
        bounds,
        words,
        number,
        uses: 0,
    };
    stacks.ways(hash)[0] = Some(walk);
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
    counted(t, exact, DEPTH).0
}

/// The same for only the innermost `depth` frames of that stack, and at most how often they were asked for before.
#[inline(always)]
pub fn counted(t: &Thread, exact: bool, depth: usize) -> (u32, u32) {
    // A thread that has not called the runtime yet has no frame.
    let bounds = match t.frame.get().stack {
        0 => (0, 0),
        pointer => crate::memory::stack::bounds(pointer),
    };
    number_of_depth(t.frame.get(), exact, bounds, depth.min(DEPTH))
}

impl Stacks {
    /// The slots of the walks with this hash.
    #[inline(always)]
    fn ways(&mut self, hash: usize) -> &mut [Option<Box<Walk>>] {
        let first = (hash * WAYS) & self.walks.len().wrapping_sub(1);
        self.walks.get_mut(first..first + WAYS).unwrap_or_default()
    }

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
