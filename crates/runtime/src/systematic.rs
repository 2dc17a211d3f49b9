//! The runs of the exhaustive search: they follow a script and log their events ([`deadheat_model::execution`]).
//!
//! A script is a prefix of the execution: which thread makes each event, and with which outcome. Such a run has the scheduling points of
//! any other, and only decides which thread runs and which weak choices (stale reads, spurious wake-ups and the like) are made. So its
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
use deadheat_model::execution::{
    DporRunScript, EventExecutionTiming, LogTruncationReason, LoggedEventAction, Obstacle, TargetedRunThreadOrder,
};
use deadheat_model::{MemoryOrder, Operation, SiteKind, ThreadId};
use deadheat_schedule::Question;
use deadheat_wire::record::{EndKind, Record};
pub use state::Intent;
use state::ScriptedRunState;

static SCRIPTED_RUN_STATE: Held<Option<ScriptedRunState>> = Held::new(None);
/// Whether the run is currently logging events for the exhaustive search.
static IS_LOGGING_EVENTS: Shared<Cell<bool>> = Shared::cell(false);

/// Begins to follow the exhaustive search's script, which prescribes the first events of the run, and to log events. Called at the end of
/// the start-up.
pub fn start_scripted_run(script: &'static DporRunScript, aim_order: TargetedRunThreadOrder) {
    *SCRIPTED_RUN_STATE.borrow_mut() = Some(ScriptedRunState::new(script, aim_order));
    IS_LOGGING_EVENTS.set(true);
    scheduler().is_scripted.set(true);
    scheduler().watch_every_point();
}

/// Evaluates an expression with the scripted run's state, if events are being logged. Ends the run if the log has been cut short.
macro_rules! with_state {
    ($state:ident => $body:expr) => {
        if IS_LOGGING_EVENTS.get() {
            core::hint::cold_path();
            let result = SCRIPTED_RUN_STATE.some_mut().map(|mut $state| $body);
            stop_logging_if_truncated_or_stuck();
            result
        } else {
            None
        }
    };
}

#[inline(never)]
fn stop_logging_if_truncated_or_stuck() {
    let (is_cut, is_stuck) = SCRIPTED_RUN_STATE
        .some_mut()
        .map_or((false, true), |state| (state.should_end_run(), state.is_stuck));
    IS_LOGGING_EVENTS.set(!is_cut && !is_stuck);
    if is_cut {
        ending::end_early();
    }
}

/// Notes what the intercepted call at the thread's next scheduling point is going to do.
#[inline]
pub fn intends(t: &Thread, intent: Intent) {
    with_state!(state => state.set_next_call_intent(t, intent));
}

/// Announces the atomic operation that the thread is about to make as its next event.
#[inline]
pub fn reaches(t: &Thread, site: &Site, address: u64, len: u64) {
    with_state!(state => state.announce_atomic_operation(t, site, address, len));
}

/// Announces the thread's next event: a library call that reads or writes the part of the C library's state at this address.
#[inline]
pub fn set_pending_libc_state_access(t: &Thread, address: u64, writes: bool) {
    with_state!(state => state.set_pending_libc_state_access(t, address, writes));
}

/// Called before the thread makes a weak compare-exchange, so that the exhaustive search can make it fail spuriously.
#[inline]
pub fn weak_exchange(t: &Thread) {
    with_state!(state => state.choose_weak_cas_failure(t));
}

/// Logs whether the thread's compare-exchange succeeded.
#[inline]
pub fn exchanged(t: &Thread, success: bool) {
    with_state!(state => state.log_compare_exchange_result(t.id, success));
}

/// Logs a fence of the thread. `kind` is that of the fence's statement, or `None` if the fence is a futex call.
#[inline]
pub fn log_fence(thread: ThreadId, order: MemoryOrder, kind: Option<SiteKind>) {
    with_state!(state => table::thread(thread).map(|t| state.log_fence(t, order, kind)));
}

/// Logs that the thread's atomic operation, whose instruction may not have executed yet, is also a full fence. With `is_dummy`, it is one
/// only because its variable seems to exist just for that purpose, and the fence is logged with the operation's call stack hash.
#[inline]
pub fn log_implied_fence(thread: ThreadId, is_dummy: bool) {
    with_state!(state => {
        let (unsettled, key) = (state.write_awaiting_value.take(), if is_dummy { state.thread_state_mut(thread).key } else { 0 });
        state.log_event(thread, key, EventExecutionTiming::Eager, LoggedEventAction::Fence(MemoryOrder::SequentiallyConsistent));
        state.write_awaiting_value = unsettled;
    });
}

/// Logs that the thread finds the one-time initialisation (`pthread_once`) at this address already completed. There is no scheduling point
/// for that.
#[inline]
pub fn passes_once(t: &Thread, address: u64) {
    with_state!(state => state.log_once_already_done(t.id, address));
}

/// Called when the thread reaches a scheduling point. Derives its pending event from the operation `next`.
#[inline]
pub fn on_scheduling_point(t: &Thread, next: &Operation) {
    with_state!(state => {
        state.derive_pending_event(t, next);
        if table::live() == 1 || t.keep.get() > 0 {
            state.execute_without_decision(t);
        }
    });
}

/// Cancels the timeout or spurious wake-up that the exhaustive search chose for a futex wait that does not begin, because the futex word
/// has changed.
#[inline]
pub fn skips_wait(t: &Thread) {
    with_state!(state => (state.thread_state_mut(t.id).expires, crate::detect::weak::scripted_behaviour_of(t.id).is_spurious) = (false, false));
}

/// Notes that a wait which the exhaustive search wants to time out cannot do so, because its deadline is too distant.
#[inline]
pub fn note_timeout_too_distant(t: &Thread) {
    with_state!(state => (state.thread_state_mut(t.id).expires, state.log.has_long_timeout) = (false, true));
}

/// Whether the exhaustive search has chosen that the thread's next wait times out at once.
#[inline]
pub fn should_next_wait_time_out(t: &Thread) -> bool {
    with_state!(state => state.thread_state_mut(t.id).expires).unwrap_or(false)
}

/// Called when the thread begins the wait in its `wait` field. Sets the pending event that ends the wait.
#[inline]
pub fn on_wait_begin(t: &Thread) {
    with_state!(state => state.on_wait_begin(t));
}

/// Logs the end of the thread.
#[inline]
pub fn log_thread_end(t: &Thread) {
    with_state!(state => state.log_event(t.id, 0, EventExecutionTiming::Eager, LoggedEventAction::Local));
}

/// The thread that runs next in a run of the exhaustive search. `None` if the scheduling policy is to decide.
#[inline]
pub fn pick_next_thread(question: &Question<'_>) -> Option<ThreadId> {
    with_state!(state => state.pick_next_thread(question)).flatten()
}

/// Forgets the atomic variables and synchronisation objects in this memory range, which is about to hold other objects.
#[inline]
pub fn forget(address: u64, len: u64) {
    with_state!(state => {
        state.fill_in_last_written_value();
        state.locations.forget_memory_range(address, len);
    });
}

/// Marks the exhaustive search's event log as cut short, because something happens that it cannot describe. The run ends at its next event.
#[inline]
pub fn give_up(obstacle: Obstacle) {
    if IS_LOGGING_EVENTS.get() {
        truncate_event_log_with_reason(obstacle);
    }
}

#[cold]
fn truncate_event_log_with_reason(obstacle: Obstacle) {
    if let Some(mut state) = SCRIPTED_RUN_STATE.some_mut() {
        state.cut_log_short(LogTruncationReason::Obstacle(obstacle));
    }
}

/// Whether the run ends early because its event log was cut short, or because it only had to test whether a loop ends by itself and has the
/// answer.
pub fn has_run_ended_early() -> bool {
    SCRIPTED_RUN_STATE
        .some_mut()
        .is_some_and(|state| state.should_end_run())
}

/// Completes the event log and writes it to the records, at the end of the run.
pub fn write_event_log(how: EndKind) {
    IS_LOGGING_EVENTS.set(false);
    if let Some(mut state) = SCRIPTED_RUN_STATE.borrow_mut().take() {
        state.finish_log(matches!(how, EndKind::Exit(_)));
        report::write(&Record::Log(state.log));
    }
}
