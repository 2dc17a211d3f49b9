//! Recognises a run that is stuck in a loop which keeps working, such as a worker that has missed its stop flag.
//!
//! Such a loop changes memory in every round, so it does not idle. It is called a hang once it has synchronised far more often than a whole
//! run under the default schedule, and nothing is left that could end it: no thread starves, waits for time or reads a clock.

use crate::base::held::Held;
use crate::os::{clock, timers};
use crate::sched::running;
use crate::sched::state::scheduler;
use crate::thread::{NEVER, Thread, table};
use alloc::vec::Vec;
use deadheat_model::ThreadId;
use deadheat_wire::extension::Ending;

/// To count as a hang, a loop needs this many times the scheduling points of a default-schedule run, and at least [`MIN_OPERATIONS_FOR_HANG`].
const HANG_STEP_COUNT_FACTOR: u64 = 50;
const MIN_OPERATIONS_FOR_HANG: u64 = 1 << 16;
/// A runnable thread does not count as starved if it has passed this many scheduling points since the last check.
const STARVATION_STEP_THRESHOLD: u64 = 1 << 10;

/// The state of the run at the last check for a loop that keeps working and never ends, and whether a clock was read since.
struct RunawayCheckInterval {
    /// The number of operations before the last check for an endless loop, not counting plain accesses and loop back edges.
    operations: u64,
    /// The number of scheduling points that each thread had passed at the last check for an endless loop, in thread order.
    points: Vec<(ThreadId, u64)>,
    has_read_clock: bool,
}

static CURRENT_CHECK_INTERVAL: Held<RunawayCheckInterval> = Held::new(RunawayCheckInterval {
    operations: 0,
    points: Vec::new(),
    has_read_clock: false,
});

/// Notes that the program reads a clock. Its loop may then have a deadline, so it is not called a hang.
pub fn note_clock_read() {
    CURRENT_CHECK_INTERVAL.borrow_mut().has_read_clock = true;
}

/// Checks whether the run is stuck in a loop that keeps working, and starts a new observation interval. Returns the number of operations
/// since the last check if they show a hang.
pub fn check_for_runaway_loop() -> Option<u64> {
    let (s, now) = (scheduler(), clock::now());
    let operations = s.step.get().saturating_sub(s.plain_steps.get());
    let next = RunawayCheckInterval {
        operations,
        points: table::threads().map(|t| (t.id, t.points.get())).collect(),
        has_read_clock: false,
    };
    let window = core::mem::replace(&mut *CURRENT_CHECK_INTERVAL.borrow_mut(), next);
    let Ending::Measured { steps, patience, .. } = s.ending.get() else {
        return None;
    };
    let has_had_turns = |t: &Thread| {
        let before = window.points.iter().find(|(thread, _)| *thread == t.id);
        t.id == running::current()
            || before.is_some_and(|(_, points)| t.points.get() >= points + STARVATION_STEP_THRESHOLD)
    };
    let cannot_help = |t: &Thread| match t.enabled(now) {
        true => has_had_turns(t),
        false => t.deadline.get() == NEVER && !t.waits_outside(),
    };
    let (done, least) = (
        operations.saturating_sub(window.operations),
        steps.saturating_mul(HANG_STEP_COUNT_FACTOR),
    );
    let is_stuck = done / patience.max(1) >= least.max(MIN_OPERATIONS_FOR_HANG)
        && !window.has_read_clock
        && timers::signal_deadline().min(timers::descriptor_deadline()) == NEVER
        && table::threads().all(cannot_help);
    is_stuck.then_some(done)
}
