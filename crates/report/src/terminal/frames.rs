//! Prints stacks: the user's frames and the library function that they call, or with `--verbose` every frame.

use super::style::{DIMMED, paint};
use crate::call::is_statement;
use crate::finding::Frame;
use crate::{names, reading};
use std::fmt::{Result, Write};

/// The most frames of a stack that are shown without `--verbose`.
const MAX_SHOWN_FRAMES: usize = 3;
/// The maximum number of further callers that are named in one line after the shown frames.
const MAX_CALLERS_IN_SUMMARY: usize = 8;

/// Writes a stack. If `is_introduced`, the caller has already printed its innermost user frame, which is then omitted unless `verbose`.
pub fn write_stack(out: &mut String, stack: &[Frame], is_introduced: bool, verbose: bool) -> Result {
    write_stack_with_limit(out, stack, (MAX_SHOWN_FRAMES, is_introduced), verbose)
}

/// Writes the stack at which a program ends. The innermost frames may be helpers that log or abort, so the stack is shown down to the
/// caller of the first function that also occurs in `steps`, the thread's uses of shared state.
pub fn write_termination_stack<'a>(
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
    let most = sharing.map_or(2 * MAX_SHOWN_FRAMES, |index| {
        (index + 2).clamp(MAX_SHOWN_FRAMES, 4 * MAX_SHOWN_FRAMES)
    });
    write_stack_with_limit(out, stack, (most, false), verbose)
}

fn write_stack_with_limit(
    out: &mut String,
    stack: &[Frame],
    (most, is_introduced): (usize, bool),
    verbose: bool,
) -> Result {
    let lines = if verbose {
        stack.iter().map(full_frame_line).collect()
    } else {
        abbreviated_stack_lines(stack, most, is_introduced)
    };
    lines
        .iter()
        .try_for_each(|line| writeln!(out, "    {}", paint(DIMMED, line)))
}

fn abbreviated_stack_lines(stack: &[Frame], most: usize, is_introduced: bool) -> Vec<String> {
    let mut frames: Vec<&Frame> = stack.iter().filter(|frame| is_statement(frame)).collect();
    if frames.is_empty() {
        let mut known = crate::frame::user_frames(stack).into_iter().chain(stack);
        return Vec::from_iter(known.next().map(short_frame_line));
    }
    // clang makes two functions of one OpenMP region.
    frames.dedup_by(|a, b| a.function.contains(".omp") && names::function(&a.function) == names::function(&b.function));
    let entry = called_library_function(stack).map(|entry| format!("inside {entry}"));
    let further = frames.split_off(most.min(frames.len()));
    let shown = frames
        .into_iter()
        .skip(usize::from(is_introduced))
        .map(short_frame_line);
    entry
        .into_iter()
        .chain(shown)
        .chain(called_from_line(&further))
        .collect()
}

/// One line with the names and line numbers of further frames.
fn called_from_line(frames: &[&Frame]) -> Option<String> {
    let name = |frame: &&Frame| format!("{}:{}", names::short_library_function_name(&frame.function), frame.line);
    let named = Vec::from_iter(frames.iter().take(MAX_CALLERS_IN_SUMMARY).map(name)).join(", ");
    match frames.len() {
        0 => None,
        1..=MAX_CALLERS_IN_SUMMARY => Some(format!("called from {named}")),
        all => Some(format!("called from {named} and {} more", all - MAX_CALLERS_IN_SUMMARY)),
    }
}

/// The library function that the user's innermost statement calls, with its crate.
fn called_library_function(stack: &[Frame]) -> Option<String> {
    let entry = stack[..stack.iter().position(is_statement)?].last()?;
    let function = names::short_library_function_name(&entry.function);
    Some(match reading::dependency_name(entry) {
        Some(dependency) => format!("`{function}` of {dependency}"),
        None => format!("`{function}`"),
    })
}

fn short_frame_line(frame: &Frame) -> String {
    format!("in {}{}", names::function(&frame.function), location_suffix(frame))
}

fn full_frame_line(frame: &Frame) -> String {
    let inlined = if frame.inlined { " (inlined)" } else { "" };
    format!(
        "in {}{}{inlined}",
        names::demangle_cpp20(&frame.function),
        location_suffix(frame)
    )
}

/// The frame's source location as ` at FILE:LINE:COLUMN`, or an empty string if it has no file.
pub fn location_suffix(frame: &Frame) -> String {
    match frame.file.is_empty() {
        true => String::new(),
        false => format!(" at {}", reading::place(frame)),
    }
}
