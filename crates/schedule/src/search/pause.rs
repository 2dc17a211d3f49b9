//! Pauses a thread before an operation so that other threads can reach the object first.
//!
//! A run that tests edges pauses one thread at a time, so if no other thread can run, no second pause is to blame. A run with
//! [ranks](super::ranks) pauses several, and then resumes the one with the lowest rank. Threads that poll or sleep may be waiting for the
//! paused one. Each pause therefore lasts for only a few operations, yields and sleeps. To wait longer, it draws on an allowance of about
//! the length of one run under the default schedule. That bounds a run at a small multiple of its usual length.

use super::Pending;
use super::edges::{Test, Touch};
use super::ranks::Ranks;
use crate::held_back::{BOUNDED_SPIN, VAIN_SPINS};
use crate::{Cause, Question, Rng};
use alloc::vec::Vec;
use deadheat_model::ThreadId;
use deadheat_model::search::{Edge, PauseLength, Reversals};

/// The number of pauses in a run, divided among the source locations of its edges, after which pauses become increasingly rare.
const DENSE_PAUSES: u64 = 1024;
/// The minimum number of pauses at one source location before pauses there become increasingly rare.
const MIN_DENSE_PAUSES: u64 = 4;
/// The scheduling points (and, in `FREE_YIELDS`, the yields) that every pause may last without using the run's allowance.
const FREE_POINTS: u64 = 64;
const FREE_YIELDS: u64 = 4;
/// The scheduling points (and, in `EXTRA_YIELDS`, the yields) that a run may spend in pauses beyond those of a default-schedule run.
const EXTRA_POINTS: u64 = 4096;
const EXTRA_YIELDS: u64 = 32;
/// The number of timed waits that may expire during one pause. `SLEEPS_PER_RUN` is the limit for all pauses of a run.
const SLEEPS_PER_PAUSE: u32 = 8;
const SLEEPS_PER_RUN: u32 = 64;
/// The maximum virtual nanoseconds between the first and the last timed wait that expire during one pause. A program that polls until its
/// own timeout must not fail because of the pause.
const MAX_SLEEP: u64 = 500_000_000;
/// The maximum number of threads that are paused at once.
const MAX_PAUSED: usize = 8;
/// One in this many ranked pauses ends as soon as another thread makes a conflicting operation. A long pause would skip the values that the
/// object has in the meantime.
const SHORT_PAUSES: u64 = 8;

#[derive(Clone, Copy, Debug)]
struct Pause {
    thread: ThreadId,
    operation: Pending,
    rank: u64,
    /// Whether the pause ends as soon as another thread makes a conflicting operation on the object.
    is_short: bool,
    /// The thread whose conflicting operation followed the paused operation in the recorded run.
    reader: Option<ThreadId>,
    /// The location of the operation that a short pause waits for. Without one, any operation on the object ends it.
    target: Option<u64>,
    /// The scheduling point at which the pause began.
    since: u64,
    /// The latest scheduling point at which it was decided whether the pause goes on.
    until: u64,
    yields: u64,
    sleeps: u32,
    first_deadline: Option<u64>,
    /// Whether another thread has made a conflicting operation on the object during the pause.
    overtaken: bool,
    /// Whether the pause ends when the running thread reaches its next operation.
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
    ranks: Option<Ranks>,
    /// Whether every pause is short: it ends as soon as another thread makes a conflicting operation.
    are_short: bool,
    rng: Rng,
    /// The current pauses, sorted so that the one that ends next is the last.
    paused: Vec<Pause>,
    points_left: u64,
    yields_left: u64,
    sleeps_left: u32,
    /// The number of pauses that were ended because other threads yielded too often.
    vain_spins: u32,
}

impl Pauses {
    pub fn new(reversals: &Reversals) -> Pauses {
        Pauses {
            arrivals: alloc::vec![0; reversals.sources.len()],
            sources: reversals.sources.clone(),
            ranks: (reversals.length == PauseLength::Ranked).then(|| Ranks::new(reversals.sources.len())),
            are_short: reversals.length == PauseLength::Shortest,
            rng: Rng::new(reversals.seed),
            paused: Vec::new(),
            points_left: reversals.patience.0.saturating_add(EXTRA_POINTS),
            yields_left: reversals.patience.1.saturating_add(EXTRA_YIELDS),
            sleeps_left: SLEEPS_PER_RUN,
            vain_spins: 0,
        }
    }

    #[inline]
    pub fn has_sources(&self) -> bool {
        !self.sources.is_empty() || self.ranks.is_some()
    }

    /// Whether a pause may begin or end at any operation, even one at a hot location.
    #[inline]
    pub fn watches_all(&self) -> bool {
        !self.paused.is_empty() || self.ranks.as_ref().map_or(!self.sources.is_empty(), Ranks::watches_all)
    }

    /// The thread whose pause ends next.
    #[inline]
    pub fn paused(&self) -> Option<ThreadId> {
        self.paused.last().map(|pause| pause.thread)
    }

    pub fn holds(&self, thread: ThreadId) -> bool {
        self.paused.iter().any(|pause| pause.thread == thread)
    }

    /// Decides whether a thread that reaches this location is paused, and returns the rank of that pause. Lower ranks resume first.
    #[inline]
    pub fn select(&mut self, location: u64, is_window: bool) -> Option<u64> {
        match &mut self.ranks {
            Some(ranks) => {
                let is_untested = self.sources.binary_search(&location).is_ok();
                ranks.draw(&mut self.rng, location, is_window, is_untested)
            }
            None => (!self.sources.is_empty() && self.selects_source(location)).then_some(0),
        }
    }

    /// Whether to pause at this location in a run that tests edges. At an edge's source, the first `dense` arrivals are always paused, and
    /// the n-th after that with probability `dense / n`.
    fn selects_source(&mut self, location: u64) -> bool {
        let Ok(at) = self.sources.binary_search(&location) else {
            return false;
        };
        self.arrivals[at] += 1;
        let dense = (DENSE_PAUSES / self.sources.len() as u64).max(MIN_DENSE_PAUSES);
        self.arrivals[at] <= dense || self.rng.chance(dense, self.arrivals[at])
    }

    pub fn begin(&mut self, thread: ThreadId, operation: Pending, step: u64, edge: Option<Edge>) {
        let pause = Pause {
            thread,
            operation,
            rank: operation.pause.unwrap_or(0),
            is_short: self.are_short || self.ranks.is_some() && self.rng.chance(1, SHORT_PAUSES),
            reader: edge.map(|edge| edge.reader),
            target: edge.map(|edge| edge.target),
            since: step,
            until: step,
            yields: 0,
            sleeps: 0,
            first_deadline: None,
            overtaken: false,
            due: false,
        };
        self.paused.insert(0, pause);
        self.sort();
    }

    fn sort(&mut self) {
        self.paused
            .sort_by_key(|pause| (pause.due, core::cmp::Reverse(pause.rank)));
    }

    /// Ends a thread's pause, if it has one, without a result. Its length is still taken from the run's allowance, or every later pause
    /// could last as long again.
    #[inline]
    pub fn cancel(&mut self, thread: ThreadId) {
        if let Some(at) = self.paused.iter().position(|pause| pause.thread == thread) {
            let pause = self.paused.remove(at);
            self.charge(&pause);
        }
    }

    /// Subtracts the scheduling points and yields that a pause has lasted, beyond the free ones, from the run's allowance for pauses.
    fn charge(&mut self, pause: &Pause) {
        let waited = pause.until.saturating_sub(pause.since);
        self.points_left = self.points_left.saturating_sub(waited.saturating_sub(FREE_POINTS));
        self.yields_left = self
            .yields_left
            .saturating_sub(pause.yields.saturating_sub(FREE_YIELDS));
    }

    /// Whether a thread that has reached `next` is to be paused now.
    #[inline]
    pub fn may_begin(&self, next: &Pending) -> bool {
        next.pause.is_some() && self.paused.len() < if self.ranks.is_some() { MAX_PAUSED } else { 1 }
    }

    /// Whether a pause may begin or end where the running thread has reached `next`.
    #[inline]
    pub fn needs_decision(&self, step: u64, next: Option<&Pending>) -> bool {
        let may_end = |pause: &Pause| pause.due && next.is_some() || self.is_overdue(pause, step);
        next.is_some_and(|next| self.may_begin(next)) || self.paused.last().is_some_and(may_end)
    }

    /// Notes an operation of a thread that is not paused. `reversed` is called with the location of each paused operation that this one is
    /// the first to conflict with.
    #[inline]
    pub fn executed(&mut self, touch: Touch, location: u64, mut reversed: impl FnMut(u64)) {
        let mut is_due = false;
        for pause in self
            .paused
            .iter_mut()
            .filter(|pause| pause.operation.touch.conflicts(touch))
        {
            if !core::mem::replace(&mut pause.overtaken, true) {
                reversed(pause.operation.location);
            }
            if pause.is_short && !pause.due && pause.target.is_none_or(|target| target == location) {
                (pause.due, is_due) = (true, true);
            }
        }
        if is_due {
            self.sort();
        }
    }

    /// Decides whether the pause that ends next goes on, and which thread runs. `q` lists the threads that are not paused. `at_operation`
    /// says whether the running thread has reached an operation on an object.
    pub fn wait(&mut self, q: &Question<'_>, at_operation: bool) -> Wait {
        let Some(mut pause) = self.paused.pop() else {
            return Wait::Others;
        };
        pause.until = q.step;
        let wait = self.decide(&mut pause, q, at_operation);
        match wait {
            // Ranked pauses overlap, so they are charged only if the other threads have kept running, as pollers do.
            Wait::Over(_) if self.ranks.is_some() && (pause.due || q.enabled.iter().all(|e| e.timeout)) => {}
            Wait::Over(_) => self.charge(&pause),
            _ => self.paused.push(pause),
        }
        wait
    }

    fn decide(&mut self, pause: &mut Pause, q: &Question<'_>, at_operation: bool) -> Wait {
        // Another paused thread may be why nobody else can run. It also goes before any sleeper.
        let is_valid = self.paused.is_empty();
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
        if let Some(sleeper) = sleeper.filter(|_| is_valid && pause.sleeps < SLEEPS_PER_PAUSE && self.sleeps_left > 0)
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

    /// The thread to prefer during a pause. A short pause first runs the thread that followed the paused operation in the recorded run. A
    /// long pause runs it last, so that third threads act in between.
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

    /// The outcome of a pause that hit its limit. It counts as a full test of the edge only if the run had some allowance left when it
    /// began.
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

    fn operation(object: u64, rank: u64) -> Pending {
        Pending {
            touch: Touch { object, writes: true },
            location: object,
            pause: Some(rank),
            test: Test::None,
            is_try_lock: false,
        }
    }

    fn pauses(length: PauseLength) -> Pauses {
        Pauses::new(&Reversals {
            length,
            ..Reversals::default()
        })
    }

    #[test]
    fn threads_resume_by_rank_and_only_the_last_pause_shows_that_an_edge_is_forced() {
        let mut pauses = pauses(PauseLength::Ranked);
        for (thread, rank) in [(1, 5), (2, 9), (3, 2)] {
            pauses.begin(ThreadId(thread), operation(thread.into(), rank), 0, None);
        }
        let nobody = Question {
            step: 1,
            running: ThreadId::MAIN,
            cause: Cause::Blocked,
            enabled: &[],
        };
        let ends = [(); 3].map(|()| {
            (
                pauses.paused().unwrap().0,
                matches!(pauses.wait(&nobody, false), Wait::Over(Test::Exhausted)),
            )
        });
        assert_eq!(ends, [(3, false), (1, false), (2, true)]);
    }

    #[test]
    fn only_some_ranked_pauses_end_when_the_thread_is_overtaken() {
        let short_pauses = |length| {
            let (mut pauses, overtaking) = (
                pauses(length),
                Pending {
                    pause: None,
                    ..operation(64, 0)
                },
            );
            let is_short = |_: &u64| {
                pauses.cancel(ThreadId::MAIN);
                pauses.begin(ThreadId::MAIN, operation(64, 0), 0, None);
                pauses.executed(overtaking.touch, 3, drop);
                pauses.needs_decision(0, Some(&overtaking))
            };
            (0..100).filter(is_short).count()
        };
        assert_eq!(
            [PauseLength::Longest, PauseLength::Shortest].map(short_pauses),
            [0, 100]
        );
        assert!((4..25).contains(&short_pauses(PauseLength::Ranked)));
    }
}
