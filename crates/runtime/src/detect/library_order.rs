//! Accounts for the ordering that a [prebuilt] (uninstrumented) library may create with plain loads and stores.
//!
//! The lack of a happens-before edge proves no race if such a library may have run between the two accesses. So the pair is not marked as
//! precise, and gets directed runs like a pair that a lock has ordered.

use crate::base::report;
use crate::detect::clocks::{OBSERVER, Purpose};
use crate::detect::refresh::change_clocks;
use crate::prebuilt::{self, Library};
use crate::thread::table;
use deadheat_model::ThreadId;
use deadheat_wire::record::{Notice, Record, UnseenPlace};

/// Notes that the thread executes code at this address. If that is in an unmodelled prebuilt library, it may synchronise there.
pub fn passes(thread: ThreadId, address: u64) {
    let is_new =
        |library: &mut Library| (!core::mem::replace(&mut library.was_entered, true)).then(|| library.name.clone());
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
    if prebuilt::exist() && from != to {
        [from, to]
            .into_iter()
            .for_each(|thread| passes(thread, table::frame_of(thread).pc));
    }
}

/// The thread wakes the waiters of a word that holds 0. If it held that word as a lock, a plain store has just released it.
pub fn wakes_after_unlock(thread: ThreadId, address: u64) {
    change_clocks(thread, |clocks| clocks.unlocked_unseen(thread, address));
}
