//! Turns atomic operations into events of the exhaustive search, according to their roles (such as lock, reference count or spin loop).

use super::events::sync_primitive_access;
use super::locations::{SyncLocationRef, SyncObjectRepresentation};
use super::state::{AccessSideEffect, PendingEvent, PendingSyncAccess, ScriptedRunState};
use crate::detect::weak;
use crate::direct::thread_states::value;
use crate::site::Site;
use crate::thread::Thread;
use deadheat_model::execution::{
    DporCallStackTreatment, EventExecutionTiming, LogTruncationReason, LoggedEventAction, NondeterministicChoiceKind,
    Obstacle, Primitive, RefCountChange, SyncAccessKind,
};
use deadheat_model::{MemoryOrder, SiteKind, ThreadId};
use deadheat_wire::object::FLAG_PARKS;

fn ordinary_atomic_access(site: &Site, target: SyncLocationRef, is_spin: bool) -> PendingSyncAccess {
    let (operation, failure) = match site.kind {
        SiteKind::AtomicLoad => (SyncAccessKind::Load, site.order),
        SiteKind::AtomicStore => (SyncAccessKind::Store, site.order),
        SiteKind::AtomicCompareExchange => (SyncAccessKind::Exchange, site.failure_order),
        _ => (SyncAccessKind::Update, site.order),
    };
    PendingSyncAccess {
        target,
        operation,
        orders: [site.order, failure],
        is_strict: !weak::can_use_stale_value(site),
        is_spin,
        detail: AccessSideEffect::Atomic,
    }
}

impl ScriptedRunState {
    pub fn announce_atomic_operation(&mut self, t: &Thread, site: &Site, address: u64, size: u64) {
        self.fill_in_last_written_value();
        let (thread, (key, role)) = (t.id, self.operation_stack_hash_and_role(t, Some(site.kind), size));
        let target = SyncLocationRef {
            address,
            size,
            shape: SyncObjectRepresentation::Value,
        };
        // The event of a lock may be a relaxed load, which the instruction that acquires follows.
        let order = if site.kind == SiteKind::AtomicLoad {
            MemoryOrder::Acquire
        } else {
            site.order
        };
        let on = |shape, operation, order| sync_primitive_access(SyncLocationRef { shape, ..target }, operation, order);
        let released = self.thread_state_mut(thread).released.take();
        self.thread_state_mut(thread).has_notified = matches!(role, DporCallStackTreatment::Notify(_));
        weak::scripted_behaviour_of(thread).is_shared = role != DporCallStackTreatment::Plain;
        let pending = match role {
            DporCallStackTreatment::Plain | DporCallStackTreatment::Shared | DporCallStackTreatment::Spin => {
                Some(PendingEvent::Access(ordinary_atomic_access(
                    site,
                    target,
                    role == DporCallStackTreatment::Spin,
                )))
            }
            DporCallStackTreatment::Strict => Some(PendingEvent::Access(PendingSyncAccess {
                is_strict: true,
                ..ordinary_atomic_access(site, target, false)
            })),
            DporCallStackTreatment::Hidden => None,
            DporCallStackTreatment::Teardown => self
                .thread_state_mut(thread)
                .teardown
                .is_none()
                .then_some(PendingEvent::Teardown),
            DporCallStackTreatment::Mutex(operation) => Some(PendingEvent::Access(on(
                SyncObjectRepresentation::Mutex,
                operation,
                order,
            ))),
            DporCallStackTreatment::Word(Primitive::Park) if site.flags & FLAG_PARKS != 0 => {
                let returns = self.choose_spurious_return_or_timeout(thread, key, false);
                Some(PendingEvent::Access(on(
                    SyncObjectRepresentation::Value,
                    if returns {
                        Primitive::TryDecrement
                    } else {
                        Primitive::Park
                    },
                    order,
                )))
            }
            DporCallStackTreatment::Word(operation) => Some(PendingEvent::Access(on(
                SyncObjectRepresentation::Value,
                operation,
                order,
            ))),
            DporCallStackTreatment::Wait(is_timed) => Some(self.condvar_wait_event(
                thread,
                key,
                SyncLocationRef {
                    shape: SyncObjectRepresentation::Logged,
                    ..target
                },
                is_timed,
            )),
            DporCallStackTreatment::WaitUnlock => {
                self.log_access(
                    thread,
                    0,
                    EventExecutionTiming::Follower,
                    on(SyncObjectRepresentation::Mutex, Primitive::Unlock, order),
                );
                None
            }
            DporCallStackTreatment::Notify(operation) => Some(PendingEvent::Access(on(
                SyncObjectRepresentation::Logged,
                operation,
                MemoryOrder::Relaxed,
            ))),
            DporCallStackTreatment::Retain => {
                let location = self.assign_location_number(target);
                self.log_event(
                    thread,
                    key,
                    EventExecutionTiming::Eager,
                    LoggedEventAction::Count(location, RefCountChange::Up),
                );
                None
            }
            DporCallStackTreatment::Release(last) => {
                (released != Some(address)).then_some(PendingEvent::Release(target, last.into()))
            }
            DporCallStackTreatment::ReleaseCheck => {
                self.thread_state_mut(thread).released = Some(address);
                Some(PendingEvent::Release(
                    SyncLocationRef::four_bytes_at(address, SyncObjectRepresentation::Value),
                    1,
                ))
            }
            DporCallStackTreatment::ScopeSpawn => {
                self.thread_state_mut(thread).child_scope = Some(address);
                None
            }
            DporCallStackTreatment::Unmodelled => {
                return self.cut_log_short(LogTruncationReason::Obstacle(Obstacle::Unmodelled));
            }
            DporCallStackTreatment::ScopeWait => Some(PendingEvent::Scope(address)),
        };
        let own = self.thread_state_mut(thread);
        (own.pending, own.key) = (pending, key);
    }

    pub fn log_fence(&mut self, t: &Thread, order: MemoryOrder, kind: Option<SiteKind>) {
        let is_hidden = order == MemoryOrder::Relaxed || kind.is_none() && self.thread_state_mut(t.id).has_notified;
        if !is_hidden
            && matches!(
                self.operation_stack_hash_and_role(t, kind, 0).1,
                DporCallStackTreatment::Plain | DporCallStackTreatment::Spin
            )
        {
            self.log_event(t.id, 0, EventExecutionTiming::Eager, LoggedEventAction::Fence(order));
        }
    }

    pub fn choose_weak_cas_failure(&mut self, t: &Thread) {
        if self.script.fails_exchanges
            && let (key, DporCallStackTreatment::Plain) =
                self.operation_stack_hash_and_role(t, Some(SiteKind::WeakExchange), 0)
        {
            self.choose_spurious_return_or_timeout(t.id, key, false);
        }
    }

    /// Lets the exhaustive search choose whether the thread's next wait returns at once, or its next weak compare-exchange fails. Returns
    /// that choice.
    pub fn choose_spurious_return_or_timeout(&mut self, thread: ThreadId, key: u32, is_timed: bool) -> bool {
        let is_spurious = self.log_scripted_choice(thread, key, NondeterministicChoiceKind::Spurious, 2) == 1;
        let expires = is_timed
            && !is_spurious
            && self.log_scripted_choice(thread, key, NondeterministicChoiceKind::Timeout, 2) == 1;
        self.thread_state_mut(thread).expires = expires;
        weak::scripted_behaviour_of(thread).is_spurious = is_spurious;
        is_spurious || expires
    }

    /// The event with which a wait for a condition variable begins.
    pub fn condvar_wait_event(
        &mut self,
        thread: ThreadId,
        key: u32,
        target: SyncLocationRef,
        is_timed: bool,
    ) -> PendingEvent {
        match self.choose_spurious_return_or_timeout(thread, key, is_timed) {
            true => PendingEvent::Local,
            false => PendingEvent::Access(PendingSyncAccess {
                detail: AccessSideEffect::Enqueues,
                ..sync_primitive_access(target, Primitive::Increment, MemoryOrder::Relaxed)
            }),
        }
    }
}

/// Whether all threads of a Rust thread scope have ended. `counter` is the address of the scope's count of running threads.
pub fn have_scoped_threads_ended(counter: u64) -> bool {
    value(counter, 8) == 0
}
