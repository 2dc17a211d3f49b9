//! Prints the last lines of a finding: hints for a fix, the evidence, the replay command, and other findings with the same cause.

use super::style::{BOLD, DIMMED, colour, paint};
use crate::finding::{Access, Finding, Frame};
use crate::options::Options;
use crate::proof::describe_evidence;
use crate::{hint, test_result, words};
use std::collections::{BTreeSet, HashSet};
use std::fmt::{Result, Write};

/// The maximum number of other findings with the same cause that are listed, without and with `--verbose`.
const MAX_SAME_CAUSE_FINDINGS: [usize; 2] = [3, 100];

/// Writes the last lines of a finding: hints, evidence and replay command. `entries` are all findings with one cause, the main one first.
pub fn write(out: &mut String, entries: &[Finding], options: &Options) -> Result {
    let Some((main, others)) = entries.split_first() else {
        return Ok(());
    };
    for line in hint::hints_for_finding(main, &Vec::from_iter(others)) {
        writeln!(out, "  {} {line}", paint(BOLD, line.label()))?;
    }
    let tests: BTreeSet<&str> = entries.iter().flat_map(|f| &f.tests).map(String::as_str).collect();
    if !tests.is_empty() {
        writeln!(
            out,
            "  {}",
            test_result::format_tests_of_finding(&Vec::from_iter(tests))
        )?;
    }
    if let Some(input) = &main.input {
        writeln!(out, "  with input {}: {}", input.id, input.differences.join(", "))?;
    }
    if !main.reasons.is_empty() {
        writeln!(out, "  why: {}", main.reasons.join("; "))?;
    }
    write_same_cause_findings(out, main, others, options.verbose)?;
    writeln!(out, "  {}", describe_evidence(main, options.verbose))?;
    let command = match &main.replay {
        Some(_) if let Some(command) = options.replay_commands.get(&main.id) => command.clone(),
        Some(token) if options.unstored => format!("deadheat replay {token} -- PROGRAM ARGS"),
        Some(_) => format!("deadheat replay {}{}", options.store, main.id),
        None => return Ok(()),
    };
    writeln!(out, "  replay: {}", paint(BOLD, command))
}

/// The user's functions in which a finding's accesses and location lie.
fn user_functions_of_finding(entry: &Finding) -> Vec<String> {
    let of_access = |access: &Access| access.user_frames().into_iter().next().map(|frame| frame.function);
    let own = entry.location().map(|frame| frame.function.clone());
    entry.accesses.iter().filter_map(of_access).chain(own).collect()
}

/// Lists the other findings with the same cause as `main`. Without `verbose`, a finding gets a line only if it involves a new function.
fn write_same_cause_findings(out: &mut String, main: &Finding, others: &[Finding], verbose: bool) -> Result {
    let mut known = HashSet::<String>::from_iter(user_functions_of_finding(main));
    let mut is_news = |entry: &&Finding| {
        let before = known.len();
        known.extend(user_functions_of_finding(entry));
        verbose || known.len() > before
    };
    let listed = Vec::from_iter(
        others
            .iter()
            .filter(&mut is_news)
            .take(MAX_SAME_CAUSE_FINDINGS[usize::from(verbose)]),
    );
    let likely = if main.origin.is_none() { "likely " } else { "" };
    match (others.len(), listed.len()) {
        (0, _) => return Ok(()),
        (1, 0) => {
            return writeln!(
                out,
                "  {likely}of the same cause: {} in the same functions",
                others[0].id
            );
        }
        (all, 0) => {
            return writeln!(
                out,
                "  {likely}of the same cause: {all} more findings in the same functions"
            );
        }
        _ => writeln!(out, "  {likely}of the same cause (`--format json` has each in full):")?,
    }
    for entry in &listed {
        let head = words::label(entry);
        let place = |a: &Access| a.user_frames().first().map_or_else(|| a.place(), Frame::place);
        let access = |a: &Access| format!("{} at {}", words::access(a.kind), place(a));
        let places = match (&entry.accesses[..], entry.location()) {
            ([], Some(frame)) => format!("{} at {}", words::title(entry), frame.place()),
            ([], None) => words::title(entry).into(),
            (accesses, _) => accesses.iter().map(access).collect::<Vec<_>>().join(", "),
        };
        let failure = entry.harm.as_ref().map(|harm| format!("; {}", words::failure(harm)));
        let head = paint(colour(entry.verdict), head);
        writeln!(out, "    {head}  {places}{}", failure.unwrap_or_default())?;
    }
    match others.len() - listed.len() {
        0 => Ok(()),
        more => writeln!(out, "    {}", paint(DIMMED, format!("and {more} more"))),
    }
}
