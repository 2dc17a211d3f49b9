//! Stacks: the user's frames and the library function that they call, or with `--verbose` every frame.

use super::style::{DIM, paint};
use crate::call::is_statement;
use crate::finding::Frame;
use crate::{names, reading};
use std::fmt::{Result, Write};

/// The most frames of a stack that are shown without `--verbose`.
const MAX_FRAMES: usize = 3;
/// The most further ones that are named in one line.
const MAX_CALLERS: usize = 8;

/// Writes a stack. With `is_introduced`, its first statement has been named already.
pub fn write(out: &mut String, stack: &[Frame], is_introduced: bool, verbose: bool) -> Result {
    write_at_most(out, stack, (MAX_FRAMES, is_introduced), verbose)
}

/// Writes the stack at which a program ends. Helpers that log or abort may come before the function that has used shared state in
/// these `steps` of the thread, so the stack is shown down to its caller.
pub fn write_end<'a>(
    out: &mut String,
    stack: &[Frame],
    steps: impl Iterator<Item = &'a Frame>,
    verbose: bool,
) -> Result {
    let functions = Vec::from_iter(steps.map(|frame| &frame.function));
    let sharing = stack
        .iter()
        .filter(|frame| is_statement(frame))
        .position(|frame| functions.contains(&&frame.function));
    let most = sharing.map_or(2 * MAX_FRAMES, |index| (index + 2).clamp(MAX_FRAMES, 4 * MAX_FRAMES));
    write_at_most(out, stack, (most, false), verbose)
}

fn write_at_most(out: &mut String, stack: &[Frame], (most, is_introduced): (usize, bool), verbose: bool) -> Result {
    let lines = if verbose {
        stack.iter().map(in_full).collect()
    } else {
        folded(stack, most, is_introduced)
    };
    lines
        .iter()
        .try_for_each(|line| writeln!(out, "    {}", paint(DIM, line)))
}

fn folded(stack: &[Frame], most: usize, is_introduced: bool) -> Vec<String> {
    let mut frames: Vec<&Frame> = stack.iter().filter(|frame| is_statement(frame)).collect();
    if frames.is_empty() {
        let mut known = crate::frame::user_frames(stack).into_iter().chain(stack);
        return Vec::from_iter(known.next().map(in_short));
    }
    // clang makes two functions of one OpenMP region.
    frames.dedup_by(|a, b| a.function.contains(".omp") && names::function(&a.function) == names::function(&b.function));
    let entry = library_entry(stack).map(|entry| format!("inside {entry}"));
    let further = frames.split_off(most.min(frames.len()));
    let shown = frames.into_iter().skip(usize::from(is_introduced)).map(in_short);
    entry.into_iter().chain(shown).chain(callers(&further)).collect()
}

/// One line with the names and line numbers of further frames.
fn callers(frames: &[&Frame]) -> Option<String> {
    let name = |frame: &&Frame| format!("{}:{}", names::library_function(&frame.function), frame.line);
    let named = Vec::from_iter(frames.iter().take(MAX_CALLERS).map(name)).join(", ");
    match frames.len() {
        0 => None,
        1..=MAX_CALLERS => Some(format!("called from {named}")),
        all => Some(format!("called from {named} and {} more", all - MAX_CALLERS)),
    }
}

/// The library function that the user's innermost statement calls, with its crate.
fn library_entry(stack: &[Frame]) -> Option<String> {
    let entry = stack[..stack.iter().position(is_statement)?].last()?;
    let function = names::library_function(&entry.function);
    Some(match reading::dependency(entry) {
        Some(dependency) => format!("`{function}` of {dependency}"),
        None => format!("`{function}`"),
    })
}

fn in_short(frame: &Frame) -> String {
    format!("in {}{}", names::function(&frame.function), at(frame))
}

fn in_full(frame: &Frame) -> String {
    let inlined = if frame.inlined { " (inlined)" } else { "" };
    format!("in {}{}{inlined}", names::demangled(&frame.function), at(frame))
}

/// ` at FILE:LINE:COLUMN`, or nothing.
pub fn at(frame: &Frame) -> String {
    match frame.file.is_empty() {
        true => String::new(),
        false => format!(" at {}", reading::place(frame)),
    }
}
