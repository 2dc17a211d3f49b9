//! The short list of timing assumptions (failures that occur only if a thread stalls), which follows the other findings.

use super::style::{BOLD, colour, paint};
use crate::cause::Group;
use crate::finding::{Finding, own};
use crate::options::Options;
use crate::{reading, test_result, words};
use deadheat_model::{HarmKind, Verdict};
use std::collections::BTreeSet;
use std::fmt::{Result, Write};

/// Whether a finding appears only in the short list of timing assumptions. A finding that makes the command fail is printed in full.
pub fn is_brief(finding: &Finding, options: &Options) -> bool {
    let counts = options.fail_on.is_some_and(|least| least.0 <= Verdict::Timing);
    finding.verdict == Verdict::Timing && !options.verbose && !counts
}

/// Lists the timing assumptions, with one entry for each group of findings that share a cause. Writes nothing if there are none.
pub fn write(out: &mut String, groups: &[Group<'_>], options: &Options) -> Result {
    let Some(first) = groups.first().map(Group::main) else {
        return Ok(());
    };
    let heading = "timing assumptions: these checks fail only if a thread stalls, as on a busy machine";
    writeln!(out, "{}", paint(BOLD, heading))?;
    for group in groups {
        let main = reading::sanitised(group.main());
        let head = paint(colour(main.verdict), words::label(&main));
        writeln!(
            out,
            "  {head}, {}: {}",
            words::stall(&main).unwrap_or_default(),
            one_line_failure(&main)
        )?;
        for reason in &main.reasons {
            writeln!(out, "    {}", reading::printable(reason))?;
        }
        let tests: BTreeSet<&str> = group
            .entries
            .iter()
            .flat_map(|f| &f.tests)
            .map(String::as_str)
            .collect();
        if !tests.is_empty() {
            let tests = test_result::format_tests_of_finding(&Vec::from_iter(tests));
            writeln!(out, "    {}", reading::printable(&tests))?;
        }
    }
    writeln!(
        out,
        "  help: wait for the event instead of a fixed time; until then, only --fail-on timing fails the run"
    )?;
    let replay = format!("deadheat replay {}{}", options.store, reading::printable(&first.id));
    match options.is_finding_stored(&first.id) {
        false => writeln!(out, "  --verbose shows them in full\n"),
        true => writeln!(out, "  --verbose shows them in full; replay: {}\n", paint(BOLD, replay)),
    }
}

/// Describes the finding's failure in one line, with its message or source location.
fn one_line_failure(finding: &Finding) -> String {
    let Some(harm) = &finding.harm else {
        return words::title(finding).into();
    };
    let ended_at = finding.ended_at.as_ref().and_then(|end| own(&end.stack));
    // Unless a test framework marks its message, the output is the last lines of a log.
    let names_failure = |line: &&String| {
        ["panicked", "fail", "error"]
            .iter()
            .any(|w| line.to_lowercase().contains(w))
    };
    let message = finding.output.iter().find(names_failure);
    let place = match harm.kind {
        HarmKind::Assertion => None,
        _ => message.cloned().or(ended_at.map(reading::place)),
    };
    let place = place.map(|place| format!(" ({})", place.trim())).unwrap_or_default();
    reading::printable(&format!("{}{place}", words::failure(harm)))
}
