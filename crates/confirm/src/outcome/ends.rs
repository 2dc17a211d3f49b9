//! How the runs of a stage ended. Every controlled run is noted here, so that a hunt can account for all failures at its end.

pub mod stalled;

use crate::outcome::Outcome;
use crate::outcome::bad_end::BadEnd;
use crate::run::output::Output;
use crate::run::{End, Run};
use deadheat_wire::plan::Plan;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The maximum number of different failures that are kept.
const MAX_FAILURES: usize = 64;

thread_local! {
    /// The notes of this thread's runs while [`Ends::defer`] collects them.
    static DEFERRED: RefCell<Option<Vec<Note>>> = const { RefCell::new(None) };
}

/// What is needed to repeat a run.
#[derive(Clone, Debug)]
pub struct Seen {
    /// Its plan.
    pub plan: Plan,
    /// The hash of its schedule, or 0 if the runtime did not see its end.
    pub hash: u64,
}

/// A run that failed.
#[derive(Clone, Debug)]
pub struct Failure {
    /// How.
    pub outcome: Outcome,
    /// How and where.
    pub end: BadEnd,
    /// Whether the failure is only a candidate: an access to a freed block by a check that may be merged or hoisted.
    pub is_candidate: bool,
    /// The run.
    pub seen: Seen,
}

/// What a script can see of a run that passed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Visible {
    /// How it ended.
    pub end: End,
    /// Its standard output and standard error, or nothing if no script reads them.
    pub outputs: [Output; 2],
    /// The hashes of the files that it has written and left behind, if a script may read them.
    pub files: BTreeMap<PathBuf, u64>,
}

/// What is kept of one run.
#[derive(Debug)]
pub enum Note {
    /// It was stopped or bounded, or it failed a check after a long stall.
    Undecided,
    /// It passed. The details are there if a script judges them.
    Passed(Option<Box<(Visible, Seen)>>),
    /// It failed.
    Failed(Box<Failure>),
}

impl Note {
    /// The note of a run. `visible` is asked only if it passed.
    pub fn of(plan: &Plan, run: &Run, visible: impl FnOnce() -> Option<Visible>) -> Note {
        let seen = || Seen {
            plan: plan.clone(),
            hash: run.records.schedule_hash().unwrap_or(0),
        };
        match Outcome::of(run) {
            Outcome::Exit(0) if !run.records.ended_early => Note::Passed(visible().map(|all| Box::new((all, seen())))),
            outcome if outcome.as_harm().is_none() || stalled::is_stalled_failure(run) => Note::Undecided,
            outcome => Note::Failed(Box::new(Failure {
                outcome,
                end: BadEnd::of(run),
                is_candidate: matches!(plan.mode, deadheat_wire::plan::Mode::Statements { .. })
                    && run.records.freed_uses.first().is_some_and(|used| used.access.is_some()),
                seen: seen(),
            })),
        }
    }
}

#[derive(Debug, Default)]
struct Noted {
    runs: u64,
    has_passed: bool,
    /// Each kind of failure, with the number of the first run that had it.
    first: Vec<(Outcome, u64)>,
    failures: Vec<Failure>,
    /// The first two passing runs that a script could tell apart.
    visible: Vec<(Visible, Seen)>,
}

/// The ends of the controlled runs of a stage.
#[derive(Debug, Default)]
pub struct Ends {
    noted: Mutex<Noted>,
    /// The failed checks of runs with a long stall.
    pub stalled: stalled::StalledFailures,
}

impl Ends {
    fn noted(&self) -> MutexGuard<'_, Noted> {
        self.noted.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes how the next run ended.
    pub fn note(&self, note: Note) {
        if DEFERRED.with_borrow(Option::is_some) {
            return DEFERRED.with_borrow_mut(|deferred| deferred.get_or_insert_default().push(note));
        }
        let noted = &mut *self.noted();
        noted.runs += 1;
        match note {
            Note::Undecided => {}
            Note::Passed(details) => {
                noted.has_passed = true;
                let is_new = |new: &Visible| noted.visible.len() < 2 && noted.visible.iter().all(|old| old.0 != *new);
                let new = details.filter(|details| is_new(&details.0));
                noted.visible.extend(new.map(|details| *details));
            }
            Note::Failed(new) => {
                if noted.first.len() < MAX_FAILURES && !noted.first.iter().any(|(old, _)| old.alike(&new.outcome)) {
                    noted.first.push((new.outcome.clone(), noted.runs));
                }
                let has_room = noted.failures.len() < MAX_FAILURES;
                match noted.failures.iter_mut().find(|old| old.end.same(&new.end)) {
                    Some(old) if old.is_candidate && !new.is_candidate => *old = *new,
                    None if has_room => noted.failures.push(*new),
                    _ => {}
                }
            }
        }
    }

    /// Does `work`, and returns the notes of its runs instead of keeping them. Parallel work is then noted in a fixed order.
    pub fn defer<T>(work: impl FnOnce() -> T) -> (T, Vec<Note>) {
        let outer = DEFERRED.replace(Some(Vec::new()));
        let result = work();
        (result, DEFERRED.replace(outer).unwrap_or_default())
    }

    /// The number, from 1, of the first run that ended in a way of which this is true.
    pub fn first(&self, is_meant: impl Fn(&Outcome) -> bool) -> Option<u64> {
        let noted = self.noted();
        let meant = noted.first.iter().filter(|(outcome, _)| is_meant(outcome));
        meant.map(|(_, number)| *number).min()
    }

    /// Whether a run has passed.
    pub fn has_passed(&self) -> bool {
        self.noted().has_passed
    }

    /// The first run with each different failure.
    pub fn failures(&self) -> Vec<Failure> {
        self.noted().failures.clone()
    }

    /// Forgets the failures so far, because their runs rested on a wrong assumption and are made again.
    pub fn forget_failures(&self) {
        self.noted().failures.clear();
    }

    /// A passing run that a script could tell from this one.
    pub fn other_than(&self, usual: &Visible) -> Option<(Visible, Seen)> {
        self.noted().visible.iter().find(|(other, _)| other != usual).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::plans;

    fn note(end: End) -> Note {
        let run = Run { end, ..Run::default() };
        Note::of(&plans::baseline(), &run, || None)
    }

    #[test]
    fn each_different_failure_is_kept_with_the_number_of_its_first_run() {
        let ends = Ends::default();
        assert_eq!((ends.first(|_| true), ends.has_passed()), (None, false));
        for status in [0, 2, 3, 2, 4] {
            ends.note(note(End::Exit(status)));
        }
        assert_eq!((ends.first(|_| true), ends.has_passed()), (Some(2), true));
        assert_eq!(ends.first(|end| *end == Outcome::Exit(4)), Some(5));
        let failures = Vec::from_iter(ends.failures().into_iter().map(|failure| failure.outcome));
        assert_eq!(failures, [2, 3, 4].map(Outcome::Exit));
    }
}
