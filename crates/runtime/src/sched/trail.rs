//! The trail of a run: the hash over all scheduling points and the switches for replay.
//!
//! Every point enters it when it comes but two: accesses at target statements and the going on after a lock was given
//! back. How many of these there were is in the number of the step at which the turn goes to another thread or the
//! run ends.
//!
//! Of an object only its kind enters the hash. Which lock of a pool a program takes may follow from an address, and that
//! from as little as the digits of a process id in a string; the schedule is the same.

use crate::base::held::Held;
use alloc::vec::Vec;
use core::cell::Cell;
use deadheat_model::{ObjectKind, Operation, ThreadId};
use deadheat_wire::plan::Switch;
use deadheat_wire::record::Record;

/// Switches are written in chunks of this many.
const CHUNK: usize = 256;

/// The hash of the events so far.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Hash(u64);

impl Hash {
    /// Mixes an event in: one multiplication, as in FxHash.
    #[inline(always)]
    #[must_use]
    pub fn mixed(self, thread: ThreadId, event: Event, detail: u64) -> Hash {
        let who = (u64::from(thread.0) << 8 | event as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        Hash((self.0.rotate_left(5) ^ detail.wrapping_add(who)).wrapping_mul(0x517c_c1b7_2722_0a95))
    }
}

/// See the module.
pub struct Trail {
    /// Of all events so far.
    pub hash: Cell<Hash>,
    switches: Held<Vec<Switch>>,
    recording: Cell<bool>,
    /// Switches between threads.
    pub switched: Cell<u64>,
}

/// What happened at a scheduling point, for the hash.
#[derive(Clone, Copy)]
pub enum Event {
    /// A thread comes to an operation.
    Comes = 1,
    /// A thread waits.
    Waits = 2,
    /// A thread yields.
    Yields = 3,
    /// A thread ends.
    Ends = 4,
    /// A signal handler runs.
    Signal = 5,
    /// A wait ran out or was interrupted.
    Outcome = 6,
    /// The turn goes to another thread.
    Turn = 7,
}

impl Trail {
    /// Nothing happened yet.
    pub const fn new() -> Trail {
        Trail {
            hash: Cell::new(Hash(0xcbf2_9ce4_8422_2325)),
            switches: Held::new(Vec::new()),
            recording: Cell::new(false),
            switched: Cell::new(0),
        }
    }

    /// Keep switches for replay.
    pub fn record_switches(&self, on: bool) {
        self.recording.set(on);
    }

    /// The hash of a run that ends at this step.
    pub fn hash(&self, step: u64) -> u64 {
        self.mix(ThreadId::MAIN, Event::Ends, step);
        self.hash.get().0
    }

    /// The thread loses the turn at this step.
    pub fn turned(&self, thread: ThreadId, step: u64) {
        self.switched.update(|old| old + 1);
        self.mix(thread, Event::Turn, step);
    }

    /// Mixes an event in.
    #[inline(always)]
    pub fn mix(&self, thread: ThreadId, event: Event, detail: u64) {
        self.hash.update(|hash| hash.mixed(thread, event, detail));
    }

    /// What [`detail`](Self::detail) says of taking an object.
    #[inline(always)]
    pub fn takes(kind: ObjectKind) -> u64 {
        3 << 56 | (kind as u64) << 48
    }

    /// The same of giving it back.
    #[inline(always)]
    pub fn gives(kind: ObjectKind) -> u64 {
        4 << 56 | (kind as u64) << 48
    }

    /// An operation as a number that does not depend on addresses.
    #[inline(always)]
    pub fn detail(operation: &Operation) -> u64 {
        match operation {
            Operation::Start => 1 << 56,
            Operation::Continue => 2 << 56,
            Operation::Acquire(kind, _) => Self::takes(*kind),
            Operation::Part(part) if part.kind == ObjectKind::Thread => 9 << 56 | part.object.address,
            Operation::Part(part) => Self::takes(part.kind),
            Operation::Release(kind, _) => Self::gives(*kind),
            Operation::Access(_) => 5 << 56,
            Operation::Atomic(a) => 6 << 56 | u64::from(a.site.module) << 32 | u64::from(a.site.index),
            Operation::Yield => 7 << 56,
            Operation::Create => 8 << 56,
            Operation::Join(t) => 9 << 56 | u64::from(t.0),
            Operation::External => 10 << 56,
            Operation::End => 11 << 56,
        }
    }

    /// The turn went to another thread, or a timed wait ran out.
    pub fn switch(&self, switch: Switch) {
        if self.recording.get() {
            self.switches.borrow_mut().push(switch);
            if self.switches.borrow().len() >= CHUNK {
                self.flush();
            }
        }
    }

    /// Writes the switches kept so far.
    pub fn flush(&self) {
        if !self.switches.borrow().is_empty() {
            crate::base::report::write(&Record::Switches(core::mem::take(&mut *self.switches.borrow_mut())));
        }
    }

    /// A child process starts a trail of its own.
    pub fn restart(&self) {
        self.switches.borrow_mut().clear();
        self.hash.set(Trail::new().hash.get());
        self.switched.set(0);
    }
}
