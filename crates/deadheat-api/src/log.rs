//! Logs the calls, returns and panics of a scenario's execution, either to deadheat's runtime or, in a native run, to memory.

use crate::hooks::{ScenarioRuntimeHooks, UninstrumentedCounter};
use crate::protocol::history::{History, Note};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// One logged event of an execution (a call, a return, a panic or the end): its kind, its number, its text and its logical time.
type TimestampedEvent = (Note, u64, String, u64);

pub(crate) fn lock_ignoring_poison<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) enum CallEventLog {
    /// Events are sent to deadheat's runtime, until the counter is set to close the log.
    Tool(&'static ScenarioRuntimeHooks, UninstrumentedCounter),
    /// Events are kept in memory, with a logical clock and one list for each call, so that the threads share no lock. The last list is for
    /// events that belong to no call.
    Native(AtomicU64, Vec<Mutex<Vec<TimestampedEvent>>>),
}

impl CallEventLog {
    pub fn new(hooks: Option<&'static ScenarioRuntimeHooks>, calls: usize) -> CallEventLog {
        match hooks {
            Some(hooks) => CallEventLog::Tool(hooks, UninstrumentedCounter::new(0)),
            None => CallEventLog::Native(AtomicU64::new(0), (0..=calls).map(|_| Mutex::default()).collect()),
        }
    }

    pub fn note(&self, note: Note, number: usize, text: &str) {
        match self {
            CallEventLog::Tool(hooks, is_closed) if is_closed.add(0) == 0 => hooks.note(note, number as u64, text),
            CallEventLog::Tool(..) => {}
            CallEventLog::Native(clock, lists) => {
                let time = clock.fetch_add(1, Ordering::SeqCst);
                lock_ignoring_poison(&lists[number.min(lists.len() - 1)]).push((
                    note,
                    number as u64,
                    text.into(),
                    time,
                ));
            }
        }
    }

    /// Ends the log, since a thread that was left blocked may return during a later execution. Returns a native log's history.
    pub fn close(&self) -> History {
        match self {
            CallEventLog::Tool(_, is_closed) => {
                is_closed.add(1);
                History::default()
            }
            CallEventLog::Native(_, lists) => {
                let mut history = History::new(lists.len() - 1);
                for (note, number, text, time) in lists
                    .iter()
                    .flat_map(|list| std::mem::take(&mut *lock_ignoring_poison(list)))
                {
                    history.add(note, number, &text, time);
                }
                history
            }
        }
    }
}
