//! Race detection in an *observed* run: a single run that cannot be repeated ([`deadheat_detect::RecentAccesses`]).
//!
//! This module replaces the detector of the second detection run. The context word matches no shadow cell, so every check reaches
//! [`super::statements`]. A race is recorded at once, since a server is often killed.

use crate::base::frames::Frame;
use crate::base::hash::FixedState;
use crate::base::held::{Held, Shared};
use crate::base::report;
use crate::detect::{annotations, check, clocks, stream_locks, unseen};
use crate::memory::{self, stack, stacks};
use crate::site::{self, Site};
use crate::thread::table;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::cell::Cell;
use deadheat_detect::{AccessFlags, Lockset, RecentAccess, RecentAccesses};
use deadheat_model::{Access, ByteRange, SiteId, SiteKind, ThreadId};
use deadheat_wire::record::{Notice, Pair, Record, Witness};
use hashbrown::{HashMap, HashSet};

/// The maximum number of access origins (site, stack and locks) that keep their locksets. Further ones are recorded as holding no lock.
const MAX_ACCESS_ORIGINS_WITH_LOCKSETS: usize = 1 << 22;

/// Where an access is made, and under which locks.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct AccessOrigin {
    site: SiteId,
    kind: SiteKind,
    stack: u32,
    locks: Lockset,
}

#[derive(Default)]
struct AccessOriginTable {
    list: Vec<AccessOrigin>,
    numbers: HashMap<AccessOrigin, u32, FixedState>,
}

impl AccessOriginTable {
    fn intern_origin(&mut self, mut origin: AccessOrigin) -> u32 {
        if self.list.len() >= MAX_ACCESS_ORIGINS_WITH_LOCKSETS {
            origin.locks = Lockset::EMPTY;
        }
        *self.numbers.entry(origin).or_insert_with(|| {
            self.list.push(origin);
            self.list.len() as u32 - 1
        })
    }
}

#[derive(Default)]
struct SingleRunDetector {
    accesses: RecentAccesses,
    origins: AccessOriginTable,
    /// The pairs of sites that were already reported, each with whether the race is certain.
    reported: HashSet<(SiteId, SiteId, bool), FixedState>,
}

static SINGLE_RUN_DETECTOR: Held<Option<Box<SingleRunDetector>>> = Held::new(None);
/// Whether this run detects races in a single pass. Any thread may read this flag.
static IS_SINGLE_RUN_DETECTION_ON: Shared<Cell<bool>> = Shared::cell(false);

/// Starts single-run race detection, which checks all memory.
pub fn start() {
    *SINGLE_RUN_DETECTOR.borrow_mut() = Some(Box::default());
    IS_SINGLE_RUN_DETECTION_ON.set(true);
    check::set_context(u32::MAX);
}

/// Whether this is an observed run, which detects races in a single pass because it cannot be repeated.
#[inline(always)]
pub fn is_on() -> bool {
    IS_SINGLE_RUN_DETECTION_ON.get()
}

/// Drops the access history in the child of a fork, where the other threads are gone and the memory is the child's own.
pub fn forked() {
    if let Some(run) = &mut *SINGLE_RUN_DETECTOR.borrow_mut() {
        // Freeing the pages would copy them.
        core::mem::forget(core::mem::take(&mut run.accesses));
    }
}

/// Forgets the accesses to a memory range that is being reused for another object.
pub fn forget(start: u64, len: u64) {
    if let Some(run) = &mut *SINGLE_RUN_DETECTOR.borrow_mut() {
        run.accesses.clear_address_range(start, len);
    }
}

/// Checks an access of the running thread for races and records it. `granules` are the 8-byte granules touched, each with a byte mask.
#[inline]
pub fn access(
    thread: ThreadId,
    site: &Site,
    flags: AccessFlags,
    (bytes, frame): (ByteRange, Frame),
    granules: impl Iterator<Item = (u64, u8)>,
) {
    let (Some(run), Some(mut clocks)) = (&mut *SINGLE_RUN_DETECTOR.borrow_mut(), clocks::clocks()) else {
        return;
    };
    if table::all().count() == 1 || annotations::excuse(thread, flags.write, bytes) {
        return;
    }
    let locks = stream_locks::held(&mut clocks, thread, stream_locks::covers(site));
    let epoch = clocks.full_epoch(thread);
    let (mut number, mut races) = (None, Vec::new());
    let mut origin = || {
        let pc = if site.nop == 0 { site::nop_of(site.id) } else { site.nop };
        run.origins.intern_origin(AccessOrigin {
            site: site.id,
            kind: site.kind,
            stack: stacks::number(Frame { pc, ..frame }, true, stack::bounds(frame.frame)),
            locks,
        })
    };
    for (granule, mask) in granules {
        // The parts of a large block that were never used need no history.
        if site.kind == SiteKind::Free && !run.accesses.has_accesses_in_page(granule) {
            continue;
        }
        let new = RecentAccess {
            thread,
            epoch,
            witness: 0,
            mask,
            flags,
        };
        let race = |old: &RecentAccess, new: &RecentAccess| {
            if races
                .iter()
                .all(|(_, known, _): &(u64, RecentAccess, _)| known.witness != old.witness)
            {
                races.push((granule, *old, *new));
            }
        };
        let witness = || *number.get_or_insert_with(&mut origin);
        run.accesses
            .check_and_record_access(&clocks, granule, new, witness, race);
    }
    races.retain(|(_, old, _)| !stream_locks::excludes(&clocks, [run.origins.list[old.witness as usize].locks, locks]));
    drop(clocks);
    for (granule, old, new) in races {
        run.report_race(granule, [old, new], frame);
    }
}

impl SingleRunDetector {
    #[cold]
    fn report_race(&mut self, granule: u64, pair: [RecentAccess; 2], frame: Frame) {
        let origin = |access: &RecentAccess| self.origins.list[access.witness as usize];
        let [a, b] = pair.each_ref().map(|access| origin(access).site);
        let precise = pair.iter().all(|access| !access.flags.inexact) && !unseen::may_have_run_uninstrumented();
        if !self.reported.insert((a.min(b), a.max(b), precise)) {
            return;
        }
        let first_byte = |mask: u8| granule + u64::from(mask.trailing_zeros());
        let [first, second] = pair.each_ref().map(|access| {
            let origin = origin(access);
            let bytes = ByteRange {
                start: first_byte(access.mask),
                len: access.mask.count_ones().into(),
            };
            Witness {
                access: Access {
                    thread: access.thread,
                    site: origin.site,
                    kind: origin.kind,
                    bytes,
                },
                stack: stacks::get(origin.stack),
                held: clocks::locks(origin.locks),
                before: Vec::new(),
            }
        });
        table::note_frame(frame);
        report::write(&Record::Pair(Pair {
            first,
            second,
            precise,
            memory: memory::of(first_byte(pair[0].mask & pair[1].mask)),
            count: 1,
        }));
    }
}

/// At the end of the run, writes a notice if the access history had to be dropped.
pub fn finish() {
    if let Some(count @ 1..) = SINGLE_RUN_DETECTOR
        .borrow()
        .as_ref()
        .map(|run| run.accesses.overflow_resets)
    {
        let what = "histories of all memory dropped".into();
        report::write(&Record::Notice(Notice::Cut { what, count }));
    }
}
