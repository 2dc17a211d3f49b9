//! Executed target accesses that happens-before, locks included, does not order.
//!
//! The detector keeps the last access per (statement, thread, bytes, kind); here the moment of each is
//! kept beside it: stack, locks, memory before. Every pair of sites is recorded once.

use crate::base::hash::FixedState;
use crate::base::held::Held;
use crate::detect::{clocks, shadow, stream_locks};
use crate::direct::meeting::{self, witness};
use crate::direct::thread_states::{Place, place};
use crate::memory;
use crate::memory::stacks;
use crate::sched::state;
use crate::site::Site;
use crate::thread::table;
use deadheat_detect::{AccessFlags, Exact, Lockset, TargetAccess};
use deadheat_model::{Access, SiteId, SiteKind, ThreadId};
use deadheat_wire::record::{Notice, Record, Unordered, Witness};
use hashbrown::HashSet;

/// What is kept of the moment of an access.
#[derive(Clone, Copy)]
struct Moment {
    access: Access,
    stack: u32,
    lockset: Lockset,
    /// The lockset, with the lock of the stream if a stdio call makes the access.
    protection: Lockset,
    before: [u8; 16],
    known: u8,
}

struct History {
    detector: Option<Exact<Moment>>,
    reported: HashSet<(SiteId, SiteId), FixedState>,
    /// The sites of those pairs.
    sites: HashSet<SiteId, FixedState>,
    /// In a child process: the thread that forked, and how many threads had been created by then.
    forked: (ThreadId, u32),
}

static HISTORY: Held<History> = Held::new(History {
    detector: None,
    reported: HashSet::with_hasher(FixedState),
    sites: HashSet::with_hasher(FixedState),
    forked: (ThreadId::MAIN, 0),
});

/// Switches this on.
pub fn start() {
    HISTORY.borrow_mut().detector = Some(Exact::new());
}

/// Switches it off, because of a file or call that may synchronise at times that the runtime cannot know.
pub fn stop(place: &str) {
    HISTORY.borrow_mut().detector = None;
    if crate::detect::weak::stop() {
        crate::base::report::write(&Record::Notice(Notice::OrderUnknown { place: place.into() }));
    }
    crate::detect::unseen::end();
}

/// A thread gives libc or libstdc++ a function that any other may be made to run, and nobody sees when: it comes after
/// what was done before, unless that is so anyway since nobody else is there yet.
pub fn publishes_handler(call: &str) {
    if table::live() > 1 {
        stop(call);
    }
}

/// In the child of a fork by this thread.
pub fn forked(thread: ThreadId) {
    HISTORY.borrow_mut().forked = (thread, table::all().count());
}

/// Accesses not kept for want of room.
pub fn dropped() -> u64 {
    HISTORY.borrow().detector.as_ref().map_or(0, |d| d.cut)
}

/// Whether pairs are looked for and none with this site was reported yet.
pub fn wants(site: SiteId) -> bool {
    let history = &mut *HISTORY.borrow_mut();
    history.detector.is_some() && !history.sites.contains(&site)
}

/// The bytes belong to another object from now on.
pub fn forget(start: u64, len: u64) {
    if let Some(detector) = &mut HISTORY.borrow_mut().detector {
        detector.forgotten(start, len);
    }
}

/// A thread makes a target access; `kind` is what it turned out to be.
pub fn executed(place: &Place, kind: SiteKind) {
    if !kind.is_atomic() {
        crate::detect::unseen::before_access(place.access.thread);
    }
    let History {
        detector,
        reported,
        sites,
        forked,
    } = &mut *HISTORY.borrow_mut();
    let (Some(detector), Some(mut clocks)) = (detector, clocks::clocks()) else {
        return;
    };
    let access = Access { kind, ..place.access };
    if crate::detect::annotations::excuse(access.thread, kind.writes(), access.bytes) {
        return;
    }
    let number = u64::from(access.site.module) << 32 | u64::from(access.site.index);
    let flags = AccessFlags {
        write: kind.writes(),
        atomic: kind.is_atomic(),
        inexact: false,
    };
    let target = TargetAccess {
        thread: access.thread,
        site: number,
        address: access.bytes.start,
        size: access.bytes.len,
        flags,
    };
    let lockset = clocks.lockset(access.thread);
    let protection = stream_locks::held(&mut clocks, access.thread, place.is_in_stream);
    let races = detector.access(&mut clocks, target, || moment(place, access, lockset, protection));
    drop(clocks);
    for (_, past) in races {
        if clocks::clocks().is_some_and(|clocks| stream_locks::excludes(&clocks, [past.protection, protection])) {
            continue;
        }
        // What a child overwrites is its own copy: threads that the fork left behind never see it.
        let behind = past.access.thread != forked.0 && past.access.thread.0 < forked.1;
        let apart = behind && (!past.access.kind.writes() || matches!(kind, SiteKind::Write | SiteKind::Free));
        if !apart && reported.insert((past.access.site, access.site)) {
            sites.extend([past.access.site, access.site]);
            let low = past.access.bytes.start.max(access.bytes.start);
            crate::base::report::write(&Record::Unordered(Unordered {
                first: Witness {
                    access: past.access,
                    stack: stacks::get(past.stack),
                    held: clocks::locks(past.lockset),
                    before: past.before[..past.known as usize].to_vec(),
                },
                second: Witness {
                    access,
                    ..witness(place)
                },
                memory: memory::of(low),
                step: state::step(),
            }));
            meeting::unordered();
        }
    }
}

fn moment(place: &Place, access: Access, lockset: Lockset, protection: Lockset) -> Moment {
    let bytes = access.bytes;
    let (mut before, mut known) = ([0; 16], 0);
    if !shadow::covered(bytes.start, bytes.len).is_empty() {
        known = bytes.len.min(16) as u8;
        // SAFETY: the program's own instruction accesses these bytes next.
        unsafe { core::ptr::copy_nonoverlapping(bytes.start as *const u8, before.as_mut_ptr(), known.into()) };
    }
    Moment {
        access,
        stack: stacks::number(place.frame, true, place.bounds),
        lockset,
        protection,
        before,
        known,
    }
}

/// The thread makes its atomic target access.
pub fn made(thread: ThreadId, site: &Site, success: bool) {
    let kind = match site.kind {
        SiteKind::AtomicCompareExchange if !success => SiteKind::AtomicLoad,
        kind => kind,
    };
    if let Some(place) = &place(thread) {
        executed(place, kind);
    }
}
