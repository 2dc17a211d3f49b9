//! What happens when a thread comes to a site that is switched on, and the atomics of detecting bodies.
//!
//! A target of phase 2 asks the scheduler, which may make the thread wait there for another ([`meeting`]);
//! an atomic operation is a scheduling point, a place to notice spin loops, and an event of happens-before.
//! The order is: the scheduler lets the thread go on, then the event takes effect, then the program's own
//! instruction runs; no other thread runs in between. What a compare-exchange did is known only afterwards,
//! so its event waits for its result site.
//!
//! [`meeting`]: crate::direct::meeting

use crate::base::frames::Frame;
use crate::base::held::{Held, Shared};
use crate::detect::repeated_loads::{self, Continues, Key, Made};
use crate::detect::repeated_writes::{self, Write};
use crate::detect::spin::{self, Locals};
use crate::detect::{atomics, clocks, hot_atomics, machine_access, unseen, weak};
use crate::direct::thread_states::{Place, place, state, updates, value};
use crate::direct::{added_lock, meeting, quarantine, thread_states, unordered};
use crate::sched::{running, search, state, token};
use crate::site::{self, Site};
use crate::systematic;
use crate::thread::Thread;
use crate::thread::table::{self, note_frame};
use core::cell::Cell;
use core::mem::MaybeUninit;
use deadheat_model::{Operation, SiteKind, ThreadId};
use deadheat_schedule::Spin;
use deadheat_wire::object::{FLAG_CSTRING, FLAG_DYNAMIC, FLAG_INEXACT, FLAG_SENT, FLAGS_MEASURED, SITE_SIZE};
use deadheat_wire::plan::{Mode, Stop};

/// Slots of the cache of descriptors.
const DECODED_SLOTS: usize = 256;
/// The sites of the detecting bodies' atomic operations, by descriptor; a slot is valid if that is not 0.
static DECODED: Held<[(u64, MaybeUninit<Site>); DECODED_SLOTS]> =
    Held::new([(0, MaybeUninit::uninit()); DECODED_SLOTS]);

/// The running thread, and whether its period of repeated loads may go on.
#[inline(always)]
fn enter() -> Option<(&'static Thread, Continues)> {
    Some((running::me_with_locks()?, repeated_loads::end()))
}

/// The number by which repeated loads know a site of a plain body. A call may be given another order each time.
#[inline(always)]
fn statement_of(site: &Site) -> u64 {
    site.nop | (site.order as u64) << 56
}

#[inline(always)]
fn is_repeated_load(site: &Site, statement: u64, address: u64, stack: u64) -> bool {
    site.kind == SiteKind::AtomicLoad
        && repeated_loads::passes(Key {
            address,
            statement,
            stack,
        })
}

/// At the start of a run that is directed.
pub fn start(stop: &'static Option<Stop>) {
    TARGETS.stop.set(stop.as_ref());
}

/// Whether a thread stopped beside the targets.
pub fn has_stopped() -> bool {
    TARGETS.stopped.get()
}

/// Whether the one meeting that the plan asks for has taken place. Plain targets count for nothing from then on, under every
/// policy alike, and each is switched off when it is come to.
#[inline]
pub fn are_spent() -> bool {
    TARGETS.spent.get()
}

/// Accesses at target sites so far.
pub fn hits() -> u64 {
    TARGETS.hits.get()
}

/// Two threads at target sites met: called by the scheduler before either goes on.
pub fn met(met: &deadheat_schedule::Met, step: u64) {
    if !meeting::met(met, step) {
        return;
    }
    TARGETS
        .spent
        .set(matches!(crate::base::settings::mode(), Some(Mode::Confirm(targets)) if targets.once));
}

/// Target accesses so far do not count.
pub fn forget_hits() {
    TARGETS.hits.set(0);
}

/// The running thread comes to a site that is switched on.
#[inline(always)]
pub fn at_site(site: &Site, address: u64, len: u64, frame: Frame) {
    if site.flags & FLAGS_MEASURED == FLAGS_MEASURED {
        visit_measured(site, address, len, frame);
    } else if !is_repeated_load(site, statement_of(site), address, frame.stack) {
        visit(site, address, len, frame);
    }
}

/// Visits each range that a library call accesses. They are measured first, since other threads may run at each of them.
#[inline(never)]
fn visit_measured(site: &Site, pointer: u64, operand: u64, frame: Frame) {
    if table::me_unsettled().is_none() {
        return;
    }
    let mut ranges = alloc::vec::Vec::new();
    // SAFETY: the operands of the site's call.
    unsafe {
        site::measure::ranges(site.size, pointer, operand, &mut |address, len| {
            ranges.push((address, len))
        })
    };
    ranges
        .into_iter()
        .for_each(|(address, len)| visit(site, address, len, frame));
}

fn visit(site: &Site, address: u64, len: u64, frame: Frame) {
    let Some((t, continues)) = enter() else { return };
    let thread = t.id;
    match site.kind {
        SiteKind::LoadResult => return weak::loaded(),
        SiteKind::ExpectedValue => return weak::expects(thread, address),
        SiteKind::WeakExchange => return weak_exchange(t, address, frame),
        _ => meeting::event(thread),
    }
    match site.kind {
        SiteKind::BackEdge => {
            note_frame(frame);
            back_edge();
        }
        SiteKind::CompareExchangeResult => exchanged(t, continues, address & 1 != 0),
        SiteKind::Fence => {
            note_frame(frame);
            atomics::fence(thread, site.order);
        }
        SiteKind::UnseenCode => unseen::at_assembly(thread, site),
        SiteKind::MachineAccess => machine_access::made(thread, site, address),
        kind if kind.is_access() => {
            note_frame(frame);
            let sure = extent(site, address, len);
            // An operation that perhaps is none orders all the same: too much of that costs finds, too little truth.
            let len = if site.kind.is_atomic() && sure == 0 {
                u64::from(site.size)
            } else {
                sure
            };
            if len == 0 {
                return;
            }
            if site.target && are_spent() && !kind.is_atomic() {
                return site.switch_off();
            }
            let is_target = site.target && sure > 0;
            TARGETS.hits.update(|old| old + u64::from(is_target));
            if is_target && site::hot::skips(site, site.access(thread, address, len), frame) {
                return;
            }
            if is_target && !crate::base::settings::in_start_up() {
                target(thread, site, address, len, frame);
                site::hot::left(thread);
            } else if kind.is_atomic() {
                let continues = Continues(continues.0 && !site.target && len == u64::from(site.size));
                atomic(t, continues, site, statement_of(site), address, len);
                if sure > 0 && quarantine::on() {
                    let bounds = crate::memory::stack::bounds(frame.stack);
                    quarantine::accessed(&site.access(thread, address, len), frame, bounds);
                }
            } else {
                stop();
                crate::detect::sharing::accessed(t, site, address);
                crate::direct::event_trace::watched_access(site, address, len);
            }
        }
        _ => {}
    }
}

/// A statement beside the targets: the thread that is to stop there has a scheduling point, if it is its turn.
fn stop() {
    let (Some(stop), Some(t)) = (TARGETS.stop.get(), running::me()) else {
        return;
    };
    let here = t.points.get() + state::scheduler().step.get().saturating_sub(t.since.get()) + 1;
    if (t.id, here) == (stop.thread, stop.point) && crate::os::family::name() == stop.process {
        TARGETS.stopped.set(true);
        token::point(Operation::Continue);
    }
}

/// Bytes that a site's statement touches, where it may touch fewer than it claims those that it surely does: nothing is
/// proven by a byte that was not touched. Of a widened load the first byte is sure, and of masked lanes none.
fn extent(site: &Site, address: u64, len: u64) -> u64 {
    match site.kind {
        SiteKind::Free if site.flags & FLAG_DYNAMIC == 0 => crate::memory::heap::usable(address),
        _ if site.flags & FLAGS_MEASURED == FLAGS_MEASURED => len,
        _ if site.flags & FLAG_SENT != 0 => crate::os::descriptors::takes((len >> 32) as i32, len as u32).into(),
        _ if site.flags & FLAG_INEXACT != 0 => match site.flags & (FLAG_CSTRING | FLAG_DYNAMIC) {
            0 => 0,
            FLAG_DYNAMIC => len.min(1),
            _ => 1,
        },
        _ if site.flags & FLAG_CSTRING != 0 => string_len(address),
        _ if site.flags & FLAG_DYNAMIC != 0 => len,
        _ => u64::from(site.size),
    }
}

/// Bytes of a C string, its end included.
pub fn string_len(address: u64) -> u64 {
    // SAFETY: the program is about to read this string.
    unsafe { core::ffi::CStr::from_ptr(address as *const _).to_bytes_with_nul().len() as u64 }
}

fn target(thread: ThreadId, site: &Site, address: u64, len: u64, frame: Frame) {
    // Written field by field into its place: a copy would wait for the stores that it reads.
    state(thread).place = Some(Place {
        access: site.access(thread, address, len),
        frame,
        bounds: crate::memory::stack::bounds(frame.stack),
        is_in_stream: crate::detect::stream_locks::covers(site),
    });
    if site.kind.is_atomic()
        && let Some(spin) = thread_states::operation(thread, site.kind, address, value(address, len))
    {
        spins(thread, spin, frame);
    }
    let is_locked = added_lock::take(thread, address);
    let found = torn(site).then(|| value(address, len));
    if !is_locked || token::would_meet(site.access(thread, address, len)) {
        token::arrive(site.access(thread, address, len));
    }
    meeting::left(thread);
    if let Some(found) = found.filter(|found| *found != value(address, len)) {
        put_back(address, len, found);
        meeting::torn(thread);
    }
    if site.kind.is_atomic() {
        take_effect(thread, site, address, len);
    } else if let Some(place) = &place(thread) {
        unordered::executed(place, site.kind);
    }
    if site.kind != SiteKind::Free
        && let Some(place) = &place(thread)
    {
        quarantine::accessed(&place.access, place.frame, place.bounds);
    }
}

/// The thread's atomic operations see nothing new: it loses its turn.
fn spins(thread: ThreadId, spin: Spin, frame: Frame) {
    let Some(t) = running::me() else { return };
    t.computes.set(spin::computes(&mut state(thread).locals, frame.stack));
    if !t.computes.get() {
        crate::sched::stall::note_spin(t);
    }
    token::yield_spin(spin.address);
    t.computes.set(false);
}

/// An atomic operation that is no target. The thread's frame is that of the site; `statement` is as for repeated loads.
fn atomic(t: &Thread, continues: Continues, site: &Site, statement: u64, address: u64, len: u64) {
    let (thread, stack) = (t.id, t.frame.get().stack);
    let (found, is_load) = (value(address, len), site.kind == SiteKind::AtomicLoad);
    search::reaches_atomic(site.order);
    systematic::reaches(t, site, address, len);
    let is_undisturbed = match thread_states::operation(thread, site.kind, address, found) {
        Some(spin) => {
            spins(thread, spin, t.frame.get());
            // What it waited for has come while others ran.
            state(thread).spin.waited = is_load && value(address, len) != found;
            false
        }
        None => token::offer(t, Operation::Atomic(site.access(thread, address, len))),
    };
    let write = if continues.0 {
        Write::before(site, address)
    } else {
        None
    };
    let value = take_effect(thread, site, address, len);
    let made = (is_load || write.is_some()).then(|| Made {
        write,
        site,
        key: Key {
            address,
            statement,
            stack,
        },
        value,
        location: search::take_last_location(),
    });
    repeated_loads::resume(t, Continues(continues.0 && is_undisturbed), made);
}

/// The atomic operation is made now. Returns the value that it finds.
#[inline(always)]
fn take_effect(thread: ThreadId, site: &Site, address: u64, len: u64) -> u64 {
    let (before, mut state) = (value(address, len), state(thread));
    state.last = address;
    if updates(site.kind) {
        state.updated(address);
    }
    if site.kind == SiteKind::AtomicCompareExchange {
        state.exchange = Some((*site, address, before));
        if weak::is_on() {
            drop(state);
            atomics::before_exchange(thread, site, address, len, before);
        }
    } else {
        drop(state);
        atomics::atomic(thread, site, address, len, before, false);
    }
    before
}

/// The result of the thread's last compare-exchange.
fn exchanged(t: &Thread, continues: Continues, success: bool) {
    let thread = t.id;
    let Some((site, address, before)) = state(thread).exchange.take() else {
        return;
    };
    atomics::atomic(thread, &site, address, u64::from(site.size), before, success);
    weak::loaded();
    systematic::exchanged(t, success);
    if success {
        state(thread).spin.progress();
    }
    if site.target {
        meeting::exchanged(thread, success);
    } else {
        repeated_loads::resume(t, continues, None);
    }
}

/// Whether a statement that reads and writes may come apart into its read and its write.
fn torn(site: &Site) -> bool {
    site.kind == SiteKind::ReadWrite
        && matches!(site.size, 1 | 2 | 4 | 8)
        && matches!(crate::base::settings::mode(), Some(Mode::Confirm(targets)) if targets.torn)
}

/// The statement that comes next works on the value that it found when its thread came to it: what was written since
/// is lost, as it is when another thread runs between a load and its store. The instruction itself is no more than
/// that: without a lock prefix, two processors may do it at once.
fn put_back(address: u64, len: u64, found: u64) {
    // SAFETY: the program's own instruction reads and writes these bytes next, and no other thread runs.
    unsafe { core::ptr::copy_nonoverlapping(found.to_le_bytes().as_ptr(), address as *mut u8, len as usize) };
}

/// A loop went round often without a scheduling point.
pub fn back_edge() {
    crate::os::clock::iterations(crate::sched::state::scheduler().back_edges.get().unsigned_abs());
    token::yield_spin(None);
    clocks::refill();
}

/// A detecting body is about to make an atomic operation.
#[unsafe(no_mangle)]
#[unsafe(naked)]
unsafe extern "C" fn dh_atomic(address: u64, desc: u64) {
    core::arch::naked_asm!(
        ".cfi_startproc",
        "lea rdx, [r12 + r13 * 2]",
        "lea rdx, [rdx + r14 * 4]",
        "lea rdx, [rdx + r15 * 8]",
        "add rdx, rbx",
        "lea rcx, [rsp + 8]",
        "mov r8, rbp",
        "jmp {}",
        ".cfi_endproc",
        sym detecting_atomic,
    )
}

/// The same, with a sum of the registers that calls keep, and the body's stack and frame pointers.
unsafe extern "C" fn detecting_atomic(address: u64, desc: u64, registers: u64, stack: u64, frame: u64) {
    let key = Key {
        address,
        statement: desc,
        stack,
    };
    // SAFETY: as our caller.
    unsafe {
        if !repeated_loads::is_open() {
            hot_or_other(address, desc, registers, stack, frame)
        } else if !repeated_loads::passes_as_expected(key) {
            write_or_other(address, desc, registers, stack, frame)
        }
    }
}

/// The rest of it is in functions of their own, so that a repeated operation saves few registers.
#[inline(never)]
unsafe extern "C" fn write_or_other(address: u64, desc: u64, registers: u64, stack: u64, frame: u64) {
    if !repeated_writes::passes(Key {
        address,
        statement: desc,
        stack,
    }) {
        // SAFETY: as our caller.
        unsafe { hot_or_other(address, desc, registers, stack, frame) }
    }
}

#[inline(never)]
unsafe extern "C" fn hot_or_other(address: u64, desc: u64, registers: u64, stack: u64, frame: u64) {
    let Some(t) = table::me_unsettled() else { return };
    // SAFETY: the return address of the body's call.
    let pc = unsafe { *((stack - 8) as *const u64) };
    if !hot_atomics::passes(t, address, desc, Frame { pc, frame, stack }) {
        // SAFETY: as our caller.
        unsafe { other_atomic(address, desc, registers, stack, frame) }
    }
}

#[inline(never)]
unsafe extern "C" fn other_atomic(address: u64, desc: u64, registers: u64, stack: u64, frame: u64) {
    let mut decoded = DECODED.borrow_mut();
    let slot = &mut decoded[desc as usize / SITE_SIZE % DECODED_SLOTS];
    if slot.0 != desc {
        let Some(site) = site::of_desc(desc) else { return };
        *slot = (desc, MaybeUninit::new(site));
    }
    // SAFETY: the slot has a descriptor. The site is copied, since other threads may use the slot meanwhile.
    let site = unsafe { slot.1.assume_init() };
    drop(decoded);
    if is_repeated_load(&site, desc, address, stack) {
        return;
    }
    let Some((t, continues)) = enter() else { return };
    if site.kind == SiteKind::MachineAccess {
        return machine_access::made(t.id, &site, address);
    }
    Locals::note(stack, 0, registers);
    // SAFETY: the return address of the body's call.
    let pc = unsafe { *((stack - 8) as *const u64) };
    t.frame.set(Frame { pc, frame, stack });
    hot_atomics::consider(t, &site, desc);
    atomic(t, continues, &site, desc, address, u64::from(site.size));
}

/// A call in the place of an atomic operation is about to make it, in a run that detects.
pub fn before_atomic(site: &Site, address: u64, frame: Frame) {
    let key = Key {
        address,
        statement: statement_of(site),
        stack: frame.stack,
    };
    if !is_repeated_load(site, key.statement, address, frame.stack)
        && !repeated_writes::passes(key)
        && let Some((t, continues)) = enter()
    {
        t.frame.set(frame);
        atomic(t, continues, site, statement_of(site), address, u64::from(site.size));
    }
}

/// The compare-exchange that the running thread was about to make did or did not write.
#[inline(never)]
pub fn after_exchange(success: bool) {
    if let Some((t, continues)) = enter() {
        exchanged(t, continues, success);
    }
}

/// A detecting body is about to make a fence.
#[unsafe(no_mangle)]
unsafe extern "C" fn dh_fence(desc: u64) {
    if running::running()
        && let Some(site) = site::of_desc(desc)
    {
        note_frame(crate::base::frames::frame!());
        match site.kind {
            SiteKind::UnseenCode => unseen::at_assembly(running::current(), &site),
            _ => atomics::fence(running::current(), site.order),
        }
    }
}

/// A weak compare-exchange follows. It fails if the byte at `flag` is set.
#[inline]
pub fn weak_exchange(t: &Thread, flag: u64, frame: Frame) {
    if weak::is_on() {
        t.frame.set(frame);
        systematic::weak_exchange(t);
        weak::weak_exchange(t.id, flag);
    }
}

/// A detecting body is about to make a weak compare-exchange.
#[unsafe(no_mangle)]
extern "C" fn dh_weak_exchange(flag: u64) {
    if weak::is_on()
        && let Some(t) = table::me_unsettled()
    {
        weak_exchange(t, flag, crate::base::frames::frame!());
    }
}

/// A detecting body is about to make a compare-exchange that expects this value.
#[unsafe(no_mangle)]
pub extern "C" fn dh_expects(value: u64) {
    if weak::is_on()
        && let Some(t) = table::me_unsettled()
    {
        weak::expects(t.id, value);
    }
}

/// A detecting body made a compare-exchange.
#[unsafe(no_mangle)]
unsafe extern "C" fn dh_exchanged(success: i32) {
    if table::me_unsettled().is_some_and(|t| !hot_atomics::exchanged(t, success & 1 != 0)) {
        after_exchange(success & 1 != 0);
    }
}

struct Targets {
    hits: Cell<u64>,
    stop: Cell<Option<&'static Stop>>,
    stopped: Cell<bool>,
    spent: Cell<bool>,
}

static TARGETS: Shared<Targets> = Shared(Targets {
    hits: Cell::new(0),
    stop: Cell::new(None),
    stopped: Cell::new(false),
    spent: Cell::new(false),
});
