//! What a symbolically traced run records once it has a second thread: accesses that another input may make hit the same address, and
//! branches that lead to code which has not run concurrently yet.
//!
//! Instrumented code calls the runtime only for tagged bytes, so an access at a concrete address is normally not seen. A run
//! therefore names a *window* around each symbolic address. If the plan of a later run names that window too, its bytes are
//! tagged as watched. A window is relative to the nearest of a few anchors, so that it holds under address randomisation.

use super::memory;
use super::nodes::{self, on};
use crate::base::held::Held;
use crate::base::sys::sys;
use alloc::vec::Vec;
use deadheat_wire::trace::{Access, note, source};

/// The number of bytes that a window (a watched address range) extends to each side of its centre. The centre is a multiple of [`WATCHED_RANGE_CENTRE_ALIGNMENT`]
/// away from a reference address.
const WATCHED_RANGE_RADIUS_BYTES: u64 = 72 << 10;
const WATCHED_RANGE_CENTRE_ALIGNMENT: u64 = 16 << 10;
/// The maximum number of accesses that one run records: at symbolic addresses, and at concrete ones.
const MAX_RECORDED_ACCESSES: [usize; 2] = [64, 512];
/// After this many accesses to watched bytes, each further access ends the watch on the bytes that it touches.
const MAX_ACCESSES_BEFORE_UNWATCH: u32 = 20_000;
/// The number of low bits in the encoding of a watched address range that hold its distance from its reference address.
const WATCHED_RANGE_OFFSET_BITS: u32 = 56;

struct SharedAccessTracker {
    /// The reference addresses that watched address ranges are relative to: one each in the executable, the heap, the main stack and the
    /// mapping area.
    anchors: [u64; 4],
    has_threads: bool,
    /// The statement and thread of each recorded access: first those at symbolic addresses, then those at concrete ones.
    recorded_accesses: [Vec<(u64, u16)>; 2],
    windows: Vec<u64>,
    watched_access_count: u32,
}

static SHARED_ACCESS_TRACKER: Held<SharedAccessTracker> = Held::new(SharedAccessTracker {
    anchors: [0; 4],
    has_threads: false,
    recorded_accesses: [Vec::new(), Vec::new()],
    windows: Vec::new(),
    watched_access_count: 0,
});

/// Determines the reference addresses that watched address ranges are relative to, so that they hold under address randomisation. Called at
/// start-up, in the main thread.
pub(super) fn start() {
    let local = 0u8;
    // SAFETY: asks for the end of the heap.
    let heap = unsafe { sys!(libc::SYS_brk, 0usize) } as u64;
    let mappings = crate::thread::tls::symbolic_slots() as u64;
    SHARED_ACCESS_TRACKER.borrow_mut().anchors = [
        &raw const SHARED_ACCESS_TRACKER as u64,
        heap,
        &raw const local as u64,
        mappings,
    ];
}

/// Called before a thread is created. The first call starts to watch accesses to the address ranges that the run's plan names.
pub fn thread_starts() {
    let sharing = &mut *SHARED_ACCESS_TRACKER.borrow_mut();
    if !on() || core::mem::replace(&mut sharing.has_threads, true) {
        return;
    }
    super::sources::set_hits_aside();
    let values = crate::base::settings::plan().map_or(&[][..], |plan| &plan.values);
    let named = values
        .iter()
        .filter(|(number, _)| source::split(*number).0 == note::WINDOW);
    for bytes in named.flat_map(|(_, bytes)| bytes.as_chunks::<8>().0) {
        let window = bytes
            .iter()
            .rev()
            .fold(0, |all, byte| all << 8 | u64::from(byte.unwrap_or(0)));
        let anchor = sharing.anchors[(window >> WATCHED_RANGE_OFFSET_BITS) as usize % sharing.anchors.len()];
        let centre = anchor.wrapping_add_signed(nodes::signed(window, WATCHED_RANGE_OFFSET_BITS));
        memory::watch(
            centre.wrapping_sub(WATCHED_RANGE_RADIUS_BYTES),
            2 * WATCHED_RANGE_RADIUS_BYTES,
        );
    }
}

/// Whether a second thread was started.
pub(super) fn has_threads() -> bool {
    SHARED_ACCESS_TRACKER.borrow().has_threads
}

/// Records a thread's first access by a statement. `node` is the symbolic expression of the address, or 0 if the address is concrete.
pub(super) fn accessed(site: u64, (node, address): (u32, u64), size: u64, writes: bool, is_look_up: bool) {
    let sharing = &mut *SHARED_ACCESS_TRACKER.borrow_mut();
    let (class, thread) = (usize::from(node == 0), nodes::thread());
    let noted = &mut sharing.recorded_accesses[class];
    if !sharing.has_threads || noted.len() >= MAX_RECORDED_ACCESSES[class] || noted.contains(&(site, thread)) {
        return;
    }
    noted.push((site, thread));
    let access = Access {
        site,
        address,
        node,
        thread,
        size: size.clamp(1, u8::MAX.into()) as u8,
        writes,
        is_look_up,
    };
    nodes::name(source::number(note::ACCESS, 0), &access.encode());
    let nearest = (0..).zip(sharing.anchors).min_by_key(|(_, at)| at.abs_diff(address));
    if let Some((n, anchor)) = nearest.filter(|_| node != 0) {
        let distance = address
            .wrapping_sub(anchor)
            .wrapping_add(WATCHED_RANGE_CENTRE_ALIGNMENT / 2)
            & !(WATCHED_RANGE_CENTRE_ALIGNMENT - 1);
        let window: u64 = n << WATCHED_RANGE_OFFSET_BITS | nodes::mask(distance, WATCHED_RANGE_OFFSET_BITS);
        if !sharing.windows.contains(&window) {
            sharing.windows.push(window);
            nodes::name(source::number(note::WINDOW, 0), &window.to_le_bytes());
        }
    }
}

/// Handles an access at a concrete address to bytes with symbolic tags, and records it if the bytes are in a watched address range.
pub(super) fn accessed_tagged(site: u64, address: u64, width: u32, writes: bool) {
    if !memory::is_watched(address) {
        return;
    }
    let size = width.div_ceil(8).into();
    accessed(site, (0, address), size, writes, false);
    let mut sharing = SHARED_ACCESS_TRACKER.borrow_mut();
    sharing.watched_access_count = sharing.watched_access_count.saturating_add(1);
    if sharing.watched_access_count > MAX_ACCESSES_BEFORE_UNWATCH {
        memory::unwatch(address, size);
    }
}
