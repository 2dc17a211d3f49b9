//! Meetings: two threads at once about to make conflicting accesses.
//!
//! The scheduler says that two threads met and which goes first; here the record is made, with both stacks
//! and the memory before. It is written once both accesses are made, with the memory after them, or at the
//! end of the run without. A thread has made its access when it was let go and then came to any other event.
//! A meeting whose only write is a compare-exchange that then fails is none: it is dropped.

use crate::base::held::{Held, Shared};
use crate::detect::{annotations, clocks, stream_locks};
use crate::direct::thread_states::{self, Place};
use crate::memory;
use crate::memory::stack;
use crate::os::observations;
use alloc::collections::btree_map::{BTreeMap, Entry};
use alloc::vec::Vec;
use core::cell::Cell;
use deadheat_model::{Access, AccessKind, SiteKind, ThreadId};
use deadheat_schedule::Met;
use deadheat_wire::plan::StopAt;
use deadheat_wire::record::{Meeting, Record, Witness};

struct Open {
    meeting: Meeting,
    /// How many of its two accesses are still to be made.
    to_come: u8,
}

/// The open meetings of a thread's access, by their keys. One that stands for long is met again and again.
#[derive(Clone, Default)]
struct Part {
    standing: Vec<u32>,
    let_go: Vec<u32>,
}

struct Meetings {
    open: BTreeMap<u32, Open>,
    /// The last key. Meetings' own numbers may begin anew in a child process.
    key: u32,
    /// By thread.
    parts: Vec<Part>,
}

static MEETINGS: Held<Meetings> = Held::new(Meetings {
    open: BTreeMap::new(),
    key: 0,
    parts: Vec::new(),
});

/// Where a debugger is to stop.
static STOP_AT: Shared<Cell<Option<StopAt>>> = Shared::cell(None);

/// Where to stop for a debugger.
pub fn start(stop_at: Option<StopAt>) {
    STOP_AT.set(stop_at);
}

/// Two threads, both at target sites, met. Called by the scheduler before either goes on. Returns whether it can be a race.
pub fn met(met: &Met, step: u64) -> bool {
    let Met {
        arriving,
        postponed,
        arriving_first,
        number,
    } = *met;
    let (Some(a), Some(p)) = (thread_states::place(arriving), thread_states::place(postponed)) else {
        return false;
    };
    let excused = |a: &Access| annotations::excuse(a.thread, a.kind.writes(), a.bytes);
    let share_stream = clocks::clocks().is_some_and(|mut clocks| {
        let held = [a, p].map(|place| stream_locks::held(&mut clocks, place.access.thread, place.is_in_stream));
        stream_locks::excludes(&clocks, held)
    });
    if excused(&a.access) || excused(&p.access) || share_stream {
        return false;
    }
    // The meeting is dropped if its only write is a compare-exchange that fails.
    let is_certain = [a.access, p.access]
        .iter()
        .any(|access| access.kind.writes() && access.kind != SiteKind::AtomicCompareExchange);
    let low = a.access.bytes.start.max(p.access.bytes.start);
    let meeting = Meeting {
        number,
        step,
        arriving: witness(&a),
        postponed: witness(&p),
        arriving_first,
        torn: false,
        memory: memory::of(low),
        after: Vec::new(),
    };
    let held = meeting.arriving.held.iter().chain(&meeting.postponed.held);
    memory::tell(held.map(|h| h.object));
    let meetings = &mut *MEETINGS.borrow_mut();
    meetings.key += 1;
    meetings.open.insert(meetings.key, Open { meeting, to_come: 2 });
    for thread in [arriving, postponed].map(ThreadId::index) {
        let threads = meetings.parts.len().max(thread + 1);
        meetings.parts.resize(threads, Part::default());
        meetings.parts[thread].standing.push(meetings.key);
    }
    if matches!(STOP_AT.get(), Some(StopAt::FirstRace)) || STOP_AT.get() == Some(StopAt::Meeting(number)) {
        stop();
    }
    if is_certain {
        observations::count();
    }
    true
}

/// A pair that happens-before does not order: the running thread is about to make the second access.
pub fn unordered() {
    if STOP_AT.get() == Some(StopAt::FirstRace) {
        stop();
    }
    observations::count();
}

/// The misuse of synchronisation with this number is about to happen.
pub fn misuse(number: u32) {
    if STOP_AT.get() == Some(StopAt::Misuse(number)) {
        stop();
    }
    observations::count();
}

/// Stops in a debugger if the plan names this place.
pub fn stop_if(is_here: impl FnOnce(StopAt) -> bool) {
    if let Some(at) = STOP_AT.get().filter(|at| is_here(*at)) {
        stop();
        // Only the debugger knows which use is the finding's.
        STOP_AT.set(Some(at).filter(|at| *at == StopAt::FreedUse));
    }
}

/// Stops here in a debugger, once.
fn stop() {
    STOP_AT.set(None);
    // SAFETY: signals this thread.
    unsafe {
        crate::base::sys::sys!(
            libc::SYS_tgkill,
            crate::base::sys::getpid(),
            crate::base::sys::gettid(),
            libc::SIGTRAP
        );
    }
}

/// Whether no meeting is being recorded.
pub fn none() -> bool {
    MEETINGS.borrow().open.is_empty()
}

/// What is known of a thread's access where it stands.
pub fn witness(place: &Place) -> Witness {
    let bytes = place.access.bytes;
    Witness {
        access: place.access,
        stack: stack::walk(place.frame, true, place.bounds),
        held: clocks::held_for_report(place.access.thread),
        before: memory::peek(bytes.start, bytes.len),
    }
}

/// The statement of the thread that was let go comes apart: it works on the value from before the meeting.
pub fn torn(thread: ThreadId) {
    for Open { meeting, .. } in MEETINGS.borrow_mut().open.values_mut() {
        meeting.torn |= [&meeting.arriving, &meeting.postponed]
            .iter()
            .any(|w| w.access.thread == thread);
    }
}

/// The thread may make its access.
pub fn left(thread: ThreadId) {
    if let Some(part) = MEETINGS.borrow_mut().parts.get_mut(thread.index()) {
        part.let_go.append(&mut part.standing);
    }
}

/// The thread came to another event, so its last access is made.
#[inline]
pub fn event(thread: ThreadId) {
    let mut meetings = MEETINGS.borrow_mut();
    if let Some(part) = meetings
        .parts
        .get_mut(thread.index())
        .filter(|part| !part.let_go.is_empty())
    {
        core::mem::take(&mut part.let_go)
            .into_iter()
            .for_each(|key| made(&mut meetings, key));
    }
}

/// One access of this meeting is made.
fn made(meetings: &mut Meetings, key: u32) {
    let Entry::Occupied(mut open) = meetings.open.entry(key) else {
        return;
    };
    open.get_mut().to_come -= 1;
    if open.get().to_come == 0 {
        let mut meeting = open.remove().meeting;
        let (a, p) = (meeting.arriving.access.bytes, meeting.postponed.access.bytes);
        let start = a.start.max(p.start);
        let end = (a.start + a.len).min(p.start + p.len);
        meeting.after = memory::peek(start, end.saturating_sub(start));
        crate::base::report::write(&Record::Meeting(meeting));
    }
}

/// The thread's compare-exchange at a target did or did not write.
pub fn exchanged(thread: ThreadId, success: bool) {
    if success {
        return;
    }
    MEETINGS.borrow_mut().open.retain(|_, open| {
        let m = &open.meeting;
        let (mine, other) = match thread {
            t if m.arriving.access.thread == t => (&m.arriving.access, &m.postponed.access),
            t if m.postponed.access.thread == t => (&m.postponed.access, &m.arriving.access),
            _ => return true,
        };
        mine.kind != SiteKind::AtomicCompareExchange || other.access_kind() != AccessKind::Read
    });
}

/// The run ends: writes what is open.
pub fn finish() {
    for open in core::mem::take(&mut MEETINGS.borrow_mut().open).into_values() {
        crate::base::report::write(&Record::Meeting(open.meeting));
    }
}
