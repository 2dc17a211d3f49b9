//! Phase 1, run 2: which statements touch the flagged granules.
//!
//! The same execution again. The context word is 0 and so is every cell but those of flagged granules, so
//! only they reach the slow path; there the check is taken apart into its statements (a group stands for
//! several) and their exact bytes, which the detector pairs up. Only blocks of the heap that hold a flagged
//! granule are kept.

use crate::base::frames::Frame;
use crate::base::held::{Held, Shared};
use crate::detect::clocks::locks;
use crate::detect::shadow::{self, HAS_SETS, cell, side};
use crate::detect::{annotations, channels, clocks, range, single_run, stream_locks};
use crate::direct::freed_accesses;
use crate::memory;
use crate::memory::{heap, stack, stacks};
use crate::sched::running;
use crate::site::group::mask;
use crate::site::{self, Site};
use crate::thread::table;
use alloc::vec::Vec;
use core::cell::Cell;
use deadheat_detect::{AccessFlags, AtomicEvent, End, News, Side, Statements};
use deadheat_model::{Access, ByteRange, SiteId, SiteKind, ThreadId};
use deadheat_wire::object::FLAG_INEXACT;
use deadheat_wire::record::{Memory, Notice, Pair, Record, Witness};

/// What is kept of the moment of an access.
#[derive(Clone, Copy)]
struct Moment {
    kind: SiteKind,
    bytes: ByteRange,
    stack: u32,
    before: [u8; 16],
    /// How many of those are known.
    known: u8,
    /// See [`channels::time`].
    time: u64,
}

/// A statement as the detector numbers it.
#[derive(Clone, Copy)]
struct Statement {
    id: SiteId,
    nop: u64,
    kind: SiteKind,
    flags: AccessFlags,
    is_in_stream: bool,
}

/// Number of the running thread's moment; 0 but in run 2. Changes with each event that changes an epoch, a
/// lockset or the thread.
pub static MOMENT: Shared<Cell<u32>> = Shared::cell(0);
/// Checks made lately: (address, low half of the descriptor's address, moment).
pub static SEEN: Held<[(u64, u32, u32); SLOTS]> = Held::new([(0, 0, 0); SLOTS]);
const SLOTS: usize = 1 << 12;
/// What a slot's number is made with.
pub const SLOT_SHIFT: u32 = 32 - SLOTS.trailing_zeros();
/// Odd number that spreads addresses over the slots.
pub const MIX: u32 = 0x9e37_79b1;

/// Slots of the cache of decoded descriptors.
const CACHE: usize = 1024;

struct Run {
    detector: Option<Statements<Moment>>,
    /// Memory of each pair, as of when it was found.
    memories: Vec<Memory>,
    cache: Vec<(u64, Option<Site>)>,
    /// Accesses that are still recorded.
    left: u64,
}

static RUN: Held<Run> = Held::new(Run {
    detector: None,
    memories: Vec::new(),
    cache: Vec::new(),
    left: u64::MAX,
});

/// Starts run 2 on these granules.
pub fn start(granules: &[u64]) {
    let run = &mut *RUN.borrow_mut();
    run.detector = Some(Statements::new(granules));
    run.cache.resize(CACHE, (0, None));
    MOMENT.set(1);
    channels::start();
    for &granule in granules {
        if !shadow::covered(granule, 8).is_empty() {
            // SAFETY: the granule has a shadow.
            unsafe {
                *cell(granule) = 1 << 32 | 1;
                *side(granule) = HAS_SETS;
            }
        }
    }
}

/// Only this many accesses are recorded.
pub fn stop_after(accesses: u64) {
    RUN.borrow_mut().left = accesses;
}

/// Takes the flags off all granules, so that the rest of the run passes the inline checks.
#[cold]
fn stop_recording() {
    shadow::clear_all();
    crate::base::report::write(&Record::Sampled);
}

/// The site of a descriptor.
fn decode(run: &mut Run, desc: u64) -> Option<Site> {
    let slot = &mut run.cache[(desc / 8) as usize % CACHE];
    if slot.0 != desc {
        let site = site::of_desc(desc);
        *slot = (
            desc,
            site.map(|s| Site {
                nop: site::nop_of(s.id),
                ..s
            }),
        );
    }
    slot.1
}

/// A detecting body's check of bytes some of which lie in a flagged granule.
pub fn check(address: u64, len: u64, desc: u64, frame: Frame) {
    if running::me_with_locks().is_none() || shadow::covered(address, len).is_empty() {
        return;
    }
    // Ranges have no inlined check, so most of those that come here have no flagged granule.
    let mut is_wanted = single_run::is_on();
    if !is_wanted {
        range::flagged(address, len, |_| is_wanted = true);
    }
    if !is_wanted {
        return;
    }
    let run = &mut *RUN.borrow_mut();
    let Some(whole) = decode(run, desc) else { return };
    if single_run::is_on() {
        return check_all(run, &whole, desc, ByteRange { start: address, len }, frame);
    }
    if address & 7 <= 8u64.wrapping_sub(len) && len <= 8 && whole.kind != SiteKind::Group {
        let granule = address & !7;
        // SAFETY: the access lies within a granule that has a shadow.
        if unsafe { *cell(granule) } != 0 {
            let bytes = ByteRange { start: address, len };
            record(run, &whole, 0, granule, mask(bytes, granule), bytes, frame);
        }
        return;
    }
    range::flagged(address, len, |granule| {
        if whole.kind != SiteKind::Group {
            let bytes = ByteRange { start: address, len };
            record(run, &whole, 0, granule, mask(bytes, granule), bytes, frame);
            return;
        }
        for part in site::group::parts(desc) {
            let Some(site) = decode(run, part.desc) else { continue };
            let (mask, bytes) = part.touches(address, len, granule);
            if mask != 0 {
                record(run, &site, whole.flags, granule, mask, bytes, frame);
            }
        }
    });
}

/// A check in an observed run, which has no flags.
fn check_all(run: &mut Run, whole: &Site, desc: u64, checked: ByteRange, frame: Frame) {
    let thread = table::me_unsettled().map_or(ThreadId::MAIN, |t| t.id);
    let flags = |site: &Site| AccessFlags {
        write: site.kind.writes(),
        atomic: false,
        inexact: (site.flags | whole.flags) & FLAG_INEXACT != 0,
    };
    let granules = || deadheat_detect::parts(checked.start, checked.len);
    if whole.kind != SiteKind::Group {
        return single_run::access(thread, whole, flags(whole), (checked, frame), granules());
    }
    for part in site::group::parts(desc) {
        let Some(site) = decode(run, part.desc) else { continue };
        let touched = granules().map(|(granule, _)| (granule, part.touches(checked.start, checked.len, granule).0));
        single_run::access(
            thread,
            &site,
            flags(&site),
            (checked, frame),
            touched.filter(|(_, mask)| *mask != 0),
        );
    }
}

/// Whether this check has not been made in this moment of the running thread; it has then.
#[inline(always)]
pub fn first_check(address: u64, desc: u64) -> bool {
    let moment = MOMENT.get();
    let slot = (address as u32 ^ desc as u32).wrapping_mul(MIX) >> SLOT_SHIFT;
    let seen = &mut SEEN.borrow_mut()[slot as usize];
    let new = *seen != (address, desc as u32, moment);
    *seen = (address, desc as u32, moment);
    new
}

fn record(run: &mut Run, site: &Site, extra: u8, granule: u64, mask: u8, bytes: ByteRange, frame: Frame) {
    let thread = table::me_unsettled().map_or(ThreadId::MAIN, |t| t.id);
    let Some(context) = clocks::clocks().map(|mut clocks| clocks.context(thread, false)) else {
        return;
    };
    let flags = AccessFlags {
        write: site.kind.writes(),
        atomic: false,
        inexact: (site.flags | extra) & FLAG_INEXACT != 0,
    };
    let statement = Statement {
        id: site.id,
        nop: site.nop,
        kind: site.kind,
        flags,
        is_in_stream: stream_locks::covers(site),
    };
    note(run, statement, thread, context, granule, mask, bytes, frame);
    let end = End {
        thread,
        site: number_of(site.id),
        granule,
        mask,
        is_atomic: false,
    };
    channels::access(
        end,
        crate::detect::reads_from::reads(site.kind),
        flags.write,
        None,
        || stack_of(statement, frame),
    );
}

/// The running thread's atomic operation.
pub fn atomic(thread: ThreadId, context: u32, site: &Site, event: &AtomicEvent) {
    let run = &mut *RUN.borrow_mut();
    let flags = AccessFlags {
        write: event.writes(),
        atomic: true,
        inexact: site.flags & FLAG_INEXACT != 0,
    };
    let kind = match site.kind {
        SiteKind::AtomicCompareExchange if !event.writes() => SiteKind::AtomicLoad,
        kind => kind,
    };
    let statement = Statement {
        id: site.id,
        nop: site.nop,
        kind,
        flags,
        is_in_stream: false,
    };
    let bytes = ByteRange {
        start: event.address,
        len: event.size.into(),
    };
    let frame = table::thread(thread).map_or(Frame::default(), |t| t.frame.get());
    if single_run::is_on() {
        return single_run::access(thread, &Site { kind, ..*site }, flags, (bytes, frame), event.parts());
    }
    for (granule, mask) in event.parts() {
        // SAFETY: read only where there is a shadow.
        if !shadow::covered(granule, 8).is_empty() && unsafe { *cell(granule) } != 0 {
            note(run, statement, thread, context, granule, mask, bytes, frame);
        }
        if run.left > 0 && !freed_accesses::on() {
            let end = End {
                thread,
                site: number_of(site.id),
                granule,
                mask,
                is_atomic: true,
            };
            channels::access(end, event.reads(), flags.write, Some(event.order), || {
                stack_of(statement, frame)
            });
        }
    }
}

#[allow(clippy::too_many_arguments)]
fn note(
    run: &mut Run,
    statement: Statement,
    thread: ThreadId,
    context: u32,
    granule: u64,
    mask: u8,
    bytes: ByteRange,
    frame: Frame,
) {
    if annotations::excuse(thread, statement.flags.write, bytes) {
        return;
    }
    if freed_accesses::on() {
        let (site, kind) = (statement.id, statement.kind);
        return freed_accesses::accessed(
            Access {
                thread,
                site,
                kind,
                bytes,
            },
            frame,
        );
    }
    match run.left {
        0 => return,
        1 => stop_recording(),
        _ => {}
    }
    run.left -= 1;
    let (Some(detector), Some(mut clocks)) = (&mut run.detector, clocks::clocks()) else {
        return;
    };
    let number = number_of(statement.id);
    let moment = || {
        let known = bytes.len.min(16) as u8;
        // SAFETY: the bytes have a shadow and the program's own instruction accesses them next.
        let before = unsafe { first_bytes(bytes.start, known) };
        Moment {
            kind: statement.kind,
            bytes,
            stack: stack_of(statement, frame),
            before,
            known,
            time: channels::time(),
        }
    };
    if crate::detect::reads_from::reads(statement.kind) {
        detector.read(&mut clocks, thread, granule);
    }
    let held = stream_locks::held(&mut clocks, thread, statement.is_in_stream);
    let own_locks = clocks.replace_lockset(thread, held);
    let news = detector.record(
        &mut clocks,
        thread,
        number,
        granule,
        mask,
        statement.flags,
        context,
        moment,
    );
    clocks.replace_lockset(thread, own_locks);
    drop(clocks);
    if news.is_empty() {
        return;
    }
    table::note_frame(frame);
    for News { pair, .. } in Vec::from(news) {
        let low = granule + u64::from(mask.trailing_zeros());
        if run.memories.len() <= pair {
            run.memories.resize(pair + 1, Memory::Static);
        }
        run.memories[pair] = memory::of(low);
        // A limit may stop the run before `finish`.
        if let Some(found) = detector.pairs().get(pair).filter(|found| found.precise) {
            crate::base::report::write(&Record::EarlyPair(Pair {
                first: witness(&found.first),
                second: witness(&found.second),
                precise: true,
                memory: run.memories[pair].clone(),
                count: found.count,
            }));
            channels::record(found, found.first.witness.time, site_of);
            crate::os::observations::note_time();
        }
    }
}

/// The number of the stack with which a statement is executed in this frame.
fn stack_of(statement: Statement, frame: Frame) -> u32 {
    let pc = match statement.nop {
        0 => site::nop_of(statement.id),
        nop => nop,
    };
    stacks::number(Frame { pc, ..frame }, true, stack::bounds(frame.frame))
}

/// So many bytes, at most 16, and zeros.
///
/// # Safety
/// They can be read.
#[inline]
unsafe fn first_bytes(start: u64, len: u8) -> [u8; 16] {
    // SAFETY: as our caller; no call to copy the sizes that come often.
    unsafe {
        let one = match len {
            1 => u64::from((start as *const u8).read()),
            2 => u64::from((start as *const u16).read_unaligned()),
            4 => u64::from((start as *const u32).read_unaligned()),
            8 => (start as *const u64).read_unaligned(),
            _ => {
                let mut bytes = [0; 16];
                core::ptr::copy_nonoverlapping(start as *const u8, bytes.as_mut_ptr(), len.into());
                return bytes;
            }
        };
        u128::from(one).to_le_bytes()
    }
}

/// The running thread's moment changed.
#[inline]
pub fn refresh() {
    MOMENT.update(|moment| moment.wrapping_add(1).max(1));
    if MOMENT.get() == 1 {
        // Numbers come again.
        *SEEN.borrow_mut() = [(0, 0, 0); SLOTS];
    }
}

/// The running thread's moment changed; false: its number must come from [`refresh`].
#[inline(always)]
pub fn try_refresh() -> bool {
    if MOMENT.get() == u32::MAX {
        return false;
    }
    MOMENT.update(|moment| moment + 1);
    true
}

/// The program got a block of `size` bytes, `whole` with rounding: what its granules held before is another
/// object's.
pub fn allocated(t: ThreadId, at: Frame, start: u64, size: u64, whole: u64) {
    if freed_accesses::on() {
        return;
    }
    // During the start-up it is not known yet which granules are flagged.
    let mut any = crate::base::settings::in_start_up() || single_run::is_on();
    range::flagged(start, whole, |_| any = true);
    if any {
        heap::allocated(t, at, start, size);
        forget(start, whole);
    }
}

/// The bytes are another object's from now on.
pub fn forget(start: u64, len: u64) {
    single_run::forget(start, len);
    if let Some(detector) = &mut RUN.borrow_mut().detector {
        detector.forgotten(start, len);
        refresh();
    }
}

/// The run ends: records the pairs.
pub fn finish() {
    single_run::finish();
    let run = &mut *RUN.borrow_mut();
    let Some(detector) = &run.detector else { return };
    for (n, pair) in detector.pairs().iter().enumerate() {
        crate::base::report::write(&Record::Pair(Pair {
            first: witness(&pair.first),
            second: witness(&pair.second),
            precise: pair.precise,
            memory: run.memories.get(n).cloned().unwrap_or(Memory::Static),
            count: pair.count,
        }));
    }
    crate::detect::hand_offs::finish(detector.pairs(), site_of);
    for (what, count) in [
        ("accesses not kept", detector.cut),
        ("pairs that were merged", detector.pairs_cut),
    ] {
        if count > 0 {
            crate::base::report::write(&Record::Notice(Notice::Cut {
                what: what.into(),
                count,
            }));
        }
    }
}

/// The number by which the detector knows a site.
fn number_of(site: SiteId) -> u64 {
    u64::from(site.module) << 32 | u64::from(site.index)
}

/// The site that the detector knows by this number.
fn site_of(number: u64) -> SiteId {
    SiteId {
        module: (number >> 32) as u16,
        index: number as u32,
    }
}

fn witness(side: &Side<Moment>) -> Witness {
    let Moment {
        kind,
        bytes,
        stack,
        before,
        known,
        ..
    } = side.witness;
    let site = site_of(side.site);
    Witness {
        access: Access {
            thread: side.thread,
            site,
            kind,
            bytes,
        },
        stack: stacks::get(stack),
        held: locks(side.lockset),
        before: before[..known as usize].to_vec(),
    }
}
