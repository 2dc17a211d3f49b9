//! Freed blocks, kept from reuse for a while: the quarantine of AddressSanitizer (Serebryany et al., USENIX ATC 2012),
//! and what is done with blocks that are free.
//!
//! On in the runs that confirm, and in those that list [`freed_accesses`]. A freed block goes to the C library only when
//! [`queues`] releases it; until then its bytes are no other object's, so an access to them is a use after free by
//! construction. What the program allocates itself from (a pool's chunk) is no freed block, whatever the pool does in it.
//!
//! The bytes of a kept block are overwritten with addresses that are mapped nowhere and name the block: a pointer that
//! is read from it faults, and the fault tells which block it was. A right program never looks.
//!
//! That a block is free is also known by one bit for its start, from its free until the address is allocated again:
//! a second free of a kept block never reaches the C library. One that was given back may have been allocated again behind
//! our back (a library bound to the C library itself), so there the library judges: if it dies of the call, that is told.
//!
//! Cost: a free is a bit, an entry of a queue and of a tree, and the overwriting; the bytes of kept blocks are counted by
//! small lines, so an access asks one or two counters, and the tree only near a kept block.

mod queues;

use crate::base::frames::Frame;
use crate::base::hash::FixedState;
use crate::base::held::{Held, Shared};
use crate::direct::freed_accesses;
use crate::memory;
use crate::memory::{heap, stack, stacks, starts};
use crate::sched::state;
use crate::thread::{Thread, table};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cell::Cell;
use core::ops::Range;
use core::sync::atomic::AtomicBool;
use core::sync::atomic::Ordering::*;
use deadheat_model::{Access, ByteRange, ObjectKind, SiteId, ThreadId};
use deadheat_wire::plan::{Plan, StopAt};
use deadheat_wire::record::{FreedUse, FreedUseKind, Record};
use hashbrown::HashSet;
use queues::{Kept, Queues};

/// So many bytes of a kept block are overwritten.
const POISONED: u64 = 1024;
/// Addresses with which kept blocks are overwritten: nothing is ever mapped there. Each block has [`SPAN`] of them.
const POISON: u64 = 0x3000_0000_0000;
/// Where in its span a block's address lies, so that a member at an offset of either sign still tells the block.
const MIDDLE: u64 = SPAN / 2;
const SPAN: u64 = 1 << 24;
/// Bytes of the lines by which kept blocks are found, and the number of their counters.
const LINE: u64 = 128;
const COUNTERS: usize = 8192;
/// Records of one run.
const RECORDS: usize = 32;

struct Quarantine {
    poison: bool,
    queues: Queues,
    /// The blocks of another allocator, which decides how long they are kept.
    foreign: BTreeMap<u64, Kept>,
    /// The kept blocks by their starts, with their ends; no two overlap.
    by_start: BTreeMap<u64, u64>,
    /// Number of the next block.
    next: u16,
    /// Kept blocks that touch a line, by a hash of it.
    lines: Vec<u32>,
    /// What was recorded: kind, site of the use, code address, and that of the free.
    told: HashSet<(FreedUseKind, Option<SiteId>, u64, u64), FixedState>,
    /// Uses and frees that were not recorded for want of room.
    cut: u64,
}

static QUARANTINE: Held<Quarantine> = Held::new(Quarantine {
    poison: false,
    queues: Queues::new(),
    foreign: BTreeMap::new(),
    by_start: BTreeMap::new(),
    next: 0,
    lines: Vec::new(),
    told: HashSet::with_hasher(FixedState),
    cut: 0,
});

static ON: AtomicBool = AtomicBool::new(false);

/// Whether freed blocks are kept.
#[inline(always)]
pub fn on() -> bool {
    ON.load(Relaxed)
}

/// Whether a kept block may be at this address or near it.
#[inline(always)]
pub fn is_near(address: u64) -> bool {
    on() && QUARANTINE.borrow().lines[Quarantine::counter(address / LINE)] != 0
}

/// Whether no block is kept.
pub fn is_empty() -> bool {
    QUARANTINE.borrow().by_start.is_empty()
}

/// Whether the run looks for uses of freed blocks: it keeps them by size, and no target access to one passes unseen.
#[inline(always)]
pub fn is_thorough() -> bool {
    QUARANTINE.borrow().queues.by_size
}

/// Switches it on. Called once, single-threaded.
pub fn start(plan: &Plan) {
    let quarantine = &mut *QUARANTINE.borrow_mut();
    quarantine.poison = plan.poison;
    quarantine.queues.by_size = plan.extension.second.keeps_freed_blocks;
    quarantine.lines = alloc::vec![0; COUNTERS];
    ON.store(true, Relaxed);
}

/// Uses of freed blocks that were not recorded.
pub fn cut() -> u64 {
    QUARANTINE.borrow().cut
}

/// Whether a block that was freed started here, and none was allocated here since.
#[inline(always)]
pub fn is_free(start: u64) -> bool {
    on() && starts::is_free(start)
}

/// Whether a kept block starts here.
pub fn is_kept(start: u64) -> bool {
    is_free(start) && QUARANTINE.borrow().by_start.contains_key(&start)
}

/// The call of the C library that is being made with a block that may be free.
static DOUBTED: Shared<Cell<Option<(FreedUseKind, ThreadId, Frame, u64)>>> = Shared::cell(None);

/// Has the C library free or resize a block that was given back, and not seen to be allocated since.
pub fn doubting<T>(kind: FreedUseKind, t: &Thread, start: u64, call: impl FnOnce() -> T) -> T {
    DOUBTED.set(Some((kind, t.id, t.frame.get(), start)));
    let result = call();
    DOUBTED.set(None);
    result
}

/// The process dies of a signal; whether in such a call, which is told.
pub fn dies() -> bool {
    let doubted = DOUBTED.take();
    doubted
        .map(|(kind, thread, at, start)| freed_again(kind, thread, at, start))
        .is_some()
}

/// A block was allocated here, by whomever.
#[inline(always)]
pub fn allocated(start: u64) {
    if on() {
        starts::clear(start);
    }
}

/// The running thread frees the block, which is not free yet; its contents are the C library's from now on.
pub fn gone(start: u64) {
    if on() {
        starts::set(start);
    }
}

/// Keeps a block that the running thread frees, if it is not too large; `give_back` is called with each block whose
/// time is over. Whether it is kept.
pub fn keep(start: u64, len: u64, mut give_back: impl FnMut(u64)) -> bool {
    if !on() {
        return false;
    }
    starts::set(start);
    let mut quarantine = QUARANTINE.borrow_mut();
    if !quarantine.queues.takes(len) {
        return false;
    }
    if quarantine.by_start.is_empty() {
        // Locks in freed blocks are to be seen from now on.
        crate::detect::journal::buffer::no_plain();
    }
    let block = Kept {
        start,
        end: start + len,
        number: quarantine.next,
        flagged: freed_accesses::flag(start, len),
    };
    quarantine.next = block.number.wrapping_add(1);
    quarantine.queues.push(block);
    quarantine.by_start.insert(block.start, block.end);
    quarantine.count(block, u32::wrapping_add);
    // The C library's own lists begin in the first 16 bytes.
    let over = if quarantine.poison { len.min(POISONED) } else { 16 };
    let word = POISON + u64::from(block.number) * SPAN + MIDDLE;
    // SAFETY: within the block, which is the program's no more and not yet the C library's; blocks are aligned to 16.
    unsafe { core::slice::from_raw_parts_mut(start as *mut u64, over as usize / 8) }.fill(word);
    drop(quarantine);
    if is_thorough() {
        crate::site::hot::open_gates();
    } else {
        let release = || QUARANTINE.borrow_mut().release(len);
        while let Some(oldest) = release() {
            give_back(oldest);
        }
    }
    true
}

/// Another allocator keeps this freed block from reuse. Returns the word with which it is to overwrite it.
pub fn keep_foreign(start: u64, len: u64) -> u64 {
    if !on() {
        return POISON + MIDDLE;
    }
    let flagged = freed_accesses::flag(start, len);
    let mut quarantine = QUARANTINE.borrow_mut();
    let (end, number) = (start + len, quarantine.next);
    let block = Kept { start, end, number, flagged };
    quarantine.next = number.wrapping_add(1);
    quarantine.foreign.insert(start, block);
    quarantine.by_start.insert(start, end);
    quarantine.count(block, u32::wrapping_add);
    POISON + u64::from(number) * SPAN + MIDDLE
}

/// That allocator may reuse the block.
pub fn release_foreign(start: u64) {
    let quarantine = &mut *QUARANTINE.borrow_mut();
    if let Some(block) = quarantine.foreign.remove(&start) {
        quarantine.by_start.remove(&start);
        quarantine.count(block, u32::wrapping_sub);
        freed_accesses::unflag(start, block.flagged);
    }
}

/// The running thread has allocated this block. Returns a kept one of its size that now goes back to the allocator.
#[inline(always)]
pub fn exchange(allocated: u64) -> Option<u64> {
    let len = is_thorough().then(|| heap::usable(allocated))?;
    QUARANTINE.borrow_mut().release(len)
}

/// Whether a `realloc` from `old` to `new` bytes moves the block, so that the old one can be kept. Large blocks move only
/// if they grow by an eighth, since a program may extend one in thousands of small steps.
pub fn moves(old: u64, new: u64) -> bool {
    let is_large = old > queues::LARGEST && new > queues::LARGEST;
    !(1..=old).contains(&new) && (!is_large || QUARANTINE.borrow_mut().queues.takes(old) && new >= old + old / 8)
}

/// The addresses around that of an access at which one of its length touches no kept block. Only its own if it does.
pub fn gap_around(bytes: ByteRange) -> Range<u64> {
    let (by_start, address) = (&QUARANTINE.borrow().by_start, bytes.start);
    let low = by_start.range(..=address).next_back().map_or(0, |(_, end)| *end);
    let next = by_start.range(address..).next();
    let gap = low..next.map_or(u64::MAX, |(start, _)| start.saturating_sub(bytes.len - 1));
    if gap.contains(&address) {
        gap
    } else {
        address..address + 1
    }
}

impl Quarantine {
    fn counter(line: u64) -> usize {
        (line ^ line >> 13) as usize % COUNTERS
    }

    /// Takes out the oldest block in the queue for this size, if that is full. Returns its start.
    fn release(&mut self, len: u64) -> Option<u64> {
        let oldest = self.queues.pop_excess(len)?;
        self.by_start.remove(&oldest.start);
        self.count(oldest, u32::wrapping_sub);
        freed_accesses::unflag(oldest.start, oldest.flagged);
        Some(oldest.start)
    }

    fn count(&mut self, block: Kept, change: impl Fn(u32, u32) -> u32) {
        for line in block.start / LINE..=(block.end - 1) / LINE {
            let counter = &mut self.lines[Self::counter(line)];
            *counter = change(*counter, 1);
        }
    }

    /// The last kept block of which these bytes touch one. Of more than a few lines, only the ends are looked at first.
    fn touched(&self, start: u64, len: u64) -> Option<Range<u64>> {
        let end = start.saturating_add(len.max(1));
        let (low, high) = (start / LINE, (end - 1) / LINE);
        let near = high - low > 64 || (low..=high).any(|line| self.lines[Self::counter(line)] != 0);
        if !near {
            return None;
        }
        let (&start, &end) = self
            .by_start
            .range(..end)
            .next_back()
            .filter(|block| start < *block.1)?;
        Some(start..end)
    }

    /// The kept block from which this address was read.
    fn named_by(&self, address: u64) -> Option<Kept> {
        let number = address.checked_sub(POISON)? / SPAN;
        let number = u16::try_from(number).ok()?;
        let foreign = || self.foreign.values().find(|block| block.number == number).copied();
        self.queues.numbered(number).or_else(foreign)
    }

    fn tell(&mut self, freed_use: FreedUse) {
        let site = freed_use.access.map(|access| access.site);
        let freed = freed_use.freed.as_ref().and_then(|(_, stack)| stack.first());
        let key = (
            freed_use.kind,
            site,
            freed_use.stack.first().copied().unwrap_or(0),
            freed.copied().unwrap_or(freed_use.start),
        );
        if self.told.contains(&key) {
            return;
        }
        if self.told.len() >= RECORDS {
            self.cut += 1;
            return;
        }
        self.told.insert(key);
        // A debugger has already stopped at a fault.
        let is_fault = freed_use.kind == FreedUseKind::Fault;
        crate::direct::meeting::stop_if(|at| at == StopAt::FreedUse && !is_fault);
        crate::base::report::write(&Record::FreedUse(freed_use));
        if !is_fault {
            crate::os::observations::count();
        }
    }
}

fn freed_use(kind: FreedUseKind, thread: ThreadId, stack: Vec<u64>, start: u64, len: u64) -> FreedUse {
    let known = heap::starting(start);
    FreedUse {
        kind,
        thread,
        stack,
        access: None,
        start,
        len: known.as_ref().map_or(len, |known| known.len),
        freed: known.as_ref().and_then(|known| known.freed.clone()),
        allocated: known.map(|known| known.allocated),
        step: state::step(),
    }
}

/// The running thread is about to access memory.
#[inline(always)]
pub fn accessed(access: &Access, at: Frame, bounds: (u64, u64)) {
    if on()
        && let Some(block) = touched(access.bytes.start, access.bytes.len)
    {
        used(access, block, at, bounds);
    }
}

#[cold]
fn used(access: &Access, block: Range<u64>, at: Frame, bounds: (u64, u64)) {
    let stack = stack::walk(at, true, bounds);
    let found = freed_use(
        FreedUseKind::Use,
        access.thread,
        stack,
        block.start,
        block.end - block.start,
    );
    QUARANTINE.borrow_mut().tell(FreedUse {
        access: Some(*access),
        ..found
    });
}

/// A thread takes, gives back or waits for an object at this address, where it left the program's code. A futex may be
/// woken after its memory was freed: that looks at no memory, and locks rely on it.
#[inline(always)]
pub fn synchronised(t: &Thread, kind: ObjectKind, address: u64) {
    use ObjectKind::{Barrier, Condition, Mutex, RwLock, Semaphore, SpinLock};
    if on()
        && matches!(kind, Mutex | RwLock | SpinLock | Condition | Semaphore | Barrier)
        && let Some(block) = touched(address, 1)
    {
        let stack = stack::walk(t.frame.get(), false, t.stack.get());
        let found = freed_use(
            FreedUseKind::Synchronisation,
            t.id,
            stack,
            block.start,
            block.end - block.start,
        );
        QUARANTINE.borrow_mut().tell(found);
    }
}

/// The running thread frees a block that is free already, or changes its size.
#[cold]
pub fn freed_again(kind: FreedUseKind, thread: ThreadId, at: Frame, start: u64) {
    let stack = stack::walk(at, false, stack::bounds(at.stack));
    let found = freed_use(kind, thread, stack, start, 0);
    QUARANTINE.borrow_mut().tell(found);
}

/// The process dies of a fault at this address: tells if it was read from a kept block, or lies in a free one.
pub fn faulted(address: u64, thread: ThreadId, stack: &[u64]) {
    if !on() {
        return;
    }
    let quarantine = &mut *QUARANTINE.borrow_mut();
    let named = quarantine
        .named_by(address)
        .map(|block| (block.start, block.end - block.start));
    let inside = || match memory::allocated(address) {
        Some(deadheat_wire::record::Memory::Heap {
            start,
            len,
            freed: true,
            ..
        }) => Some((start, len)),
        _ => None,
    };
    if let Some((start, len)) = named.or_else(inside) {
        let found = freed_use(FreedUseKind::Fault, thread, stack.to_vec(), start, len);
        quarantine.tell(found);
    }
}

/// The number of the stack on which the running thread frees a block.
pub fn stack_of(at: Frame) -> u32 {
    if on() {
        // The last thread may destroy thousands of tests on its way out, each from another function.
        let depth = if state::scheduler().is_exiting.get() && table::live() == 1 { 1 } else { stacks::DEPTH };
        stacks::number_of_depth(at, false, stack::bounds(at.stack), depth).0.min(heap::NO_STACK)
    } else {
        heap::NO_STACK
    }
}

#[inline]
fn touched(start: u64, len: u64) -> Option<Range<u64>> {
    QUARANTINE.borrow().touched(start, len)
}
