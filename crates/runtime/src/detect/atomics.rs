//! Passes atomic operations and fences to the happens-before detector.

use crate::base::hash::FixedState;
use crate::base::held::Held;
use crate::detect::clocks::{OBSERVER, Purpose, clocks};
use crate::detect::refresh::{change_clocks, refresh};
use crate::detect::{functions, granules, statements, unseen, view, weak};
use crate::direct::{freed_accesses, thread_states, unordered};
use crate::site::Site;
use deadheat_detect::{AtomicEvent, AtomicKind};
use deadheat_model::{MemoryOrder, SiteKind, ThreadId};
use hashbrown::HashSet;

/// Handles a stand-alone fence that the program executes.
pub fn fence(t: ThreadId, order: MemoryOrder) {
    // With volatile accesses it takes the place of an atomic operation, so it takes as long. A compiler barrier takes no time.
    if order != MemoryOrder::Relaxed {
        crate::os::clock::tick();
    }
    crate::systematic::log_fence(t, order, Some(SiteKind::Fence));
    apply_fence_to_clocks(t, weak::effective_fence_order(t, order));
}

/// Applies a fence to the thread's clocks only. Used directly for fences that are not statements of the program.
pub fn apply_fence_to_clocks(t: ThreadId, order: MemoryOrder) {
    change_clocks(t, |clocks| {
        clocks.fence(t, order);
    });
}

/// Prepares a compare-exchange in a run that simulates stale reads. `newest` is the value in memory.
pub fn before_exchange(t: ThreadId, site: &Site, address: u64, len: u64, newest: u64) {
    unseen::before_access(t);
    if let Some(mut clocks) = clocks() {
        weak::before_compare_exchange(
            &mut clocks,
            t,
            site,
            build_atomic_event(site, address, len, newest, false),
        );
    }
}

#[inline(always)]
fn build_atomic_event(site: &Site, address: u64, len: u64, before: u64, success: bool) -> AtomicEvent {
    let kind = match site.kind {
        SiteKind::AtomicLoad => AtomicKind::Load,
        SiteKind::AtomicStore => AtomicKind::Store,
        SiteKind::AtomicCompareExchange => AtomicKind::CompareExchange {
            success,
            failure: site.failure_order,
        },
        _ => AtomicKind::Update,
    };
    AtomicEvent {
        address,
        size: len as u32,
        kind,
        order: site.order,
        before: (len <= 8).then_some(before),
    }
}

/// Passes an atomic operation to the detector just before it executes, or just after for a compare-exchange. `before` is the value that the
/// operation finds in memory.
#[inline(always)]
pub fn atomic(t: ThreadId, site: &Site, address: u64, len: u64, before: u64, success: bool) {
    let is_usual = site.flags & deadheat_wire::object::FLAG_ASSEMBLY == 0
        && !weak::is_on()
        && !unseen::may_be_in_uninstrumented_code();
    match OBSERVER.purpose.get() {
        Purpose::Granules if is_usual && len <= 8 && len == site.size.into() => match site.kind {
            SiteKind::AtomicLoad => on_load_in_first_detection_run(t, site, address, before, site.order),
            SiteKind::AtomicCompareExchange if !success => {
                on_load_in_first_detection_run(t, site, address, before, site.failure_order)
            }
            _ => on_write_in_first_detection_run(t, site, address, before),
        },
        // The run that lists accesses to freed blocks compares no clocks.
        Purpose::Statements if is_usual && freed_accesses::on() => {
            statements::atomic(t, 0, site, &build_atomic_event(site, address, len, before, success))
        }
        _ => on_atomic_slow_path(t, site, address, len, before, success),
    }
}

#[inline(never)]
fn on_load_in_first_detection_run(t: ThreadId, site: &Site, address: u64, before: u64, order: MemoryOrder) {
    let (size, kind, before) = (site.size, AtomicKind::Load, Some(before));
    on_atomic_in_first_detection_run(
        t,
        &AtomicEvent {
            address,
            size,
            kind,
            order,
            before,
        },
        site.id.index,
    );
}

#[inline(never)]
fn on_write_in_first_detection_run(t: ThreadId, site: &Site, address: u64, before: u64) {
    let kind = match site.kind {
        SiteKind::AtomicStore => AtomicKind::Store,
        SiteKind::AtomicCompareExchange => AtomicKind::CompareExchange {
            success: true,
            failure: site.failure_order,
        },
        _ => AtomicKind::Update,
    };
    let (size, order, before) = (site.size, site.order, Some(before));
    on_atomic_in_first_detection_run(
        t,
        &AtomicEvent {
            address,
            size,
            kind,
            order,
            before,
        },
        site.id.index,
    );
}

/// The fast path of [`on_atomic_slow_path`] for the usual atomic operation in the first detection run, which looks for 8-byte memory granules that
/// may have a race.
#[inline(always)]
fn on_atomic_in_first_detection_run(t: ThreadId, event: &AtomicEvent, site: u32) {
    let Some(clocks) = &mut clocks() else { return };
    view::report_writes(clocks);
    let changes = clocks.changes();
    let context = clocks.atomic_begin(t, event);
    granules::atomic(clocks, context, event, site.into());
    clocks.atomic_end(t, event);
    if clocks.changes() != changes {
        granules::refresh(clocks, t);
    }
}

#[inline(never)]
fn on_atomic_slow_path(t: ThreadId, site: &Site, address: u64, len: u64, before: u64, success: bool) {
    let changes = clocks().map_or(0, |clocks| clocks.changes());
    unseen::before_access(t);
    let Some(mut clocks) = clocks() else { return };
    if site.flags & deadheat_wire::object::FLAG_ASSEMBLY != 0 {
        record_inline_assembly_access(address, len);
    }
    let mut event = build_atomic_event(site, address, len, before, success);
    if OBSERVER.purpose.get() == Purpose::Functions {
        clocks.atomic_waited(t, event, thread_states::has_read_awaited_value(t));
        drop(clocks);
        return functions::changed();
    }
    let fence = weak::before_atomic_operation(&mut clocks, t, site, &mut event);
    view::report_writes(&mut clocks);
    if OBSERVER.purpose.get() == Purpose::Statements && crate::prebuilt::is_any_library_patched() {
        clocks.beside_libraries(t, &event);
    }
    let context = clocks.atomic_begin(t, &event);
    if OBSERVER.purpose.get() == Purpose::Granules {
        granules::atomic(&mut clocks, context, &event, site.id.index.into());
    }
    drop(clocks);
    match OBSERVER.purpose.get() {
        Purpose::Statements => statements::atomic(t, context, site, &event),
        Purpose::Confirm if site.target => unordered::made(t, site, success),
        _ => {}
    }
    if let Some(fence) = fence {
        crate::systematic::log_implied_fence(t, fence == weak::ImpliedFence::Dummy);
    }
    // The access itself lies between what the operation acquires and what it gives.
    if let Some(mut clocks) = crate::detect::clocks::clocks() {
        clocks.atomic_end(t, &event);
        if fence.is_some() {
            clocks.fence(t, MemoryOrder::SequentiallyConsistent);
        }
        if clocks.changes() != changes {
            drop(clocks);
            refresh(t);
        }
    }
}

/// A library call of `t` stores with release order into a word that instrumented code loads inline (the
/// fast path of a C++ guard).
pub fn library_store(t: ThreadId, address: u64, size: u32) {
    change_clocks(t, |clocks| {
        let order = MemoryOrder::Release;
        let event = AtomicEvent {
            address,
            size,
            kind: AtomicKind::Store,
            order,
            before: None,
        };
        clocks.atomic_begin(t, &event);
        clocks.atomic_end(t, &event);
    });
}

/// Applies an atomic operation of an uninstrumented library to the clocks. It orders threads, but is not checked for races.
pub fn by_library(t: ThreadId, event: AtomicEvent) {
    change_clocks(t, |clocks| match OBSERVER.purpose.get() {
        Purpose::Functions => clocks.atomic_waited(t, event, false),
        _ => clocks.library_atomic(t, event),
    });
}

/// A library or system call of `t` reads a word with acquire order that instrumented code stores into inline.
pub fn library_load(t: ThreadId, address: u64, size: u32) {
    apply_acquire_load_to_clocks(t, address, size, None);
}

/// The kernel has read this value from a futex word for `t`. Without the value, a word would no longer count as a lock.
pub fn futex_load(t: ThreadId, address: u64, value: u32) {
    apply_acquire_load_to_clocks(t, address, 4, Some(value.into()));
}

fn apply_acquire_load_to_clocks(t: ThreadId, address: u64, size: u32, before: Option<u64>) {
    change_clocks(t, |clocks| {
        let event = AtomicEvent {
            address,
            size,
            kind: AtomicKind::Load,
            order: MemoryOrder::Acquire,
            before,
        };
        clocks.atomic_begin(t, &event);
        clocks.atomic_end(t, &event);
    });
}

/// Treats the thread's futex call as a full fence, in runs that simulate weak memory.
pub fn full_fence(thread: ThreadId) {
    if weak::is_on() {
        crate::systematic::log_fence(thread, MemoryOrder::SequentiallyConsistent, None);
        // The wake-up orders two threads without any access, so the total order must follow time here.
        change_clocks(thread, |clocks| clocks.order_past_sc_before_future());
        apply_fence_to_clocks(thread, MemoryOrder::SequentiallyConsistent);
        change_clocks(thread, |clocks| clocks.order_past_sc_before_future());
    }
}

/// The 8-byte memory granules that inline assembly has accessed, as addresses divided by 8.
pub static INLINE_ASSEMBLY_GRANULES: Held<HashSet<u64, FixedState>> = Held::new(HashSet::with_hasher(FixedState));

/// Notes that inline assembly accesses these bytes.
pub fn record_inline_assembly_access(address: u64, len: u64) {
    INLINE_ASSEMBLY_GRANULES
        .borrow_mut()
        .extend(address / 8..(address + len).div_ceil(8));
}
