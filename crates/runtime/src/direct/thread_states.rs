//! Per-thread state: the latest access at a statement that the run is directed at, and the recent atomic operations.

use crate::base::frames::Frame;
use crate::base::held::{Held, RefMut};
use crate::site::Site;
use alloc::vec::Vec;
use deadheat_model::{Access, SiteKind, ThreadId};
use deadheat_schedule::{Spin, SpinDetector};

/// A thread's current or most recent access at an instrumented site, with its stack position.
#[derive(Clone, Copy, Debug)]
pub struct Place {
    /// The access that the thread makes at the site.
    pub access: Access,
    /// The site's stack frame. Its code address is that of the site itself, not a return address.
    pub frame: Frame,
    /// The address range of the thread's stack that may be read.
    pub bounds: (u64, u64),
    /// Whether a stdio call makes the access under the lock of its stream.
    pub is_in_stream: bool,
}

#[derive(Clone, Copy, Default)]
pub struct ThreadAccessState {
    pub place: Option<Place>,
    pub spin: SpinDetector,
    /// A hash of the thread's local variables when it last spun.
    pub locals: Option<u64>,
    /// The site and address of a compare-exchange whose result is not known yet, and the value in memory before it.
    pub exchange: Option<(Site, u64, u64)>,
    /// The address of the thread's last atomic operation.
    pub last: u64,
    /// The value that the thread's last locked instruction in a prebuilt library found in memory.
    pub locked_instruction_value: u64,
    /// The addresses of the thread's last read-modify-writes, the newest first.
    pub recent_rmw_addresses: [u64; MAX_RECENT_RMW_ADDRESSES],
}

const MAX_RECENT_RMW_ADDRESSES: usize = 8;

static THREAD_STATES: Held<Vec<ThreadAccessState>> = Held::new(Vec::new());

impl ThreadAccessState {
    #[inline(always)]
    pub fn updated(&mut self, address: u64) {
        let mut moved = address;
        for recent in &mut self.recent_rmw_addresses {
            moved = core::mem::replace(recent, moved);
            if moved == address {
                break;
            }
        }
    }
}

#[inline(always)]
pub fn state(thread: ThreadId) -> RefMut<'static, ThreadAccessState> {
    THREAD_STATES.borrow_mut().map(|states| {
        if states.len() <= thread.index() {
            grow_states_to_include(states, thread);
        }
        &mut states[thread.index()]
    })
}

#[cold]
fn grow_states_to_include(states: &mut Vec<ThreadAccessState>, last: ThreadId) {
    states.resize(last.index() + 1, ThreadAccessState::default());
}

/// The number of further loads that the thread can make before the spin detector could report a spin loop.
#[inline]
pub fn loads_until_spin_detectable(thread: ThreadId) -> u32 {
    state(thread).spin.operations_until_spin_possible()
}

/// Feeds a batch of repeated atomic operations to the spin detector. `read` gives the kind, the address and the found value of each.
#[inline]
pub fn feed_spin_detector<T>(thread: ThreadId, operations: &[T], read: impl Fn(&T) -> (SiteKind, u64, u64)) {
    if let Some(last) = operations.last() {
        let mut state = state(thread);
        state.last = read(last).1;
        if state.spin.process_past_operations(operations, read) {
            mark_thread_advanced(thread);
        }
    }
}

/// Accounts for the writes in a batch of repeated atomic operations: stores count as progress, and read-modify-writes become the recent
/// ones.
#[inline]
pub fn note_batched_atomic_writes(
    thread: ThreadId,
    operations: impl DoubleEndedIterator<Item = (SiteKind, u64, u64)> + Clone,
) {
    if operations.clone().any(|(kind, ..)| kind == SiteKind::AtomicStore) {
        crate::sched::state::progress();
    }
    let (mut newest, mut count) = ([0; MAX_RECENT_RMW_ADDRESSES], 0);
    for (_, address, _) in operations.rev().filter(|(kind, ..)| updates(*kind)) {
        if !newest[..count].contains(&address) {
            newest[count] = address;
            count += 1;
        }
        if count == MAX_RECENT_RMW_ADDRESSES {
            break;
        }
    }
    newest[..count]
        .iter()
        .rev()
        .for_each(|address| state(thread).updated(*address));
}

#[inline(always)]
pub fn updates(kind: SiteKind) -> bool {
    !matches!(kind, SiteKind::AtomicLoad | SiteKind::AtomicStore)
}

/// Whether the thread's last atomic operation read the value that the thread had been polling for.
pub fn has_read_awaited_value(thread: ThreadId) -> bool {
    state(thread).spin.waited
}

/// The addresses of the thread's last atomic operation and of its last read-modify-writes, the newest first; 0 where there
/// was none.
pub fn recent_atomic_addresses(thread: ThreadId) -> (u64, [u64; 8]) {
    let state = state(thread);
    (state.last, state.recent_rmw_addresses)
}

/// The thread's current or most recent access at an instrumented site.
pub fn place(thread: ThreadId) -> Option<Place> {
    state(thread).place
}

/// The value at an address that the program is about to access atomically. A 16-byte value is folded into 8 bytes.
#[inline(always)]
pub fn value(address: u64, len: u64) -> u64 {
    // SAFETY: the program's own instruction reads or writes these bytes next.
    unsafe {
        match len {
            1 => (address as *const u8).read_volatile().into(),
            2 => (address as *const u16).read_unaligned().into(),
            4 => (address as *const u32).read_unaligned().into(),
            8 => (address as *const u64).read_unaligned(),
            16 => {
                let [low, high] = (address as *const [u64; 2]).read_unaligned();
                low ^ high.rotate_left(32)
            }
            _ => 0,
        }
    }
}

/// Feeds an atomic operation, and the value that it finds in memory, to the thread's spin detector. Returns the spin loop if the thread is
/// in one.
#[inline(always)]
pub fn operation(thread: ThreadId, kind: SiteKind, address: u64, found: u64) -> Option<Spin> {
    let mut state = state(thread);
    let spin = state.spin.on_atomic_operation(kind, address, found);
    if state.spin.made_progress {
        mark_thread_advanced(thread);
    }
    spin
}

#[inline]
fn mark_thread_advanced(thread: ThreadId) {
    if let Some(t) = crate::thread::table::thread(thread) {
        t.has_advanced.set(true);
    }
}
