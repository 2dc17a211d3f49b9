//! The state of a scripted run of the exhaustive search: its log, and the event that each thread is about to execute.

use super::locations::{Locations, Target, Write};
use super::rounds::Rounds;
use crate::base::hash::FixedState;
use crate::memory::stacks;
use crate::thread::{NEVER, Thread};
use alloc::vec::Vec;
use deadheat_model::execution::{
    Action, Aim, AimOrder, Cut, Event, Log, NewKey, Obstacle, Operation, Primitive, Role, Script, Timing,
};
use deadheat_model::{MemoryOrder, SiteKind, ThreadId};
use deadheat_schedule::Rng;
use hashbrown::HashMap;

/// The maximum number of events in a run.
const MAX_EVENTS: usize = 10_000;

/// What an intercepted call does, where the operation of its scheduling point does not say.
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
    /// The intent of an operation that waits until `deadline`. It is `Unmodelled` unless the deadline is `NEVER`.
    pub fn until(deadline: u64, operation: Primitive) -> Intent {
        if deadline == NEVER {
            Intent::Primitive(operation)
        } else {
            Intent::Unmodelled
        }
    }
}

/// Who performs an access in a scripted run, and what further effect the access has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Detail {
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
pub struct Access {
    pub target: Target,
    pub operation: Operation,
    pub orders: [MemoryOrder; 2],
    pub is_strict: bool,
    pub is_spin: bool,
    pub detail: Detail,
}

/// The event that a thread is about to execute.
#[derive(Clone, Copy)]
pub enum Pending {
    Access(Access),
    Create,
    Join(ThreadId),
    /// Waits for the threads of the scope whose counter is at this address.
    Scope(u64),
    /// Decrements a reference count, and is the last to do so if it has this value.
    Release(Target, u64),
    /// An event without effect that replaces a wait which returns at once.
    Local,
    Teardown,
    Sleep,
    /// The thread waits at this location until it is woken or its wait expires.
    Resume(Target),
    /// The thread ends the process. This is not logged as an event, and is scheduled after the other threads' events.
    End,
}

#[derive(Default)]
pub struct PerThread {
    /// The indices of this thread's steps in the script.
    pub steps: Vec<u32>,
    /// The number of this thread's events so far, and (`last`) the log index of its latest one.
    pub count: usize,
    pub last: u32,
    pub intent: Option<Intent>,
    pub pending: Option<Pending>,
    /// The key of the pending event: a hash of its call stack and kind of operation, or 0.
    pub key: u32,
    /// The location at which the thread's next wait takes place.
    pub enqueued: Option<Target>,
    /// The mutex that the thread's wait on a condition variable unlocks.
    pub mutex: Option<u64>,
    /// Whether the thread's next wait times out at once.
    pub expires: bool,
    /// The write of the thread's compare-exchange whose result is not known yet, and that write's position in modification order.
    pub exchange: Option<(Write, usize)>,
    /// The address of a reference count whose next decrement is already covered by the thread's last event.
    pub released: Option<u64>,
    /// Whether the thread's next futex call belongs to its last event. That is a tail call, so its stack does not show this.
    pub has_notified: bool,
    /// The log index of the event with which the thread's teardown began.
    pub teardown: Option<u32>,
    /// The address of the counter of this thread's scope, and (`child_scope`) of the scope of the thread that it creates next.
    pub scope: Option<u64>,
    pub child_scope: Option<u64>,
    pub rounds: Rounds,
}

/// The last logged write, whose value is known only once its instruction has been executed.
#[derive(Clone, Copy)]
pub struct Unsettled {
    pub event: u32,
    pub target: Target,
}

pub struct State {
    pub script: &'static Script,
    pub log: Log,
    pub threads: Vec<PerThread>,
    pub locations: Locations,
    /// A cache of the key (a hash of the stack) and the role for each pair of a stack number and a kind of operation.
    keys: HashMap<(u32, Option<SiteKind>), (u32, Role), FixedState>,
    /// The index of the script's first step that may not have been executed yet.
    pub step: usize,
    /// The thread of the last scheduled event.
    pub running: ThreadId,
    pub unsettled: Option<Unsettled>,
    /// The number of yields since the last event.
    pub yields: u32,
    /// Whether no thread has an event that can be executed. The policy then decides, so that a deadlock or a hang shows as in any run.
    pub is_stuck: bool,
    /// Whether the script is a probe, which tests if a loop ends by itself, and the run has answered that question.
    pub is_answered: bool,
    /// The write and the access that the script aims at, until the write is executed. `reader` is then the thread that makes the access.
    pub aim: Option<Aim>,
    pub reader: Option<ThreadId>,
    pub aim_order: AimOrder,
}

impl State {
    pub fn new(script: &'static Script, aim_order: AimOrder) -> State {
        let mut state = State {
            script,
            log: Log::default(),
            threads: Vec::new(),
            locations: Locations::default(),
            keys: HashMap::with_hasher(FixedState),
            step: 0,
            running: ThreadId::MAIN,
            unsettled: None,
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
            .for_each(|(at, step)| state.of(step.thread).steps.push(at));
        state
    }

    pub fn of(&mut self, thread: ThreadId) -> &mut PerThread {
        if self.threads.len() <= thread.index() {
            self.threads.resize_with(thread.index() + 1, PerThread::default);
        }
        &mut self.threads[thread.index()]
    }

    pub fn cut(&mut self, cut: Cut) {
        self.log.cut.get_or_insert(cut);
    }

    pub fn is_over(&self) -> bool {
        self.log.cut.is_some() || self.is_answered
    }

    /// The script's choice for the thread's next event, or `None` if the script has no further step for this thread.
    pub fn choice(&mut self, thread: ThreadId) -> Option<u32> {
        let (steps, own) = (&self.script.steps, self.of(thread));
        own.steps.get(own.count).map(|at| steps[*at as usize].choice)
    }

    /// The key (a hash of the call stack and kind) and the role of the operation at which the thread has entered the runtime.
    pub fn classify(&mut self, t: &Thread, kind: Option<SiteKind>, size: u64) -> (u32, Role) {
        let (number, roles, new_keys) = (stacks::last_of(t, false), &self.script.roles, &mut self.log.new_keys);
        *self.keys.entry((number, kind)).or_insert_with(|| {
            let stack = stacks::get(number);
            let key = stack.iter().fold(kind.map_or(0, |kind| kind as u64), |hash, frame| {
                Rng::new(hash ^ frame).bits()
            }) as u32;
            let known = roles.binary_search_by_key(&key, |(key, _)| *key).ok();
            new_keys.extend(known.is_none().then_some(NewKey {
                key,
                kind,
                size: size as u8,
                stack,
            }));
            (key, known.map_or(Role::Plain, |at| roles[at].1))
        })
    }

    /// Logs an event, and returns its index.
    pub fn add(&mut self, thread: ThreadId, key: u32, timing: Timing, action: Action) -> u32 {
        self.settle();
        let index = self.log.events.len() as u32;
        let own = self.of(thread);
        (own.count, own.last) = (own.count + 1, index);
        let changes_nothing = match action {
            Action::Choice { taken, .. } => taken == 0,
            Action::Local => timing == Timing::Late,
            _ => matches!(action, Action::Access(_) | Action::Fence(_)),
        };
        if !changes_nothing {
            own.rounds.clear();
        }
        self.yields = 0;
        self.log.events.push(Event {
            thread,
            key,
            timing,
            action,
        });
        if self.log.events.len() > MAX_EVENTS {
            self.cut(Cut::Obstacle(Obstacle::TooLong));
        }
        index
    }
}
