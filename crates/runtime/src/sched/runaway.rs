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

/// The loop must have this many times the scheduling points of a baseline run, and [`LEAST_OPERATIONS`].
const BASELINE_RUNS: u64 = 50;
const LEAST_OPERATIONS: u64 = 1 << 16;
/// A thread that can run has not starved if it has had this many scheduling points.
const FAIR_POINTS: u64 = 1 << 10;

/// The part of the run since the last look.
struct Window {
    /// The operations before it, other than accesses and back edges.
    operations: u64,
    /// The scheduling points of each thread before it, in the order of the threads.
    points: Vec<(ThreadId, u64)>,
    has_read_clock: bool,
}

static WINDOW: Held<Window> = Held::new(Window {
    operations: 0,
    points: Vec::new(),
    has_read_clock: false,
});

/// The program reads a clock, so its loop may have a deadline.
pub fn note_clock_read() {
    WINDOW.borrow_mut().has_read_clock = true;
}

/// Begins a new window. Returns the operations of the last one if they show a hang.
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
