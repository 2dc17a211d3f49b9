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

/// Descriptors are polled at every so many picks: a count, never a time.
pub const POLL_EVERY: u32 = 32;

/// What the scheduler knows of the run.
pub struct Scheduler {
    /// Hash and switches.
    pub trail: Trail,
    /// Scheduling points so far.
    pub step: Cell<u64>,
    /// Signals and broadcasts of condition variables so far.
    pub wakes: Cell<u64>,
    /// Whether the process started others, or was about to become another program.
    pub others: Cell<bool>,
    /// Yields and turns lost to back edges since the last progress.
    pub(super) idled: Cell<u64>,
    /// Those of this round in which the thread computed.
    pub(super) computed: Cell<u64>,
    /// Number of that progress, by which threads know whether their own count is of before.
    pub(super) idle_since: Cell<u64>,
    /// What a thread's own count comes to when it idles for good.
    pub(super) hang: Cell<u64>,
    /// Could run, and idled less than others or was kept from a lock: the next turn is its.
    pub(super) starved: Cell<Option<ThreadId>>,
    pub(super) stamp: Cell<u64>,
    pub(super) picks: Cell<u32>,
    pub(super) poll_every: Cell<u32>,
    /// Something was done with a descriptor that others may learn of since descriptors were looked at.
    pub told: Cell<bool>,
    /// Descriptors were looked at since the policy was asked last: whoever waits for one may time out.
    pub(super) polled: Cell<bool>,
    /// It is used through [`Scheduler::policy`].
    pub(super) policy: Held<Option<AnyPolicy>>,
    /// The policy has a search layer.
    pub searches: Cell<bool>,
    pub(super) quiet: Quiet,
    /// Every scheduling point is decided by [`crate::events::pick`].
    pub is_scripted: Cell<bool>,
    /// Points at which the running thread goes on count towards the next look at descriptors: under policies
    /// that switch at any point, not under fifo and replay.
    pub(super) restless: Cell<bool>,
    /// Threads that lost the turn before a target statement, and still stand there.
    pub(super) standing: Cell<u32>,
    /// A thread that has given the token up for good and may not be gone from the kernel yet.
    pub(super) leaving: Cell<Option<ThreadId>>,
    pub(super) enabled: Held<Vec<Enabled>>,
    /// Nobody else can run until the running thread does more than access memory.
    pub(super) alone: Cell<bool>,
    pub(super) waited_outside: Cell<bool>,
    /// Virtual time that passed while a thread could run.
    pub stalls: StallTime,
    /// A thread that waits for itself by way of others, and since which point.
    pub(super) ring: Cell<Option<(ThreadId, u64)>>,
    /// Back edges after which a thread loses the token.
    pub back_edges: Cell<i64>,
    pub(super) ending: Cell<Ending>,
    /// The step at which a bounded run ends.
    pub(super) last_step: Cell<u64>,
    /// The back edges that threads have used.
    pub(super) iterations: Cell<u64>,
    /// The scheduling points at plain accesses and back edges.
    pub(super) plain_steps: Cell<u64>,
    /// The step of the next snapshot.
    pub(super) next_snapshot: Cell<u64>,
    /// What the run had done when it created its first thread.
    pub(super) start_up: Cell<StartUp>,
    /// The cost at which the run ends; 0 if there is none.
    pub(super) max_cost: Cell<u64>,
    /// `main` has returned, or `exit` was called.
    pub is_exiting: Cell<bool>,
    /// The step at which the nearest deadline is next made to expire.
    pub(super) next_hurry: Cell<u64>,
    /// The next step at which the end or a snapshot may be due.
    pub(super) next_look: Cell<u64>,
}

/// The points that the running thread may pass without a decision.
pub(super) struct Quiet {
    /// Their number when the policy was last told of any, and now.
    pub granted: Cell<u32>,
    pub left: Cell<u32>,
    /// See [`deadheat_schedule::Passed`].
    pub continues: Cell<u32>,
    pub touches: Cell<u32>,
    pub last: Cell<u64>,
    /// No other thread was live when they were granted.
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

/// Scheduler state, for the token holder.
pub fn scheduler() -> &'static Scheduler {
    &SCHEDULER
}

/// Number of the present scheduling point.
pub fn step() -> u64 {
    scheduler().step.get()
}

/// Something moved: a lock was taken, a wait ended, output was made, an atomic changed its variable.
#[inline]
pub fn progress() {
    scheduler().idled.set(0);
}

/// A new place at the end of the queue.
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
