//! The runs of the exhaustive search: they follow a script and log their events ([`deadheat_model::execution`]).
//!
//! Such a run has the scheduling points of any other, and only decides which thread runs and which weak choices are made. So its
//! recorded schedule and choices replay in every mode. A thread announces an event before its scheduling point, and the event is logged
//! when the thread is picked. A thread that has announced none runs at once, so the code between two events is never interrupted.

mod atomics;
mod events;
mod locations;
mod objects;
mod picking;
mod rounds;
mod state;

use crate::base::held::{Held, Shared};
use crate::base::report;
use crate::os::ending;
use crate::sched::state::scheduler;
use crate::site::Site;
use crate::thread::{Thread, table};
use core::cell::Cell;
use deadheat_model::execution::{Action, AimOrder, Cut, Obstacle, Script, Timing};
use deadheat_model::{MemoryOrder, Operation, SiteKind, ThreadId};
use deadheat_schedule::Question;
use deadheat_wire::record::{EndKind, Record};
pub use state::Intent;
use state::State;

static STATE: Held<Option<State>> = Held::new(None);
/// Events are being logged.
static IS_ON: Shared<Cell<bool>> = Shared::cell(false);

/// The start-up is over.
pub fn start(script: &'static Script, aim_order: AimOrder) {
    *STATE.borrow_mut() = Some(State::new(script, aim_order));
    IS_ON.set(true);
    scheduler().is_scripted.set(true);
    scheduler().watch_every_point();
}

/// Evaluates an expression with the state, if events are being logged. Ends the run if the log was cut.
macro_rules! with_state {
    ($state:ident => $body:expr) => {
        if IS_ON.get() {
            core::hint::cold_path();
            let result = STATE.some_mut().map(|mut $state| $body);
            conclude();
            result
        } else {
            None
        }
    };
}

#[inline(never)]
fn conclude() {
    let (is_cut, is_stuck) = STATE
        .some_mut()
        .map_or((false, true), |state| (state.is_over(), state.is_stuck));
    IS_ON.set(!is_cut && !is_stuck);
    if is_cut {
        ending::end_early();
    }
}

/// The thread's next scheduling point is that of this operation.
#[inline]
pub fn intends(t: &Thread, intent: Intent) {
    with_state!(state => state.intends(t, intent));
}

/// The thread is about to make this atomic operation.
#[inline]
pub fn reaches(t: &Thread, site: &Site, address: u64, len: u64) {
    with_state!(state => state.reaches(t, site, address, len));
}

/// The thread's next scheduling point is that of a call that reads or writes the part of the C library's state at this address.
#[inline]
pub fn calls(t: &Thread, address: u64, writes: bool) {
    with_state!(state => state.calls(t, address, writes));
}

/// The thread is about to make a weak compare-exchange.
#[inline]
pub fn weak_exchange(t: &Thread) {
    with_state!(state => state.weak_exchange(t));
}

/// The thread's compare-exchange did or did not write.
#[inline]
pub fn exchanged(t: &Thread, success: bool) {
    with_state!(state => state.exchanged(t.id, success));
}

/// The thread makes a fence: a statement of this kind, or else a futex call.
#[inline]
pub fn fence(thread: ThreadId, order: MemoryOrder, kind: Option<SiteKind>) {
    with_state!(state => table::thread(thread).map(|t| state.fence(t, order, kind)));
}

/// The thread's atomic operation, whose instruction may still be to come, is also a full fence. If that is only because its variable
/// seems to be a dummy, the fence has the operation's key.
#[inline]
pub fn implied_fence(thread: ThreadId, is_dummy: bool) {
    with_state!(state => {
        let (unsettled, key) = (state.unsettled.take(), if is_dummy { state.of(thread).key } else { 0 });
        state.add(thread, key, Timing::Eager, Action::Fence(MemoryOrder::SequentiallyConsistent));
        state.unsettled = unsettled;
    });
}

/// The thread finds that this once control has been run, and has no scheduling point.
#[inline]
pub fn passes_once(t: &Thread, address: u64) {
    with_state!(state => state.passes_once(t.id, address));
}

/// The thread has reached a scheduling point.
#[inline]
pub fn arrives(t: &Thread, next: &Operation) {
    with_state!(state => {
        state.arrives(t, next);
        if table::live() == 1 || t.keep.get() > 0 {
            state.runs_undecided(t);
        }
    });
}

/// The thread's futex word has changed, so the wait that the script has decided about does not begin.
#[inline]
pub fn skips_wait(t: &Thread) {
    with_state!(state => (state.of(t.id).expires, crate::detect::weak::scripted(t.id).is_spurious) = (false, false));
}

/// The wait that the script lets expire has too distant a deadline.
#[inline]
pub fn cannot_expire(t: &Thread) {
    with_state!(state => (state.of(t.id).expires, state.log.has_long_timeout) = (false, true));
}

/// Whether the script lets the thread's next wait expire at once.
#[inline]
pub fn expires(t: &Thread) -> bool {
    with_state!(state => state.of(t.id).expires).unwrap_or(false)
}

/// The thread begins the wait that its record names.
#[inline]
pub fn waits(t: &Thread) {
    with_state!(state => state.waits(t));
}

/// The thread ends.
#[inline]
pub fn ends(t: &Thread) {
    with_state!(state => state.add(t.id, 0, Timing::Eager, Action::Local));
}

/// The thread that runs next, unless the policy is to decide.
#[inline]
pub fn pick(question: &Question<'_>) -> Option<ThreadId> {
    with_state!(state => state.pick(question)).flatten()
}

/// This memory is about to hold other objects.
#[inline]
pub fn forget(address: u64, len: u64) {
    with_state!(state => {
        state.settle();
        state.locations.forget(address, len);
    });
}

/// Something happens that the log cannot describe. The run ends at its next event.
#[inline]
pub fn give_up(obstacle: Obstacle) {
    if IS_ON.get() {
        note_obstacle(obstacle);
    }
}

#[cold]
fn note_obstacle(obstacle: Obstacle) {
    if let Some(mut state) = STATE.some_mut() {
        state.cut(Cut::Obstacle(obstacle));
    }
}

/// Whether the run ends because its log does.
pub fn was_cut() -> bool {
    STATE.some_mut().is_some_and(|state| state.is_over())
}

/// The run ends.
pub fn finish(how: EndKind) {
    IS_ON.set(false);
    if let Some(mut state) = STATE.borrow_mut().take() {
        state.finish(matches!(how, EndKind::Exit(_)));
        report::write(&Record::Log(state.log));
    }
}
