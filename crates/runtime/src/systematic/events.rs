//! Logs the event that a thread was picked for, and prepares the choices (stale read, spurious wake-up, woken waiter) that make it come out
//! as the exhaustive search's script says.

use super::locations::{LoggedWrite, SyncLocationRef, SyncObjectRepresentation};
use super::rounds::ObservedRead;
use super::state::{AccessSideEffect, LoggedWriteWithUnknownValue, PendingEvent, PendingSyncAccess, ScriptedRunState};
use crate::detect::weak;
use crate::direct::thread_states::value;
use crate::thread::table;
use crate::thread::wait::Wait;
use alloc::vec;
use alloc::vec::Vec;
use deadheat_model::execution::{
    self, DporLogEvent, EventExecutionTiming, LogTruncationReason, LoggedEventAction, NondeterministicChoiceKind,
    Obstacle, Primitive, RefCountChange, SyncAccessKind, SyncPrimitiveEffect,
};
use deadheat_model::{MemoryOrder, ThreadId};

/// A loop that repeats this many reads with the same values counts as a wait. Locks that spin a hundred times and then sleep stay below
/// this limit, and the limit stays below that of the scheduler's own detection of spin loops.
const SPIN_LOOP_READ_THRESHOLD: u32 = 112;

/// Describes an operation on a lock or a similar object as an access. The runtime performs it, not an instruction of the program.
pub fn sync_primitive_access(target: SyncLocationRef, primitive: Primitive, order: MemoryOrder) -> PendingSyncAccess {
    let failure = if primitive == Primitive::OnceBegin {
        order
    } else {
        MemoryOrder::Relaxed
    };
    PendingSyncAccess {
        target,
        operation: SyncAccessKind::Primitive(primitive),
        orders: [order, failure],
        is_strict: true,
        is_spin: false,
        detail: AccessSideEffect::None,
    }
}

fn count_futex_waiters(address: u64) -> usize {
    let waits =
        |t: &&crate::thread::Thread| !t.woken.get() && matches!(t.wait.get(), Wait::Futex(at, _) if at == address);
    table::threads().filter(waits).count()
}

impl ScriptedRunState {
    /// Logs the event that a thread has announced, now that the thread is about to execute it.
    pub fn log_pending_event(&mut self, thread: ThreadId) {
        let Some(pending) = self.thread_state_mut(thread).pending.take() else {
            return;
        };
        let (key, next) = (self.thread_state_mut(thread).key, self.log.events.len() as u32);
        self.running = thread;
        let (timing, action) = match pending {
            PendingEvent::Access(access) => {
                return self.log_access(thread, key, EventExecutionTiming::Scheduled, access);
            }
            PendingEvent::Resume(target) => {
                let access = PendingSyncAccess {
                    operation: SyncAccessKind::Conditional,
                    detail: AccessSideEffect::Expires,
                    ..sync_primitive_access(target, Primitive::TryDecrement, MemoryOrder::Relaxed)
                };
                return self.log_access(thread, key, EventExecutionTiming::Late, access);
            }
            PendingEvent::Create => {
                let child = ThreadId(table::all().count());
                self.thread_state_mut(child).scope = self.thread_state_mut(thread).child_scope.take();
                (EventExecutionTiming::Scheduled, LoggedEventAction::Create(child))
            }
            PendingEvent::Join(other) => (
                EventExecutionTiming::Scheduled,
                LoggedEventAction::After(vec![self.thread_state_mut(other).last]),
            ),
            PendingEvent::Scope(counter) => {
                let members = self
                    .threads
                    .iter_mut()
                    .filter_map(|t| t.scope.take_if(|own| *own == counter).and(t.teardown));
                (
                    EventExecutionTiming::Scheduled,
                    LoggedEventAction::After(members.collect()),
                )
            }
            PendingEvent::Release(target, last) => {
                let is_last = value(target.address, target.size) == last;
                let change = if is_last {
                    RefCountChange::Last
                } else {
                    RefCountChange::Down
                };
                (
                    EventExecutionTiming::Scheduled,
                    LoggedEventAction::Count(self.assign_location_number(target), change),
                )
            }
            PendingEvent::Local => {
                self.log_event(thread, key, EventExecutionTiming::Scheduled, LoggedEventAction::Local);
                return self.log_condvar_mutex_unlock(thread);
            }
            PendingEvent::Teardown => {
                self.thread_state_mut(thread).teardown = Some(next);
                (EventExecutionTiming::Late, LoggedEventAction::Local)
            }
            PendingEvent::Sleep => (EventExecutionTiming::Late, LoggedEventAction::Local),
            PendingEvent::End => return,
        };
        self.log_event(thread, key, timing, action);
    }

    /// The number of the atomic variable or synchronisation object that the next event accesses. Logs any older ones that it overlaps in
    /// memory.
    pub fn assign_location_number(&mut self, target: SyncLocationRef) -> u32 {
        let (next, overlaps) = (self.log.events.len() as u32, &mut self.log.overlaps);
        self.locations
            .find_or_assign_location_number(target, |old| overlaps.push((next, old)))
    }

    /// Logs a nondeterministic choice among `count` alternatives, and returns the one that the exhaustive search's script takes, or 0 if
    /// the script has ended.
    pub fn log_scripted_choice(
        &mut self,
        thread: ThreadId,
        key: u32,
        kind: NondeterministicChoiceKind,
        count: u8,
    ) -> u8 {
        let taken = self.next_scripted_choice(thread).unwrap_or(0).min(u32::from(count - 1)) as u8;
        let timing = if kind == NondeterministicChoiceKind::Waiter {
            EventExecutionTiming::Follower
        } else {
            EventExecutionTiming::Eager
        };
        self.log_event(thread, key, timing, LoggedEventAction::Choice { kind, taken, count });
        taken
    }

    /// Converts an access to its form in the event log. Also returns the position of its write in modification order.
    fn build_logged_access(&mut self, access: &PendingSyncAccess, rank: u32) -> (execution::LoggedSyncAccess, usize) {
        let (state, number) = (
            self.locations.read_current_state(access.target),
            self.assign_location_number(access.target),
        );
        let location = &mut self.locations.all[number as usize];
        // Plain writes and hidden operations change the newest value too.
        *location.newest_value_mut() = state;
        let at = location
            .writes
            .partition_point(|write| write.rank < rank || rank == u32::MAX);
        let source = at.checked_sub(1).map(|at| location.writes[at]);
        let found = source.map_or(location.initial, |write| write.value);
        let written = match (access.operation, access.detail) {
            (SyncAccessKind::Primitive(primitive), _) => match primitive.effect_in_state(found) {
                SyncPrimitiveEffect::Writes(value) => Some(value),
                _ => None,
            },
            (_, AccessSideEffect::FutexWait(expected)) => {
                expected.filter(|expected| *expected == found as u32).map(|_| found)
            }
            (_, AccessSideEffect::FutexWake(address, _)) => (count_futex_waiters(address) > 0).then_some(found),
            (_, AccessSideEffect::Expires) if access.target.shape == SyncObjectRepresentation::Logged => {
                Some(found.saturating_sub(1))
            }
            (_, AccessSideEffect::GuardEnd) => Some(1),
            (SyncAccessKind::Load | SyncAccessKind::Exchange, _) => None,
            _ => Some(found),
        };
        let described = execution::LoggedSyncAccess {
            location: number,
            operation: access.operation,
            orders: access.orders,
            is_strict: access.is_strict,
            source: source.map(|write| write.event),
            found,
            written,
            repeat: None,
        };
        (described, at)
    }

    pub fn log_access(&mut self, thread: ThreadId, key: u32, timing: EventExecutionTiming, access: PendingSyncAccess) {
        self.fill_in_last_written_value();
        let (rank, event) = (
            self.next_scripted_choice(thread).unwrap_or(u32::MAX),
            self.log.events.len() as u32,
        );
        let (mut described, at) = self.build_logged_access(&access, rank);
        let (target, found, is_atomic) = (
            access.target,
            described.found,
            access.detail == AccessSideEffect::Atomic,
        );
        let writes = &mut self.locations.all[described.location as usize].writes;
        let age = writes[at..].iter().filter(|write| write.is_atomic).count();
        let is_possible = at == writes.len() || !access.is_strict && age <= u8::MAX.into();
        let write = LoggedWrite {
            event,
            // A write that the script does not know is the newest so far, and comes before the later ones that it knows.
            rank: match rank {
                u32::MAX => at.checked_sub(1).map_or(0, |at| writes[at].rank),
                _ => rank,
            },
            is_atomic,
            value: described.written.unwrap_or(found),
        };
        if described.written.is_some() {
            writes.insert(at, write);
        }
        if !is_possible {
            self.cut_log_short(LogTruncationReason::Diverged);
        }
        let own = self.thread_state_mut(thread);
        if access.operation != SyncAccessKind::Store {
            described.repeat = own.repeated_reads.record_read(
                ObservedRead {
                    key,
                    target,
                    found,
                    event,
                },
                access.is_spin,
            );
        }
        if access.operation == SyncAccessKind::Store || described.written.is_some() && !is_atomic {
            own.repeated_reads.clear();
        }
        own.exchange = (access.operation == SyncAccessKind::Exchange).then_some((write, at));
        let spins = (own.repeated_reads.repeats >= SPIN_LOOP_READ_THRESHOLD)
            .then(|| own.repeated_reads.repeating_read_stack_hashes());
        self.log_event(thread, key, timing, LoggedEventAction::Access(described));
        spins
            .into_iter()
            .for_each(|keys| self.cut_log_short(LogTruncationReason::Spins(keys)));
        if is_atomic {
            weak::scripted_behaviour_of(thread).age = age as u8;
            self.write_awaiting_value =
                (access.operation != SyncAccessKind::Load).then_some(LoggedWriteWithUnknownValue { event, target });
        }
        self.log_side_effects_of_access(thread, key, &access, &described);
    }

    /// Logs the events that happen in one step with an access, such as the unlock before a wait or the choice of the waiter to wake.
    fn log_side_effects_of_access(
        &mut self,
        thread: ThreadId,
        key: u32,
        access: &PendingSyncAccess,
        made: &execution::LoggedSyncAccess,
    ) {
        let waiters = match access.detail {
            AccessSideEffect::FutexWake(address, 1) => count_futex_waiters(address),
            AccessSideEffect::FutexWake(address, count) if (count as usize) < count_futex_waiters(address) => {
                return self.cut_log_short(LogTruncationReason::Obstacle(Obstacle::Unmodelled));
            }
            AccessSideEffect::Enqueues | AccessSideEffect::FutexWait(_) if made.written.is_some() => {
                self.thread_state_mut(thread).enqueued = Some(access.target);
                return self.log_condvar_mutex_unlock(thread);
            }
            AccessSideEffect::GuardEnd => {
                let state = SyncLocationRef {
                    address: access.target.address + 1,
                    size: 1,
                    shape: SyncObjectRepresentation::Guard,
                };
                return self.log_access(
                    thread,
                    key,
                    EventExecutionTiming::Follower,
                    sync_primitive_access(state, Primitive::OnceEnd, MemoryOrder::Release),
                );
            }
            _ if access.operation == SyncAccessKind::Primitive(Primitive::TryDecrement)
                && access.target.shape == SyncObjectRepresentation::Logged =>
            {
                made.found as usize
            }
            _ => 0,
        };
        if waiters > 1 {
            let taken = self.log_scripted_choice(
                thread,
                key,
                NondeterministicChoiceKind::Waiter,
                waiters.min(u8::MAX.into()) as u8,
            );
            weak::scripted_behaviour_of(thread).waiter = taken;
        }
    }

    /// Logs the unlock of the mutex by a wait on a POSIX condition variable, which has no scheduling point of its own.
    fn log_condvar_mutex_unlock(&mut self, thread: ThreadId) {
        if let Some(mutex) = self.thread_state_mut(thread).mutex.take() {
            let unlock = sync_primitive_access(
                SyncLocationRef::four_bytes_at(mutex, SyncObjectRepresentation::Mutex),
                Primitive::Unlock,
                MemoryOrder::Release,
            );
            self.log_access(thread, 0, EventExecutionTiming::Follower, unlock);
        }
    }

    pub fn log_compare_exchange_result(&mut self, thread: ThreadId, success: bool) {
        let writes = success || weak::was_cas_write_forbidden();
        if let (Some((write, at)), true) = (self.thread_state_mut(thread).exchange.take(), writes)
            && let LoggedEventAction::Access(access) = &mut self.log.events[write.event as usize].action
        {
            access.written = Some(access.found);
            self.locations.all[access.location as usize].writes.insert(at, write);
        }
        self.fill_in_last_written_value();
    }

    /// Completes the last logged write with the value that it stored, which is known only after its instruction has executed.
    pub fn fill_in_last_written_value(&mut self) {
        if weak::was_weak_behaviour_forbidden() {
            self.cut_log_short(LogTruncationReason::Diverged);
        }
        let Some(LoggedWriteWithUnknownValue { event, target }) = self.write_awaiting_value.take() else {
            return;
        };
        let DporLogEvent {
            thread,
            action: LoggedEventAction::Access(access),
            ..
        } = &mut self.log.events[event as usize]
        else {
            return;
        };
        let mut writes = self.locations.all[access.location as usize].writes.iter_mut().rev();
        let Some(write) = writes.find(|write| write.event == event) else {
            return;
        };
        write.value = weak::take_reordered_store_value().unwrap_or_else(|| value(target.address, target.size));
        access.written = Some(write.value);
        if write.value != access.found {
            self.threads[thread.index()].repeated_reads.clear();
        }
    }

    /// Logs the accesses at which threads are blocked.
    pub fn log_blocked_accesses(&mut self) {
        let pending = (0..).zip(&self.threads).filter_map(|(thread, own)| match own.pending {
            Some(PendingEvent::Access(access)) => Some((ThreadId(thread), own.key, access)),
            _ => None,
        });
        for (thread, key, access) in Vec::from_iter(pending) {
            if self.would_access_block(&access) {
                let action = LoggedEventAction::Access(self.build_logged_access(&access, u32::MAX).0);
                self.log.blocked.push(DporLogEvent {
                    thread,
                    key,
                    timing: EventExecutionTiming::Scheduled,
                    action,
                });
            }
        }
    }

    pub fn would_access_block(&mut self, access: &PendingSyncAccess) -> bool {
        let SyncAccessKind::Primitive(primitive) = access.operation else {
            return false;
        };
        primitive.effect_in_state(self.locations.read_current_state(access.target)) == SyncPrimitiveEffect::Blocks
    }

    /// Completes the log at the end of the process. `exits` is whether the process ends by an exit.
    pub fn finish_log(&mut self, exits: bool) {
        if !exits {
            return;
        }
        self.fill_in_last_written_value();
        if weak::are_stale_reads_stopped() {
            self.log.cut = Some(LogTruncationReason::Obstacle(Obstacle::UnseenCode));
        } else if self.is_stuck {
            self.cut_log_short(LogTruncationReason::Obstacle(Obstacle::Loop));
        }
    }
}
