//! Logs the event that a thread was picked for, and prepares the weak choices that make it come out as the script says.

use super::locations::{Shape, Target, Write};
use super::rounds::Seen;
use super::state::{Access, Detail, Pending, State, Unsettled};
use crate::detect::weak;
use crate::direct::thread_states::value;
use crate::thread::table;
use crate::thread::wait::Wait;
use alloc::vec;
use alloc::vec::Vec;
use deadheat_model::execution::{
    self, Action, ChoiceKind, CountChange, Cut, Effect, Event, Obstacle, Operation, Primitive, Timing,
};
use deadheat_model::{MemoryOrder, ThreadId};

/// A loop that repeats this many reads with the same values counts as a wait. Locks that spin a hundred times and then sleep stay below
/// this limit, and the limit stays below that of the scheduler's own detection of spin loops.
const SPIN_READS: u32 = 112;

/// Describes an operation on a lock or a similar object as an access. The runtime performs it, not an instruction of the program.
pub fn primitive(target: Target, primitive: Primitive, order: MemoryOrder) -> Access {
    let failure = if primitive == Primitive::OnceBegin {
        order
    } else {
        MemoryOrder::Relaxed
    };
    Access {
        target,
        operation: Operation::Primitive(primitive),
        orders: [order, failure],
        is_strict: true,
        is_spin: false,
        detail: Detail::None,
    }
}

fn futex_waiters(address: u64) -> usize {
    let waits =
        |t: &&crate::thread::Thread| !t.woken.get() && matches!(t.wait.get(), Wait::Futex(at, _) if at == address);
    table::threads().filter(waits).count()
}

impl State {
    /// Logs the pending event of a thread, which is about to make it.
    pub fn commit(&mut self, thread: ThreadId) {
        let Some(pending) = self.of(thread).pending.take() else {
            return;
        };
        let (key, next) = (self.of(thread).key, self.log.events.len() as u32);
        self.running = thread;
        let (timing, action) = match pending {
            Pending::Access(access) => return self.access(thread, key, Timing::Scheduled, access),
            Pending::Resume(target) => {
                let access = Access {
                    operation: Operation::Conditional,
                    detail: Detail::Expires,
                    ..primitive(target, Primitive::TryDecrement, MemoryOrder::Relaxed)
                };
                return self.access(thread, key, Timing::Late, access);
            }
            Pending::Create => {
                let child = ThreadId(table::all().count());
                self.of(child).scope = self.of(thread).child_scope.take();
                (Timing::Scheduled, Action::Create(child))
            }
            Pending::Join(other) => (Timing::Scheduled, Action::After(vec![self.of(other).last])),
            Pending::Scope(counter) => {
                let members = self
                    .threads
                    .iter_mut()
                    .filter_map(|t| t.scope.take_if(|own| *own == counter).and(t.teardown));
                (Timing::Scheduled, Action::After(members.collect()))
            }
            Pending::Release(target, last) => {
                let is_last = value(target.address, target.size) == last;
                let change = if is_last { CountChange::Last } else { CountChange::Down };
                (Timing::Scheduled, Action::Count(self.location(target), change))
            }
            Pending::Local => {
                self.add(thread, key, Timing::Scheduled, Action::Local);
                return self.unlocks_for_wait(thread);
            }
            Pending::Teardown => {
                self.of(thread).teardown = Some(next);
                (Timing::Late, Action::Local)
            }
            Pending::Sleep => (Timing::Late, Action::Local),
            Pending::End => return,
        };
        self.add(thread, key, timing, action);
    }

    /// The number of the location that the next event accesses. Logs any older locations that it overlaps.
    pub fn location(&mut self, target: Target) -> u32 {
        let (next, overlaps) = (self.log.events.len() as u32, &mut self.log.overlaps);
        self.locations.number(target, |old| overlaps.push((next, old)))
    }

    /// Logs a choice, and returns the alternative that the script takes.
    pub fn choose(&mut self, thread: ThreadId, key: u32, kind: ChoiceKind, count: u8) -> u8 {
        let taken = self.choice(thread).unwrap_or(0).min(u32::from(count - 1)) as u8;
        let timing = if kind == ChoiceKind::Waiter {
            Timing::Follower
        } else {
            Timing::Eager
        };
        self.add(thread, key, timing, Action::Choice { kind, taken, count });
        taken
    }

    /// The access as the log has it, and the position of its write in modification order.
    fn describe(&mut self, access: &Access, rank: u32) -> (execution::Access, usize) {
        let (state, number) = (self.locations.state(access.target), self.location(access.target));
        let location = &mut self.locations.all[number as usize];
        // Plain writes and hidden operations change the newest value too.
        *location.newest() = state;
        let at = location
            .writes
            .partition_point(|write| write.rank < rank || rank == u32::MAX);
        let source = at.checked_sub(1).map(|at| location.writes[at]);
        let found = source.map_or(location.initial, |write| write.value);
        let written = match (access.operation, access.detail) {
            (Operation::Primitive(primitive), _) => match primitive.effect(found) {
                Effect::Writes(value) => Some(value),
                _ => None,
            },
            (_, Detail::FutexWait(expected)) => expected.filter(|expected| *expected == found as u32).map(|_| found),
            (_, Detail::FutexWake(address, _)) => (futex_waiters(address) > 0).then_some(found),
            (_, Detail::Expires) if access.target.shape == Shape::Logged => Some(found.saturating_sub(1)),
            (_, Detail::GuardEnd) => Some(1),
            (Operation::Load | Operation::Exchange, _) => None,
            _ => Some(found),
        };
        let described = execution::Access {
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

    pub fn access(&mut self, thread: ThreadId, key: u32, timing: Timing, access: Access) {
        self.settle();
        let (rank, event) = (self.choice(thread).unwrap_or(u32::MAX), self.log.events.len() as u32);
        let (mut described, at) = self.describe(&access, rank);
        let (target, found, is_atomic) = (access.target, described.found, access.detail == Detail::Atomic);
        let writes = &mut self.locations.all[described.location as usize].writes;
        let age = writes[at..].iter().filter(|write| write.is_atomic).count();
        let is_possible = at == writes.len() || !access.is_strict && age <= u8::MAX.into();
        let write = Write {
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
            self.cut(Cut::Diverged);
        }
        let own = self.of(thread);
        if access.operation != Operation::Store {
            described.repeat = own.rounds.add(
                Seen {
                    key,
                    target,
                    found,
                    event,
                },
                access.is_spin,
            );
        }
        if access.operation == Operation::Store || described.written.is_some() && !is_atomic {
            own.rounds.clear();
        }
        own.exchange = (access.operation == Operation::Exchange).then_some((write, at));
        let spins = (own.rounds.repeats >= SPIN_READS).then(|| own.rounds.keys());
        self.add(thread, key, timing, Action::Access(described));
        spins.into_iter().for_each(|keys| self.cut(Cut::Spins(keys)));
        if is_atomic {
            weak::scripted(thread).age = age as u8;
            self.unsettled = (access.operation != Operation::Load).then_some(Unsettled { event, target });
        }
        self.complete(thread, key, &access, &described);
    }

    /// Logs the events that happen in one step with an access, such as the unlock before a wait or the choice of the waiter to wake.
    fn complete(&mut self, thread: ThreadId, key: u32, access: &Access, made: &execution::Access) {
        let waiters = match access.detail {
            Detail::FutexWake(address, 1) => futex_waiters(address),
            Detail::FutexWake(address, count) if (count as usize) < futex_waiters(address) => {
                return self.cut(Cut::Obstacle(Obstacle::Unmodelled));
            }
            Detail::Enqueues | Detail::FutexWait(_) if made.written.is_some() => {
                self.of(thread).enqueued = Some(access.target);
                return self.unlocks_for_wait(thread);
            }
            Detail::GuardEnd => {
                let state = Target {
                    address: access.target.address + 1,
                    size: 1,
                    shape: Shape::Guard,
                };
                return self.access(
                    thread,
                    key,
                    Timing::Follower,
                    primitive(state, Primitive::OnceEnd, MemoryOrder::Release),
                );
            }
            _ if access.operation == Operation::Primitive(Primitive::TryDecrement)
                && access.target.shape == Shape::Logged =>
            {
                made.found as usize
            }
            _ => 0,
        };
        if waiters > 1 {
            let taken = self.choose(thread, key, ChoiceKind::Waiter, waiters.min(u8::MAX.into()) as u8);
            weak::scripted(thread).waiter = taken;
        }
    }

    /// Logs the unlock of the mutex by a wait on a POSIX condition variable, which has no scheduling point of its own.
    fn unlocks_for_wait(&mut self, thread: ThreadId) {
        if let Some(mutex) = self.of(thread).mutex.take() {
            let unlock = primitive(
                Target::word(mutex, Shape::Mutex),
                Primitive::Unlock,
                MemoryOrder::Release,
            );
            self.access(thread, 0, Timing::Follower, unlock);
        }
    }

    pub fn exchanged(&mut self, thread: ThreadId, success: bool) {
        let writes = success || weak::has_refused_exchange();
        if let (Some((write, at)), true) = (self.of(thread).exchange.take(), writes)
            && let Action::Access(access) = &mut self.log.events[write.event as usize].action
        {
            access.written = Some(access.found);
            self.locations.all[access.location as usize].writes.insert(at, write);
        }
        self.settle();
    }

    /// Completes the last logged write with the value that it stored, which is known only after its instruction has executed.
    pub fn settle(&mut self) {
        if weak::has_refused() {
            self.cut(Cut::Diverged);
        }
        let Some(Unsettled { event, target }) = self.unsettled.take() else {
            return;
        };
        let Event {
            thread,
            action: Action::Access(access),
            ..
        } = &mut self.log.events[event as usize]
        else {
            return;
        };
        let mut writes = self.locations.all[access.location as usize].writes.iter_mut().rev();
        let Some(write) = writes.find(|write| write.event == event) else {
            return;
        };
        write.value = weak::take_overtaking_value().unwrap_or_else(|| value(target.address, target.size));
        access.written = Some(write.value);
        if write.value != access.found {
            self.threads[thread.index()].rounds.clear();
        }
    }

    /// Logs the accesses at which threads are blocked.
    pub fn note_blocked(&mut self) {
        let pending = (0..).zip(&self.threads).filter_map(|(thread, own)| match own.pending {
            Some(Pending::Access(access)) => Some((ThreadId(thread), own.key, access)),
            _ => None,
        });
        for (thread, key, access) in Vec::from_iter(pending) {
            if self.blocks(&access) {
                let action = Action::Access(self.describe(&access, u32::MAX).0);
                self.log.blocked.push(Event {
                    thread,
                    key,
                    timing: Timing::Scheduled,
                    action,
                });
            }
        }
    }

    pub fn blocks(&mut self, access: &Access) -> bool {
        let Operation::Primitive(primitive) = access.operation else {
            return false;
        };
        primitive.effect(self.locations.state(access.target)) == Effect::Blocks
    }

    /// Completes the log at the end of the process. `exits` is whether the process ends by an exit.
    pub fn finish(&mut self, exits: bool) {
        if !exits {
            return;
        }
        self.settle();
        if weak::is_stopped() {
            self.log.cut = Some(Cut::Obstacle(Obstacle::UnseenCode));
        } else if self.is_stuck {
            self.cut(Cut::Obstacle(Obstacle::Loop));
        }
    }
}
