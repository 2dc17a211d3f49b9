//! Pauses a thread before an operation so that other threads can reach the object first.
//!
//! A run that tests edges (tries to reverse pairs of conflicting operations) pauses one thread at a time, so if no other thread can run, no
//! second pause is to blame. A run with [ranks](super::ranks) pauses several, and then resumes the one with the lowest rank. Threads that
//! poll or sleep may be waiting for the paused one. Each pause therefore lasts for only a few operations, yields and sleeps. To wait
//! longer, it draws on a budget of about the length of one run under the default schedule. That bounds a run at a small multiple of its
//! usual length.

use super::PendingOperation;
use super::edges::{PauseOutcome, Touch};
use super::ranks::RandomThreadPauseChooser;
use crate::held_back::{BOUNDED_SPIN, VAIN_SPINS};
use crate::{Cause, Question, Rng};
use alloc::vec::Vec;
use deadheat_model::ThreadId;
use deadheat_model::search::{Reversals, SyncConflictEdge, ThreadPauseLength};

/// The number of pauses in a run, divided evenly among the code locations at which it pauses threads, after which pauses become
/// increasingly rare.
const PAUSES_BEFORE_SAMPLING: u64 = 1024;
/// The minimum number of pauses at one source location before pauses there become increasingly rare.
const MIN_PAUSES_BEFORE_SAMPLING: u64 = 4;
/// The number of scheduling points (and, in `BUDGET_EXEMPT_YIELDS_PER_PAUSE`, of yields) that every pause may last before it draws on the run's budget for
/// pauses.
const BUDGET_EXEMPT_STEPS_PER_PAUSE: u64 = 64;
const BUDGET_EXEMPT_YIELDS_PER_PAUSE: u64 = 4;
/// A run's budget for pauses is the number of scheduling points of a run under the default schedule, plus this many. `PAUSE_BUDGET_EXTRA_YIELDS` is the
/// corresponding addition for yields.
const PAUSE_BUDGET_EXTRA_STEPS: u64 = 4096;
const PAUSE_BUDGET_EXTRA_YIELDS: u64 = 32;
/// The number of timed waits that may expire during one pause. `MAX_TIMEOUTS_IN_ALL_PAUSES` is the limit for all pauses of a run.
const MAX_TIMEOUTS_PER_PAUSE: u32 = 8;
const MAX_TIMEOUTS_IN_ALL_PAUSES: u32 = 64;
/// The maximum virtual nanoseconds between the first and the last timed wait that expire during one pause. A program that polls until its
/// own timeout must not fail because of the pause.
const MAX_SLEEP_NANOS_PER_PAUSE: u64 = 500_000_000;
/// The maximum number of threads that are paused at once.
const MAX_PAUSED_THREADS: usize = 8;
/// In a run that pauses several threads at random, one in this many pauses ends as soon as another thread makes a conflicting operation.
/// After a long pause, the thread would miss the values that the object had in the meantime.
const SHORT_PAUSE_ONE_IN_N: u64 = 8;

#[derive(Clone, Copy, Debug)]
struct ActiveThreadPause {
    thread: ThreadId,
    operation: PendingOperation,
    rank: u64,
    /// Whether the pause ends as soon as another thread makes a conflicting operation on the object.
    is_short: bool,
    /// The thread whose conflicting operation followed the paused operation in the recorded run.
    reader: Option<ThreadId>,
    /// The code location of the conflicting operation that ends a short pause. If `None`, any conflicting operation on the object ends it.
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
    ends_at_next_operation: bool,
}

/// What happens at a scheduling point during a pause.
pub(super) enum PauseDecision {
    /// The pause goes on, and the base policy picks one of the threads that are not paused.
    Others,
    /// The pause goes on, and the given thread runs next.
    Run(ThreadId),
    /// The pause is over.
    Over(PauseOutcome),
}

#[derive(Clone, Debug)]
pub(super) struct ThreadPauseController {
    sources: Vec<u64>,
    /// For each code location in `sources`, at which threads are to be paused, the number of times that a thread has reached it.
    arrivals: Vec<u64>,
    ranks: Option<RandomThreadPauseChooser>,
    /// Whether every pause is short: it ends as soon as another thread makes a conflicting operation.
    are_short: bool,
    rng: Rng,
    /// The current pauses, sorted so that the one that ends next is the last.
    paused: Vec<ActiveThreadPause>,
    points_left: u64,
    yields_left: u64,
    sleeps_left: u32,
    /// The number of pauses that were ended because other threads yielded too often.
    pauses_ended_by_yields: u32,
}

impl ThreadPauseController {
    pub fn new(reversals: &Reversals) -> ThreadPauseController {
        ThreadPauseController {
            arrivals: alloc::vec![0; reversals.sources.len()],
            sources: reversals.sources.clone(),
            ranks: (reversals.length == ThreadPauseLength::Ranked)
                .then(|| RandomThreadPauseChooser::new(reversals.sources.len())),
            are_short: reversals.length == ThreadPauseLength::Shortest,
            rng: Rng::new(reversals.seed),
            paused: Vec::new(),
            points_left: reversals.patience.0.saturating_add(PAUSE_BUDGET_EXTRA_STEPS),
            yields_left: reversals.patience.1.saturating_add(PAUSE_BUDGET_EXTRA_YIELDS),
            sleeps_left: MAX_TIMEOUTS_IN_ALL_PAUSES,
            pauses_ended_by_yields: 0,
        }
    }

    #[inline]
    pub fn can_pause_threads(&self) -> bool {
        !self.sources.is_empty() || self.ranks.is_some()
    }

    /// Whether the runtime must report every operation to the policy, because a pause may begin or end even at a frequently reached
    /// location.
    #[inline]
    pub fn needs_every_operation(&self) -> bool {
        !self.paused.is_empty()
            || self.ranks.as_ref().map_or(
                !self.sources.is_empty(),
                RandomThreadPauseChooser::needs_every_operation,
            )
    }

    /// The thread whose pause ends next.
    #[inline]
    pub fn next_thread_to_resume(&self) -> Option<ThreadId> {
        self.paused.last().map(|pause| pause.thread)
    }

    pub fn is_thread_paused(&self, thread: ThreadId) -> bool {
        self.paused.iter().any(|pause| pause.thread == thread)
    }

    /// Decides whether a thread that reaches this code location is paused, and returns the rank of that pause. Of several paused threads,
    /// the one with the lowest rank resumes first.
    #[inline]
    pub fn resume_order_if_pausing(&mut self, location: u64, is_window: bool) -> Option<u64> {
        match &mut self.ranks {
            Some(ranks) => {
                let is_untested = self.sources.binary_search(&location).is_ok();
                ranks.draw_pause_and_resume_order(&mut self.rng, location, is_window, is_untested)
            }
            None => (!self.sources.is_empty() && self.should_pause_at_location(location)).then_some(0),
        }
    }

    /// Whether to pause at this location, in a run that tries to reverse given pairs of conflicting operations. At the first location of
    /// such a pair, the first `dense` arrivals are always paused, and the n-th after that with probability `dense / n`.
    fn should_pause_at_location(&mut self, location: u64) -> bool {
        let Ok(at) = self.sources.binary_search(&location) else {
            return false;
        };
        self.arrivals[at] += 1;
        let dense = (PAUSES_BEFORE_SAMPLING / self.sources.len() as u64).max(MIN_PAUSES_BEFORE_SAMPLING);
        self.arrivals[at] <= dense || self.rng.chance(dense, self.arrivals[at])
    }

    pub fn begin_pause(
        &mut self,
        thread: ThreadId,
        operation: PendingOperation,
        step: u64,
        edge: Option<SyncConflictEdge>,
    ) {
        let pause = ActiveThreadPause {
            thread,
            operation,
            rank: operation.pause_rank.unwrap_or(0),
            is_short: self.are_short || self.ranks.is_some() && self.rng.chance(1, SHORT_PAUSE_ONE_IN_N),
            reader: edge.map(|edge| edge.reader),
            target: edge.map(|edge| edge.target),
            since: step,
            until: step,
            yields: 0,
            sleeps: 0,
            first_deadline: None,
            overtaken: false,
            ends_at_next_operation: false,
        };
        self.paused.insert(0, pause);
        self.sort_by_resume_order();
    }

    fn sort_by_resume_order(&mut self) {
        self.paused
            .sort_by_key(|pause| (pause.ends_at_next_operation, core::cmp::Reverse(pause.rank)));
    }

    /// Ends a thread's pause, if it has one, without an outcome. Its length is still taken from the run's budget for pauses, or every later
    /// pause could last as long again.
    #[inline]
    pub fn cancel_pause(&mut self, thread: ThreadId) {
        if let Some(at) = self.paused.iter().position(|pause| pause.thread == thread) {
            let pause = self.paused.remove(at);
            self.charge_to_pause_budget(&pause);
        }
    }

    /// Subtracts the scheduling points and yields that a pause has lasted, beyond the few that every pause gets for free, from the run's
    /// budget for pauses.
    fn charge_to_pause_budget(&mut self, pause: &ActiveThreadPause) {
        let waited = pause.until.saturating_sub(pause.since);
        self.points_left = self
            .points_left
            .saturating_sub(waited.saturating_sub(BUDGET_EXEMPT_STEPS_PER_PAUSE));
        self.yields_left = self
            .yields_left
            .saturating_sub(pause.yields.saturating_sub(BUDGET_EXEMPT_YIELDS_PER_PAUSE));
    }

    /// Whether a thread that has reached `next` is to be paused now.
    #[inline]
    pub fn should_begin_pause(&self, next: &PendingOperation) -> bool {
        next.pause_rank.is_some() && self.paused.len() < if self.ranks.is_some() { MAX_PAUSED_THREADS } else { 1 }
    }

    /// Whether a scheduling decision is needed because a pause may begin or end now that the running thread has reached the operation
    /// `next`.
    #[inline]
    pub fn may_begin_or_end_pause(&self, step: u64, next: Option<&PendingOperation>) -> bool {
        let may_end = |pause: &ActiveThreadPause| {
            pause.ends_at_next_operation && next.is_some() || self.has_exceeded_step_limit(pause, step)
        };
        next.is_some_and(|next| self.should_begin_pause(next)) || self.paused.last().is_some_and(may_end)
    }

    /// Notes an operation of a thread that is not paused. `reversed` is called with the location of each paused operation that this one is
    /// the first to conflict with.
    #[inline]
    pub fn on_operation_executed(&mut self, touch: Touch, location: u64, mut reversed: impl FnMut(u64)) {
        let mut is_due = false;
        for pause in self
            .paused
            .iter_mut()
            .filter(|pause| pause.operation.access.conflicts_with(touch))
        {
            if !core::mem::replace(&mut pause.overtaken, true) {
                reversed(pause.operation.location);
            }
            if pause.is_short && !pause.ends_at_next_operation && pause.target.is_none_or(|target| target == location) {
                (pause.ends_at_next_operation, is_due) = (true, true);
            }
        }
        if is_due {
            self.sort_by_resume_order();
        }
    }

    /// Decides whether the pause that ends next goes on, and which thread runs. `q` lists the threads that are not paused. `at_operation`
    /// says whether the running thread has reached an operation on an object.
    pub fn continue_or_end_next_pause(&mut self, q: &Question<'_>, at_operation: bool) -> PauseDecision {
        let Some(mut pause) = self.paused.pop() else {
            return PauseDecision::Others;
        };
        pause.until = q.step;
        let wait = self.decide_if_pause_continues(&mut pause, q, at_operation);
        match wait {
            // Ranked pauses overlap, so they are charged only if the other threads have kept running, as pollers do.
            PauseDecision::Over(_)
                if self.ranks.is_some() && (pause.ends_at_next_operation || q.enabled.iter().all(|e| e.timeout)) => {}
            PauseDecision::Over(_) => self.charge_to_pause_budget(&pause),
            _ => self.paused.push(pause),
        }
        wait
    }

    fn decide_if_pause_continues(
        &mut self,
        pause: &mut ActiveThreadPause,
        q: &Question<'_>,
        at_operation: bool,
    ) -> PauseDecision {
        // Another paused thread may be why nobody else can run. It also goes before any sleeper.
        let is_valid = self.paused.is_empty();
        let over = |test| match pause.overtaken {
            true => PauseDecision::Over(PauseOutcome::Reversed),
            false => PauseDecision::Over(if is_valid { test } else { PauseOutcome::None }),
        };
        if pause.ends_at_next_operation && (at_operation || q.cause != Cause::Point) {
            return over(PauseOutcome::Reversed);
        }
        pause.yields += u64::from(q.cause.gives_way());
        let may_be_bounded = q.cause != Cause::Spin && self.pauses_ended_by_yields < VAIN_SPINS;
        if pause.yields
            > BUDGET_EXEMPT_YIELDS_PER_PAUSE + self.yields_left + if may_be_bounded { BOUNDED_SPIN } else { 0 }
        {
            self.pauses_ended_by_yields = self.pauses_ended_by_yields.saturating_add(1);
            return over(Self::outcome_at_pause_limit(self.yields_left));
        }
        if self.has_exceeded_step_limit(pause, q.step) {
            return over(Self::outcome_at_pause_limit(self.points_left));
        }
        if q.enabled.iter().any(|e| !e.timeout) {
            return self
                .preferred_thread_during_pause(pause, q)
                .map_or(PauseDecision::Others, PauseDecision::Run);
        }
        let sleeper = q.oldest(|e| e.timeout).and_then(|thread| q.entry(thread));
        if let Some(sleeper) =
            sleeper.filter(|_| is_valid && pause.sleeps < MAX_TIMEOUTS_PER_PAUSE && self.sleeps_left > 0)
            && sleeper
                .stamp
                .saturating_sub(*pause.first_deadline.get_or_insert(sleeper.stamp))
                <= MAX_SLEEP_NANOS_PER_PAUSE
        {
            pause.sleeps += 1;
            self.sleeps_left -= 1;
            return PauseDecision::Run(sleeper.thread);
        }
        over(PauseOutcome::Exhausted)
    }

    /// The thread to prefer during a pause. A short pause first runs the thread that followed the paused operation in the recorded run. A
    /// long pause runs it last, so that third threads act in between.
    fn preferred_thread_during_pause(&self, pause: &mut ActiveThreadPause, q: &Question<'_>) -> Option<ThreadId> {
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

    /// The outcome of a pause that hit its length limit. It counts as a complete attempt to reverse the order of the operations only if the
    /// run had some budget for pauses left when the pause began.
    fn outcome_at_pause_limit(allowance: u64) -> PauseOutcome {
        if allowance > 0 {
            PauseOutcome::Exhausted
        } else {
            PauseOutcome::None
        }
    }

    #[inline]
    fn has_exceeded_step_limit(&self, pause: &ActiveThreadPause, step: u64) -> bool {
        step.saturating_sub(pause.since) > BUDGET_EXEMPT_STEPS_PER_PAUSE + self.points_left
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn operation(object: u64, rank: u64) -> PendingOperation {
        PendingOperation {
            access: Touch { object, writes: true },
            location: object,
            pause_rank: Some(rank),
            pause_outcome: PauseOutcome::None,
            is_try_lock: false,
        }
    }

    fn pauses(length: ThreadPauseLength) -> ThreadPauseController {
        ThreadPauseController::new(&Reversals {
            length,
            ..Reversals::default()
        })
    }

    #[test]
    fn threads_resume_by_rank_and_only_the_last_pause_shows_that_an_edge_is_forced() {
        let mut pauses = pauses(ThreadPauseLength::Ranked);
        for (thread, rank) in [(1, 5), (2, 9), (3, 2)] {
            pauses.begin_pause(ThreadId(thread), operation(thread.into(), rank), 0, None);
        }
        let nobody = Question {
            step: 1,
            running: ThreadId::MAIN,
            cause: Cause::Blocked,
            enabled: &[],
        };
        let ends = [(); 3].map(|()| {
            (
                pauses.next_thread_to_resume().unwrap().0,
                matches!(
                    pauses.continue_or_end_next_pause(&nobody, false),
                    PauseDecision::Over(PauseOutcome::Exhausted)
                ),
            )
        });
        assert_eq!(ends, [(3, false), (1, false), (2, true)]);
    }

    #[test]
    fn only_some_ranked_pauses_end_when_the_thread_is_overtaken() {
        let short_pauses = |length| {
            let (mut pauses, overtaking) = (
                pauses(length),
                PendingOperation {
                    pause_rank: None,
                    ..operation(64, 0)
                },
            );
            let is_short = |_: &u64| {
                pauses.cancel_pause(ThreadId::MAIN);
                pauses.begin_pause(ThreadId::MAIN, operation(64, 0), 0, None);
                pauses.on_operation_executed(overtaking.access, 3, drop);
                pauses.may_begin_or_end_pause(0, Some(&overtaking))
            };
            (0..100).filter(is_short).count()
        };
        assert_eq!(
            [ThreadPauseLength::Longest, ThreadPauseLength::Shortest].map(short_pauses),
            [0, 100]
        );
        assert!((4..25).contains(&short_pauses(ThreadPauseLength::Ranked)));
    }
}
