//! What a scripted run knows: its log, and the event that each thread stands before.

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

/// The most events of a run.
const MAX_EVENTS: usize = 10_000;

/// What an intercepted call does, where the operation of its scheduling point does not say.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Intent {
    /// This operation on the object.
    Primitive(Primitive),
    /// The same on a C++ guard.
    Guard(Primitive),
    /// Waits for a condition variable with this mutex, perhaps with a timeout.
    #[allow(missing_docs)]
    Wait { mutex: u64, is_timed: bool },
    /// Waits for a futex word that has this value, perhaps with a timeout.
    #[allow(missing_docs)]
    FutexWait { expected: u32, is_timed: bool },
    /// Wakes this many waiters of a futex word.
    FutexWake(u32),
    /// Something that has no model.
    Unmodelled,
}

impl Intent {
    /// An operation that waits until a deadline. It has a model only without one.
    pub fn until(deadline: u64, operation: Primitive) -> Intent {
        if deadline == NEVER {
            Intent::Primitive(operation)
        } else {
            Intent::Unmodelled
        }
    }
}

/// What else an access involves.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Detail {
    /// An atomic instruction makes it.
    Atomic,
    /// Nothing: the runtime makes it.
    None,
    /// The thread then waits at this location.
    Enqueues,
    /// The same, if it finds this value. With none, it only reads.
    FutexWait(Option<u32>),
    /// It wakes this many waiters of the futex word at this address.
    FutexWake(u64, u32),
    /// It ends a wait by a timeout.
    Expires,
    /// It stores the first byte of a C++ guard.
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

/// The event that a thread stands before.
#[derive(Clone, Copy)]
pub enum Pending {
    Access(Access),
    Create,
    Join(ThreadId),
    /// Waits for the threads of the scope whose counter is at this address.
    Scope(u64),
    /// Decrements a reference count, and is the last to do so if it has this value.
    Release(Target, u64),
    /// Takes the place of a wait that returns at once.
    Local,
    Teardown,
    Sleep,
    /// It waits at this location until it is woken or its wait expires.
    Resume(Target),
    /// Ends the process. That is no event, but comes last.
    End,
}

#[derive(Default)]
pub struct PerThread {
    /// Its steps in the script.
    pub steps: Vec<u32>,
    /// Its events so far, and the last of them.
    pub count: usize,
    pub last: u32,
    pub intent: Option<Intent>,
    pub pending: Option<Pending>,
    /// The key of that event.
    pub key: u32,
    /// Its next wait is for this location.
    pub enqueued: Option<Target>,
    /// The mutex that its wait unlocks.
    pub mutex: Option<u64>,
    /// Its next wait expires at once.
    pub expires: bool,
    /// The write of its compare-exchange whose result is not known, and the position of that in modification order.
    pub exchange: Option<(Write, usize)>,
    /// Its last event stands for the next decrement of the count at this address.
    pub released: Option<u64>,
    /// Its next futex call belongs to its last event. It is a tail call, so its stack does not show that.
    pub has_notified: bool,
    /// The event with which its teardown began.
    pub teardown: Option<u32>,
    /// The counters of its scope, and of the scope of the thread that it creates next.
    pub scope: Option<u64>,
    pub child_scope: Option<u64>,
    pub rounds: Rounds,
}

/// The last write, whose value is known once its instruction has been executed.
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
    /// The key and the role of each stack number and kind of operation.
    keys: HashMap<(u32, Option<SiteKind>), (u32, Role), FixedState>,
    /// The first step that may not have been made.
    pub step: usize,
    /// The thread of the last scheduled event.
    pub running: ThreadId,
    pub unsettled: Option<Unsettled>,
    /// The yields since the last event.
    pub yields: u32,
    /// No thread has an event that can be made. The policy decides from then on, so that a deadlock or a hang shows as in any run.
    pub is_stuck: bool,
    /// A probe has got its answer.
    pub is_answered: bool,
    /// The script's aim until its write is made, and then the thread of its access.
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

    /// What the script says about the thread's next event.
    pub fn choice(&mut self, thread: ThreadId) -> Option<u32> {
        let (steps, own) = (&self.script.steps, self.of(thread));
        own.steps.get(own.count).map(|at| steps[*at as usize].choice)
    }

    /// The key and the role of the operation at which the thread has left the program's code.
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
