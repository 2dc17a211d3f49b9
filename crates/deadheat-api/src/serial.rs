//! Serial runs: the threads of a scenario make one call at a time, in a given order.
//!
//! A call that blocks stays pending, and the others go on. It is recognised by a timeout. That is exact under deadheat, whose clock
//! advances only while no thread can run. Threads that are still blocked at the end are left behind.

use crate::argument::Numbers;
use crate::definition::Definition;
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
    is_over: bool,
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
        let waited = self
            .changed
            .wait_timeout_while(lock(&self.state), patience, |state| !is_done(state) && !state.is_over);
        waited.unwrap_or_else(PoisonError::into_inner).0
    }
}

impl Pace for Gate {
    fn before(&self, part: usize, _: bool) {
        drop(
            self.changed
                .wait_while(lock(&self.state), |state| state.allowed[part] == state.ended[part]),
        );
    }

    fn after(&self, part: usize, _: bool) {
        self.change(|state| state.ended[part] += 1);
    }
}

/// The first serial order: the part of each call, ascending.
pub(crate) fn first_order(scenario: &Scenario) -> Vec<usize> {
    scenario.calls().map(|(part, _)| part).collect()
}

/// The last one, in which the threads run in reverse.
pub(crate) fn last_order(scenario: &Scenario) -> Vec<usize> {
    let mut order = first_order(scenario);
    order[scenario.start_of(1)..scenario.start_of(scenario.suffix())].reverse();
    order
}

/// Every order, and the first one again.
pub(crate) fn all_orders(scenario: &Scenario) -> Vec<Vec<usize>> {
    let (mut orders, mut order) = (Vec::new(), first_order(scenario));
    loop {
        orders.push(order.clone());
        let threads = &mut order[scenario.start_of(1)..scenario.start_of(scenario.suffix())];
        let Some(pivot) = threads.windows(2).rposition(|pair| pair[0] < pair[1]) else {
            orders.push(first_order(scenario));
            return orders;
        };
        let larger = threads.iter().rposition(|part| *part > threads[pivot]).unwrap_or(pivot);
        threads.swap(pivot, larger);
        threads[pivot + 1..].reverse();
    }
}

/// Makes one serial run. A call counts as blocked after `patience`. Returns the history if the log is native.
pub(crate) fn run(
    definition: &Arc<Definition>,
    scenario: &Scenario,
    mut order: Vec<usize>,
    log: Log,
    patience: Duration,
) -> History {
    let (gate, log, parts) = (Arc::new(Gate::default()), Arc::new(log), scenario.parts.len());
    gate.change(|state| (state.allowed, state.ended) = (vec![0; parts], vec![0; parts]));
    let own = (definition.clone(), scenario.clone(), log.clone(), gate.clone());
    let main = std::thread::spawn(move || {
        let (definition, scenario, log, gate) = &own;
        let execution = Execution {
            definition,
            scenario,
            log,
            pace: &**gate,
            checks_invariants: false,
        };
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| execution.run())) {
            // A constructor or a destructor has no call of its own.
            log.note(Note::Panic, 0, message(&*panic));
        }
        gate.change(|state| state.is_over = true);
    });
    let (mut made, mut has_blocked) = (Vec::new(), false);
    loop {
        let is_idle = |state: &State| state.allowed == state.ended;
        let state = gate.wait(patience, is_idle);
        has_blocked |= !is_idle(&state);
        let has_ended = |part: usize| state.ended[part] == scenario.parts[part].len();
        let may_begin = |part: &usize| {
            let awaited = if *part == scenario.suffix() {
                *part
            } else {
                (*part).min(1)
            };
            state.allowed[*part] == state.ended[*part] && (0..awaited).all(has_ended)
        };
        let Some(part) = order.iter().position(may_begin).map(|at| order.remove(at)) else {
            break;
        };
        made.push(scenario.start_of(part) + state.allowed[part]);
        drop(state);
        gate.change(|state| state.allowed[part] += 1);
    }
    // Destructors and the ends of threads may take longer than a call.
    let is_blocked = |state: &State| state.allowed != state.ended;
    if gate.wait(patience * END_PATIENCE, is_blocked).is_over {
        _ = main.join();
    }
    if !has_blocked {
        apply_model(definition, scenario, &made, &log);
    }
    log.close()
}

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
