//! Turns intercepted calls into events of the exhaustive search: locks, condition variables, futexes, threads and sleeps.

use super::events::sync_primitive_access;
use super::locations::{SyncLocationRef, SyncObjectRepresentation};
use super::state::{AccessSideEffect, Intent, PendingEvent, PendingSyncAccess, ScriptedRunState};
use crate::direct::thread_states::value;
use crate::thread::Thread;
use crate::thread::lock_words::{KIND, OWNER, WRITER};
use crate::thread::wait::Wait;
use deadheat_model::MemoryOrder::{Acquire, AcquireRelease, Relaxed, Release};
use deadheat_model::execution::{
    self, DporCallStackTreatment, EventExecutionTiming, LogTruncationReason, Obstacle, Primitive,
};
use deadheat_model::{ObjectKind, Operation, ThreadId};

/// The event of a thread that locks this POSIX mutex.
pub fn mutex_lock_event(mutex: u64) -> PendingEvent {
    PendingEvent::Access(sync_primitive_access(
        SyncLocationRef::four_bytes_at(mutex, SyncObjectRepresentation::Mutex),
        Primitive::Lock,
        Acquire,
    ))
}

/// Whether this lock or unlock only changes the count of a recursive mutex, or fails because the mutex checks for errors.
fn leaves_mutex_owner_unchanged(t: &Thread, mutex: u64, locks: bool) -> bool {
    let is_own = value(mutex, 4) != 0 && value(mutex + OWNER, 4) == u64::from(t.id.0) + 1;
    match value(mutex + KIND, 4) & 3 {
        1 => is_own == locks || is_own && value(mutex + 4, 4) > 1,
        2 => is_own == locks,
        _ => false,
    }
}

impl ScriptedRunState {
    pub fn set_next_call_intent(&mut self, t: &Thread, intent: Intent) {
        self.thread_state_mut(t.id).intent = Some(intent);
    }

    pub fn derive_pending_event(&mut self, t: &Thread, next: &Operation) {
        let intent = self.thread_state_mut(t.id).intent.take();
        if matches!(next, Operation::Atomic(_) | Operation::Access(_) | Operation::Continue) {
            return;
        }
        self.fill_in_last_written_value();
        self.thread_state_mut(t.id).key = 0;
        let pending = match *next {
            _ if intent == Some(Intent::Unmodelled) => Err(Obstacle::Unmodelled),
            Operation::Create => Ok(Some(PendingEvent::Create)),
            Operation::Join(other) => Ok(Some(PendingEvent::Join(other))),
            Operation::End => Ok(Some(PendingEvent::End)),
            Operation::Acquire(kind, object) => self.event_for_sync_object(t, (kind, object.address), true, intent),
            Operation::Release(kind, object) => self.event_for_sync_object(t, (kind, object.address), false, intent),
            _ => Err(Obstacle::External),
        };
        match pending {
            Ok(pending) => self.thread_state_mut(t.id).pending = pending,
            Err(obstacle) => self.cut_log_short(LogTruncationReason::Obstacle(obstacle)),
        }
    }

    fn event_for_sync_object(
        &mut self,
        t: &Thread,
        (kind, address): (ObjectKind, u64),
        acquires: bool,
        intent: Option<Intent>,
    ) -> Result<Option<PendingEvent>, Obstacle> {
        use Primitive::*;
        let word = |shape| SyncLocationRef::four_bytes_at(address, shape);
        let (shape, usual) = match (kind, acquires, intent) {
            (_, _, Some(Intent::FutexWait { .. } | Intent::FutexWake(_))) => {
                return Ok(self.event_for_futex_call(t, address, intent));
            }
            (_, _, Some(Intent::Wait { mutex, is_timed })) => {
                let (key, _) = self.operation_stack_hash_and_role(t, None, 0);
                self.thread_state_mut(t.id).mutex = Some(mutex);
                return Ok(Some(self.condvar_wait_event(
                    t.id,
                    key,
                    word(SyncObjectRepresentation::Logged),
                    is_timed,
                )));
            }
            (_, _, Some(Intent::Guard(operation))) => {
                let byte = |offset, shape| SyncLocationRef {
                    address: address + offset,
                    size: 1,
                    shape,
                };
                return Ok(Some(PendingEvent::Access(match operation {
                    OnceBegin => sync_primitive_access(byte(1, SyncObjectRepresentation::Guard), OnceBegin, Acquire),
                    _ => PendingSyncAccess {
                        operation: execution::SyncAccessKind::Store,
                        detail: AccessSideEffect::GuardEnd,
                        ..sync_primitive_access(byte(0, SyncObjectRepresentation::Value), OnceEnd, Release)
                    },
                })));
            }
            (ObjectKind::Barrier, ..) => {
                let arrival = sync_primitive_access(word(SyncObjectRepresentation::Logged), Increment, AcquireRelease);
                return Ok(Some(PendingEvent::Access(PendingSyncAccess {
                    detail: AccessSideEffect::Enqueues,
                    ..arrival
                })));
            }
            (ObjectKind::Condition, false, Some(Intent::Primitive(operation))) => {
                return Ok(Some(PendingEvent::Access(sync_primitive_access(
                    word(SyncObjectRepresentation::Logged),
                    operation,
                    Relaxed,
                ))));
            }
            (ObjectKind::Mutex, ..) if leaves_mutex_owner_unchanged(t, address, acquires) => return Ok(None),
            (ObjectKind::Mutex | ObjectKind::SpinLock, ..) => (SyncObjectRepresentation::Mutex, [Unlock, Lock]),
            (ObjectKind::RwLock, ..) if value(address + WRITER, 4) == 0 => {
                (SyncObjectRepresentation::RwLock, [Decrement, Lock])
            }
            (ObjectKind::RwLock, ..) => (SyncObjectRepresentation::RwLock, [Unlock, Lock]),
            (ObjectKind::Semaphore, ..) => (SyncObjectRepresentation::Value, [Increment, Decrement]),
            (ObjectKind::Once, ..) => (SyncObjectRepresentation::Once, [OnceEnd, OnceBegin]),
            _ => return Err(Obstacle::Unmodelled),
        };
        let mut access = sync_primitive_access(
            word(shape),
            usual[usize::from(acquires)],
            if acquires { Acquire } else { Release },
        );
        if let Some(Intent::Primitive(operation)) = intent {
            // An attempt that fails may be the round of a loop.
            let (key, role) = self.operation_stack_hash_and_role(t, None, 0);
            (self.thread_state_mut(t.id).key, access.is_spin) = (key, role == DporCallStackTreatment::Spin);
            access.operation = execution::SyncAccessKind::Primitive(operation);
        }
        Ok(Some(PendingEvent::Access(access)))
    }

    fn event_for_futex_call(&mut self, t: &Thread, address: u64, intent: Option<Intent>) -> Option<PendingEvent> {
        if core::mem::take(&mut self.thread_state_mut(t.id).has_notified) {
            return None;
        }
        let (key, role) = self.operation_stack_hash_and_role(t, None, 0);
        if !matches!(role, DporCallStackTreatment::Plain | DporCallStackTreatment::Spin) {
            return None;
        }
        self.thread_state_mut(t.id).key = key;
        let (start, size) = self.locations.location_containing(address).unwrap_or((address, 4));
        let (shape, detail) = match intent? {
            // The word may have been freed.
            Intent::FutexWake(count) => (
                SyncObjectRepresentation::Logged,
                AccessSideEffect::FutexWake(address, count),
            ),
            Intent::FutexWait { expected, is_timed } if start == address && size >= 4 => {
                let returns = self.choose_spurious_return_or_timeout(t.id, key, is_timed);
                (
                    SyncObjectRepresentation::Value,
                    AccessSideEffect::FutexWait((!returns).then_some(expected)),
                )
            }
            _ => {
                self.cut_log_short(LogTruncationReason::Obstacle(Obstacle::MixedSizes));
                return None;
            }
        };
        Some(PendingEvent::Access(PendingSyncAccess {
            target: SyncLocationRef {
                address: start,
                size,
                shape,
            },
            operation: execution::SyncAccessKind::Conditional,
            orders: [
                Relaxed,
                if shape == SyncObjectRepresentation::Value {
                    Acquire
                } else {
                    Relaxed
                },
            ],
            is_strict: true,
            is_spin: role == DporCallStackTreatment::Spin,
            detail,
        }))
    }

    pub fn set_pending_libc_state_access(&mut self, t: &Thread, address: u64, writes: bool) {
        self.fill_in_last_written_value();
        let (key, role) = self.operation_stack_hash_and_role(t, None, 0);
        let mut access = sync_primitive_access(
            SyncLocationRef::four_bytes_at(address, SyncObjectRepresentation::Logged),
            Primitive::Increment,
            Relaxed,
        );
        if !writes {
            (access.operation, access.is_spin) =
                (execution::SyncAccessKind::Load, role == DporCallStackTreatment::Spin);
        }
        let own = self.thread_state_mut(t.id);
        (own.pending, own.key) = (Some(PendingEvent::Access(access)), key);
    }

    pub fn log_once_already_done(&mut self, thread: ThreadId, address: u64) {
        let check = sync_primitive_access(
            SyncLocationRef::four_bytes_at(address, SyncObjectRepresentation::Once),
            Primitive::OnceBegin,
            Acquire,
        );
        self.log_access(thread, 0, EventExecutionTiming::Eager, check);
        self.thread_state_mut(thread).repeated_reads.clear();
    }

    pub fn on_wait_begin(&mut self, t: &Thread) {
        self.fill_in_last_written_value();
        let own = self.thread_state_mut(t.id);
        match t.wait.get() {
            Wait::Sleep => (own.pending, own.key) = (Some(PendingEvent::Sleep), 0),
            Wait::Condition(_) | Wait::Futex(..) | Wait::Barrier(..) => {
                own.pending = own.enqueued.take().map(PendingEvent::Resume)
            }
            wait if wait.external() || t.shared.get() => {
                self.cut_log_short(LogTruncationReason::Obstacle(Obstacle::External))
            }
            // The thread waits for its pending event.
            _ if own.pending.is_some() => {}
            _ => self.cut_log_short(LogTruncationReason::Obstacle(Obstacle::Unmodelled)),
        }
    }
}
