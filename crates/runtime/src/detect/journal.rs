//! Scheduling points passed without a decision: noted now, accounted for later.
//!
//! Under an ordinary schedule most points of a program are locks that nobody holds, taken by a thread that may
//! go on for some points more. Such a point needs nobody's opinion, so the running thread passes it in a few
//! instructions and notes it here. What a point changes beyond the lock itself (the step, the clock, the trail's
//! hash, what the policy counts, locks held, happens-before) is made up for before anyone looks: every other
//! way into the runtime goes through [`running::me`], which settles the journal first and closes it. It is opened
//! at the end of a lock or unlock that took the long way. Only what the program's next check compares with, the
//! running context of phase 1, changes at once: per (lock, context) the next one is known.
//!
//! Besides the instructions saved this leaves the processor room to overlap the program's own waits for memory
//! across a lock, as it does in an ordinary run: half of the cost of a program with short critical sections.
//!
//! Invariant: a run is the same, step for step, with and without the journal. So it is open only while nothing
//! but the number of points decides when the policy is asked, no timer is set, no signal is pending, and no
//! meeting, no cycle of waiting and no story is being followed; and a lock is taken this way only if it is free and of the default kind.

pub mod buffer;
pub mod replay;

use crate::base::frames::Frame;
use crate::base::held::Shared;
use crate::detect::journal::buffer::{CAPACITY, Checks, JOURNAL, Journal, NOBODY, signal_came};
use crate::detect::view::VIEW;
use crate::detect::{check, clocks, lock_order, memo, statements};
use crate::direct::{event_trace, meeting, quarantine};
use crate::os::signals;
use crate::sched::{running, state};
use crate::thread::wait::word;
use crate::thread::{Thread, table, tls};
use core::cell::Cell;
use core::sync::atomic::Ordering::{Relaxed, SeqCst};
use deadheat_detect::Lockset;

/// Slots of the table of known changes of context.
const CHANGES: usize = 1024;
/// Fields of a glibc mutex: owner and users at 8, kind at 16; lock and count at 0.
pub const OWNER: u64 = 8;
/// See [`OWNER`].
pub const KIND: u64 = 16;
/// One user, above the owner.
const USED: u64 = 1 << 32;

/// A lock that was passed.
#[derive(Clone, Copy)]
pub enum Passed {
    /// Taken: its address, and the number of its place in the order of locks if that is noted, else the call's
    /// return address.
    Taken(u64, u64),
    /// Given back.
    Given(u64),
}

/// Locks that were passed, in their order.
pub struct Locks<'a>(core::slice::Iter<'a, u64>);

impl Locks<'_> {
    /// Takes away the locks at the front that were given back before anything else happened; how many.
    #[inline(always)]
    pub fn take_pairs(&mut self) -> u64 {
        let mut words = self.0.as_slice();
        let all = words.len();
        while let [taken, _, given, rest @ ..] = words
            && (*taken as i64) >= 0
            && *given == !*taken
        {
            words = rest;
        }
        self.0 = words.iter();
        ((all - words.len()) / 3) as u64
    }

    /// Takes the next away if it is this lock's being given back.
    #[inline(always)]
    pub fn take_given(&mut self, address: u64) -> bool {
        self.0.as_slice().first() == Some(&!address) && self.0.next().is_some()
    }
}

impl Iterator for Locks<'_> {
    type Item = Passed;

    #[inline(always)]
    fn next(&mut self) -> Option<Passed> {
        let word = *self.0.next()?;
        if (word as i64) < 0 {
            return Some(Passed::Given(!word));
        }
        Some(Passed::Taken(word, *self.0.next()?))
    }
}

/// What a thread passed.
pub struct Points<'a> {
    /// Locks taken and given back.
    pub locks: Locks<'a>,
    /// Whether the policy counts them (there are other threads).
    pub counted: bool,
    /// Whether the order of locks is noted.
    pub ordered: bool,
}

/// What taking the lock at an address does to the running context.
#[repr(align(64))]
#[derive(Clone, Copy)]
struct Change {
    address: u64,
    /// Contexts before and after, with their locksets.
    contexts: [u32; 2],
    locksets: [Lockset; 2],
    /// The thread's hybrid epoch that this is good for.
    epoch: u32,
}

static KNOWN: Shared<[Cell<Change>; CHANGES]> = Shared(
    [const {
        Cell::new(Change {
            address: 0,
            contexts: [0; 2],
            locksets: [Lockset::EMPTY; 2],
            epoch: 0,
        })
    }; CHANGES],
);

#[inline(always)]
fn slot(address: u64, owner: u64) -> &'static Cell<Change> {
    let mixed = address >> 3 ^ address >> 13 ^ (owner & 1) << 9;
    &KNOWN[mixed as usize % CHANGES]
}

impl Journal {
    /// Whether a lock may be passed, all else apart.
    #[inline(always)]
    fn has_room(&self) -> bool {
        (self.next.get() as u64) < self.limit.load(Relaxed)
    }

    #[inline(always)]
    fn note<const N: usize>(&self, words: [u64; N]) {
        let next = self.next.get();
        // SAFETY: the limits leave room for a point.
        unsafe {
            next.cast::<[u64; N]>().write(words);
            self.next.set(next.add(N));
        }
    }

    /// The checks' side of taking (`to` 1) or giving back (0) a lock; whether it is known.
    #[inline(always)]
    fn change(&self, address: u64, to: usize) -> bool {
        match self.checks.get() {
            Checks::None => true,
            Checks::Moment => statements::try_refresh(),
            Checks::Context => {
                let known = slot(address, self.owner.get()).get();
                let present = known.contexts[1 - to];
                if known.address != address || present != check::context() || known.epoch != self.epoch.get() {
                    return false;
                }
                check::set_context(known.contexts[to]);
                VIEW.lockset.set(known.locksets[to]);
                memo::enter(known.contexts[to], self.version.get());
                true
            }
        }
    }
}

/// Takes the free mutex at this address if the running thread, which left the program at `frame`, may pass the
/// point; tells whether it did.
///
/// # Safety
/// A live mutex.
#[inline(always)]
pub unsafe fn lock(mutex: u64, frame: &Frame) -> bool {
    let journal = &*JOURNAL;
    if tls::thread() as u64 != journal.thread.get() || !journal.has_room() {
        return false;
    }
    let place = if journal.ordered.get() {
        let Some(place) = lock_order::known(frame) else {
            return false;
        };
        place.into()
    } else {
        frame.pc
    };
    let (state, owner) = (mutex as *mut u64, (mutex + OWNER) as *mut u64);
    // SAFETY: fields of a live mutex that only threads of this process use, one at a time.
    unsafe {
        let free = *state == 0 && word(mutex + KIND).load(Relaxed) == 0 && !quarantine::is_near(mutex);
        if !free || !journal.change(mutex, 1) {
            return false;
        }
        *state = journal.held.get();
        *owner = journal.owner.get();
    }
    journal.note([mutex, place]);
    true
}

/// Gives the mutex at this address back if the running thread holds it and may pass the point; tells whether
/// it did.
///
/// # Safety
/// A live mutex.
#[inline(always)]
pub unsafe fn unlock(mutex: u64) -> bool {
    let journal = &*JOURNAL;
    if tls::thread() as u64 != journal.thread.get() || !journal.has_room() {
        return false;
    }
    let (state, owner) = (mutex as *mut u64, (mutex + OWNER) as *mut u64);
    // SAFETY: as in `lock`.
    unsafe {
        let held = *state == journal.held.get() && !quarantine::is_near(mutex);
        if !held || !journal.change(mutex, 0) {
            return false;
        }
        *state = 0;
        *owner = 0;
    }
    journal.note([!mutex]);
    true
}

/// What is to be known of the present before a lock is taken the long way.
pub struct Before {
    context: u32,
    lockset: Lockset,
    switched: u64,
}

impl Before {
    /// Now.
    pub fn now() -> Before {
        Before {
            context: check::context(),
            lockset: VIEW.lockset.get(),
            switched: state::scheduler().trail.switched.get(),
        }
    }
}

/// The thread took the lock at this address the long way; what it did to the context is known from now on.
#[inline]
pub fn learn(t: &Thread, address: u64, before: &Before) {
    if !knows_changes() || state::scheduler().trail.switched.get() != before.switched {
        return;
    }
    let Some(clocks) = &mut clocks::clocks() else { return };
    slot(address, owner(t)).set(Change {
        address,
        contexts: [before.context, check::context()],
        locksets: [before.lockset, VIEW.lockset.get()],
        epoch: clocks.hybrid_epoch(t.id),
    });
}

/// The lock at this address is gone.
pub fn forget(address: u64) {
    // Only the lowest bit of the owner enters a slot's number.
    for owner in (0..2).filter(|_| knows_changes()) {
        let known = slot(address, owner);
        if known.get().address == address {
            known.update(|known| Change { address: 0, ..known });
        }
    }
}

/// Whether the table of known changes is used. With reads-from edges no context comes again.
#[inline]
fn knows_changes() -> bool {
    check::purpose() == check::Use::Granules && !crate::detect::reads_from::enabled()
}

/// The count of a mutex of the default kind that the thread holds. The journal's thread finds its own mutexes by it.
pub fn mark(t: &Thread) -> u32 {
    (t.id.0 + 1) | 1 << 31
}

fn owner(t: &Thread) -> u64 {
    u64::from(t.id.0 + 1) | USED
}

/// Opens the journal for the running thread if its next points need no decision.
#[inline(always)]
pub fn open(t: &Thread) {
    // The search needs to see each lock when it is taken.
    if !state::scheduler().searches.get() {
        open_if_spare(t);
    }
}

fn open_if_spare(t: &Thread) {
    let journal = &*JOURNAL;
    let locks = i64::from(state::scheduler().spare(t) / 2).min(CAPACITY as i64 - 1);
    // Reads-from edges need to see each lock when it is taken.
    if locks == 0 || crate::detect::reads_from::enabled() {
        return;
    }
    let checks = match check::purpose() {
        check::Use::Nothing => Checks::None,
        // A thread that is alone has no context.
        check::Use::Granules if check::context() == 0 => Checks::None,
        check::Use::Granules => Checks::Context,
        check::Use::Statements => Checks::Moment,
    };
    let alarm = crate::os::timers::signal_deadline().min(crate::os::timers::work_deadline());
    let quiet = alarm == crate::thread::NEVER && meeting::none();
    let quiet = quiet && !lock_order::directed() && !event_trace::on() && !crate::detect::contention::is_on();
    if !quiet || crate::base::python::is_on() || crate::sched::early_signals::is_on() {
        return;
    }
    crate::detect::functions::unknown();
    journal.checks.set(checks);
    journal.ordered.set(lock_order::notes());
    journal.counted.set(table::live() > 1);
    journal.next.set(journal.words.as_ptr().cast());
    let limit = journal.next.get().wrapping_add(locks as usize) as u64;
    let plain = checks == Checks::None && !journal.ordered.get() && quarantine::is_empty();
    journal.limit.store(limit, Relaxed);
    journal.plain_limit.store(if plain { limit } else { 0 }, SeqCst);
    if signals::came() {
        signal_came();
    }
    journal.owner.set(owner(t));
    journal.held.set(1 | u64::from(mark(t)) << 32);
    if let Some(clocks) = &mut clocks::clocks() {
        journal.epoch.set(clocks.hybrid_epoch(t.id));
        journal.version.set(clocks.version(t.id));
    }
    journal.thread.set(&raw const *t as u64);
}

/// Whether the journal is open for this thread.
#[inline(always)]
pub fn is_open(thread: *const Thread) -> bool {
    JOURNAL.thread.get() == thread as u64
}

/// Accounts for the points passed and closes the journal.
#[cold]
pub fn settle(t: &Thread) {
    let journal = &*JOURNAL;
    journal.thread.set(NOBODY);
    // The entry code of giving back does not ask whose the journal is.
    journal.plain_limit.store(0, Relaxed);
    // SAFETY: both point into the words.
    let words = unsafe { journal.next.get().offset_from(journal.words.as_ptr().cast()) } as usize;
    let entries = journal.words.borrow();
    let points = Points {
        locks: Locks(entries[..words].iter()),
        counted: journal.counted.get(),
        ordered: journal.ordered.get(),
    };
    replay::account(t, points);
}

/// Settles what a thread that is about to crash or exit has passed.
pub fn settle_own() {
    // Repeated loads too.
    running::me();
    let thread = tls::thread();
    if is_open(thread) {
        // SAFETY: the running thread's own record.
        settle(unsafe { &*thread });
    }
}
