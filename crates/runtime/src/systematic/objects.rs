//! Turns intercepted calls into events of the exhaustive search: locks, condition variables, futexes, threads and sleeps.

use super::events::primitive;
use super::locations::{Shape, Target};
use super::state::{Access, Detail, Intent, Pending, State};
use crate::direct::thread_states::value;
use crate::thread::Thread;
use crate::thread::lock_words::{KIND, OWNER, WRITER};
use crate::thread::wait::Wait;
use deadheat_model::MemoryOrder::{Acquire, AcquireRelease, Relaxed, Release};
use deadheat_model::execution::{self, Cut, Obstacle, Primitive, Role, Timing};
use deadheat_model::{ObjectKind, Operation, ThreadId};

/// The event of a thread that locks this POSIX mutex.
pub fn lock(mutex: u64) -> Pending {
    Pending::Access(primitive(Target::word(mutex, Shape::Mutex), Primitive::Lock, Acquire))
}

/// Whether the call only changes the count of a recursive mutex, or fails because the mutex checks for errors.
fn is_nested(t: &Thread, mutex: u64, locks: bool) -> bool {
    let is_own = value(mutex, 4) != 0 && value(mutex + OWNER, 4) == u64::from(t.id.0) + 1;
    match value(mutex + KIND, 4) & 3 {
        1 => is_own == locks || is_own && value(mutex + 4, 4) > 1,
        2 => is_own == locks,
        _ => false,
    }
}

impl State {
    pub fn intends(&mut self, t: &Thread, intent: Intent) {
        self.of(t.id).intent = Some(intent);
    }

    pub fn arrives(&mut self, t: &Thread, next: &Operation) {
        let intent = self.of(t.id).intent.take();
        if matches!(next, Operation::Atomic(_) | Operation::Access(_) | Operation::Continue) {
            return;
        }
        self.settle();
        self.of(t.id).key = 0;
        let pending = match *next {
            _ if intent == Some(Intent::Unmodelled) => Err(Obstacle::Unmodelled),
            Operation::Create => Ok(Some(Pending::Create)),
            Operation::Join(other) => Ok(Some(Pending::Join(other))),
            Operation::End => Ok(Some(Pending::End)),
            Operation::Acquire(kind, object) => self.on_object(t, (kind, object.address), true, intent),
            Operation::Release(kind, object) => self.on_object(t, (kind, object.address), false, intent),
            _ => Err(Obstacle::External),
        };
        match pending {
            Ok(pending) => self.of(t.id).pending = pending,
            Err(obstacle) => self.cut(Cut::Obstacle(obstacle)),
        }
    }

    fn on_object(
        &mut self,
        t: &Thread,
        (kind, address): (ObjectKind, u64),
        acquires: bool,
        intent: Option<Intent>,
    ) -> Result<Option<Pending>, Obstacle> {
        use Primitive::*;
        let word = |shape| Target::word(address, shape);
        let (shape, usual) = match (kind, acquires, intent) {
            (_, _, Some(Intent::FutexWait { .. } | Intent::FutexWake(_))) => {
                return Ok(self.on_futex(t, address, intent));
            }
            (_, _, Some(Intent::Wait { mutex, is_timed })) => {
                let (key, _) = self.classify(t, None, 0);
                self.of(t.id).mutex = Some(mutex);
                return Ok(Some(self.begins_wait(t.id, key, word(Shape::Logged), is_timed)));
            }
            (_, _, Some(Intent::Guard(operation))) => {
                let byte = |offset, shape| Target {
                    address: address + offset,
                    size: 1,
                    shape,
                };
                return Ok(Some(Pending::Access(match operation {
                    OnceBegin => primitive(byte(1, Shape::Guard), OnceBegin, Acquire),
                    _ => Access {
                        operation: execution::Operation::Store,
                        detail: Detail::GuardEnd,
                        ..primitive(byte(0, Shape::Value), OnceEnd, Release)
                    },
                })));
            }
            (ObjectKind::Barrier, ..) => {
                let arrival = primitive(word(Shape::Logged), Increment, AcquireRelease);
                return Ok(Some(Pending::Access(Access {
                    detail: Detail::Enqueues,
                    ..arrival
                })));
            }
            (ObjectKind::Condition, false, Some(Intent::Primitive(operation))) => {
                return Ok(Some(Pending::Access(primitive(
                    word(Shape::Logged),
                    operation,
                    Relaxed,
                ))));
            }
            (ObjectKind::Mutex, ..) if is_nested(t, address, acquires) => return Ok(None),
            (ObjectKind::Mutex | ObjectKind::SpinLock, ..) => (Shape::Mutex, [Unlock, Lock]),
            (ObjectKind::RwLock, ..) if value(address + WRITER, 4) == 0 => (Shape::RwLock, [Decrement, Lock]),
            (ObjectKind::RwLock, ..) => (Shape::RwLock, [Unlock, Lock]),
            (ObjectKind::Semaphore, ..) => (Shape::Value, [Increment, Decrement]),
            (ObjectKind::Once, ..) => (Shape::Once, [OnceEnd, OnceBegin]),
            _ => return Err(Obstacle::Unmodelled),
        };
        let mut access = primitive(
            word(shape),
            usual[usize::from(acquires)],
            if acquires { Acquire } else { Release },
        );
        if let Some(Intent::Primitive(operation)) = intent {
            // An attempt that fails may be the round of a loop.
            let (key, role) = self.classify(t, None, 0);
            (self.of(t.id).key, access.is_spin) = (key, role == Role::Spin);
            access.operation = execution::Operation::Primitive(operation);
        }
        Ok(Some(Pending::Access(access)))
    }

    fn on_futex(&mut self, t: &Thread, address: u64, intent: Option<Intent>) -> Option<Pending> {
        if core::mem::take(&mut self.of(t.id).has_notified) {
            return None;
        }
        let (key, role) = self.classify(t, None, 0);
        if !matches!(role, Role::Plain | Role::Spin) {
            return None;
        }
        self.of(t.id).key = key;
        let (start, size) = self.locations.containing(address).unwrap_or((address, 4));
        let (shape, detail) = match intent? {
            // The word may have been freed.
            Intent::FutexWake(count) => (Shape::Logged, Detail::FutexWake(address, count)),
            Intent::FutexWait { expected, is_timed } if start == address && size >= 4 => {
                let returns = self.returns_spuriously(t.id, key, is_timed);
                (Shape::Value, Detail::FutexWait((!returns).then_some(expected)))
            }
            _ => {
                self.cut(Cut::Obstacle(Obstacle::MixedSizes));
                return None;
            }
        };
        Some(Pending::Access(Access {
            target: Target {
                address: start,
                size,
                shape,
            },
            operation: execution::Operation::Conditional,
            orders: [Relaxed, if shape == Shape::Value { Acquire } else { Relaxed }],
            is_strict: true,
            is_spin: role == Role::Spin,
            detail,
        }))
    }

    pub fn calls(&mut self, t: &Thread, address: u64, writes: bool) {
        self.settle();
        let (key, role) = self.classify(t, None, 0);
        let mut access = primitive(Target::word(address, Shape::Logged), Primitive::Increment, Relaxed);
        if !writes {
            (access.operation, access.is_spin) = (execution::Operation::Load, role == Role::Spin);
        }
        let own = self.of(t.id);
        (own.pending, own.key) = (Some(Pending::Access(access)), key);
    }

    pub fn passes_once(&mut self, thread: ThreadId, address: u64) {
        let check = primitive(Target::word(address, Shape::Once), Primitive::OnceBegin, Acquire);
        self.access(thread, 0, Timing::Eager, check);
        self.of(thread).rounds.clear();
    }

    pub fn waits(&mut self, t: &Thread) {
        self.settle();
        let own = self.of(t.id);
        match t.wait.get() {
            Wait::Sleep => (own.pending, own.key) = (Some(Pending::Sleep), 0),
            Wait::Condition(_) | Wait::Futex(..) | Wait::Barrier(..) => {
                own.pending = own.enqueued.take().map(Pending::Resume)
            }
            wait if wait.external() || t.shared.get() => self.cut(Cut::Obstacle(Obstacle::External)),
            // The thread waits for its pending event.
            _ if own.pending.is_some() => {}
            _ => self.cut(Cut::Obstacle(Obstacle::Unmodelled)),
        }
    }
}
