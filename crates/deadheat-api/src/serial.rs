//! Serial runs: the threads of a scenario make one call at a time, in a given order.
//!
//! A call that blocks stays pending, and the others go on. It is recognised by a timeout. That is exact under deadheat, whose clock
//! advances only while no thread can run. Threads that are still blocked at the end are left behind.

mod restart;

use crate::argument::Numbers;
use crate::definition::{ObjectsAvailableToThread, TestDefinition};
use crate::execution::{CallPacer, ScenarioExecutor, panic_message};
use crate::hooks::UninstrumentedCounter;
use crate::log::{CallEventLog, lock_ignoring_poison};
use crate::protocol::history::{History, Note};
use crate::protocol::scenario::Scenario;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

#[derive(Default)]
struct SerialGateState {
    /// For each part of the scenario (prefix, thread or suffix), how many calls it has been allowed to begin. `ended` counts those that
    /// have ended.
    allowed: Vec<usize>,
    ended: Vec<usize>,
    /// For each part of the scenario (prefix, thread or suffix), the address of its `ObjectsAvailableToThread`, or 0 before its first call.
    holdings: Vec<usize>,
    is_over: bool,
    /// Whether threads that have made all their calls must still stay alive.
    keeps_threads: bool,
    /// Whether the run has been given up. A thread whose call still returns then goes no further.
    is_abandoned: bool,
}

#[derive(Default)]
struct SerialCallGate {
    state: Mutex<SerialGateState>,
    changed: Condvar,
}

impl SerialCallGate {
    fn update_and_notify(&self, change: impl FnOnce(&mut SerialGateState)) {
        change(&mut lock_ignoring_poison(&self.state));
        self.changed.notify_all();
    }

    fn wait_until_or_timeout(
        &self,
        patience: Duration,
        is_done: impl Fn(&SerialGateState) -> bool,
    ) -> MutexGuard<'_, SerialGateState> {
        let half = |state| {
            let waited = self
                .changed
                .wait_timeout_while(state, patience / 2, |state| !is_done(state) && !state.is_over);
            waited.unwrap_or_else(PoisonError::into_inner).0
        };
        // deadheat's clock jumps while a call spins. In the second half, that call sees that its own deadline has passed.
        half(half(lock_ignoring_poison(&self.state)))
    }
}

impl CallPacer for SerialCallGate {
    fn wait_before_call(&self, part: usize, _: bool, holdings: &ObjectsAvailableToThread) {
        let mut state = lock_ignoring_poison(&self.state);
        state.holdings[part] = holdings as *const ObjectsAvailableToThread as usize;
        self.changed.notify_all();
        drop(
            self.changed
                .wait_while(state, |state| state.allowed[part] == state.ended[part]),
        );
    }

    fn on_call_ended(&self, part: usize, _: bool) {
        let mut state = lock_ignoring_poison(&self.state);
        state.ended[part] += 1;
        self.changed.notify_all();
        drop(self.changed.wait_while(state, |state| state.is_abandoned));
    }

    fn wait_before_thread_exit(&self) {
        drop(
            self.changed
                .wait_while(lock_ignoring_poison(&self.state), |state| state.keeps_threads),
        );
    }
}

/// When the threads of a run end. Libraries number their threads, and reuse the numbers of those that have ended.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum ThreadExitTiming {
    /// Each thread ends right after its last call.
    Early,
    /// The threads end when all have made their calls. Under deadheat, the threads of an extra run first take the lowest free thread
    /// numbers.
    Late,
    /// The threads never end. This is for the extra run whose threads only occupy the lowest thread numbers.
    Never,
}

/// Executes a scenario's calls one at a time, in one given order.
pub(crate) struct SerialOrderRunner<'a> {
    pub definition: &'a Arc<TestDefinition>,
    pub scenario: &'a Scenario,
    pub order: &'a [usize],
    /// A call counts as blocked after this time.
    pub patience: Duration,
    pub exits: ThreadExitTiming,
    /// The numbers of the calls whose own timeouts the run does not wait for before it begins the next call. See
    /// [`HASTY`](crate::protocol::HASTY).
    pub hasty: &'a [usize],
}

impl SerialOrderRunner<'_> {
    /// Makes one run for each log, on one main thread, until a run does not end. `begin` is called before each. Returns the history of the
    /// last, if its log is native, and whether it has ended.
    pub fn run(&self, logs: Vec<CallEventLog>, begin: impl Fn()) -> (History, bool) {
        let parts = self.scenario.parts.len();
        let gate = || SerialCallGate {
            state: Mutex::new(SerialGateState {
                allowed: vec![0; parts],
                ended: vec![0; parts],
                holdings: vec![0; parts],
                keeps_threads: self.exits != ThreadExitTiming::Early,
                ..SerialGateState::default()
            }),
            changed: Condvar::new(),
        };
        let runs: Arc<[(SerialCallGate, CallEventLog)]> = logs.into_iter().map(|log| (gate(), log)).collect();
        let own = (self.definition.clone(), self.scenario.clone(), runs.clone());
        begin();
        let main = std::thread::spawn(move || {
            let (definition, scenario, runs) = &own;
            for (gate, log) in runs.iter() {
                let execution = ScenarioExecutor {
                    definition,
                    scenario,
                    log,
                    pace: gate,
                    checks_invariants: false,
                };
                if let Err(panic) = catch_unwind(AssertUnwindSafe(|| execution.run())) {
                    // A constructor or a destructor has no call of its own.
                    log.note(Note::Panic, 0, panic_message(&*panic));
                }
                gate.update_and_notify(|state| state.is_over = true);
            }
        });
        let mut history = History::default();
        for (number, (gate, log)) in runs.iter().enumerate() {
            if number > 0 {
                begin();
            }
            let is_over = self.release_calls_in_order(gate, log);
            history = log.close();
            if !is_over {
                restart::retry_blocked_calls(self, gate, log);
                return (history, false);
            }
        }
        _ = main.join();
        (history, true)
    }

    /// Lets the threads make their calls one at a time, in the given order. Returns whether the run has ended, with no thread left blocked.
    fn release_calls_in_order(&self, gate: &SerialCallGate, log: &CallEventLog) -> bool {
        let (scenario, mut order) = (self.scenario, self.order.to_vec());
        let (mut made, mut has_blocked, mut is_hasty) = (Vec::new(), false, false);
        // Without deadheat, all runs share a process, in which threads that never end would pile up.
        let mut must_take_numbers = self.exits == ThreadExitTiming::Late && matches!(log, CallEventLog::Tool(..));
        // A constructor may take longer than a call.
        drop(
            gate.wait_until_or_timeout(self.patience * SETUP_TEARDOWN_WAIT_FACTOR, |state| {
                state.holdings.iter().any(|at| *at != 0)
            }),
        );
        loop {
            let is_idle = |state: &SerialGateState| state.allowed == state.ended;
            let mut state = gate.wait_until_or_timeout(if is_hasty { SHORT_CALL_WAIT } else { self.patience }, is_idle);
            has_blocked |= !is_idle(&state);
            let has_ended = |part: usize| state.ended[part] == scenario.parts[part].len();
            if has_ended(0) && std::mem::take(&mut must_take_numbers) {
                drop(state);
                let (exits, log) = (
                    ThreadExitTiming::Never,
                    CallEventLog::new(None, scenario.calls().count()),
                );
                SerialOrderRunner { exits, ..*self }.run(vec![log], || {});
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
                if self.exits == ThreadExitTiming::Never {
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
            gate.update_and_notify(|state| state.allowed[part] += 1);
        }
        // Destructors and the ends of threads may take longer than a call.
        let is_blocked = |state: &SerialGateState| state.allowed != state.ended;
        let is_over = gate
            .wait_until_or_timeout(self.patience * SETUP_TEARDOWN_WAIT_FACTOR, is_blocked)
            .is_over;
        if !has_blocked && scenario.constructor == 0 {
            log_sequential_model_results(self.definition, scenario, &made, log);
        }
        is_over
    }
}

/// How long a serial run waits for a call whose own timeout is not to be waited for, before it begins the next call.
const SHORT_CALL_WAIT: Duration = Duration::from_micros(100);
/// The construction and the teardown in a serial run may take this many times the timeout after which a call counts as blocked.
const SETUP_TEARDOWN_WAIT_FACTOR: u32 = 50;

fn log_sequential_model_results(definition: &TestDefinition, scenario: &Scenario, made: &[usize], log: &CallEventLog) {
    let Some((construct, bodies)) = &definition.model else {
        return;
    };
    let (mut model, ledger) = (construct(), &*Box::leak(Box::new(UninstrumentedCounter::new(0))));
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
                        remaining: &call.arguments,
                        live_payloads: ledger,
                    },
                ),
            );
        }
    }
}
