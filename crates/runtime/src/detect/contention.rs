//! Which locking and atomic operations use an object that another thread uses too, for concurrency coverage.
//!
//! An object is contended if two threads use it one after the other, the second already existed at the first use, and neither
//! use is made by the only living thread. Of two atomic operations, one must write.

use crate::base::held::{Held, Shared};
use crate::base::report;
use crate::detect::sharing::{self, AddressUseKind};
use crate::memory::stacks;
use crate::thread::{Thread, table};
use alloc::collections::{BTreeMap, BTreeSet};
use core::cell::Cell;
use deadheat_model::{ObjectKind, Operation, ThreadId};
use deadheat_wire::details::SynchronisingCall;
use deadheat_wire::record::Record;

/// A locking or atomic call: the ID of its call stack, and whether it is an atomic operation.
type SyncCallKey = (u32, bool);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ContentionLevel {
    Nothing,
    OtherThreads,
    Contention,
}

struct SyncObjectUsage {
    /// The last thread to use the object, and the number of threads that had been created by then.
    last: (ThreadId, u32),
    is_shared: bool,
    is_written: bool,
    /// The calls that have used the object and do not count as contended yet.
    calls: BTreeSet<SyncCallKey>,
}

static IS_RECORDING_CONTENTION: Shared<Cell<bool>> = Shared::cell(false);
static SYNC_OBJECTS_BY_ADDRESS: Held<BTreeMap<u64, SyncObjectUsage>> = Held::new(BTreeMap::new());
/// The highest level of concurrency that each call has seen: none, other live threads, or contention.
static CONTENTION_BY_CALL: Held<BTreeMap<SyncCallKey, ContentionLevel>> = Held::new(BTreeMap::new());

/// Starts to record contention.
pub fn start() {
    IS_RECORDING_CONTENTION.set(true);
    sharing::start_recording();
    crate::sched::state::scheduler().watch_every_point();
}

/// Whether this run records contention.
pub fn is_on() -> bool {
    IS_RECORDING_CONTENTION.get()
}

/// Notes the operation that a thread is about to perform, if this run records contention.
#[inline(always)]
pub fn record_operation_if_enabled(t: &Thread, next: &Operation) {
    if IS_RECORDING_CONTENTION.get() {
        record_lock_or_atomic_use(t, next);
    }
}

#[cold]
fn record_lock_or_atomic_use(t: &Thread, next: &Operation) {
    let (address, is_atomic, writes) = match *next {
        Operation::Acquire(
            ObjectKind::Mutex | ObjectKind::RwLock | ObjectKind::SpinLock | ObjectKind::PythonLock,
            lock,
        ) => (lock.address, false, true),
        Operation::Atomic(access) => (access.bytes.start, true, access.kind.writes()),
        _ => return,
    };
    sharing::sample_address_use(
        t,
        address,
        if is_atomic {
            AddressUseKind::Atomic(writes)
        } else {
            AddressUseKind::Lock
        },
    );
    let call = (stacks::last_of(t, is_atomic), is_atomic);
    let (mut calls, mut objects) = (CONTENTION_BY_CALL.borrow_mut(), SYNC_OBJECTS_BY_ADDRESS.borrow_mut());
    let met = calls.entry(call).or_insert(ContentionLevel::Nothing);
    if table::live() == 1 {
        return;
    }
    *met = ContentionLevel::OtherThreads.max(*met);
    let now = (t.id, table::all().count());
    let object = objects.entry(address).or_insert(SyncObjectUsage {
        last: now,
        is_shared: false,
        is_written: false,
        calls: BTreeSet::new(),
    });
    let (other, created) = core::mem::replace(&mut object.last, now);
    object.is_shared |= other != t.id && t.id.0 < created;
    object.is_written |= writes;
    object.calls.insert(call);
    if object.is_shared && object.is_written {
        calls.extend(
            core::mem::take(&mut object.calls)
                .into_iter()
                .map(|call| (call, ContentionLevel::Contention)),
        );
    }
}

/// Forgets the objects in a memory range, because their lifetime has ended.
#[inline]
pub fn forget(start: u64, len: u64) {
    if IS_RECORDING_CONTENTION.get() {
        let range = start..start.saturating_add(len);
        SYNC_OBJECTS_BY_ADDRESS
            .borrow_mut()
            .extract_if(range, |_, _| true)
            .for_each(drop);
        sharing::stop_tracking_range(start, len);
    }
}

/// Writes the contention and sharing records at the end of the run.
pub fn finish() {
    if IS_RECORDING_CONTENTION.get() {
        let calls = core::mem::take(&mut *CONTENTION_BY_CALL.borrow_mut()).into_iter();
        let calls = calls.map(|((stack, is_atomic), met)| SynchronisingCall {
            stack: stacks::get(stack),
            is_atomic,
            is_concurrent: met > ContentionLevel::Nothing,
            is_contended: met == ContentionLevel::Contention,
        });
        report::write(&Record::Contention(calls.collect()));
        sharing::write_sharing_record();
    }
}
