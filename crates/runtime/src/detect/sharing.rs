//! Records which statements use the same memory or lock, and which threads are alive meanwhile, for concurrency coverage.
//!
//! In such a run every plain access calls the runtime. Only the first few addresses of each stack are kept, and a hot site is switched off
//! until another thread runs. Sets of threads are bit masks, indexed by the thread number modulo 64.

use crate::base::hash::FixedState;
use crate::base::held::{Held, Shared};
use crate::base::report;
use crate::memory::{stack, stacks};
use crate::site::{Site, patch};
use crate::thread::{Thread, table};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cell::Cell;
use deadheat_model::ThreadId;
use deadheat_wire::details::{SampledUse, SharedState, Sharing};
use deadheat_wire::record::Record;
use hashbrown::HashMap;

/// The number of addresses that are sampled for each combination of call stack, thread and set of concurrent threads.
const SAMPLES: u32 = 16;
/// An access site is switched off after this many executions in one time slice.
const HOT: u32 = 4096;
/// The number of frames that are kept of a stack. An unoptimised library has many frames below the user's.
const DEPTH: usize = 16;
/// The maximum number of addresses that are tracked at once.
const MAX_ADDRESSES: usize = 1 << 20;

/// The statements and threads that have used one address.
#[derive(Default)]
struct Location {
    state: SharedState,
    last_thread: u64,
    /// For a local variable: the return address of the frame that holds it.
    owner: u64,
}

struct Samples {
    /// The index in `uses` of each call stack, by the stack's ID and whether it starts at an instrumented access.
    numbers: BTreeMap<(u32, bool), u32>,
    uses: Vec<SampledUse>,
    /// The number of samples so far, by index in `uses`, thread and set of concurrent threads.
    counts: HashMap<(u32, u64, u64), u32, FixedState>,
    locations: BTreeMap<u64, Location>,
    /// The final sharing states of the addresses whose objects no longer exist.
    states: BTreeSet<SharedState>,
    /// The number of executions of each access site in this time slice, by the site's address.
    executions: HashMap<u64, u32, FixedState>,
    switched_off: Vec<patch::Jump>,
    /// For each thread, a bit mask of the threads that existed at the same time, apart from its own children.
    peers: [u64; 64],
    /// A bit mask of the threads that have not ended; 0 if it has not been computed yet in this time slice.
    live: u64,
    dropped: u64,
}

static IS_ON: Shared<Cell<bool>> = Shared::cell(false);
static SAMPLED: Held<Samples> = Held::new(Samples {
    numbers: BTreeMap::new(),
    uses: Vec::new(),
    counts: HashMap::with_hasher(FixedState),
    locations: BTreeMap::new(),
    states: BTreeSet::new(),
    executions: HashMap::with_hasher(FixedState),
    switched_off: Vec::new(),
    peers: [0; 64],
    live: 0,
    dropped: 0,
});

/// Starts to record which statements share memory and locks.
pub fn start() {
    IS_ON.set(true);
}

fn slot(thread: ThreadId) -> usize {
    thread.0 as usize % 64
}

fn live() -> u64 {
    table::live_threads().iter().fold(0, |all, t| all | 1 << slot(t.id))
}

/// Updates the sets of concurrent threads after `parent` has created `child`.
pub fn thread_created(parent: ThreadId, child: ThreadId) {
    if IS_ON.get() {
        let live = live();
        for (other, peers) in SAMPLED.borrow_mut().peers.iter_mut().enumerate() {
            if other == slot(child) {
                *peers = live;
            } else if other != slot(parent) && live & 1 << other != 0 {
                *peers |= 1 << slot(child);
            }
        }
        new_turn();
    }
}

/// Switches hot sites back on and resets their counts, because another thread runs or the set of threads has changed.
#[inline]
pub fn new_turn() {
    if IS_ON.get() {
        let samples = &mut *SAMPLED.borrow_mut();
        patch::write(
            &core::mem::take(&mut samples.switched_off),
            &mut patch::Outcome::default(),
        );
        samples.executions.clear();
        samples.live = 0;
    }
}

/// Samples a thread's non-atomic access, and switches its site off once it is hot.
#[inline]
pub fn accessed(t: &Thread, site: &Site, address: u64) {
    if IS_ON.get() {
        note(t, address, Kind::Plain(site.kind.writes()));
        let samples = &mut *SAMPLED.borrow_mut();
        let executions = samples.executions.entry(site.nop).or_default();
        *executions += 1;
        if *executions == HOT && site.covered.is_some() {
            let code = patch::bytes::<5>(site.nop).into();
            samples.switched_off.push(patch::Jump { at: site.nop, code });
            site.switch_off();
        }
    }
}

/// How an address is used. The `bool` says whether it is written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A non-atomic access.
    Plain(bool),
    /// An atomic operation.
    Atomic(bool),
    /// The address is used as a lock.
    Lock,
}

/// Samples a thread's use of an address, under the call stack with which the thread entered the runtime.
#[cold]
pub fn note(t: &Thread, address: u64, kind: Kind) {
    let (stack, at_site) = (stacks::counted(t, kind != Kind::Lock, DEPTH).0, kind != Kind::Lock);
    let (samples, own) = (&mut *SAMPLED.borrow_mut(), 1 << slot(t.id));
    if samples.live == 0 {
        samples.live = live();
    }
    let number = *samples.numbers.entry((stack, at_site)).or_insert_with(|| {
        samples.uses.push(SampledUse {
            stack: stacks::get(stack),
            at_site,
            writes: !matches!(kind, Kind::Plain(false) | Kind::Atomic(false)),
            synchronises: !matches!(kind, Kind::Plain(_)),
            threads: Vec::new(),
        });
        samples.uses.len() as u32 - 1
    });
    let beside = (samples.live | samples.peers[slot(t.id)]) & !own;
    let count = samples.counts.entry((number, own, beside)).or_default();
    if *count == SAMPLES {
        return;
    }
    *count += 1;
    let threads = &mut samples.uses[number as usize].threads;
    match threads
        .iter_mut()
        .find(|(thread, _)| usize::from(*thread) == slot(t.id))
    {
        Some((_, others)) => *others |= beside,
        None => threads.push((slot(t.id) as u8, beside)),
    }
    if samples.locations.len() == MAX_ADDRESSES && !samples.locations.contains_key(&address) {
        samples.dropped += 1;
        return;
    }
    let location = samples.locations.entry(address).or_default();
    if let Some(owner) = owner(t, address, at_site) {
        if ![0, owner].contains(&location.owner) {
            samples.states.insert(core::mem::take(location).state);
        }
        location.owner = owner;
    }
    location.state.has_two_threads |= ![0, own].contains(&location.last_thread);
    location.last_thread = own;
    location.state.uses.insert(number);
}

/// For an address on the thread's own stack, the return address of the frame that holds it. This distinguishes locals at the same address.
fn owner(t: &Thread, address: u64, at_site: bool) -> Option<u64> {
    let (at, mut owner) = (t.frame.get(), None);
    let (low, high) = t.stack.get();
    if (low..high).contains(&address) {
        stack::frames(at, at_site, stack::bounds(at.stack), 2 * DEPTH, |frame| {
            owner = owner.or((frame.stack > address).then_some(frame.pc));
        });
    }
    owner
}

/// Stops tracking the addresses in a memory range whose objects no longer exist, and keeps their final states.
#[inline]
pub fn forget(start: u64, len: u64) {
    if IS_ON.get() {
        let samples = &mut *SAMPLED.borrow_mut();
        for (_, location) in samples
            .locations
            .extract_if(start..start.saturating_add(len), |_, _| true)
        {
            samples.states.insert(location.state);
        }
    }
}

/// Writes the sharing record at the end of the run.
pub fn finish() {
    if IS_ON.get() {
        forget(0, u64::MAX);
        IS_ON.set(false);
        let samples = &mut *SAMPLED.borrow_mut();
        report::write(&Record::Sharing(Sharing {
            uses: core::mem::take(&mut samples.uses),
            states: Vec::from_iter(core::mem::take(&mut samples.states)),
            dropped: samples.dropped,
        }));
    }
}
