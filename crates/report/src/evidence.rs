//! What the trace of a finding says about its cause.

use crate::call::{Call, Effect, is_statement};
use crate::finding::{Event, Finding, Frame, Waiting};
use crate::frame::{is_same_line, is_same_line_and_column, user_frame};
use crate::trace::TracedTask;
use crate::words;
use deadheat_model::FindingKind;

impl Finding {
    pub(crate) fn trace_events(&self) -> &[Event] {
        self.story.as_ref().map_or(&[], |story| &story.events)
    }

    /// The async tasks that appear in the finding's trace and are not among its suspended tasks.
    pub(crate) fn running_tasks(&self) -> impl Iterator<Item = &TracedTask> {
        let traced = self.story.iter().flat_map(|story| &story.tasks);
        traced.filter(|task| self.tasks.iter().all(|suspended| suspended.number != Some(task.number)))
    }

    /// The two steps of the finding's trace whose order decides whether the run fails, in the order that fails.
    pub(crate) fn events_whose_order_fails(&self) -> Option<[&Event; 2]> {
        let swap = self.story.as_ref()?.swap.as_ref()?;
        let event = |number| self.trace_events().iter().find(|event| event.number == number);
        Some([event(swap.first)?, event(swap.second)?])
    }

    /// The three events around the preemption that causes the failure: the thread's step before it, the other thread's step that observes
    /// the state in between, and the step that comes too late. `None` unless all are in the user's code, and the first and the last are
    /// different statements.
    pub(crate) fn events_around_preemption(&self) -> Option<[&Event; 3]> {
        let window = self.story.as_ref()?.swap.as_ref()?.window.as_ref()?;
        let events = [&window.opens, &window.observes, self.events_whose_order_fails()?[1]];
        let is_users = |event: &&Event| event.at.as_ref().is_some_and(is_statement);
        let is_one_statement = events[0]
            .at
            .as_ref()
            .zip(events[2].at.as_ref())
            .is_some_and(|(a, b)| is_same_line_and_column(a, b));
        (self.accesses.is_empty() && events.iter().all(is_users) && !is_one_statement).then_some(events)
    }

    /// The two statements of an atomicity violation that should be one step.
    pub(crate) fn atomicity_violation_frames(&self) -> Option<(&Frame, &Frame)> {
        let after = self.frame_where_preempted_thread_resumes()?;
        let swap = self.story.as_ref()?.swap.as_ref()?;
        let mut stack = swap.previous_stack.iter();
        let before = stack.find(|frame| frame.function == after.function);
        let mut steps = (before.or(user_frame(&swap.previous_stack))?, after);
        // Both may be in one call of the user's own lock function, which is then at fault.
        if is_same_line_and_column(steps.0, steps.1) {
            steps = (user_frame(&swap.previous_stack)?, user_frame(&swap.second_stack)?);
        }
        // Or both are in one call of a library's lock, and the other thread queued there for the gap that follows.
        let [_, resumed] = self.events_whose_order_fails()?;
        let is_in_lock = Call::of(&swap.second_stack, false).is_some_and(|call| call.effect.is_some());
        if is_same_line_and_column(steps.0, steps.1) && is_in_lock {
            let later = self
                .trace_events()
                .iter()
                .filter(|e| e.thread == resumed.thread && e.number > resumed.number);
            let next = later
                .filter_map(|event| event.at.as_ref())
                .find(|at| !is_same_line(at, steps.0));
            steps.1 = next.filter(|at| at.function == steps.0.function).unwrap_or(steps.1);
        }
        (is_statement(steps.0) && is_statement(steps.1)).then_some(steps)
    }

    /// The two steps of the user's code whose order matters: the one that comes too early, and the one that comes too late.
    /// If the decisive steps are inside a library, such as an executor, these are the last preemption in the user's code and
    /// the step of another thread that follows it.
    pub(crate) fn misordered_events(&self) -> Option<[&Event; 2]> {
        let is_users = |event: &&Event| event.at.as_ref().is_some_and(is_statement);
        if let Some(events) = self
            .events_whose_order_fails()
            .filter(|events| events.iter().all(is_users))
        {
            return Some(events);
        }
        let events: Vec<&Event> = self.trace_events().iter().filter(is_users).collect();
        let preempted = events
            .iter()
            .rposition(|event| event.effect == Some(Effect::Preempted))?;
        let thread = events[preempted].thread;
        let early = preempted + events[preempted..].iter().position(|event| event.thread != thread)?;
        let late = events[early..].iter().find(|event| event.thread == thread)?;
        Some([events[early], late])
    }

    /// Whether a run was made that passes, and in which the `late` step came before the `early` one.
    pub(crate) fn has_passing_run_if_swapped(&self, early: &Event, late: &Event) -> bool {
        let Some(swap) = self.story.as_ref().and_then(|story| story.swap.as_ref()) else {
            return false;
        };
        let position = |event: &Event| {
            swap.passing
                .iter()
                .position(|own| (own.thread, &own.at) == (event.thread, &event.at))
        };
        (early.number, late.number) == (swap.first, swap.second)
            || position(late).is_some_and(|late| position(early).is_none_or(|early| late < early))
    }

    /// The blocked threads, and those that wait for their locks. Threads that only join one are not part of a deadlock.
    pub(crate) fn involved_threads(&self) -> Vec<&Waiting> {
        let mut threads = self.blocked_threads();
        let is_ready = |waiting: &&Waiting| {
            self.threads_that_missed_wake_up()
                .is_some_and(|ready| ready.contains(&waiting.thread.number))
        };
        if threads.iter().any(is_ready) {
            threads.retain(|waiting| is_ready(waiting) || waiting.holder.is_some());
        }
        let is_behind = |waiting: &&Waiting| {
            let mut blocked = threads.iter().map(|thread| Some(thread.thread.number));
            !threads.contains(waiting) && !words::is_join(waiting) && blocked.any(|thread| thread == waiting.holder)
        };
        threads.extend(self.threads.iter().filter(is_behind).collect::<Vec<_>>());
        threads
    }

    /// The threads that have missed a wake-up, if runs have distinguished them from the threads that have a reason to wait.
    pub(crate) fn threads_that_missed_wake_up(&self) -> Option<&[u32]> {
        self.story.as_ref()?.ready.as_deref()
    }

    /// For a lost wake-up, the blocked wait that began first, and a signal on the same object that did not end that wait.
    pub(crate) fn missed_signal(&self) -> Option<(&Event, &Event)> {
        let events = self.trace_events();
        let last_wait = |waiting: &&Waiting| {
            let index = events.iter().rposition(|event| event.thread == waiting.thread.number)?;
            let is_ready = self
                .threads_that_missed_wake_up()
                .is_none_or(|ready| ready.contains(&waiting.thread.number));
            (events[index].effect == Some(Effect::Waits) && !words::is_join(waiting) && is_ready).then_some(index)
        };
        let index = self.blocked_threads().iter().filter_map(last_wait).min()?;
        let object = events[index].object.as_ref()?;
        let is_signal = |event: &&Event| event.effect == Some(Effect::Signals) && event.operates_on(object);
        let signal = events[index..]
            .iter()
            .find(is_signal)
            .or(events.iter().rfind(is_signal))?;
        let is_users = |event: &Event| event.at.as_ref().is_some_and(is_statement);
        let is_lost = matches!(self.kind, FindingKind::LostWakeup | FindingKind::Hang) && self.weak_memory.is_none();
        (is_lost && is_users(signal) && is_users(&events[index])).then_some((&events[index], signal))
    }

    /// The steps in which a waiting thread acquired the locks that it still holds, in order.
    pub(crate) fn held_lock_acquisitions(&self, waiting: &Waiting) -> Vec<&Event> {
        let mut held: Vec<&Event> = Vec::new();
        for event in self.trace_events().iter().filter(|e| e.thread == waiting.thread.number) {
            match event.effect {
                Some(Effect::Locks) => held.push(event),
                Some(Effect::Unlocks) => {
                    if let Some(index) = held
                        .iter()
                        .rposition(|lock| event.object.as_ref().is_some_and(|name| lock.operates_on(name)))
                    {
                        held.remove(index);
                    }
                }
                _ => {}
            }
        }
        held.retain(|event| waiting.holds_lock_of_event(event));
        held
    }
}

impl Waiting {
    pub(crate) fn holds_lock_of_event(&self, event: &Event) -> bool {
        self.locks.iter().any(|lock| event.operates_on(&lock.name))
    }
}
