//! Ties a finding to the program and input that showed it.

use crate::program::input::Input;
use deadheat_report::cause::{self, Origin, Sources};
use deadheat_report::{Finding, marks};

/// The key that identifies a program and its input when findings are compared with a baseline, the file of accepted findings.
pub fn command(input: &Input) -> String {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let arguments: Vec<String> = input.args.iter().map(|argument| text(argument)).collect();
    cause::command(&text(&input.file), &arguments, &input.stdin)
}

/// Sets a new finding's `origin`, the source location and key by which it is grouped with others. A failure without a stack, such as an
/// exit status, would have the same fingerprint in every program, so the origin's key is mixed into its fingerprint.
pub fn locate(finding: &mut Finding, command: &str, sources: &mut Sources) {
    let origin = Origin::of(finding, Some(command), sources);
    let mut frames = finding.ended_at.iter().flat_map(|end| &end.stack);
    if origin.failure.is_some() && frames.all(|frame| frame.line == 0) {
        finding.fingerprint = cause::corrected(&finding.fingerprint, &origin.key);
    }
    finding.cause.clone_from(&origin.key);
    finding.origin = Some(origin);
    marks::record_source_hashes(finding, sources);
}
