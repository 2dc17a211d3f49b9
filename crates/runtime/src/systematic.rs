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

/// Begins to follow the script and to log events. Called at the end of the start-up.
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

/// Notes what the intercepted call at the thread's next scheduling point is going to do.
#[inline]
pub fn intends(t: &Thread, intent: Intent) {
    with_state!(state => state.intends(t, intent));
}

/// Announces the atomic operation that the thread is about to make as its next event.
#[inline]
pub fn reaches(t: &Thread, site: &Site, address: u64, len: u64) {
    with_state!(state => state.reaches(t, site, address, len));
}

/// Announces the thread's next event: a library call that reads or writes the part of the C library's state at this address.
#[inline]
pub fn calls(t: &Thread, address: u64, writes: bool) {
    with_state!(state => state.calls(t, address, writes));
}

/// Called before the thread makes a weak compare-exchange, so that the script can make it fail spuriously.
#[inline]
pub fn weak_exchange(t: &Thread) {
    with_state!(state => state.weak_exchange(t));
}

/// Logs whether the thread's compare-exchange succeeded.
#[inline]
pub fn exchanged(t: &Thread, success: bool) {
    with_state!(state => state.exchanged(t.id, success));
}

/// Logs a fence of the thread. `kind` is that of the fence's statement, or `None` if the fence is a futex call.
#[inline]
pub fn fence(thread: ThreadId, order: MemoryOrder, kind: Option<SiteKind>) {
    with_state!(state => table::thread(thread).map(|t| state.fence(t, order, kind)));
}

/// Logs that the thread's atomic operation, whose instruction may not have executed yet, is also a full fence. With `is_dummy`, it is one
/// only because its variable seems to be a dummy, and the fence gets the operation's key.
#[inline]
pub fn implied_fence(thread: ThreadId, is_dummy: bool) {
    with_state!(state => {
        let (unsettled, key) = (state.unsettled.take(), if is_dummy { state.of(thread).key } else { 0 });
        state.add(thread, key, Timing::Eager, Action::Fence(MemoryOrder::SequentiallyConsistent));
        state.unsettled = unsettled;
    });
}

/// Logs that the thread finds this once control already completed. There is no scheduling point for that.
#[inline]
pub fn passes_once(t: &Thread, address: u64) {
    with_state!(state => state.passes_once(t.id, address));
}

/// Called when the thread reaches a scheduling point. Derives its pending event from the operation `next`.
#[inline]
pub fn arrives(t: &Thread, next: &Operation) {
    with_state!(state => {
        state.arrives(t, next);
        if table::live() == 1 || t.keep.get() > 0 {
            state.runs_undecided(t);
        }
    });
}

/// Cancels the script's choices (timeout, spurious wake-up) for a futex wait that does not begin, because the futex word has changed.
#[inline]
pub fn skips_wait(t: &Thread) {
    with_state!(state => (state.of(t.id).expires, crate::detect::weak::scripted(t.id).is_spurious) = (false, false));
}

/// Notes that the wait which the script wants to time out cannot, because its deadline is too distant.
#[inline]
pub fn cannot_expire(t: &Thread) {
    with_state!(state => (state.of(t.id).expires, state.log.has_long_timeout) = (false, true));
}

/// Whether the script lets the thread's next wait expire at once.
#[inline]
pub fn expires(t: &Thread) -> bool {
    with_state!(state => state.of(t.id).expires).unwrap_or(false)
}

/// Called when the thread begins the wait in its `wait` field. Sets the pending event that ends the wait.
#[inline]
pub fn waits(t: &Thread) {
    with_state!(state => state.waits(t));
}

/// Logs the end of the thread.
#[inline]
pub fn ends(t: &Thread) {
    with_state!(state => state.add(t.id, 0, Timing::Eager, Action::Local));
}

/// The thread that runs next, unless the policy is to decide.
#[inline]
pub fn pick(question: &Question<'_>) -> Option<ThreadId> {
    with_state!(state => state.pick(question)).flatten()
}

/// Forgets the locations in this memory range, which is about to hold other objects.
#[inline]
pub fn forget(address: u64, len: u64) {
    with_state!(state => {
        state.settle();
        state.locations.forget(address, len);
    });
}

/// Marks the log as cut, because something happens that it cannot describe. The run ends at its next event.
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

/// Whether the run ends early because its event log was cut, or because a probe has got its answer.
pub fn was_cut() -> bool {
    STATE.some_mut().is_some_and(|state| state.is_over())
}

/// Completes the event log and writes it to the records, at the end of the run.
pub fn finish(how: EndKind) {
    IS_ON.set(false);
    if let Some(mut state) = STATE.borrow_mut().take() {
        state.finish(matches!(how, EndKind::Exit(_)));
        report::write(&Record::Log(state.log));
    }
}
