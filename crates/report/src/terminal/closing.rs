//! The end of a finding: what to try, how certain it is, how to replay it, and its further entries.

use super::style::{BOLD, DIM, colour, paint};
use crate::finding::{Access, Finding, Frame};
use crate::options::Options;
use crate::proof::evidence;
use crate::{hint, test_result, words};
use std::collections::{BTreeSet, HashSet};
use std::fmt::{Result, Write};

/// The most further entries that are listed, without and with `--verbose`.
const MAX_ENTRIES: [usize; 2] = [3, 100];

/// `entries` are those of one cause, the main one first.
pub fn write(out: &mut String, entries: &[Finding], options: &Options) -> Result {
    let Some((main, others)) = entries.split_first() else {
        return Ok(());
    };
    for line in hint::all(main, &Vec::from_iter(others)) {
        writeln!(out, "  {} {line}", paint(BOLD, line.label()))?;
    }
    let tests: BTreeSet<&str> = entries.iter().flat_map(|f| &f.tests).map(String::as_str).collect();
    if !tests.is_empty() {
        writeln!(out, "  {}", test_result::named_by_finding(&Vec::from_iter(tests)))?;
    }
    if let Some(input) = &main.input {
        writeln!(out, "  with input {}: {}", input.id, input.differences.join(", "))?;
    }
    if !main.reasons.is_empty() {
        writeln!(out, "  why: {}", main.reasons.join("; "))?;
    }
    further_entries(out, main, others, options.verbose)?;
    writeln!(out, "  {}", evidence(main, options.verbose))?;
    let command = match &main.replay {
        Some(_) if let Some(command) = options.replay_commands.get(&main.id) => command.clone(),
        Some(token) if options.unstored => format!("deadheat replay {token} -- PROGRAM ARGS"),
        Some(_) => format!("deadheat replay {}{}", options.store, main.id),
        None => return Ok(()),
    };
    writeln!(out, "  replay: {}", paint(BOLD, command))
}

/// The user's functions in which an entry is placed.
fn functions(entry: &Finding) -> Vec<String> {
    let of_access = |access: &Access| access.user_frames().into_iter().next().map(|frame| frame.function);
    let own = entry.location().map(|frame| frame.function.clone());
    entry.accesses.iter().filter_map(of_access).chain(own).collect()
}

/// Without `verbose`, only the entries that are in further functions get a line.
fn further_entries(out: &mut String, main: &Finding, others: &[Finding], verbose: bool) -> Result {
    let mut known = HashSet::<String>::from_iter(functions(main));
    let mut is_news = |entry: &&Finding| {
        let before = known.len();
        known.extend(functions(entry));
        verbose || known.len() > before
    };
    let listed = Vec::from_iter(
        others
            .iter()
            .filter(&mut is_news)
            .take(MAX_ENTRIES[usize::from(verbose)]),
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
        more => writeln!(out, "    {}", paint(DIM, format!("and {more} more"))),
    }
}
