//! Pauses a thread before an operation so that other threads can reach the object first.
//!
//! Unless pauses overlap, one thread is paused at a time, so when no other thread can run, the pause is not the reason. Threads that poll or
//! sleep may be waiting for the paused one. Each pause therefore waits for a few operations, yields and sleeps only,
//! and draws on an allowance of about one baseline run for more. That bounds a run at a small multiple of its length.

use super::Pending;
use super::edges::{Test, Touch};
use crate::held_back::{BOUNDED_SPIN, VAIN_SPINS};
use crate::{Cause, Question, Rng};
use alloc::vec::Vec;
use deadheat_model::ThreadId;
use deadheat_model::search::{Edge, PauseLength, Reversals};

/// Pauses of a run before they thin out, shared between its sources.
const DENSE_PAUSES: u64 = 1024;
/// The same for one source, at least.
const MIN_DENSE_PAUSES: u64 = 4;
/// Scheduling points and yields that every pause waits for.
const FREE_POINTS: u64 = 64;
const FREE_YIELDS: u64 = 4;
/// The run's allowance beyond that of the baseline.
const EXTRA_POINTS: u64 = 4096;
const EXTRA_YIELDS: u64 = 32;
/// Timed waits that may expire during one pause, and during all.
const SLEEPS_PER_PAUSE: u32 = 8;
const SLEEPS_PER_RUN: u32 = 64;
/// Virtual nanoseconds between the first and the last of one pause: a program that polls until its own time-out must
/// not fail because of the pause.
const MAX_SLEEP: u64 = 500_000_000;

#[derive(Clone, Copy, Debug)]
struct Pause {
    thread: ThreadId,
    operation: Pending,
    /// It ends once the thread is overtaken.
    is_short: bool,
    /// The thread that followed the operation in the recorded run.
    reader: Option<ThreadId>,
    /// The location of the operation to wait for; any if `None`.
    target: Option<u64>,
    /// The scheduling point at which the pause began.
    since: u64,
    /// The latest scheduling point at which it was decided whether the pause goes on.
    until: u64,
    yields: u64,
    sleeps: u32,
    first_deadline: Option<u64>,
    /// Another thread has operated on the object.
    overtaken: bool,
    /// The pause ends at the next operation.
    due: bool,
}

/// What happens at a scheduling point during a pause.
pub(super) enum Wait {
    /// The base policy picks one of the other threads.
    Others,
    /// This thread runs.
    Run(ThreadId),
    /// The pause is over.
    Over(Test),
}

#[derive(Clone, Debug)]
pub(super) struct Pauses {
    sources: Vec<u64>,
    /// How often a thread has reached each source.
    arrivals: Vec<u64>,
    length: PauseLength,
    rng: Rng,
    current: Option<Pause>,
    /// The thread whose pause comes next.
    held: Option<(ThreadId, Pending)>,
    points_left: u64,
    yields_left: u64,
    sleeps_left: u32,
    /// The pauses that yields have ended.
    vain_spins: u32,
}

impl Pauses {
    pub fn new(reversals: &Reversals) -> Pauses {
        Pauses {
            arrivals: alloc::vec![0; reversals.sources.len()],
            sources: reversals.sources.clone(),
            length: reversals.length,
            rng: Rng::new(reversals.seed),
            current: None,
            held: None,
            points_left: reversals.patience.0.saturating_add(EXTRA_POINTS),
            yields_left: reversals.patience.1.saturating_add(EXTRA_YIELDS),
            sleeps_left: SLEEPS_PER_RUN,
            vain_spins: 0,
        }
    }

    #[inline]
    pub fn has_sources(&self) -> bool {
        !self.sources.is_empty()
    }

    #[inline]
    pub fn paused(&self) -> Option<ThreadId> {
        self.current.map(|pause| pause.thread)
    }

    /// Whether a thread that reaches this location is to be paused: always at first, then with probability dense / n.
    #[inline]
    pub fn selects(&mut self, location: u64) -> bool {
        self.has_sources() && self.selects_source(location)
    }

    fn selects_source(&mut self, location: u64) -> bool {
        let Ok(at) = self.sources.binary_search(&location) else {
            return false;
        };
        self.arrivals[at] += 1;
        let dense = (DENSE_PAUSES / self.sources.len() as u64).max(MIN_DENSE_PAUSES);
        self.arrivals[at] <= dense || self.rng.chance(dense, self.arrivals[at])
    }

    pub fn begin(&mut self, thread: ThreadId, operation: Pending, step: u64, edge: Option<Edge>) {
        self.current = Some(Pause {
            thread,
            operation,
            is_short: self.length == PauseLength::Shortest
                || self.length == PauseLength::Mixed && self.rng.chance(1, 2),
            reader: edge.map(|edge| edge.reader),
            target: edge.map(|edge| edge.target),
            since: step,
            until: step,
            yields: 0,
            sleeps: 0,
            first_deadline: None,
            overtaken: false,
            due: false,
        });
    }

    /// Ends the pause without a decision. It is charged like any other, or each pause could last as long again.
    pub fn cancel(&mut self) {
        self.held = None;
        if let Some(pause) = self.current.take() {
            self.charge(&pause);
        }
    }

    /// Takes what a pause has waited for from the run's allowance.
    fn charge(&mut self, pause: &Pause) {
        let waited = pause.until.saturating_sub(pause.since);
        self.points_left = self.points_left.saturating_sub(waited.saturating_sub(FREE_POINTS));
        self.yields_left = self
            .yields_left
            .saturating_sub(pause.yields.saturating_sub(FREE_YIELDS));
    }

    pub fn held(&self) -> Option<ThreadId> {
        self.held.map(|(thread, _)| thread)
    }

    #[inline]
    fn may_hold(&self, pause: &Pause, next: &Pending) -> bool {
        let is_other_source = next.pause && next.location != pause.operation.location;
        self.length == PauseLength::Overlapping && is_other_source && self.held.is_none()
    }

    /// Holds a thread that has reached `next` during a pause, if pauses overlap there. Returns whether it does.
    pub fn hold(&mut self, thread: ThreadId, next: &Pending) -> bool {
        let holds = self.current.is_some_and(|pause| self.may_hold(&pause, next));
        self.held = self.held.or(holds.then_some((thread, *next)));
        holds
    }

    /// A pause is over, so that of the held thread begins.
    pub fn go_on_with_held(&mut self, step: u64) {
        if let Some((thread, operation)) = self.held.take() {
            self.begin(thread, operation, step, None);
        }
    }

    /// Whether a pause may begin or end where the running thread has reached `next`.
    #[inline]
    pub fn needs_decision(&self, step: u64, next: Option<&Pending>) -> bool {
        match &self.current {
            Some(pause) => {
                next.is_some_and(|next| pause.due || self.may_hold(pause, next)) || self.is_overdue(pause, step)
            }
            None => next.is_some_and(|next| next.pause),
        }
    }

    /// Another thread executes an operation. Returns the paused operation's location if this is the first to overtake it.
    #[inline]
    pub fn executed(&mut self, touch: Touch, location: u64) -> Option<u64> {
        let pause = self.current.as_mut().filter(|p| p.operation.touch.conflicts(touch))?;
        pause.due |= pause.is_short && pause.target.is_none_or(|target| target == location);
        (!core::mem::replace(&mut pause.overtaken, true)).then_some(pause.operation.location)
    }

    /// `q` lists the threads other than the paused one. `at_operation`: the running thread has reached an operation on
    /// an object.
    pub fn wait(&mut self, q: &Question<'_>, at_operation: bool) -> Wait {
        let Some(mut pause) = self.current.take() else {
            return Wait::Others;
        };
        pause.until = q.step;
        let wait = self.decide(&mut pause, q, at_operation);
        match wait {
            Wait::Over(_) => self.charge(&pause),
            _ => self.current = Some(pause),
        }
        wait
    }

    fn decide(&mut self, pause: &mut Pause, q: &Question<'_>, at_operation: bool) -> Wait {
        // The held thread may be why nobody else can run.
        let is_valid = self.held.is_none();
        let over = |test| match pause.overtaken {
            true => Wait::Over(Test::Reversed),
            false => Wait::Over(if is_valid { test } else { Test::None }),
        };
        if pause.due && (at_operation || q.cause != Cause::Point) {
            return over(Test::Reversed);
        }
        pause.yields += u64::from(q.cause.gives_way());
        let may_be_bounded = q.cause != Cause::Spin && self.vain_spins < VAIN_SPINS;
        if pause.yields > FREE_YIELDS + self.yields_left + if may_be_bounded { BOUNDED_SPIN } else { 0 } {
            self.vain_spins = self.vain_spins.saturating_add(1);
            return over(Self::gave_up(self.yields_left));
        }
        if self.is_overdue(pause, q.step) {
            return over(Self::gave_up(self.points_left));
        }
        if q.enabled.iter().any(|e| !e.timeout) {
            return self.preferred(pause, q).map_or(Wait::Others, Wait::Run);
        }
        let sleeper = q.oldest(|e| e.timeout).and_then(|thread| q.entry(thread));
        if let Some(sleeper) = sleeper.filter(|_| pause.sleeps < SLEEPS_PER_PAUSE && self.sleeps_left > 0)
            && sleeper
                .stamp
                .saturating_sub(*pause.first_deadline.get_or_insert(sleeper.stamp))
                <= MAX_SLEEP
        {
            pause.sleeps += 1;
            self.sleeps_left -= 1;
            return Wait::Run(sleeper.thread);
        }
        over(Test::Exhausted)
    }

    /// A short pause runs the recorded reader first. A long one runs it last, so that third threads act in between.
    fn preferred(&self, pause: &mut Pause, q: &Question<'_>) -> Option<ThreadId> {
        let reader = pause.reader?;
        if pause.is_short {
            pause.reader = None;
            return q.entry(reader).filter(|e| !e.timeout).map(|e| e.thread);
        }
        if q.cause == Cause::Point && q.can_go_on() {
            return None;
        }
        let third = q
            .oldest(|e| !e.timeout && e.thread != reader)
            .filter(|_| !q.cause.gives_way());
        pause.reader = third.and(pause.reader);
        third
    }

    /// A pause that had an allowance and used it up was a full test; one that found it empty was none.
    fn gave_up(allowance: u64) -> Test {
        if allowance > 0 { Test::Exhausted } else { Test::None }
    }

    #[inline]
    fn is_overdue(&self, pause: &Pause, step: u64) -> bool {
        step.saturating_sub(pause.since) > FREE_POINTS + self.points_left
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of a hundred pauses end as soon as another thread has used the object.
    fn short_pauses(length: PauseLength) -> usize {
        let mut pauses = Pauses::new(&Reversals {
            length,
            ..Reversals::default()
        });
        let operation = Pending {
            touch: Touch {
                object: 64,
                writes: true,
            },
            location: 1,
            pause: false,
            test: Test::None,
            is_try_lock: false,
        };
        let is_short = |step: &u64| {
            pauses.begin(ThreadId::MAIN, operation, *step, None);
            pauses.executed(operation.touch, 3);
            pauses.needs_decision(*step, Some(&operation))
        };
        (0..100).filter(is_short).count()
    }

    #[test]
    fn one_run_can_have_pauses_of_both_lengths() {
        assert_eq!(
            [PauseLength::Longest, PauseLength::Shortest].map(short_pauses),
            [0, 100]
        );
        assert!((25..75).contains(&short_pauses(PauseLength::Mixed)));
    }
}
