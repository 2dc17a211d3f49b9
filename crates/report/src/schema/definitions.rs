//! The parts of the JSON schema that schemars cannot derive, since their types are in the `model` crate, which has no schema support.

use deadheat_model::{Evidence, FindingKind, HarmKind, MisuseKind, Verdict};
use schemars::{Schema, SchemaGenerator, json_schema};
use serde::Serialize;

const FINDING_KINDS: [FindingKind; 8] = [
    FindingKind::DataRace,
    FindingKind::AtomicityViolation,
    FindingKind::Deadlock,
    FindingKind::LostWakeup,
    FindingKind::OrderViolation,
    FindingKind::SyncMisuse,
    FindingKind::Crash,
    FindingKind::Hang,
];
const VERDICTS: [Verdict; 4] = [Verdict::Suspected, Verdict::Timing, Verdict::Real, Verdict::Harmful];
const EVIDENCE_KINDS: [Evidence; 4] = [
    Evidence::Created,
    Evidence::Unordered,
    Evidence::Happened,
    Evidence::Observed,
];
const FAILURE_KINDS: [HarmKind; 12] = [
    HarmKind::Signal,
    HarmKind::Assertion,
    HarmKind::Abort,
    HarmKind::UncaughtException,
    HarmKind::Panic,
    HarmKind::Deadlock,
    HarmKind::Hang,
    HarmKind::ExitStatus,
    HarmKind::Sanitizer,
    HarmKind::Check,
    HarmKind::UseAfterFree,
    HarmKind::DoubleFree,
];

const MISUSE_KINDS: [MisuseKind; 21] = [
    MisuseKind::UnlockByAnother,
    MisuseKind::UnlockUnlocked,
    MisuseKind::DestroyHeld,
    MisuseKind::DestroyAwaited,
    MisuseKind::UseDestroyed,
    MisuseKind::WaitUnheld,
    MisuseKind::TwoMutexes,
    MisuseKind::JoinJoined,
    MisuseKind::JoinJoining,
    MisuseKind::JoinDetached,
    MisuseKind::DetachDetached,
    MisuseKind::DetachJoined,
    MisuseKind::FreeHeld,
    MisuseKind::StackOfHeld,
    MisuseKind::EndHolding,
    MisuseKind::ExitHolding,
    MisuseKind::UseUninitialised,
    MisuseKind::UseAfterReturn,
    MisuseKind::LockHeld,
    MisuseKind::UnlockWrongMode,
    MisuseKind::HeldInWrongContext,
];

fn serialised_variants<T: Serialize>(all: &[T]) -> Vec<serde_json::Value> {
    all.iter().filter_map(|k| serde_json::to_value(k).ok()).collect()
}

pub(crate) fn finding_kind(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "enum": serialised_variants(&FINDING_KINDS) })
}

pub(crate) fn verdict(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "enum": serialised_variants(&VERDICTS) })
}

pub(crate) fn evidence(_: &mut SchemaGenerator) -> Schema {
    let mut all = serialised_variants(&EVIDENCE_KINDS);
    all.push(serde_json::Value::Null);
    json_schema!({ "enum": all })
}

pub(crate) fn misuse_kind(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "enum": serialised_variants(&MISUSE_KINDS) })
}

pub(crate) fn access_kind(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "enum": ["read", "write", "read-write", "free"] })
}

pub(crate) fn harm(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": ["object", "null"],
        "properties": { "kind": { "enum": serialised_variants(&FAILURE_KINDS) }, "detail": { "type": "string" } },
        "required": ["kind", "detail"]
    })
}
