//! Detects partial deadlocks, where some threads wait without a deadline while the others only repeat themselves, and livelocks, where none
//! waits.
//!
//! A thread that ticks or polls keeps such a run alive. It is called a hang once virtual time is far beyond that of the
//! baseline runs, and for a long time no thread has advanced, or waited or yielded at a new call stack.

use crate::base::hash::FixedState;
use crate::base::held::Held;
use crate::memory::stacks;
use crate::os::{clock, timers};
use crate::thread::wait::Wait;
use crate::thread::{NEVER, Thread, table};
use alloc::vec::Vec;
use deadheat_model::{Operation, ThreadId};
use deadheat_wire::extension::Ending;
use hashbrown::{HashMap, HashSet};

const SECOND: u64 = 1_000_000_000;
/// For a hang, threads must repeat themselves for this multiple of a default-schedule run's duration, and for at least [`SHORTEST`].
const BASELINE_RUNS: u64 = 10;
const SHORTEST: u64 = 10 * SECOND;
/// For a hang, threads must also repeat themselves for this long or [`MANY_WAITS`] times, so that a polling loop can reach its time limit.
const LONG: u64 = 120 * SECOND;
const MANY_WAITS: u64 = 20_000;
/// A thread counts as repeating itself after this many waits. A thread that is in its first wait may be a watchdog.
const REPEATS: u32 = 3;
/// A deadline that is more than this many nanoseconds away is treated as no deadline.
pub const DISTANT: u64 = 86_400 * SECOND;

struct Stall {
    /// The virtual time before which waits are ignored.
    from: u64,
    baseline_ns: u64,
    patience: u64,
    stacks: HashSet<u32, FixedState>,
    /// The virtual time of the last progress: a wait or yield at a new call stack, or a successful poll.
    since: u64,
    /// The number of waits since the last progress, in total and (`waits_of`) for each thread.
    waits: u64,
    waits_of: HashMap<ThreadId, u32, FixedState>,
    /// The threads that have spun on atomic variables since the last progress. They wait for another thread, even if they sleep in between.
    spinning: HashSet<ThreadId, FixedState>,
}

static STALL: Held<Stall> = Held::new(Stall {
    from: NEVER,
    baseline_ns: 0,
    patience: 0,
    stacks: HashSet::with_hasher(FixedState),
    since: NEVER,
    waits: 0,
    waits_of: HashMap::with_hasher(FixedState),
    spinning: HashSet::with_hasher(FixedState),
});

impl Stall {
    fn restart(&mut self) {
        (self.since, self.waits) = (clock::now(), 0);
        self.waits_of.clear();
        self.spinning.clear();
    }

    /// Whether there are several threads, and all of them spin.
    #[inline(never)]
    fn is_spinning(&self) -> bool {
        let spins = |t: &Thread| self.spinning.contains(&t.id) || matches!(t.wait.get(), Wait::Spin(..));
        !self.spinning.is_empty() && table::live() > 1 && table::threads().all(spins)
    }
}

/// The minimum duration of a sleep, in nanoseconds. It is long while all threads spin, so that such a run soon ends.
pub fn shortest_sleep() -> u64 {
    if STALL.borrow().is_spinning() { SECOND / 10 } else { 0 }
}

/// Enables the detection of partial deadlocks and livelocks, if the program is known to end.
pub fn start(ending: Ending) {
    if let Some((virtual_ns, patience)) = ending.expected() {
        let stall = &mut *STALL.borrow_mut();
        (stall.from, stall.baseline_ns, stall.patience) = (virtual_ns.saturating_add(SECOND), virtual_ns, patience);
    }
}

/// Counts a wait or yield of the running thread. One at a new call stack is progress, and restarts the counts.
#[inline]
pub fn note(t: &Thread) {
    let stall = &mut *STALL.borrow_mut();
    // Long waits make every program look slow.
    let has_long_waits = || crate::base::settings::plan().is_some_and(|plan| plan.extension.third.min_wait_ns > 0);
    if clock::now() < stall.from || has_long_waits() {
        return;
    }
    if stall.stacks.insert(stacks::last_of(t, false)) {
        stall.restart();
    } else {
        stall.waits += 1;
        *stall.waits_of.entry(t.id).or_default() += 1;
    }
}

/// Restarts the counts because a thread has [advanced](super::advance), which shows that the threads do not only repeat themselves.
pub fn restart() {
    let stall = &mut *STALL.borrow_mut();
    if stall.since != NEVER {
        stall.restart();
    }
}

/// Notes that the running thread spins on atomic variables.
pub fn note_spin(t: &Thread) {
    let stall = &mut *STALL.borrow_mut();
    if stall.since != NEVER {
        stall.spinning.insert(t.id);
    }
}

/// The number of waits and yields since the last progress, such as a wait at a new call stack.
pub fn waits() -> u64 {
    STALL.borrow().waits
}

/// The blocked threads if the run is a partial deadlock, an empty list if it is a livelock, and otherwise `None`.
#[inline]
pub fn blocked_threads() -> Option<Vec<ThreadId>> {
    let (stall, now) = (&mut *STALL.borrow_mut(), clock::now());
    let quiet = now.checked_sub(stall.since)? / stall.patience.max(1);
    let is_long = quiet >= LONG || stall.waits / stall.patience.max(1) >= MANY_WAITS;
    if !is_long || quiet < SHORTEST.max(stall.baseline_ns.saturating_mul(BASELINE_RUNS)) {
        return None;
    }
    let alarm = timers::signal_deadline().min(timers::descriptor_deadline());
    if (quiet..DISTANT).contains(&alarm.saturating_sub(now)) {
        return None;
    }
    // Until some run has ended, a loop of sleeps may be all that the program does.
    blocked_beside_repeating(stall, now).filter(|blocked| !blocked.is_empty() || stall.baseline_ns > 0)
}

/// The blocked threads of a partial deadlock, judged early because an alarm is about to kill the process.
pub fn blocked_at_time_limit() -> Option<Vec<ThreadId>> {
    let (stall, now) = (&*STALL.borrow(), clock::now());
    let quiet = now.checked_sub(stall.since)?;
    // Most of the run must have gone by without anything new.
    let is_long = quiet >= stall.since.max(stall.baseline_ns.saturating_mul(2));
    blocked_beside_repeating(stall, now).filter(|blocked| is_long && !blocked.is_empty())
}

fn blocked_beside_repeating(stall: &Stall, now: u64) -> Option<Vec<ThreadId>> {
    let mut blocked = Vec::new();
    for t in table::threads() {
        let (waits, can_run) = (stall.waits_of.get(&t.id).copied().unwrap_or(0), t.enabled(now));
        let is_blocked = waits == 0 && !can_run && t.deadline.get().saturating_sub(now) > DISTANT;
        if !is_blocked && (waits < REPEATS || can_run && t.next.get() != Operation::Yield) {
            return None;
        }
        let waits_for_a_thread = !matches!(
            t.wait.get(),
            Wait::Signal | Wait::SignalSet(_) | Wait::Retry | Wait::Spin(..)
        );
        blocked.extend((is_blocked && t.deadline.get() == NEVER && waits_for_a_thread).then_some(t.id));
    }
    if stall.is_spinning() {
        blocked = table::threads().map(|t| t.id).collect();
    }
    Some(blocked)
}
