//! Recognises a failure that another version of deadheat has attributed to other statements.

use crate::finding::Finding;
use crate::frame::user_frame;
use deadheat_model::HarmKind;
use std::collections::BTreeSet;

/// Whether two failures that end in the same way under one command are one bug. Their messages must be equal. If a message is missing, the
/// trace of one must pass through a function in which the other's outcome is decided.
pub(super) fn is_same_failure(a: &Finding, b: &Finding) -> bool {
    match (normalised_failure_message(a), normalised_failure_message(b)) {
        (Some(a), Some(b)) => a == b,
        _ => is_deciding_function_in_trace(a, b) || is_deciding_function_in_trace(b, a),
    }
}

/// The message that the program printed about its failure, without the numbers that edits and schedules change.
fn normalised_failure_message(finding: &Finding) -> Option<String> {
    let harm = finding.harm.as_ref()?;
    let text = match (harm.kind, &finding.output[..]) {
        // Version 0.1 had the last panic in `detail`, and the first one here.
        (HarmKind::Panic, [first, message, ..]) if first.contains(" panicked at ") => message.clone(),
        (HarmKind::Panic, _) => harm.detail.split_once(": ")?.1.into(),
        (HarmKind::Assertion | HarmKind::UncaughtException, _) => harm.detail.clone(),
        (_, []) => return None,
        (_, lines) => lines.concat(),
    };
    Some(text.replace(|c: char| c.is_ascii_digit(), ""))
}

fn is_deciding_function_in_trace(decided: &Finding, traced: &Finding) -> bool {
    let steps = traced.trace_events().iter().filter_map(|event| event.at.as_ref());
    let functions: BTreeSet<String> = steps.map(|at| at.bare_function_name()).collect();
    let mut frames = decided.swapped_stacks().into_iter().filter_map(user_frame);
    frames.any(|frame| functions.contains(&frame.bare_function_name()))
}
