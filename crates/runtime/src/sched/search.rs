//! The runtime's side of the policy `search`: reports operations with their locations, and records the result.

use crate::base::held::Held;
use crate::base::report;
use crate::hooks::observe;
use crate::memory::stacks;
use crate::sched::thread::Thread;
use crate::sched::token;
use alloc::vec::Vec;
use deadheat_model::{ObjectKind, Operation, SiteKind};
use deadheat_schedule::Search;
use deadheat_wire::record::Record;

/// Stack frames that make a location.
static FRAMES: Held<usize> = Held::new(0);
/// Locations by the number of their stack; 0 until computed.
static LOCATIONS: Held<Vec<u64>> = Held::new(Vec::new());

/// The location that was computed last.
static LAST: Held<Option<u64>> = Held::new(None);

/// The location that was computed since the last call, if any.
#[inline(always)]
pub fn take_last_location() -> Option<u64> {
    LAST.get().take()
}

/// Locations are made of this many frames.
pub fn start(frames: u8) {
    *FRAMES.get() = frames.into();
}

/// The location of the operation that `t` has reached; none if it is no part of an edge.
#[inline(always)]
pub fn location(t: &Thread, next: &Operation) -> Option<u64> {
    // A thread that may not be preempted cannot be paused, so the edge could never be tested.
    if token::scheduler().threads.live.len() == 1 || t.keep > 0 || unlocks_word(t, next) {
        return None;
    }
    // The OpenMP library's own locks only put its threads to sleep.
    let is_internal = !matches!(next, Operation::Acquire(ObjectKind::Atomic, _));
    if is_internal && crate::base::system_libraries::is_openmp(t.frame.pc) {
        return None;
    }
    let exact = matches!(next, Operation::Access(_));
    let number = stacks::innermost_of(t, exact, *FRAMES.get());
    let location = match LOCATIONS.get().get(number as usize) {
        Some(location) if *location != 0 => *location,
        _ => new_location(number),
    };
    *LAST.get() = Some(location);
    Some(location)
}

#[cold]
fn new_location(stack: u32) -> u64 {
    let locations = LOCATIONS.get();
    if locations.len() <= stack as usize {
        locations.resize(stack as usize + 1, 0);
    }
    let mix = |hash: u64, pc: &u64| (hash.rotate_left(5) ^ pc).wrapping_mul(0x517c_c1b7_2722_0a95);
    locations[stack as usize] = stacks::get(stack).iter().fold(0, mix) | 1;
    locations[stack as usize]
}

/// Whether the operation releases the hand-made lock that the thread took last. Like a mutex's unlock, it is no edge.
#[inline(always)]
fn unlocks_word(t: &Thread, next: &Operation) -> bool {
    let (Operation::Atomic(access), Some(clocks)) = (next, observe::clocks()) else {
        return false;
    };
    if access.kind == SiteKind::AtomicLoad {
        return false;
    }
    let innermost = clocks.held(t.id).last().and_then(|held| clocks.lock_object(held.lock));
    let is_word = |(kind, object): (ObjectKind, deadheat_model::ObjectId)| {
        kind == ObjectKind::LockWord && object.address == access.bytes.start
    };
    innermost.is_some_and(is_word)
}

/// The running thread has made this many operations in a batch, at addresses that the search was not told.
#[inline]
pub fn skipped(count: u64) {
    let scheduler = token::scheduler();
    let is_alone = scheduler.threads.live.len() == 1;
    if let Some(search) = scheduler.search().filter(|_| !is_alone) {
        search.skipped(count);
    }
}

/// The run ends.
pub fn finish() {
    if let Some(observed) = token::scheduler().search().map(Search::finish) {
        let is_source = |location| observed.sources.binary_search_by_key(location, |s| s.location).is_ok();
        let sources = (0..)
            .zip(LOCATIONS.get().iter())
            .filter(|(_, location)| is_source(*location));
        let stacks = sources.map(|(number, location)| (*location, stacks::get(number)));
        report::write(&Record::EdgeStacks(stacks.collect()));
        report::write(&Record::Search(observed));
    }
}
