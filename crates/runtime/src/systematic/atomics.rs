//! Turns atomic operations into events of the exhaustive search, according to their roles (such as lock, reference count or spin loop).

use super::events::primitive;
use super::locations::{Shape, Target};
use super::state::{Access, Detail, Pending, State};
use crate::detect::weak;
use crate::direct::thread_states::value;
use crate::site::Site;
use crate::thread::Thread;
use deadheat_model::execution::{Action, ChoiceKind, CountChange, Cut, Obstacle, Operation, Primitive, Role, Timing};
use deadheat_model::{MemoryOrder, SiteKind, ThreadId};
use deadheat_wire::object::FLAG_PARKS;

fn plain(site: &Site, target: Target, is_spin: bool) -> Access {
    let (operation, failure) = match site.kind {
        SiteKind::AtomicLoad => (Operation::Load, site.order),
        SiteKind::AtomicStore => (Operation::Store, site.order),
        SiteKind::AtomicCompareExchange => (Operation::Exchange, site.failure_order),
        _ => (Operation::Update, site.order),
    };
    Access {
        target,
        operation,
        orders: [site.order, failure],
        is_strict: !weak::may_be_stale(site),
        is_spin,
        detail: Detail::Atomic,
    }
}

impl State {
    pub fn reaches(&mut self, t: &Thread, site: &Site, address: u64, size: u64) {
        self.settle();
        let (thread, (key, role)) = (t.id, self.classify(t, Some(site.kind), size));
        let target = Target {
            address,
            size,
            shape: Shape::Value,
        };
        // The event of a lock may be a relaxed load, which the instruction that acquires follows.
        let order = if site.kind == SiteKind::AtomicLoad {
            MemoryOrder::Acquire
        } else {
            site.order
        };
        let on = |shape, operation, order| primitive(Target { shape, ..target }, operation, order);
        let released = self.of(thread).released.take();
        self.of(thread).has_notified = matches!(role, Role::Notify(_));
        weak::scripted(thread).is_shared = role != Role::Plain;
        let pending = match role {
            Role::Plain | Role::Shared | Role::Spin => Some(Pending::Access(plain(site, target, role == Role::Spin))),
            Role::Strict => Some(Pending::Access(Access {
                is_strict: true,
                ..plain(site, target, false)
            })),
            Role::Hidden => None,
            Role::Teardown => self.of(thread).teardown.is_none().then_some(Pending::Teardown),
            Role::Mutex(operation) => Some(Pending::Access(on(Shape::Mutex, operation, order))),
            Role::Word(Primitive::Park) if site.flags & FLAG_PARKS != 0 => {
                let returns = self.returns_spuriously(thread, key, false);
                Some(Pending::Access(on(
                    Shape::Value,
                    if returns {
                        Primitive::TryDecrement
                    } else {
                        Primitive::Park
                    },
                    order,
                )))
            }
            Role::Word(operation) => Some(Pending::Access(on(Shape::Value, operation, order))),
            Role::Wait(is_timed) => Some(self.begins_wait(
                thread,
                key,
                Target {
                    shape: Shape::Logged,
                    ..target
                },
                is_timed,
            )),
            Role::WaitUnlock => {
                self.access(thread, 0, Timing::Follower, on(Shape::Mutex, Primitive::Unlock, order));
                None
            }
            Role::Notify(operation) => Some(Pending::Access(on(Shape::Logged, operation, MemoryOrder::Relaxed))),
            Role::Retain => {
                let location = self.location(target);
                self.add(thread, key, Timing::Eager, Action::Count(location, CountChange::Up));
                None
            }
            Role::Release(last) => (released != Some(address)).then_some(Pending::Release(target, last.into())),
            Role::ReleaseCheck => {
                self.of(thread).released = Some(address);
                Some(Pending::Release(Target::word(address, Shape::Value), 1))
            }
            Role::ScopeSpawn => {
                self.of(thread).child_scope = Some(address);
                None
            }
            Role::Unmodelled => return self.cut(Cut::Obstacle(Obstacle::Unmodelled)),
            Role::ScopeWait => Some(Pending::Scope(address)),
        };
        let own = self.of(thread);
        (own.pending, own.key) = (pending, key);
    }

    pub fn fence(&mut self, t: &Thread, order: MemoryOrder, kind: Option<SiteKind>) {
        let is_hidden = order == MemoryOrder::Relaxed || kind.is_none() && self.of(t.id).has_notified;
        if !is_hidden && matches!(self.classify(t, kind, 0).1, Role::Plain | Role::Spin) {
            self.add(t.id, 0, Timing::Eager, Action::Fence(order));
        }
    }

    pub fn weak_exchange(&mut self, t: &Thread) {
        if self.script.fails_exchanges
            && let (key, Role::Plain) = self.classify(t, Some(SiteKind::WeakExchange), 0)
        {
            self.returns_spuriously(t.id, key, false);
        }
    }

    /// Lets the script choose whether the thread's next wait returns at once, or its next weak compare-exchange fails. Returns that choice.
    pub fn returns_spuriously(&mut self, thread: ThreadId, key: u32, is_timed: bool) -> bool {
        let is_spurious = self.choose(thread, key, ChoiceKind::Spurious, 2) == 1;
        let expires = is_timed && !is_spurious && self.choose(thread, key, ChoiceKind::Timeout, 2) == 1;
        self.of(thread).expires = expires;
        weak::scripted(thread).is_spurious = is_spurious;
        is_spurious || expires
    }

    /// The event with which a wait for a condition variable begins.
    pub fn begins_wait(&mut self, thread: ThreadId, key: u32, target: Target, is_timed: bool) -> Pending {
        match self.returns_spuriously(thread, key, is_timed) {
            true => Pending::Local,
            false => Pending::Access(Access {
                detail: Detail::Enqueues,
                ..primitive(target, Primitive::Increment, MemoryOrder::Relaxed)
            }),
        }
    }
}

/// Whether all threads of a Rust thread scope have ended. `counter` is the address of the scope's count of running threads.
pub fn is_scope_over(counter: u64) -> bool {
    value(counter, 8) == 0
}
