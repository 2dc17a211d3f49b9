//! Partial deadlocks: some threads wait without a deadline, while the others only repeat themselves. If none waits so, it is a livelock.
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
/// The threads must repeat themselves for this multiple of a baseline run, and for [`SHORTEST`] at least.
const BASELINE_RUNS: u64 = 10;
const SHORTEST: u64 = 10 * SECOND;
/// They must also do so for this long or [`MANY_WAITS`] times, so that a polling loop with a time limit reaches it.
const LONG: u64 = 120 * SECOND;
const MANY_WAITS: u64 = 20_000;
/// A thread repeats itself after this many waits. One that is in its first may be a watchdog.
const REPEATS: u32 = 3;
/// A deadline further away than this stands for none.
pub const DISTANT: u64 = 86_400 * SECOND;

struct Stall {
    /// Waits before this moment are not looked at.
    from: u64,
    baseline_ns: u64,
    patience: u64,
    stacks: HashSet<u32, FixedState>,
    /// When a stack was last new, or a thread has advanced.
    since: u64,
    /// The waits since then, of all threads and of each.
    waits: u64,
    waits_of: HashMap<ThreadId, u32, FixedState>,
    /// The threads that have spun on atomic variables since then. They wait for another thread, even if they sleep in between.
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

/// The least time that a sleep takes. It is long while all threads spin, so that such a run soon ends.
pub fn shortest_sleep() -> u64 {
    if STALL.borrow().is_spinning() { SECOND / 10 } else { 0 }
}

/// Switches this on if the program is known to end.
pub fn start(ending: Ending) {
    if let Some((virtual_ns, patience)) = ending.expected() {
        let stall = &mut *STALL.borrow_mut();
        (stall.from, stall.baseline_ns, stall.patience) = (virtual_ns.saturating_add(SECOND), virtual_ns, patience);
    }
}

/// The running thread waits or yields.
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

/// A thread has [advanced](super::advance), so the threads have not only repeated themselves.
pub fn restart() {
    let stall = &mut *STALL.borrow_mut();
    if stall.since != NEVER {
        stall.restart();
    }
}

/// The running thread spins on atomic variables.
pub fn note_spin(t: &Thread) {
    let stall = &mut *STALL.borrow_mut();
    if stall.since != NEVER {
        stall.spinning.insert(t.id);
    }
}

/// The waits since a stack was last new.
pub fn waits() -> u64 {
    STALL.borrow().waits
}

/// The threads that are blocked, if the run has stalled. There are none in a livelock.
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

/// The same when an alarm is about to kill the process, so that there is no more time to wait.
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
