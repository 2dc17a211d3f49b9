//! Which thread runs next in a scripted run.

use super::atomics::is_scope_over;
use super::objects;
use super::state::{Pending, State};
use crate::sched::state::scheduler;
use crate::thread::wait::Wait;
use crate::thread::{Thread, table};
use alloc::vec;
use deadheat_model::execution::{Action, Cut, Obstacle, Timing};
use deadheat_model::{Operation, ThreadId};
use deadheat_schedule::{Cause, Enabled, Question};

/// A thread that yields this often without an event is taken to wait for something that the log does not show.
const MAX_YIELDS: u32 = 1024;

/// The order in which pending events are executed once the script has ended.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Priority {
    Event,
    Teardown,
    End,
    /// A wait expires, or a sleep ends. The earliest deadline comes first.
    Time(u64),
}

impl State {
    pub fn pick(&mut self, q: &Question<'_>) -> Option<ThreadId> {
        self.settle();
        self.check_progress(q);
        let own = self.of(q.running);
        if own.pending.is_none() && (q.can_go_on() || q.cause == Cause::Blocked && core::mem::take(&mut own.expires)) {
            return Some(q.running);
        }
        self.note_wake_ups();
        if let Some(entry) = q
            .enabled
            .iter()
            .find(|entry| !entry.timeout && self.of(entry.thread).pending.is_none())
        {
            return Some(entry.thread);
        }
        let planned = self.planned();
        let thread = planned.or_else(|| self.by_default(q));
        let entry = thread.and_then(|thread| q.entry(thread)).copied();
        // A thread that stands before a lock or a join counts as runnable until it has begun to wait. Time would pass as a stall.
        if entry.is_none_or(|entry| entry.timeout)
            && let Some(blocked) = q.enabled.iter().find(|entry| self.can_begin_wait(entry))
        {
            return Some(blocked.thread);
        }
        match entry.filter(|entry| self.is_possible(entry.thread)) {
            Some(entry) => {
                self.make(entry.thread);
                return Some(entry.thread);
            }
            None if planned.is_some() => self.cut(Cut::Diverged),
            None if self.script.is_probe => self.is_answered = true,
            None => self.get_stuck(),
        }
        None
    }

    /// Executes the thread's pending event at a scheduling point that has no decision, because the thread is alone or cannot be preempted.
    pub fn runs_undecided(&mut self, t: &Thread) {
        match self.is_possible(t.id) && (self.choice(t.id).is_some() || !self.is_idle(t.id)) {
            true => self.make(t.id),
            false => self.get_stuck(),
        }
    }

    fn make(&mut self, thread: ThreadId) {
        if matches!(self.of(thread).pending, Some(Pending::End)) && self.planned().is_none() {
            self.note_blocked();
        }
        self.commit(thread);
    }

    fn get_stuck(&mut self) {
        self.note_blocked();
        self.is_stuck = true;
    }

    fn check_progress(&mut self, q: &Question<'_>) {
        self.yields += u32::from(q.cause.gives_way());
        let waits = table::thread(q.running).is_some_and(|t| matches!(t.wait.get(), Wait::Spin(..)));
        // The scheduler's own detection of spin loops has taken the place of an event's scheduling point.
        let spins = (waits || q.cause == Cause::Spin) && self.of(q.running).pending.is_some();
        if spins || self.yields > MAX_YIELDS {
            self.cut(Cut::Obstacle(Obstacle::Loop));
        } else if scheduler().others.get() || crate::sched::early_signals::has_near_timer() {
            self.cut(Cut::Obstacle(Obstacle::External));
        }
    }

    /// Logs the ends of the waits that the last event has brought about.
    fn note_wake_ups(&mut self) {
        let waker = (self.log.events.len() as u32).saturating_sub(1);
        for t in table::threads() {
            if matches!(self.of(t.id).pending, Some(Pending::Resume(_))) && t.wait.get().holds(t) {
                self.add(t.id, 0, Timing::Eager, Action::After(vec![waker]));
                let relocks = matches!(t.wait.get(), Wait::Condition(_));
                let own = self.of(t.id);
                (own.pending, own.key) = (relocks.then(|| objects::lock(t.with_mutex.get())), 0);
            }
        }
    }

    /// The thread of the script's first step that has not been executed yet.
    fn planned(&mut self) -> Option<ThreadId> {
        while let Some(step) = self.script.steps.get(self.step) {
            let own = &self.threads[step.thread.index()];
            if own.steps.get(own.count).is_some_and(|next| *next as usize <= self.step) {
                return Some(step.thread);
            }
            self.step += 1;
        }
        None
    }

    fn by_default(&mut self, q: &Question<'_>) -> Option<ThreadId> {
        if self.script.is_probe {
            let thread = self.running;
            let own = self.of(thread);
            let goes_on = own.rounds.repeats > 0 && !matches!(own.pending, Some(Pending::End));
            return (goes_on && !self.is_idle(thread)).then_some(thread);
        }
        self.reader
            .take()
            .or_else(|| self.for_aim(q))
            .or_else(|| Some(self.first(q, |_| true)?.1))
    }

    /// The runnable thread that the default order puts first among those that satisfy `is_among`, with the priority of its event.
    fn first(&mut self, q: &Question<'_>, is_among: impl Fn(ThreadId) -> bool) -> Option<(Priority, ThreadId)> {
        let mut rank = |entry: &Enabled| {
            let priority = match self.of(entry.thread).pending? {
                Pending::Teardown => Priority::Teardown,
                Pending::End => Priority::End,
                Pending::Sleep | Pending::Resume(_) => Priority::Time(table::thread(entry.thread)?.deadline.get()),
                _ => Priority::Event,
            };
            let can_run = is_among(entry.thread) && self.is_possible(entry.thread) && !self.is_idle(entry.thread);
            can_run.then_some((priority, entry.thread != self.running, entry.thread))
        };
        let (priority, _, thread) = q.enabled.iter().filter_map(&mut rank).min()?;
        Some((priority, thread))
    }

    /// The thread to run next so that the run gets closer to the script's aim: a given write, directly followed by another thread's access.
    fn for_aim(&mut self, q: &Question<'_>) -> Option<ThreadId> {
        let aim = self.aim?;
        let with_event =
            |first: Option<(Priority, ThreadId)>| Some(first.filter(|first| first.0 == Priority::Event)?.1);
        if let Some(before) = self.aim_order.before {
            // The main thread may have yet to create it.
            match with_event(self.first(q, |thread| thread == before || thread == ThreadId::MAIN)) {
                None => self.aim_order.before = None,
                next => return next,
            }
        }
        let Some(address) = self.next_address(aim.writer, aim.write) else {
            return with_event(self.first(q, |thread| thread == aim.writer));
        };
        let mut others = q
            .enabled
            .iter()
            .map(|entry| entry.thread)
            .filter(|thread| *thread != aim.writer);
        self.reader = others.find(|thread| self.next_address(*thread, aim.read) == Some(address));
        let during = self.aim_order.during;
        let other = with_event(self.first(q, |thread| Some(thread) == during))
            .or_else(|| with_event(self.first(q, |thread| thread != aim.writer)))
            .filter(|_| self.reader.is_none());
        other.or_else(|| self.aim.take().map(|aim| aim.writer))
    }

    /// The address of the thread's pending event, if that is an access with this key.
    fn next_address(&mut self, thread: ThreadId, key: u32) -> Option<u64> {
        let own = self.of(thread);
        match own.pending {
            Some(Pending::Access(access)) if own.key == key => Some(access.target.address),
            _ => None,
        }
    }

    /// Whether the thread can make its pending event without waiting.
    fn is_possible(&mut self, thread: ThreadId) -> bool {
        match self.of(thread).pending {
            Some(Pending::Access(access)) => !self.blocks(&access),
            Some(Pending::Join(other)) => table::thread(other).is_none_or(|other| other.ended.get()),
            Some(Pending::Scope(counter)) => is_scope_over(counter),
            _ => true,
        }
    }

    /// Whether the thread would only repeat the last round of its spin loop.
    fn is_idle(&mut self, thread: ThreadId) -> bool {
        let Some(own) = self.threads.get(thread.index()) else {
            return false;
        };
        let Some(Pending::Access(access)) = own.pending else {
            return false;
        };
        let round = own.rounds.idle_round(own.key, access.target).filter(|_| access.is_spin);
        round.is_some_and(|round| round.iter().all(|read| self.locations.state(read.target) == read.found))
    }

    /// Whether the thread would wait in the scheduler for its pending event if it ran.
    fn can_begin_wait(&mut self, entry: &Enabled) -> bool {
        !entry.timeout
            && matches!(entry.next, Operation::Acquire(..) | Operation::Join(_))
            && !self.is_possible(entry.thread)
    }
}
