//! The descriptions of the kinds of findings, as SARIF rules.

use crate::schema;
use deadheat_model::FindingKind;
use serde_json::{Value, json};

const REPLAY_AND_VERIFY_HINT: &str = "`deadheat replay ID` repeats the run, and `deadheat verify ID` checks a fix.";

/// The title, the description and the usual remedy for a kind of finding.
fn title_description_remedy(kind: FindingKind) -> [&'static str; 3] {
    match kind {
        FindingKind::DataRace => [
            "Data race",
            "Two threads access the same memory, at least one of them writes, and nothing orders the accesses.",
            "Hold the same lock at both accesses, or make them atomic.",
        ],
        FindingKind::AtomicityViolation => [
            "Atomicity violation",
            "The program fails if another thread runs between two steps that should be one.",
            "Hold the lock across both steps, or use one atomic read-modify-write operation.",
        ],
        FindingKind::Deadlock => [
            "Deadlock",
            "Threads wait for each other, so none of them can continue.",
            "Take the locks in the same order in every thread, and release them before waiting for another thread.",
        ],
        FindingKind::LostWakeup => [
            "Lost wakeup",
            "A thread waits for a notification that came too early or never comes.",
            "Change and test the condition under the same mutex, and wait in a loop that tests it.",
        ],
        FindingKind::OrderViolation => [
            "Order violation",
            "The program relies on an order of events between threads that nothing enforces.",
            "Enforce the order with a join, a condition variable or another form of synchronisation.",
        ],
        FindingKind::SyncMisuse => [
            "Misuse of synchronisation",
            "A call breaks the contract of a lock, a condition variable or a thread.",
            "Check which thread owns the object, and that no thread uses it after it is destroyed.",
        ],
        FindingKind::Crash => [
            "Crash",
            "The program is ended by a signal or aborts.",
            "Follow the trace to the events whose order decides the outcome.",
        ],
        FindingKind::Hang => [
            "Hang",
            "Threads keep running, but none of them makes progress.",
            "Check that the condition of each waiting loop can still become true in this schedule.",
        ],
    }
}

/// The SARIF rule that describes a kind of finding.
pub(super) fn rule(kind: FindingKind) -> Value {
    let [title, description, remedy] = title_description_remedy(kind);
    let help = format!("{description} {remedy} {REPLAY_AND_VERIFY_HINT}");
    json!({
        "id": schema::name(&kind),
        "name": format!("{kind:?}"),
        "shortDescription": { "text": title },
        "fullDescription": { "text": description },
        "help": { "text": help, "markdown": help },
        "properties": { "tags": ["concurrency", "reliability"] },
    })
}
