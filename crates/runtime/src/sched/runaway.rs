//! Recognises a run that is stuck in a loop which keeps working, such as a worker that has missed its stop flag.
//!
//! Such a loop changes memory in every round, so it does not idle. It is called a hang once it has synchronised far more often than a
//! whole baseline run, and nothing is left that could end it: no thread starves, waits for time or reads a clock.

use crate::base::held::Held;
use crate::os::{clock, timers};
use crate::sched::running;
use crate::sched::state::scheduler;
use crate::thread::{NEVER, Thread, table};
use alloc::vec::Vec;
use deadheat_model::ThreadId;
use deadheat_wire::extension::Ending;

/// To count as a hang, a loop needs this many times the scheduling points of a default-schedule run, and at least [`LEAST_OPERATIONS`].
const BASELINE_RUNS: u64 = 50;
const LEAST_OPERATIONS: u64 = 1 << 16;
/// A runnable thread does not count as starved if it has passed this many scheduling points since the last check.
const FAIR_POINTS: u64 = 1 << 10;

/// The part of the run since the last check for a runaway loop.
struct Window {
    /// The number of operations before this window began, not counting plain accesses and loop back edges.
    operations: u64,
    /// The number of scheduling points that each thread had passed when this window began, in thread order.
    points: Vec<(ThreadId, u64)>,
    has_read_clock: bool,
}

static WINDOW: Held<Window> = Held::new(Window {
    operations: 0,
    points: Vec::new(),
    has_read_clock: false,
});

/// Notes that the program reads a clock. Its loop may then have a deadline, so it is not called a hang.
pub fn note_clock_read() {
    WINDOW.borrow_mut().has_read_clock = true;
}

/// Checks for a runaway loop, and starts a new observation window. Returns the last window's number of operations if it shows a hang.
pub fn look() -> Option<u64> {
    let (s, now) = (scheduler(), clock::now());
    let operations = s.step.get().saturating_sub(s.plain_steps.get());
    let next = Window {
        operations,
        points: table::threads().map(|t| (t.id, t.points.get())).collect(),
        has_read_clock: false,
    };
    let window = core::mem::replace(&mut *WINDOW.borrow_mut(), next);
    let Ending::Measured { steps, patience, .. } = s.ending.get() else {
        return None;
    };
    let has_had_turns = |t: &Thread| {
        let before = window.points.iter().find(|(thread, _)| *thread == t.id);
        t.id == running::current() || before.is_some_and(|(_, points)| t.points.get() >= points + FAIR_POINTS)
    };
    let cannot_help = |t: &Thread| match t.enabled(now) {
        true => has_had_turns(t),
        false => t.deadline.get() == NEVER && !t.waits_outside(),
    };
    let (done, least) = (
        operations.saturating_sub(window.operations),
        steps.saturating_mul(BASELINE_RUNS),
    );
    let is_stuck = done / patience.max(1) >= least.max(LEAST_OPERATIONS)
        && !window.has_read_clock
        && timers::signal_deadline().min(timers::descriptor_deadline()) == NEVER
        && table::threads().all(cannot_help);
    is_stuck.then_some(done)
}
