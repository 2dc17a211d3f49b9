//! Finds a blocked call that should have woken: the same call returns if it is started afresh, while the first stays blocked.
//!
//! Serial runs cannot tell that by comparison, since they block there too.

use super::{SerialCallGate, SerialOrderRunner};
use crate::argument::Numbers;
use crate::definition::ObjectsAvailableToThread;
use crate::hooks::UninstrumentedCounter;
use crate::log::{CallEventLog, lock_ignoring_poison};
use crate::protocol::description::Kind;
use crate::protocol::history::Note;
use crate::protocol::scenario::Call;
use std::sync::mpsc;

/// For a serial run that is stuck, starts each blocked call again on a new thread, until one returns. Reports that call if the original
/// stays blocked. Only deadheat's virtual clock makes this exact.
pub(super) fn retry_blocked_calls(serial: &SerialOrderRunner<'_>, gate: &SerialCallGate, log: &CallEventLog) {
    let CallEventLog::Tool(hooks, _) = log else { return };
    let (scenario, test) = (serial.scenario, &serial.definition.description);
    let (calls, guards) = (
        Vec::from_iter(scenario.calls().map(|(_, call)| call)),
        scenario.guards(test),
    );
    let mut state = lock_ignoring_poison(&gate.state);
    state.is_abandoned = true;
    let blocked = (0..scenario.parts.len()).filter(|part| state.allowed[*part] != state.ended[*part]);
    let blocked =
        Vec::from_iter(blocked.map(|part| (part, scenario.start_of(part) + state.ended[part], state.holdings[part])));
    drop(state);
    // A guard of a blocked thread may be a reason to wait that a new call does not have.
    if blocked.iter().any(|(_, number, _)| !guards[*number].others.is_empty()) {
        return;
    }
    for (part, number, holdings) in blocked {
        let is_await = test.operations[calls[number].operation].name.ends_with(".await");
        if guards[number].own.is_some() && !is_await {
            continue;
        }
        let again = Vec::from_iter(
            guards[number]
                .own
                .into_iter()
                .chain([number])
                .map(|at| calls[at].clone()),
        );
        let Some(result) = retry_calls_on_new_thread(serial, again, holdings) else {
            continue;
        };
        let state = gate.wait_until_or_timeout(serial.patience, |state| state.allowed[part] == state.ended[part]);
        if state.allowed[part] != state.ended[part] {
            hooks.note(Note::Restarted, number as u64, &result);
        }
        return;
    }
}

/// Makes these calls on a new thread, which has the shared object and a clone of the blocked thread's handle. Returns the result of the
/// last call, or `None` if it blocks too.
fn retry_calls_on_new_thread(serial: &SerialOrderRunner<'_>, calls: Vec<Call>, blocked: usize) -> Option<String> {
    let (definition, (sender, receiver)) = (serial.definition.clone(), mpsc::channel());
    let first = &definition.description.operations[calls[0].operation];
    let kind = first.receiver;
    if blocked == 0 || first.consumes || !matches!(definition.description.kinds[kind], Kind::Shared | Kind::Cloneable) {
        return None;
    }
    std::thread::spawn(move || {
        // SAFETY: the thread that has them is blocked, and gets no further than the end of its call.
        let blocked = unsafe { &*(blocked as *const ObjectsAvailableToThread) };
        let own = blocked.own.iter().map(|_| None).collect();
        // Dropping a guard or a handle could wake the blocked call.
        let holdings = Box::leak(Box::new(ObjectsAvailableToThread {
            shared: blocked.shared,
            own,
        }));
        holdings.own[kind] = definition.makers[kind].as_ref().and_then(|clone| clone(blocked));
        let ledger = &*Box::leak(Box::new(UninstrumentedCounter::new(0)));
        let mut make = |call: &Call| {
            definition.bodies[call.operation](
                holdings,
                &mut Numbers {
                    remaining: &call.arguments,
                    live_payloads: ledger,
                },
            )
        };
        _ = sender.send(calls.iter().fold(None, |_, call| make(call)));
    });
    receiver.recv_timeout(serial.patience).ok().flatten()
}
