//! The state of a scripted run of the exhaustive search: its log, and the event that each thread is about to execute.

use super::locations::{LoggedWrite, SyncLocationRef, SyncLocationTable};
use super::rounds::RepeatedReadDetector;
use crate::base::hash::FixedState;
use crate::memory::stacks;
use crate::thread::{NEVER, Thread};
use alloc::vec::Vec;
use deadheat_model::execution::{
    DporCallStackTreatment, DporLogEvent, DporRunScript, EventExecutionTiming, Log, LogTruncationReason,
    LoggedEventAction, Obstacle, Primitive, SyncAccessKind, TargetedRunThreadOrder, UnclassifiedCallStack,
    WriteThenAccessGoal,
};
use deadheat_model::{MemoryOrder, SiteKind, ThreadId};
use deadheat_schedule::Rng;
use hashbrown::HashMap;

/// The maximum number of events in a run.
const MAX_EVENTS_PER_RUN: usize = 10_000;

/// What an intercepted call is going to do, for the cases in which the exhaustive search cannot tell that from the operation at its
/// scheduling point.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Intent {
    /// The call performs this operation on the synchronisation object.
    Primitive(Primitive),
    /// The call performs this operation on the guard of a C++ static variable.
    Guard(Primitive),
    /// Waits for a condition variable with this mutex, perhaps with a timeout.
    #[allow(missing_docs)]
    Wait { mutex: u64, is_timed: bool },
    /// Waits for a futex word that has this value, perhaps with a timeout.
    #[allow(missing_docs)]
    FutexWait { expected: u32, is_timed: bool },
    /// Wakes this many waiters of a futex word.
    FutexWake(u32),
    /// The call does something that the exhaustive search has no model for.
    Unmodelled,
}

impl Intent {
    /// Describes an operation that waits until `deadline`, for the exhaustive search. The result is `Unmodelled` unless the deadline is
    /// `NEVER`.
    pub fn until(deadline: u64, operation: Primitive) -> Intent {
        if deadline == NEVER {
            Intent::Primitive(operation)
        } else {
            Intent::Unmodelled
        }
    }
}

/// Who performs an access in a run of the exhaustive search, and what further effect the access has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum AccessSideEffect {
    /// An atomic instruction of the program performs the access.
    Atomic,
    /// The runtime performs the access, and it has no further effect.
    None,
    /// After the access, the thread waits at this location.
    Enqueues,
    /// A futex wait: the thread waits at this location if it finds this value. With `None`, it only reads.
    FutexWait(Option<u32>),
    /// A futex wake, with the address of the futex word and the number of waiters to wake.
    FutexWake(u64, u32),
    /// The access ends a wait by a timeout.
    Expires,
    /// The access stores the first byte of the guard of a C++ static variable.
    GuardEnd,
}

#[derive(Clone, Copy)]
pub struct PendingSyncAccess {
    pub target: SyncLocationRef,
    pub operation: SyncAccessKind,
    pub orders: [MemoryOrder; 2],
    pub is_strict: bool,
    pub is_spin: bool,
    pub detail: AccessSideEffect,
}

/// The event that a thread is about to execute.
#[derive(Clone, Copy)]
pub enum PendingEvent {
    Access(PendingSyncAccess),
    Create,
    Join(ThreadId),
    /// Waits for the threads of the Rust thread scope whose counter of running threads is at this address.
    Scope(u64),
    /// Decrements a reference count, and is the last to do so if it has this value.
    Release(SyncLocationRef, u64),
    /// An event without effect that replaces a wait which returns at once.
    Local,
    Teardown,
    Sleep,
    /// The thread waits at this synchronisation object until it is woken or its wait expires.
    Resume(SyncLocationRef),
    /// The thread ends the process. This is not logged as an event, and is scheduled after the other threads' events.
    End,
}

#[derive(Default)]
pub struct ScriptedThreadState {
    /// The indices of this thread's steps in the script, the prefix of events that the exhaustive search prescribes.
    pub steps: Vec<u32>,
    /// The number of this thread's events so far. The next field is the log index of its latest one.
    pub count: usize,
    pub last: u32,
    pub intent: Option<Intent>,
    pub pending: Option<PendingEvent>,
    /// The key of the pending event: a hash of its call stack and kind of operation, or 0.
    pub key: u32,
    /// The condition variable, futex or barrier at which the thread's next wait takes place.
    pub enqueued: Option<SyncLocationRef>,
    /// The mutex that the thread's wait on a condition variable unlocks.
    pub mutex: Option<u64>,
    /// Whether the thread's next wait times out at once.
    pub expires: bool,
    /// The write of the thread's compare-exchange whose result is not known yet, and that write's position in modification order.
    pub exchange: Option<(LoggedWrite, usize)>,
    /// The address of a reference count whose next decrement is already covered by the thread's last event.
    pub released: Option<u64>,
    /// Whether the thread's next futex call belongs to its last event. That is a tail call, so its stack does not show this.
    pub has_notified: bool,
    /// The log index of the event with which the thread's teardown, the clean-up just before it exits, began.
    pub teardown: Option<u32>,
    /// The address of the running-thread counter of the Rust thread scope that this thread belongs to. `child_scope` is that of the thread
    /// that it creates next.
    pub scope: Option<u64>,
    pub child_scope: Option<u64>,
    pub repeated_reads: RepeatedReadDetector,
}

/// The last logged write, whose value is known only once its instruction has been executed.
#[derive(Clone, Copy)]
pub struct LoggedWriteWithUnknownValue {
    pub event: u32,
    pub target: SyncLocationRef,
}

pub struct ScriptedRunState {
    pub script: &'static DporRunScript,
    pub log: Log,
    pub threads: Vec<ScriptedThreadState>,
    pub locations: SyncLocationTable,
    /// For each pair of an interned call stack and a kind of operation, the cached key (a hash of both) and role (such as lock, reference
    /// count or spin loop).
    keys: HashMap<(u32, Option<SiteKind>), (u32, DporCallStackTreatment), FixedState>,
    /// The index of the first step in the exhaustive search's script that may not have been executed yet.
    pub step: usize,
    /// The thread of the last scheduled event.
    pub running: ThreadId,
    pub write_awaiting_value: Option<LoggedWriteWithUnknownValue>,
    /// The number of yields since the last event.
    pub yields: u32,
    /// Whether no thread has an event that can be executed. The policy then decides, so that a deadlock or a hang shows as in any run.
    pub is_stuck: bool,
    /// Whether the script is a probe, which tests if a loop ends by itself, and the run has answered that question.
    pub is_answered: bool,
    /// The write and the access by another thread that the run tries to execute back to back, until the write is executed. `reader` is then
    /// the thread that makes the access.
    pub aim: Option<WriteThenAccessGoal>,
    pub reader: Option<ThreadId>,
    pub aim_order: TargetedRunThreadOrder,
}

impl ScriptedRunState {
    pub fn new(script: &'static DporRunScript, aim_order: TargetedRunThreadOrder) -> ScriptedRunState {
        let mut state = ScriptedRunState {
            script,
            log: Log::default(),
            threads: Vec::new(),
            locations: SyncLocationTable::default(),
            keys: HashMap::with_hasher(FixedState),
            step: 0,
            running: ThreadId::MAIN,
            write_awaiting_value: None,
            yields: 0,
            is_stuck: false,
            is_answered: false,
            aim: script.aim,
            reader: None,
            aim_order,
        };
        state.log.events.reserve(2 * script.steps.len());
        (0..)
            .zip(&script.steps)
            .for_each(|(at, step)| state.thread_state_mut(step.thread).steps.push(at));
        state
    }

    pub fn thread_state_mut(&mut self, thread: ThreadId) -> &mut ScriptedThreadState {
        if self.threads.len() <= thread.index() {
            self.threads
                .resize_with(thread.index() + 1, ScriptedThreadState::default);
        }
        &mut self.threads[thread.index()]
    }

    pub fn cut_log_short(&mut self, cut: LogTruncationReason) {
        self.log.cut.get_or_insert(cut);
    }

    pub fn should_end_run(&self) -> bool {
        self.log.cut.is_some() || self.is_answered
    }

    /// The outcome that the exhaustive search's script prescribes for the thread's next event, or `None` if the script has no further step
    /// for this thread.
    pub fn next_scripted_choice(&mut self, thread: ThreadId) -> Option<u32> {
        let (steps, own) = (&self.script.steps, self.thread_state_mut(thread));
        own.steps.get(own.count).map(|at| steps[*at as usize].choice)
    }

    /// The key (a hash of the call stack and kind) and the role (such as lock, reference count or spin loop) of the operation at which the
    /// thread has entered the runtime.
    pub fn operation_stack_hash_and_role(
        &mut self,
        t: &Thread,
        kind: Option<SiteKind>,
        size: u64,
    ) -> (u32, DporCallStackTreatment) {
        let (number, roles, new_keys) = (stacks::last_of(t, false), &self.script.roles, &mut self.log.new_keys);
        *self.keys.entry((number, kind)).or_insert_with(|| {
            let stack = stacks::get(number);
            let key = stack.iter().fold(kind.map_or(0, |kind| kind as u64), |hash, frame| {
                Rng::new(hash ^ frame).bits()
            }) as u32;
            let known = roles.binary_search_by_key(&key, |(key, _)| *key).ok();
            new_keys.extend(known.is_none().then_some(UnclassifiedCallStack {
                key,
                kind,
                size: size as u8,
                stack,
            }));
            (key, known.map_or(DporCallStackTreatment::Plain, |at| roles[at].1))
        })
    }

    /// Logs an event, and returns its index.
    pub fn log_event(
        &mut self,
        thread: ThreadId,
        key: u32,
        timing: EventExecutionTiming,
        action: LoggedEventAction,
    ) -> u32 {
        self.fill_in_last_written_value();
        let index = self.log.events.len() as u32;
        let own = self.thread_state_mut(thread);
        (own.count, own.last) = (own.count + 1, index);
        let changes_nothing = match action {
            LoggedEventAction::Choice { taken, .. } => taken == 0,
            LoggedEventAction::Local => timing == EventExecutionTiming::Late,
            _ => matches!(action, LoggedEventAction::Access(_) | LoggedEventAction::Fence(_)),
        };
        if !changes_nothing {
            own.repeated_reads.clear();
        }
        self.yields = 0;
        self.log.events.push(DporLogEvent {
            thread,
            key,
            timing,
            action,
        });
        if self.log.events.len() > MAX_EVENTS_PER_RUN {
            self.cut_log_short(LogTruncationReason::Obstacle(Obstacle::TooLong));
        }
        index
    }
}
