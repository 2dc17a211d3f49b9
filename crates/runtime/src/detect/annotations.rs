//! What the program says of its own accesses: races that it means to have, and stretches in which it asks not to look.
//!
//! Kept apart from the detector, whose hot paths ask nothing: where an access would be noted for a report it is asked
//! whether the program excused it. So excused accesses still cost what others do, and are counted.

use crate::base::held::{Held, Shared};
use crate::sched::running;
use crate::thread::{Thread, table};
use alloc::vec::Vec;
use core::cell::Cell;
use core::ops::Range;
use deadheat_model::{ByteRange, ThreadId};
use deadheat_wire::record::{Notice, Record};

/// Most ranges of memory that are excused.
const MOST: usize = 4096;

struct Annotations {
    /// Whether anything was ever said.
    any: Cell<bool>,
    benign: Held<Vec<Range<u64>>>,
    hidden: Cell<u64>,
    cut: Cell<u64>,
}

static ANNOTATIONS: Shared<Annotations> = Shared(Annotations {
    any: Cell::new(false),
    benign: Held::new(Vec::new()),
    hidden: Cell::new(0),
    cut: Cell::new(0),
});

/// Races on these bytes are meant.
pub fn benign(start: u64, len: u64) {
    let all = &*ANNOTATIONS;
    all.any.set(true);
    let range = start..start.saturating_add(len.max(1));
    if all.benign.borrow().contains(&range) {
        return;
    }
    if all.benign.borrow().len() >= MOST {
        all.cut.update(|old| old + 1);
        return;
    }
    all.benign.borrow_mut().push(range);
}

/// The memory is another object's from now on.
#[inline(always)]
pub fn forgotten(start: u64, len: u64) {
    let all = &*ANNOTATIONS;
    if !all.benign.borrow().is_empty() {
        let end = start.saturating_add(len);
        all.benign
            .borrow_mut()
            .retain(|range| range.start < start || range.end > end);
    }
}

/// The running thread's accesses are not to be looked at, or are again.
pub fn ignore(reads: i32, writes: i32) {
    ANNOTATIONS.any.set(true);
    if let Some(t) = running::me() {
        t.ignores
            .update(|[r, w]| [r.saturating_add_signed(reads), w.saturating_add_signed(writes)]);
    }
}

/// The thread's accesses are ignored while it [is hidden](Thread::is_hidden). The program has not asked for that, so they are not counted.
pub fn hide(t: &Thread) {
    ANNOTATIONS.any.set(true);
    t.is_hidden.set(true);
}

/// Whether the program excused this access, which is counted.
#[inline(always)]
pub fn excuse(thread: ThreadId, writes: bool, bytes: ByteRange) -> bool {
    ANNOTATIONS.any.get() && is_excused(thread, writes, bytes)
}

#[cold]
fn is_excused(thread: ThreadId, writes: bool, bytes: ByteRange) -> bool {
    if ignores(thread, writes) {
        return true;
    }
    let end = bytes.start.saturating_add(bytes.len);
    let is_benign = ANNOTATIONS
        .benign
        .borrow()
        .iter()
        .any(|r| bytes.start < r.end && r.start < end);
    ANNOTATIONS.hidden.update(|count| count + u64::from(is_benign));
    is_benign
}

/// The run ends: says how much was excused.
pub fn finish() {
    let (hidden, cut) = (ANNOTATIONS.hidden.get(), ANNOTATIONS.cut.get());
    if hidden > 0 {
        crate::base::report::write(&Record::Notice(Notice::Excused { count: hidden }));
    }
    if cut > 0 {
        let what = "ranges of benign races".into();
        crate::base::report::write(&Record::Notice(Notice::Cut { what, count: cut }));
    }
}

/// Whether the thread ignores its accesses of this kind, wherever they are. If so, the access is counted.
#[inline]
pub fn ignores(thread: ThreadId, writes: bool) -> bool {
    let Some(t) = table::thread(thread) else { return false };
    let is_ignored = t.ignores.get()[usize::from(writes)] > 0;
    ANNOTATIONS.hidden.update(|count| count + u64::from(is_ignored));
    is_ignored || t.is_hidden.get()
}
