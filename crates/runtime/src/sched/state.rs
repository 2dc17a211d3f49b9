//! The scheduler's state. [`crate::sched::token`] has the operations on it.

use crate::base::held::{Held, Shared};
use crate::sched::stall_time::StallTime;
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

/// What the scheduler knows of the run.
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
    /// How many of the yields and preemptions in the current round of `idled` were of a thread that was computing.
    pub(super) computed: Cell<u64>,
    /// The serial number of the current period without progress. Threads compare it to see whether their own idle count is outdated.
    pub(super) idle_since: Cell<u64>,
    /// The idle count at which a thread is considered to idle for ever.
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
    /// Whether the policy has a search layer, which observes and reverses edges.
    pub searches: Cell<bool>,
    pub(super) quiet: Quiet,
    /// Whether the run follows a script of the exhaustive search, so that [`crate::events::pick`] decides every scheduling point.
    pub is_scripted: Cell<bool>,
    /// Whether scheduling points at which the running thread continues count towards the next poll of descriptors. True under policies that
    /// may switch at any point, false under fifo and replay.
    pub(super) restless: Cell<bool>,
    /// The number of threads that were preempted before a target statement, and are still paused there.
    pub(super) standing: Cell<u32>,
    /// A thread that has given up the scheduler token for good, but may still exist in the kernel.
    pub(super) leaving: Cell<Option<ThreadId>>,
    pub(super) enabled: Held<Vec<Enabled>>,
    /// Whether no other thread can run until the running thread does more than access memory.
    pub(super) alone: Cell<bool>,
    pub(super) waited_outside: Cell<bool>,
    /// Virtual time that passed while a thread could run.
    pub stalls: StallTime,
    /// A thread that is in a cycle of waiting threads, and the step since which it has been.
    pub(super) ring: Cell<Option<(ThreadId, u64)>>,
    /// The number of loop back edges after which a thread is preempted.
    pub back_edges: Cell<i64>,
    pub(super) ending: Cell<Ending>,
    /// The step at which a bounded run ends.
    pub(super) last_step: Cell<u64>,
    /// The number of loop back edges that threads have executed.
    pub(super) iterations: Cell<u64>,
    /// The number of scheduling points at plain accesses and loop back edges.
    pub(super) plain_steps: Cell<u64>,
    /// The step at which the run next records where its threads are.
    pub(super) next_snapshot: Cell<u64>,
    /// The steps and costs of the run up to the creation of its first thread.
    pub(super) start_up: Cell<StartUp>,
    /// The cost at which the run ends; 0 if there is none.
    pub(super) max_cost: Cell<u64>,
    /// Whether `main` has returned or `exit` was called.
    pub is_exiting: Cell<bool>,
    /// The step at which the nearest deadline is next made to expire.
    pub(super) next_hurry: Cell<u64>,
    /// The next step at which the scheduler checks whether the run must end or record where its threads are.
    pub(super) next_look: Cell<u64>,
}

/// The state of quiet points: scheduling points that the running thread may pass without asking the policy.
pub(super) struct Quiet {
    /// The number of quiet points that remained when the policy was last updated, and (`left`) that remain now.
    pub granted: Cell<u32>,
    pub left: Cell<u32>,
    /// With `touches` and `last`, the counts to be reported to the policy, as in the fields of [`deadheat_schedule::Passed`].
    pub continues: Cell<u32>,
    pub touches: Cell<u32>,
    pub last: Cell<u64>,
    /// Whether no other thread was live when the quiet points were granted.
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
    quiet: Quiet {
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
    stalls: StallTime::new(),
    ring: Cell::new(None),
    back_edges: Cell::new(i64::MAX),
    ending: Cell::new(Ending::Unknown),
    last_step: Cell::new(u64::MAX),
    plain_steps: Cell::new(0),
    next_snapshot: Cell::new(FIRST_SNAPSHOT),
    iterations: Cell::new(0),
    start_up: Cell::new(StartUp {
        steps: 0,
        costs: [0; 2],
    }),
    max_cost: Cell::new(0),
    is_exiting: Cell::new(false),
    next_hurry: Cell::new(u64::MAX),
    next_look: Cell::new(FIRST_SNAPSHOT),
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

/// A run that has this many scheduling points records where its threads are, and again whenever the number has doubled.
pub const FIRST_SNAPSHOT: u64 = 1 << 14;
