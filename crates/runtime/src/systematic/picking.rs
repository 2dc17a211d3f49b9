//! Decides which thread runs next in a run of the exhaustive search, which follows a script and then a default order.

use super::atomics::have_scoped_threads_ended;
use super::objects;
use super::state::{PendingEvent, ScriptedRunState};
use crate::sched::state::scheduler;
use crate::thread::wait::Wait;
use crate::thread::{Thread, table};
use alloc::vec;
use deadheat_model::execution::{EventExecutionTiming, LogTruncationReason, LoggedEventAction, Obstacle};
use deadheat_model::{Operation, ThreadId};
use deadheat_schedule::{Cause, Enabled, Question};

/// A thread that yields this often without an event is taken to wait for something that the log does not show.
const MAX_YIELDS_WITHOUT_EVENT: u32 = 1024;

/// The order in which the threads' pending events are executed once the run has gone beyond the prefix that the exhaustive search
/// prescribes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum EventPriorityAfterScriptEnd {
    Event,
    Teardown,
    End,
    /// A wait expires, or a sleep ends. The earliest deadline comes first.
    Time(u64),
}

impl ScriptedRunState {
    pub fn pick_next_thread(&mut self, q: &Question<'_>) -> Option<ThreadId> {
        self.fill_in_last_written_value();
        self.truncate_log_on_spin_or_external(q);
        let own = self.thread_state_mut(q.running);
        if own.pending.is_none() && (q.can_go_on() || q.cause == Cause::Blocked && core::mem::take(&mut own.expires)) {
            return Some(q.running);
        }
        self.log_wake_ups();
        if let Some(entry) = q
            .enabled
            .iter()
            .find(|entry| !entry.timeout && self.thread_state_mut(entry.thread).pending.is_none())
        {
            return Some(entry.thread);
        }
        let planned = self.next_scripted_thread();
        let thread = planned.or_else(|| self.pick_after_script_end(q));
        let entry = thread.and_then(|thread| q.entry(thread)).copied();
        // A thread that stands before a lock or a join counts as runnable until it has begun to wait. Time would pass as a stall.
        if entry.is_none_or(|entry| entry.timeout)
            && let Some(blocked) = q.enabled.iter().find(|entry| self.would_start_waiting(entry))
        {
            return Some(blocked.thread);
        }
        match entry.filter(|entry| self.can_run_without_waiting(entry.thread)) {
            Some(entry) => {
                self.execute_pending_event(entry.thread);
                return Some(entry.thread);
            }
            None if planned.is_some() => self.cut_log_short(LogTruncationReason::Diverged),
            None if self.script.is_probe => self.is_answered = true,
            None => self.mark_run_stuck(),
        }
        None
    }

    /// Executes the thread's pending event at a scheduling point that has no decision, because the thread is alone or cannot be preempted.
    pub fn execute_without_decision(&mut self, t: &Thread) {
        match self.can_run_without_waiting(t.id)
            && (self.next_scripted_choice(t.id).is_some() || !self.would_only_repeat_spin_loop(t.id))
        {
            true => self.execute_pending_event(t.id),
            false => self.mark_run_stuck(),
        }
    }

    fn execute_pending_event(&mut self, thread: ThreadId) {
        if matches!(self.thread_state_mut(thread).pending, Some(PendingEvent::End))
            && self.next_scripted_thread().is_none()
        {
            self.log_blocked_accesses();
        }
        self.log_pending_event(thread);
    }

    fn mark_run_stuck(&mut self) {
        self.log_blocked_accesses();
        self.is_stuck = true;
    }

    fn truncate_log_on_spin_or_external(&mut self, q: &Question<'_>) {
        self.yields += u32::from(q.cause.gives_way());
        let waits = table::thread(q.running).is_some_and(|t| matches!(t.wait.get(), Wait::Spin(..)));
        // The scheduler's own detection of spin loops has taken the place of an event's scheduling point.
        let spins = (waits || q.cause == Cause::Spin) && self.thread_state_mut(q.running).pending.is_some();
        if spins || self.yields > MAX_YIELDS_WITHOUT_EVENT {
            self.cut_log_short(LogTruncationReason::Obstacle(Obstacle::Loop));
        } else if scheduler().others.get() || crate::sched::early_signals::has_near_timer() {
            self.cut_log_short(LogTruncationReason::Obstacle(Obstacle::External));
        }
    }

    /// Logs the ends of the waits that the last event has brought about.
    fn log_wake_ups(&mut self) {
        let waker = (self.log.events.len() as u32).saturating_sub(1);
        for t in table::threads() {
            if matches!(self.thread_state_mut(t.id).pending, Some(PendingEvent::Resume(_))) && t.wait.get().holds(t) {
                self.log_event(
                    t.id,
                    0,
                    EventExecutionTiming::Eager,
                    LoggedEventAction::After(vec![waker]),
                );
                let relocks = matches!(t.wait.get(), Wait::Condition(_));
                let own = self.thread_state_mut(t.id);
                (own.pending, own.key) = (relocks.then(|| objects::mutex_lock_event(t.with_mutex.get())), 0);
            }
        }
    }

    /// The thread of the first step in the exhaustive search's script that has not been executed yet.
    fn next_scripted_thread(&mut self) -> Option<ThreadId> {
        while let Some(step) = self.script.steps.get(self.step) {
            let own = &self.threads[step.thread.index()];
            if own.steps.get(own.count).is_some_and(|next| *next as usize <= self.step) {
                return Some(step.thread);
            }
            self.step += 1;
        }
        None
    }

    fn pick_after_script_end(&mut self, q: &Question<'_>) -> Option<ThreadId> {
        if self.script.is_probe {
            let thread = self.running;
            let own = self.thread_state_mut(thread);
            let goes_on = own.repeated_reads.repeats > 0 && !matches!(own.pending, Some(PendingEvent::End));
            return (goes_on && !self.would_only_repeat_spin_loop(thread)).then_some(thread);
        }
        self.reader
            .take()
            .or_else(|| self.pick_towards_write_read_pair(q))
            .or_else(|| Some(self.first_in_default_order(q, |_| true)?.1))
    }

    /// The runnable thread that the default order puts first among those that satisfy `is_among`, with the priority of its event.
    fn first_in_default_order(
        &mut self,
        q: &Question<'_>,
        is_among: impl Fn(ThreadId) -> bool,
    ) -> Option<(EventPriorityAfterScriptEnd, ThreadId)> {
        let mut rank = |entry: &Enabled| {
            let priority = match self.thread_state_mut(entry.thread).pending? {
                PendingEvent::Teardown => EventPriorityAfterScriptEnd::Teardown,
                PendingEvent::End => EventPriorityAfterScriptEnd::End,
                PendingEvent::Sleep | PendingEvent::Resume(_) => {
                    EventPriorityAfterScriptEnd::Time(table::thread(entry.thread)?.deadline.get())
                }
                _ => EventPriorityAfterScriptEnd::Event,
            };
            let can_run = is_among(entry.thread)
                && self.can_run_without_waiting(entry.thread)
                && !self.would_only_repeat_spin_loop(entry.thread);
            can_run.then_some((priority, entry.thread != self.running, entry.thread))
        };
        let (priority, _, thread) = q.enabled.iter().filter_map(&mut rank).min()?;
        Some((priority, thread))
    }

    /// The thread to run next so that the run gets closer to the script's aim: a given write, directly followed by another thread's access.
    fn pick_towards_write_read_pair(&mut self, q: &Question<'_>) -> Option<ThreadId> {
        let aim = self.aim?;
        let with_event = |first: Option<(EventPriorityAfterScriptEnd, ThreadId)>| {
            Some(first.filter(|first| first.0 == EventPriorityAfterScriptEnd::Event)?.1)
        };
        if let Some(before) = self.aim_order.before {
            // The main thread may have yet to create it.
            match with_event(self.first_in_default_order(q, |thread| thread == before || thread == ThreadId::MAIN)) {
                None => self.aim_order.before = None,
                next => return next,
            }
        }
        let Some(address) = self.pending_access_address(aim.writer, aim.write) else {
            return with_event(self.first_in_default_order(q, |thread| thread == aim.writer));
        };
        let mut others = q
            .enabled
            .iter()
            .map(|entry| entry.thread)
            .filter(|thread| *thread != aim.writer);
        self.reader = others.find(|thread| self.pending_access_address(*thread, aim.read) == Some(address));
        let during = self.aim_order.during;
        let other = with_event(self.first_in_default_order(q, |thread| Some(thread) == during))
            .or_else(|| with_event(self.first_in_default_order(q, |thread| thread != aim.writer)))
            .filter(|_| self.reader.is_none());
        other.or_else(|| self.aim.take().map(|aim| aim.writer))
    }

    /// The address of the thread's pending event, if that is an access whose key (a hash of its call stack and kind) is `key`.
    fn pending_access_address(&mut self, thread: ThreadId, key: u32) -> Option<u64> {
        let own = self.thread_state_mut(thread);
        match own.pending {
            Some(PendingEvent::Access(access)) if own.key == key => Some(access.target.address),
            _ => None,
        }
    }

    /// Whether the thread can make its pending event without waiting.
    fn can_run_without_waiting(&mut self, thread: ThreadId) -> bool {
        match self.thread_state_mut(thread).pending {
            Some(PendingEvent::Access(access)) => !self.would_access_block(&access),
            Some(PendingEvent::Join(other)) => table::thread(other).is_none_or(|other| other.ended.get()),
            Some(PendingEvent::Scope(counter)) => have_scoped_threads_ended(counter),
            _ => true,
        }
    }

    /// Whether the thread would only repeat the last iteration of its spin loop, and read the same values.
    fn would_only_repeat_spin_loop(&mut self, thread: ThreadId) -> bool {
        let Some(own) = self.threads.get(thread.index()) else {
            return false;
        };
        let Some(PendingEvent::Access(access)) = own.pending else {
            return false;
        };
        let round = own
            .repeated_reads
            .repeating_iteration_reads(own.key, access.target)
            .filter(|_| access.is_spin);
        round.is_some_and(|round| {
            round
                .iter()
                .all(|read| self.locations.read_current_state(read.target) == read.found)
        })
    }

    /// Whether the thread would wait in the scheduler for its pending event if it ran.
    fn would_start_waiting(&mut self, entry: &Enabled) -> bool {
        !entry.timeout
            && matches!(entry.next, Operation::Acquire(..) | Operation::Join(_))
            && !self.can_run_without_waiting(entry.thread)
    }
}
