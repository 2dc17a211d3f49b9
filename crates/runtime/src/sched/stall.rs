//! Detects partial deadlocks, where some threads wait without a deadline while the others only repeat themselves, and livelocks, where none
//! waits.
//!
//! A thread that ticks or polls keeps such a run alive. It is called a hang once virtual time is far beyond that of the runs under the
//! default schedule, and for a long time no thread has polled with success, or waited or yielded at a new call stack.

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

const NANOSECONDS_PER_SECOND: u64 = 1_000_000_000;
/// For a hang, threads must repeat themselves for this multiple of a default-schedule run's duration, and for at least [`MIN_HANG_DURATION_NS`].
const HANG_DURATION_FACTOR: u64 = 10;
const MIN_HANG_DURATION_NS: u64 = 10 * NANOSECONDS_PER_SECOND;
/// For a hang, threads must also repeat themselves for this long or [`HANG_WAITS_WITHOUT_PROGRESS`] times, so that a polling loop can reach its time limit.
const HANG_NS_WITHOUT_PROGRESS: u64 = 120 * NANOSECONDS_PER_SECOND;
const HANG_WAITS_WITHOUT_PROGRESS: u64 = 20_000;
/// A thread counts as repeating itself after this many waits. A thread that is in its first wait may be a watchdog.
const MIN_WAITS_TO_COUNT_AS_LOOPING: u32 = 3;
/// A deadline that is more than this many nanoseconds away is treated as no deadline.
pub const DISTANT_DEADLINE_NS: u64 = 86_400 * NANOSECONDS_PER_SECOND;

struct NoProgressDetector {
    /// The virtual time before which waits are ignored.
    ignores_waits_until: u64,
    baseline_ns: u64,
    patience: u64,
    stacks: HashSet<u32, FixedState>,
    /// The virtual time of the last progress: a wait or yield at a new call stack, or a successful poll.
    last_progress_time: u64,
    /// The number of waits of all threads since the last progress. The next field has the number for each thread.
    waits: u64,
    waits_by_thread: HashMap<ThreadId, u32, FixedState>,
    /// The threads that have spun on atomic variables since the last progress. They wait for another thread, even if they sleep in between.
    spinning: HashSet<ThreadId, FixedState>,
}

static NO_PROGRESS_DETECTOR: Held<NoProgressDetector> = Held::new(NoProgressDetector {
    ignores_waits_until: NEVER,
    baseline_ns: 0,
    patience: 0,
    stacks: HashSet::with_hasher(FixedState),
    last_progress_time: NEVER,
    waits: 0,
    waits_by_thread: HashMap::with_hasher(FixedState),
    spinning: HashSet::with_hasher(FixedState),
});

impl NoProgressDetector {
    fn reset_after_progress(&mut self) {
        (self.last_progress_time, self.waits) = (clock::now(), 0);
        self.waits_by_thread.clear();
        self.spinning.clear();
    }

    /// Whether there are several threads, and all of them spin.
    #[inline(never)]
    fn are_all_threads_spinning(&self) -> bool {
        let spins = |t: &Thread| self.spinning.contains(&t.id) || matches!(t.wait.get(), Wait::Spin(..));
        !self.spinning.is_empty() && table::live() > 1 && table::threads().all(spins)
    }
}

/// The minimum duration of a sleep, in nanoseconds. It is long while all threads spin, so that such a run soon ends.
pub fn shortest_sleep() -> u64 {
    if NO_PROGRESS_DETECTOR.borrow().are_all_threads_spinning() {
        NANOSECONDS_PER_SECOND / 10
    } else {
        0
    }
}

/// Enables the detection of partial deadlocks and livelocks, if the program is known to end.
pub fn start(ending: Ending) {
    if let Some((virtual_ns, patience)) = ending.expected_nanos_and_hang_factor() {
        let stall = &mut *NO_PROGRESS_DETECTOR.borrow_mut();
        (stall.ignores_waits_until, stall.baseline_ns, stall.patience) =
            (virtual_ns.saturating_add(NANOSECONDS_PER_SECOND), virtual_ns, patience);
    }
}

/// Counts a wait or yield of the running thread. One at a new call stack is progress, and restarts the counts.
#[inline]
pub fn note(t: &Thread) {
    let stall = &mut *NO_PROGRESS_DETECTOR.borrow_mut();
    // Long waits make every program look slow.
    let has_long_waits = || crate::base::settings::plan().is_some_and(|plan| plan.extension.third.min_wait_ns > 0);
    if clock::now() < stall.ignores_waits_until || has_long_waits() {
        return;
    }
    if stall.stacks.insert(stacks::last_of(t, false)) {
        stall.reset_after_progress();
    } else {
        stall.waits += 1;
        *stall.waits_by_thread.entry(t.id).or_default() += 1;
    }
}

/// Restarts the counts of waits and time without progress, because a thread's [poll has succeeded](super::advance). That shows that the
/// threads do not only repeat themselves.
pub fn reset_hang_counters() {
    let stall = &mut *NO_PROGRESS_DETECTOR.borrow_mut();
    if stall.last_progress_time != NEVER {
        stall.reset_after_progress();
    }
}

/// Notes that the running thread spins on atomic variables.
pub fn note_spin(t: &Thread) {
    let stall = &mut *NO_PROGRESS_DETECTOR.borrow_mut();
    if stall.last_progress_time != NEVER {
        stall.spinning.insert(t.id);
    }
}

/// The number of waits and yields since the last progress, such as a wait at a new call stack.
pub fn waits() -> u64 {
    NO_PROGRESS_DETECTOR.borrow().waits
}

/// The blocked threads if the run is a partial deadlock, an empty list if it is a livelock, and otherwise `None`.
#[inline]
pub fn blocked_threads_if_hung() -> Option<Vec<ThreadId>> {
    let (stall, now) = (&mut *NO_PROGRESS_DETECTOR.borrow_mut(), clock::now());
    let quiet = now.checked_sub(stall.last_progress_time)? / stall.patience.max(1);
    let is_long =
        quiet >= HANG_NS_WITHOUT_PROGRESS || stall.waits / stall.patience.max(1) >= HANG_WAITS_WITHOUT_PROGRESS;
    if !is_long || quiet < MIN_HANG_DURATION_NS.max(stall.baseline_ns.saturating_mul(HANG_DURATION_FACTOR)) {
        return None;
    }
    let alarm = timers::signal_deadline().min(timers::descriptor_deadline());
    if (quiet..DISTANT_DEADLINE_NS).contains(&alarm.saturating_sub(now)) {
        return None;
    }
    // Until some run has ended, a loop of sleeps may be all that the program does.
    blocked_threads_if_others_only_loop(stall, now).filter(|blocked| !blocked.is_empty() || stall.baseline_ns > 0)
}

/// The blocked threads of a partial deadlock, judged early because an alarm is about to kill the process.
pub fn deadlocked_threads_at_fatal_alarm() -> Option<Vec<ThreadId>> {
    let (stall, now) = (&*NO_PROGRESS_DETECTOR.borrow(), clock::now());
    let quiet = now.checked_sub(stall.last_progress_time)?;
    // Most of the run must have gone by without anything new.
    let is_long = quiet >= stall.last_progress_time.max(stall.baseline_ns.saturating_mul(2));
    blocked_threads_if_others_only_loop(stall, now).filter(|blocked| is_long && !blocked.is_empty())
}

fn blocked_threads_if_others_only_loop(stall: &NoProgressDetector, now: u64) -> Option<Vec<ThreadId>> {
    let mut blocked = Vec::new();
    for t in table::threads() {
        let (waits, can_run) = (stall.waits_by_thread.get(&t.id).copied().unwrap_or(0), t.enabled(now));
        let is_blocked = waits == 0 && !can_run && t.deadline.get().saturating_sub(now) > DISTANT_DEADLINE_NS;
        if !is_blocked && (waits < MIN_WAITS_TO_COUNT_AS_LOOPING || can_run && t.next.get() != Operation::Yield) {
            return None;
        }
        let waits_for_a_thread = !matches!(
            t.wait.get(),
            Wait::Signal | Wait::SignalSet(_) | Wait::Retry | Wait::Spin(..)
        );
        blocked.extend((is_blocked && t.deadline.get() == NEVER && waits_for_a_thread).then_some(t.id));
    }
    if stall.are_all_threads_spinning() {
        blocked = table::threads().map(|t| t.id).collect();
    }
    Some(blocked)
}
