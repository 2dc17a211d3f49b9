//! The order that a [prebuilt] library may make with plain loads and stores.
//!
//! No run can prove a race by the lack of an order if such a library may lie between its accesses. So the pair is not precise, and gets
//! directed runs like one that a lock has ordered.

use crate::base::report;
use crate::detect::clocks::{OBSERVER, Purpose};
use crate::detect::refresh::change_clocks;
use crate::prebuilt::{self, Library};
use crate::thread::table;
use deadheat_model::ThreadId;
use deadheat_wire::record::{Notice, Record, UnseenPlace};

/// The thread is at this address, which may be in such a library.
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

/// One thread has stopped, and another goes on. Either may be in such a library.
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
