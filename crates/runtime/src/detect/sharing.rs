//! Records which statements use the same memory or lock, and which threads are alive meanwhile, for concurrency coverage.
//!
//! In such a run every plain access calls the runtime. Only the first few addresses of each stack are kept, and the instrumentation of a
//! frequently executed access is switched off until another thread runs. Sets of threads are bit masks, indexed by the thread number modulo
//! 64.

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
use deadheat_wire::details::{SampledAccessesFromStack, SampledAddressUsage, Sharing};
use deadheat_wire::record::Record;
use hashbrown::HashMap;

/// The number of addresses that are sampled for each combination of call stack, thread and set of concurrent threads.
const MAX_SAMPLES_PER_STACK: u32 = 16;
/// The instrumentation of a memory access is switched off after this many executions in one time slice.
const MAX_SITE_HITS_PER_TIME_SLICE: u32 = 4096;
/// The number of frames that are kept of a stack. An unoptimised library has many frames below the user's.
const MAX_STACK_FRAMES: usize = 16;
/// The maximum number of addresses that are tracked at once.
const MAX_TRACKED_ADDRESSES: usize = 1 << 20;

/// The statements and threads that have used one address.
#[derive(Default)]
struct AddressUsage {
    state: SampledAddressUsage,
    last_thread: u64,
    /// For a local variable: the return address of the frame that holds it.
    owner: u64,
}

struct SharingSamples {
    /// The index in `uses` of each call stack, by the stack's ID and whether it starts at an instrumented access.
    numbers: BTreeMap<(u32, bool), u32>,
    uses: Vec<SampledAccessesFromStack>,
    /// The number of samples so far, by index in `uses`, thread and set of concurrent threads.
    counts: HashMap<(u32, u64, u64), u32, FixedState>,
    locations: BTreeMap<u64, AddressUsage>,
    /// The final sharing states of the addresses whose objects no longer exist.
    states: BTreeSet<SampledAddressUsage>,
    /// The number of executions of each access site in this time slice, by the site's address.
    executions: HashMap<u64, u32, FixedState>,
    switched_off: Vec<patch::Jump>,
    /// For each thread, a bit mask of the threads that existed at the same time, apart from its own children.
    peers: [u64; 64],
    /// A bit mask of the threads that have not ended; 0 if it has not been computed yet in this time slice.
    live: u64,
    dropped: u64,
}

static IS_RECORDING_SHARING: Shared<Cell<bool>> = Shared::cell(false);
static SHARING_SAMPLES: Held<SharingSamples> = Held::new(SharingSamples {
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
pub fn start_recording() {
    IS_RECORDING_SHARING.set(true);
}

fn thread_bit_index(thread: ThreadId) -> usize {
    thread.0 as usize % 64
}

fn live_thread_mask() -> u64 {
    table::live_threads()
        .iter()
        .fold(0, |all, t| all | 1 << thread_bit_index(t.id))
}

/// Updates the sets of concurrent threads after `parent` has created `child`.
pub fn thread_created(parent: ThreadId, child: ThreadId) {
    if IS_RECORDING_SHARING.get() {
        let live = live_thread_mask();
        for (other, peers) in SHARING_SAMPLES.borrow_mut().peers.iter_mut().enumerate() {
            if other == thread_bit_index(child) {
                *peers = live;
            } else if other != thread_bit_index(parent) && live & 1 << other != 0 {
                *peers |= 1 << thread_bit_index(child);
            }
        }
        new_turn();
    }
}

/// Re-enables the instrumented accesses that were switched off for running too often, and resets their counts, because another thread runs
/// or the set of threads has changed.
#[inline]
pub fn new_turn() {
    if IS_RECORDING_SHARING.get() {
        let samples = &mut *SHARING_SAMPLES.borrow_mut();
        patch::write(
            &core::mem::take(&mut samples.switched_off),
            &mut patch::Outcome::default(),
        );
        samples.executions.clear();
        samples.live = 0;
    }
}

/// Samples a thread's non-atomic access, and switches that statement's instrumentation off once it has run too often in this time slice.
#[inline]
pub fn accessed(t: &Thread, site: &Site, address: u64) {
    if IS_RECORDING_SHARING.get() {
        sample_address_use(t, address, AddressUseKind::Plain(site.kind.writes()));
        let samples = &mut *SHARING_SAMPLES.borrow_mut();
        let executions = samples.executions.entry(site.nop).or_default();
        *executions += 1;
        if *executions == MAX_SITE_HITS_PER_TIME_SLICE && site.covered.is_some() {
            let code = patch::bytes::<5>(site.nop).into();
            samples.switched_off.push(patch::Jump { at: site.nop, code });
            site.switch_off();
        }
    }
}

/// How an address is used. The `bool` says whether it is written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum AddressUseKind {
    /// A non-atomic access.
    Plain(bool),
    /// An atomic operation.
    Atomic(bool),
    /// The address is used as a lock.
    Lock,
}

/// Samples a thread's use of an address, under the call stack with which the thread entered the runtime.
#[cold]
pub fn sample_address_use(t: &Thread, address: u64, kind: AddressUseKind) {
    let (stack, at_site) = (
        stacks::counted(t, kind != AddressUseKind::Lock, MAX_STACK_FRAMES).0,
        kind != AddressUseKind::Lock,
    );
    let (samples, own) = (&mut *SHARING_SAMPLES.borrow_mut(), 1 << thread_bit_index(t.id));
    if samples.live == 0 {
        samples.live = live_thread_mask();
    }
    let number = *samples.numbers.entry((stack, at_site)).or_insert_with(|| {
        samples.uses.push(SampledAccessesFromStack {
            stack: stacks::get(stack),
            at_site,
            writes: !matches!(kind, AddressUseKind::Plain(false) | AddressUseKind::Atomic(false)),
            synchronises: !matches!(kind, AddressUseKind::Plain(_)),
            threads: Vec::new(),
        });
        samples.uses.len() as u32 - 1
    });
    let beside = (samples.live | samples.peers[thread_bit_index(t.id)]) & !own;
    let count = samples.counts.entry((number, own, beside)).or_default();
    if *count == MAX_SAMPLES_PER_STACK {
        return;
    }
    *count += 1;
    let threads = &mut samples.uses[number as usize].threads;
    match threads
        .iter_mut()
        .find(|(thread, _)| usize::from(*thread) == thread_bit_index(t.id))
    {
        Some((_, others)) => *others |= beside,
        None => threads.push((thread_bit_index(t.id) as u8, beside)),
    }
    if samples.locations.len() == MAX_TRACKED_ADDRESSES && !samples.locations.contains_key(&address) {
        samples.dropped += 1;
        return;
    }
    let location = samples.locations.entry(address).or_default();
    if let Some(owner) = owning_frame_return_address(t, address, at_site) {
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
fn owning_frame_return_address(t: &Thread, address: u64, at_site: bool) -> Option<u64> {
    let (at, mut owner) = (t.frame.get(), None);
    let (low, high) = t.stack.get();
    if (low..high).contains(&address) {
        stack::frames(at, at_site, stack::bounds(at.stack), 2 * MAX_STACK_FRAMES, |frame| {
            owner = owner.or((frame.stack > address).then_some(frame.pc));
        });
    }
    owner
}

/// Stops tracking the addresses in a memory range whose objects no longer exist, and keeps their final states.
#[inline]
pub fn stop_tracking_range(start: u64, len: u64) {
    if IS_RECORDING_SHARING.get() {
        let samples = &mut *SHARING_SAMPLES.borrow_mut();
        for (_, location) in samples
            .locations
            .extract_if(start..start.saturating_add(len), |_, _| true)
        {
            samples.states.insert(location.state);
        }
    }
}

/// Writes the sharing record at the end of the run.
pub fn write_sharing_record() {
    if IS_RECORDING_SHARING.get() {
        stop_tracking_range(0, u64::MAX);
        IS_RECORDING_SHARING.set(false);
        let samples = &mut *SHARING_SAMPLES.borrow_mut();
        report::write(&Record::Sharing(Sharing {
            uses: core::mem::take(&mut samples.uses),
            states: Vec::from_iter(core::mem::take(&mut samples.states)),
            dropped: samples.dropped,
        }));
    }
}
