//! The scheduler's state. [`crate::sched::token`] has the operations on it.

use crate::base::held::{Held, Shared};
use crate::sched::stall_time::RunnableThreadDelayTracker;
use crate::sched::trail::Trail;
use crate::thread::Thread;
use alloc::vec::Vec;
use core::cell::Cell;
use deadheat_model::ThreadId;
use deadheat_model::cost::StartUp;
use deadheat_schedule::{AnyPolicy, Enabled};
use deadheat_wire::extension::Ending;

/// By default, descriptors are polled once in this many scheduling decisions. The interval is a count, never a time.
pub const POLL_EVERY: u32 = 32;

/// The scheduler's state for one run: counters, the scheduling policy, and the limits of the run.
pub struct Scheduler {
    /// The hash of the schedule so far, and its thread switches.
    pub trail: Trail,
    /// The number of scheduling points so far.
    pub step: Cell<u64>,
    /// The number of signals and broadcasts of condition variables so far.
    pub wakes: Cell<u64>,
    /// Whether the process has started other processes, or was about to execute another program.
    pub others: Cell<bool>,
    /// The number of yields, and of preemptions at loop back edges, since the last progress.
    pub(super) idled: Cell<u64>,
    /// How many of the yields and preemptions since the last progress (counted in `idled`) were of a thread that was computing.
    pub(super) computed: Cell<u64>,
    /// The serial number of the current period without progress. Threads compare it to see whether their own idle count is outdated.
    pub(super) idle_since: Cell<u64>,
    /// The number of yields and preemptions without progress at which a thread is considered to hang.
    pub(super) hang: Cell<u64>,
    /// A runnable thread that gets the next time slice, because it has idled less than others or was kept from a lock.
    pub(super) starved: Cell<Option<ThreadId>>,
    pub(super) stamp: Cell<u64>,
    pub(super) picks: Cell<u32>,
    pub(super) poll_every: Cell<u32>,
    /// Whether, since descriptors were last polled, a thread did something with a descriptor that others may notice.
    pub told: Cell<bool>,
    /// Whether descriptors were polled since the policy was last asked. Only then may a wait for a descriptor time out.
    pub(super) polled: Cell<bool>,
    /// The scheduling policy. Access it through [`Scheduler::policy`].
    pub(super) policy: Held<Option<AnyPolicy>>,
    /// Whether the policy has a search layer, which observes conflicting operations of two threads and reverses their order.
    pub searches: Cell<bool>,
    pub(super) decision_free_points: SkippedDecisionCounters,
    /// Whether the run follows a script of the exhaustive search, so that [`crate::events::pick`] decides every scheduling point.
    pub is_scripted: Cell<bool>,
    /// Whether scheduling points at which the running thread continues count towards the next poll of descriptors. True under policies that
    /// may switch at any point, false under fifo and replay.
    pub(super) restless: Cell<bool>,
    /// The number of threads that were preempted before a statement that the run is directed at, and are still paused there.
    pub(super) standing: Cell<u32>,
    /// A thread that has given up the scheduler token for good, but may still exist in the kernel.
    pub(super) leaving: Cell<Option<ThreadId>>,
    pub(super) enabled: Held<Vec<Enabled>>,
    /// Whether no other thread can run until the running thread does more than access memory.
    pub(super) alone: Cell<bool>,
    pub(super) waited_outside: Cell<bool>,
    /// Virtual time that passed while a thread could run.
    pub stalls: RunnableThreadDelayTracker,
    /// A thread that is in a cycle of waiting threads, and the step since which it has been.
    pub(super) ring: Cell<Option<(ThreadId, u64)>>,
    /// The number of loop back edges after which a thread is preempted.
    pub back_edges: Cell<i64>,
    pub(super) ending: Cell<Ending>,
    /// The number of the scheduling point at which the run is ended, if its length is limited.
    pub(super) last_step: Cell<u64>,
    /// The number of loop back edges that threads have executed.
    pub(super) iterations: Cell<u64>,
    /// The number of scheduling points at plain accesses and loop back edges.
    pub(super) plain_steps: Cell<u64>,
    /// The number of the scheduling point at which the run next records the stacks of its threads.
    pub(super) next_thread_snapshot_step: Cell<u64>,
    /// The number of scheduling points and the estimated cost of the run up to the creation of its first thread.
    pub(super) start_up: Cell<StartUp>,
    /// The cost (a deterministic estimate of the running time, from counted events) at which the run is ended; 0 if there is no limit.
    pub(super) max_cost: Cell<u64>,
    /// Whether `main` has returned or `exit` was called.
    pub is_exiting: Cell<bool>,
    /// The number of the scheduling point at which the clock is next advanced to the nearest deadline.
    pub(super) next_forced_timeout_step: Cell<u64>,
    /// The next step at which the scheduler checks whether the run must end or record where its threads are.
    pub(super) next_look: Cell<u64>,
}

/// The state of quiet points: scheduling points that the running thread may pass without asking the policy.
pub(super) struct SkippedDecisionCounters {
    /// The number of scheduling points that the thread could still pass without a decision when the policy was last updated. `left` is the
    /// number that remain now.
    pub granted: Cell<u32>,
    pub left: Cell<u32>,
    /// The number of `Continue` operations that were passed without a decision. It is still to be reported to the policy, with `touches`
    /// and `last`, in a [`deadheat_schedule::Passed`].
    pub continues: Cell<u32>,
    pub touches: Cell<u32>,
    pub last: Cell<u64>,
    /// Whether no other thread was live when the running thread was allowed to pass scheduling points without a decision.
    pub is_alone: Cell<bool>,
    pub is_off: Cell<bool>,
}

static SCHEDULER: Shared<Scheduler> = Shared(Scheduler {
    trail: Trail::new(),
    step: Cell::new(0),
    wakes: Cell::new(0),
    others: Cell::new(false),
    idled: Cell::new(0),
    computed: Cell::new(0),
    idle_since: Cell::new(0),
    hang: Cell::new(0),
    starved: Cell::new(None),
    stamp: Cell::new(0),
    picks: Cell::new(0),
    poll_every: Cell::new(POLL_EVERY),
    told: Cell::new(false),
    polled: Cell::new(false),
    policy: Held::new(None),
    searches: Cell::new(false),
    decision_free_points: SkippedDecisionCounters {
        granted: Cell::new(0),
        left: Cell::new(0),
        continues: Cell::new(0),
        touches: Cell::new(0),
        last: Cell::new(0),
        is_alone: Cell::new(false),
        is_off: Cell::new(false),
    },
    is_scripted: Cell::new(false),
    restless: Cell::new(false),
    standing: Cell::new(0),
    leaving: Cell::new(None),
    enabled: Held::new(Vec::new()),
    alone: Cell::new(false),
    waited_outside: Cell::new(false),
    stalls: RunnableThreadDelayTracker::new(),
    ring: Cell::new(None),
    back_edges: Cell::new(i64::MAX),
    ending: Cell::new(Ending::Unknown),
    last_step: Cell::new(u64::MAX),
    plain_steps: Cell::new(0),
    next_thread_snapshot_step: Cell::new(FIRST_THREAD_SNAPSHOT_STEP),
    iterations: Cell::new(0),
    start_up: Cell::new(StartUp {
        steps: 0,
        costs: [0; 2],
    }),
    max_cost: Cell::new(0),
    is_exiting: Cell::new(false),
    next_forced_timeout_step: Cell::new(u64::MAX),
    next_look: Cell::new(FIRST_THREAD_SNAPSHOT_STEP),
});

/// The scheduler's state. Only the thread that holds the scheduler token may use it.
pub fn scheduler() -> &'static Scheduler {
    &SCHEDULER
}

/// The number of the current scheduling point.
pub fn step() -> u64 {
    scheduler().step.get()
}

/// Resets the idle count because the program made progress: it took a lock, ended a wait, wrote output, or changed an atomic variable.
#[inline]
pub fn progress() {
    scheduler().idled.set(0);
}

/// A new sequence number, which places a thread at the end of the queue.
pub fn next_stamp() -> u64 {
    let s = scheduler();
    s.stamp.update(|old| old + 1);
    s.stamp.get()
}

/// Wakes a waiting thread: its condition holds from now on.
pub fn wake(t: &Thread) {
    scheduler().alone.set(false);
    t.woken.set(true);
    t.stamp.set(next_stamp());
}

/// A run that reaches this many scheduling points records the stacks of its threads, and does so again whenever the number has doubled.
pub const FIRST_THREAD_SNAPSHOT_STEP: u64 = 1 << 14;
