//! The only interface through which a lower layer of the runtime calls the layers above it.
//!
//! The scheduler announces what threads do, and asks a few questions, without knowing who listens. [`wire`] connects the
//! functions of this module to an [`Observer`]. That happens at link time, so the calls are direct and can be inlined.

use alloc::vec::Vec;

/// The types in the interface.
pub mod types {
    pub use crate::base::images::Image;
    pub use crate::thread::Thread;
    pub use crate::thread::wait::Wait;
    pub use deadheat_model::{CyclePart, LockMode, ObjectKind, Operation, ThreadId};
    pub use deadheat_schedule::{Met, Question};
    pub use deadheat_wire::plan::Spot;
    pub use deadheat_wire::record::EndKind;
}
use types::*;

/// The thread, call stack and faulting address at which the process ended.
pub struct Place {
    /// The thread in which the process ended, and its call stack.
    pub at: (ThreadId, Vec<u64>),
    /// The faulting address, if a memory fault ended the process.
    pub fault: Option<u64>,
}

/// Why a run can make no further progress.
#[derive(Clone, Copy)]
pub enum Stuck<'a> {
    /// Every thread waits for another.
    Deadlock,
    /// This thread is in a cycle of waits.
    Cycle(ThreadId),
    /// The threads only yield or spin.
    Hang { yields: u64 },
    /// These threads are blocked, and the others only repeat the same operations.
    Stalled(&'a [ThreadId]),
}

macro_rules! interface {
    ($($(#[$doc:meta])* fn $name:ident($($argument:ident: $type:ty),*) $(-> $result:ty = $default:expr)?;)*) => {
        /// A receiver of the scheduler's events. The default methods ignore them.
        #[allow(unused_variables)]
        pub trait Observer {
            $($(#[$doc])* fn $name($($argument: $type),*) $(-> $result)? { $($default)? })*
        }

        // SAFETY: `wire` defines these symbols with the same signatures.
        unsafe extern "Rust" {
            $(
                $(#[$doc])*
                #[link_name = concat!("deadheat_rt::events::", stringify!($name))]
                pub safe fn $name($($argument: $type),*) $(-> $result)?;
            )*
        }

        /// Sends the events to this [`Observer`]. A program that has a scheduler does so exactly once.
        macro_rules! wire {
            ($observer:ty) => {
                const _: () = {
                    use crate::events::types::*;
                    use crate::events::{Observer, Place, Stuck};
                    $(
                        #[unsafe(export_name = concat!("deadheat_rt::events::", stringify!($name)))]
                        fn $name($($argument: $type),*) $(-> $result)? {
                            <$observer as Observer>::$name($($argument),*)
                        }
                    )*
                };
            };
        }
        pub(crate) use wire;
    };
}

interface! {
    /// The thread is about to create another.
    fn before_thread(t: &Thread);
    /// The thread is about to read the part of the run's plan that tells a generated test what to do.
    fn before_test_reads_plan(t: &Thread);
    /// The running thread is about to create a process.
    fn before_process();
    /// A new thread holds the scheduler token for the first time.
    fn thread_started(t: &Thread);
    /// The thread holds the scheduler token again.
    fn thread_resumed(t: &Thread, step: u64);
    /// The thread gives up the scheduler token for the last time.
    fn thread_ended(t: &Thread, step: u64);
    /// The kernel thread that held the scheduler token has exited without the runtime's knowledge.
    fn thread_vanished(t: &Thread);

    /// The thread has reached a scheduling point, before this operation.
    fn arrives(t: &Thread, step: u64, next: &Operation);
    /// The thread has passed the scheduling point of an operation on this object.
    fn uses_object(t: &Thread, kind: ObjectKind, address: u64);
    /// The thread begins to wait. `t.wait` says what it waits for.
    fn waits(t: &Thread, step: u64);
    /// The thread continues after this wait.
    fn wait_ended(t: &Thread, wait: Wait);
    /// The thread has acquired a lock. Returns the code location of the acquisition.
    fn lock_acquired(t: &Thread, kind: ObjectKind, address: u64, mode: LockMode) -> Spot = Spot::default();
    /// The thread is about to release a lock.
    fn lock_released(t: &Thread, kind: ObjectKind, address: u64, mode: LockMode);
    /// Returns the thread that runs next if the run follows a script of the exhaustive search, or `None` to let the scheduling policy
    /// decide.
    fn pick(question: &Question<'_>) -> Option<ThreadId> = None;
    /// The policy has paused two threads at conflicting accesses.
    fn threads_met(met: &Met, step: u64);

    /// Asks the observer to report to the scheduler, now, the lock operations that the thread has made without a scheduling decision.
    fn flush_lock_journal(t: &Thread);
    /// Asks the observer to report to the scheduler, now, the running thread's pending batch of repeated atomic operations.
    fn flush_batched_atomics();
    /// Returns the up-to-date operation of a thread that is paused at one of the lock acquisitions of a predicted deadlock cycle.
    fn cycle_part(t: &Thread, part: CyclePart) -> Operation = Operation::Part(part);
    /// The address of the lock that the thread has acquired last, if that is an atomic variable.
    fn innermost_lock_word(t: &Thread) -> Option<u64> = None;

    /// A signal has arrived. This is called in its handler, on any thread.
    fn signal_arrived();
    /// The thread handles or accepts a signal.
    fn signal_taken(t: &Thread, signal: i32);
    /// The signal handler at this address has returned with another `errno`.
    fn handler_changed_errno(t: &Thread, handler: usize);

    /// `dlopen` has returned, and these files are loaded.
    fn libraries_loaded(images: &[Image], opened: u64);
    /// The run can make no further progress, and is about to end.
    fn is_stuck(stuck: Stuck<'_>);
    /// The run ends.
    fn run_ends(how: EndKind, place: Option<Place>);
}
