//! Serial runs: the threads of a scenario make one call at a time, in a given order.
//!
//! A call that blocks stays pending, and the others go on. It is recognised by a timeout. That is exact under deadheat, whose clock
//! advances only while no thread can run. Threads that are still blocked at the end are left behind.

mod restart;

use crate::argument::Numbers;
use crate::definition::{Definition, Holdings};
use crate::execution::{Execution, Pace, message};
use crate::hooks::Counter;
use crate::log::{Log, lock};
use crate::protocol::history::{History, Note};
use crate::protocol::scenario::Scenario;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

#[derive(Default)]
struct State {
    /// For each part, the calls that it may begin, and those that have ended.
    allowed: Vec<usize>,
    ended: Vec<usize>,
    /// For each part, the address of its holdings.
    holdings: Vec<usize>,
    is_over: bool,
    /// The threads may not end yet.
    keeps_threads: bool,
    /// The run is given up, and a call that still returns goes no further.
    is_abandoned: bool,
}

#[derive(Default)]
struct Gate {
    state: Mutex<State>,
    changed: Condvar,
}

impl Gate {
    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut lock(&self.state));
        self.changed.notify_all();
    }

    fn wait(&self, patience: Duration, is_done: impl Fn(&State) -> bool) -> MutexGuard<'_, State> {
        let half = |state| {
            let waited = self
                .changed
                .wait_timeout_while(state, patience / 2, |state| !is_done(state) && !state.is_over);
            waited.unwrap_or_else(PoisonError::into_inner).0
        };
        // deadheat's clock jumps while a call spins. In the second half, that call sees that its own deadline has passed.
        half(half(lock(&self.state)))
    }
}

impl Pace for Gate {
    fn before(&self, part: usize, _: bool, holdings: &Holdings) {
        let mut state = lock(&self.state);
        state.holdings[part] = holdings as *const Holdings as usize;
        self.changed.notify_all();
        drop(
            self.changed
                .wait_while(state, |state| state.allowed[part] == state.ended[part]),
        );
    }

    fn after(&self, part: usize, _: bool) {
        let mut state = lock(&self.state);
        state.ended[part] += 1;
        self.changed.notify_all();
        drop(self.changed.wait_while(state, |state| state.is_abandoned));
    }

    fn before_exit(&self) {
        drop(self.changed.wait_while(lock(&self.state), |state| state.keeps_threads));
    }
}

/// When the threads of a run end. Libraries number their threads, and reuse the numbers of those that have ended.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Exits {
    /// Each after its last call.
    Early,
    /// When all have made their calls. Under deadheat, the threads of another run first take the lowest free numbers.
    Late,
    /// Never, as in that other run.
    Never,
}

/// Serial runs of one order.
pub(crate) struct Serial<'a> {
    pub definition: &'a Arc<Definition>,
    pub scenario: &'a Scenario,
    pub order: &'a [usize],
    /// A call counts as blocked after this time.
    pub patience: Duration,
    pub exits: Exits,
    /// See [`HASTY`](crate::protocol::HASTY).
    pub hasty: &'a [usize],
}

impl Serial<'_> {
    /// Makes one run for each log, on one main thread, until a run does not end. `begin` is called before each. Returns the history of the
    /// last, if its log is native, and whether it has ended.
    pub fn run(&self, logs: Vec<Log>, begin: impl Fn()) -> (History, bool) {
        let parts = self.scenario.parts.len();
        let gate = || Gate {
            state: Mutex::new(State {
                allowed: vec![0; parts],
                ended: vec![0; parts],
                holdings: vec![0; parts],
                keeps_threads: self.exits != Exits::Early,
                ..State::default()
            }),
            changed: Condvar::new(),
        };
        let runs: Arc<[(Gate, Log)]> = logs.into_iter().map(|log| (gate(), log)).collect();
        let own = (self.definition.clone(), self.scenario.clone(), runs.clone());
        begin();
        let main = std::thread::spawn(move || {
            let (definition, scenario, runs) = &own;
            for (gate, log) in runs.iter() {
                let execution = Execution {
                    definition,
                    scenario,
                    log,
                    pace: gate,
                    checks_invariants: false,
                };
                if let Err(panic) = catch_unwind(AssertUnwindSafe(|| execution.run())) {
                    // A constructor or a destructor has no call of its own.
                    log.note(Note::Panic, 0, message(&*panic));
                }
                gate.change(|state| state.is_over = true);
            }
        });
        let mut history = History::default();
        for (number, (gate, log)) in runs.iter().enumerate() {
            if number > 0 {
                begin();
            }
            let is_over = self.make_calls(gate, log);
            history = log.close();
            if !is_over {
                restart::blocked_calls(self, gate, log);
                return (history, false);
            }
        }
        _ = main.join();
        (history, true)
    }

    /// Returns whether the run has ended.
    fn make_calls(&self, gate: &Gate, log: &Log) -> bool {
        let (scenario, mut order) = (self.scenario, self.order.to_vec());
        let (mut made, mut has_blocked, mut is_hasty) = (Vec::new(), false, false);
        // Without deadheat, all runs share a process, in which threads that never end would pile up.
        let mut must_take_numbers = self.exits == Exits::Late && matches!(log, Log::Tool(..));
        // A constructor may take longer than a call.
        drop(gate.wait(self.patience * END_PATIENCE, |state| {
            state.holdings.iter().any(|at| *at != 0)
        }));
        loop {
            let is_idle = |state: &State| state.allowed == state.ended;
            let mut state = gate.wait(if is_hasty { HASTE } else { self.patience }, is_idle);
            has_blocked |= !is_idle(&state);
            let has_ended = |part: usize| state.ended[part] == scenario.parts[part].len();
            if has_ended(0) && std::mem::take(&mut must_take_numbers) {
                drop(state);
                let (exits, log) = (Exits::Never, Log::new(None, scenario.calls().count()));
                Serial { exits, ..*self }.run(vec![log], || {});
                continue;
            }
            let may_begin = |part: &usize| {
                let awaited = if *part == scenario.suffix() {
                    *part
                } else {
                    (*part).min(1)
                };
                state.allowed[*part] == state.ended[*part] && (0..awaited).all(has_ended)
            };
            let next = order.iter().position(may_begin).map(|at| order.remove(at));
            if (0..scenario.suffix()).all(has_ended) {
                if self.exits == Exits::Never {
                    return false;
                } else if std::mem::take(&mut state.keeps_threads) {
                    gate.changed.notify_all();
                }
            }
            let Some(part) = next else {
                if std::mem::take(&mut is_hasty) {
                    continue;
                }
                break;
            };
            let number = scenario.start_of(part) + state.allowed[part];
            made.push(number);
            is_hasty = self.hasty.contains(&number);
            drop(state);
            gate.change(|state| state.allowed[part] += 1);
        }
        // Destructors and the ends of threads may take longer than a call.
        let is_blocked = |state: &State| state.allowed != state.ended;
        let is_over = gate.wait(self.patience * END_PATIENCE, is_blocked).is_over;
        if !has_blocked && scenario.constructor == 0 {
            apply_model(self.definition, scenario, &made, log);
        }
        is_over
    }
}

/// The patience with a hasty call.
const HASTE: Duration = Duration::from_micros(100);
/// The end of a run may take this many times as long as a call.
const END_PATIENCE: u32 = 50;

fn apply_model(definition: &Definition, scenario: &Scenario, made: &[usize], log: &Log) {
    let Some((construct, bodies)) = &definition.model else {
        return;
    };
    let (mut model, ledger) = (construct(), &*Box::leak(Box::new(Counter::new(0))));
    let calls = Vec::from_iter(scenario.calls().map(|(_, call)| call));
    if calls.iter().any(|call| {
        definition.description.operations[call.operation]
            .name
            .ends_with(".start")
    }) {
        return;
    }
    for (number, call) in made
        .iter()
        .map(|number| (*number, calls[*number]))
        .filter(|(_, call)| !call.is_omitted)
    {
        if let Some((_, body)) = bodies.iter().find(|(operation, _)| *operation == call.operation) {
            log.note(
                Note::Expected,
                number,
                &body(
                    &mut *model,
                    &mut Numbers {
                        left: &call.arguments,
                        ledger,
                    },
                ),
            );
        }
    }
}
