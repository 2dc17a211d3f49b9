//! Where the notes of an execution go.

use crate::hooks::{Counter, Hooks};
use crate::protocol::history::{History, Note};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// A note with its number, its text and its time.
type Timed = (Note, u64, String, u64);

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) enum Log {
    /// deadheat gets them, until the counter is set.
    Tool(&'static Hooks, Counter),
    /// A clock, and a list for each call, so that the threads share no lock. The last list is for the other notes.
    Native(AtomicU64, Vec<Mutex<Vec<Timed>>>),
}

impl Log {
    pub fn new(hooks: Option<&'static Hooks>, calls: usize) -> Log {
        match hooks {
            Some(hooks) => Log::Tool(hooks, Counter::new(0)),
            None => Log::Native(AtomicU64::new(0), (0..=calls).map(|_| Mutex::default()).collect()),
        }
    }

    pub fn note(&self, note: Note, number: usize, text: &str) {
        match self {
            Log::Tool(hooks, is_closed) if is_closed.add(0) == 0 => hooks.note(note, number as u64, text),
            Log::Tool(..) => {}
            Log::Native(clock, lists) => {
                let time = clock.fetch_add(1, Ordering::SeqCst);
                lock(&lists[number.min(lists.len() - 1)]).push((note, number as u64, text.into(), time));
            }
        }
    }

    /// Ends the log, since a thread that was left blocked may return during a later execution. Returns a native log's history.
    pub fn close(&self) -> History {
        match self {
            Log::Tool(_, is_closed) => {
                is_closed.add(1);
                History::default()
            }
            Log::Native(_, lists) => {
                let mut history = History::new(lists.len() - 1);
                for (note, number, text, time) in lists.iter().flat_map(|list| std::mem::take(&mut *lock(list))) {
                    history.add(note, number, &text, time);
                }
                history
            }
        }
    }
}
