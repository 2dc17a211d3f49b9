//! Accounts for the ordering that a [prebuilt] (uninstrumented) library may create with plain loads and stores.
//!
//! The lack of a happens-before edge proves no race if such a library may have run between the two accesses. So the pair is not marked as
//! certainly unordered. Like a pair that a lock has ordered, it gets runs whose schedule tries to make the accesses coincide.

use crate::base::report;
use crate::detect::clocks::{OBSERVER, Purpose};
use crate::detect::refresh::change_clocks;
use crate::prebuilt::{self, PatchedLibrary};
use crate::thread::table;
use deadheat_model::ThreadId;
use deadheat_wire::record::{Notice, Record, UnseenPlace};

/// Notes that the thread executes code at this address. If that is in an unmodelled prebuilt library, it may synchronise there.
pub fn on_possible_library_entry(thread: ThreadId, address: u64) {
    let is_new = |library: &mut PatchedLibrary| {
        (!core::mem::replace(&mut library.was_entered, true)).then(|| library.name.clone())
    };
    let Some(new) =
        prebuilt::with_library(address, |library| (!library.is_modelled).then(|| is_new(library))).flatten()
    else {
        return;
    };
    if let Some(name) = new {
        report::write(&Record::Notice(Notice::EnteredUnseen(UnseenPlace::File(name))));
    }
    if OBSERVER.purpose.get() == Purpose::Statements {
        change_clocks(thread, |clocks| clocks.passed_library(thread));
    }
}

/// Notes a context switch, at which either thread may be inside an uninstrumented library.
#[inline]
pub fn switched(from: ThreadId, to: ThreadId) {
    if prebuilt::is_any_library_patched() && from != to {
        [from, to]
            .into_iter()
            .for_each(|thread| on_possible_library_entry(thread, table::frame_of(thread).pc));
    }
}

/// The thread wakes the waiters of a word that holds 0. If it held that word as a lock, a plain store has just released it.
pub fn wakes_after_unlock(thread: ThreadId, address: u64) {
    change_clocks(thread, |clocks| clocks.unlocked_unseen(thread, address));
}
