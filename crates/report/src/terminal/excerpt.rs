//! Source lines with marks below them, as rustc prints them.

use super::style::{LINE_NUMBER_STYLE, SOURCE_MARK_STYLE, paint};
use crate::marks::SourceMark;
use crate::reading::{self, printable};
use crate::source::{Missing, SourceHashes, Sources};
use std::cmp::Ordering;
use std::fmt::{Result, Write};

/// The number of source lines of context that are shown before a marked line.
const CONTEXT_LINES_BEFORE: u32 = 2;
const CONTEXT_LINES_AFTER: u32 = 1;
/// Marks at most this many lines apart share an excerpt.
const MAX_LINES_BETWEEN_MARKS: u32 = 6;
/// The maximum number of characters shown of a source line; longer lines are cut.
const MAX_SOURCE_LINE_CHARS: usize = 200;

/// Writes the excerpts in order of their first marks.
pub fn write(out: &mut String, marks: &[SourceMark], hashes: &SourceHashes, sources: &mut Sources) -> Result {
    let mut indices: Vec<usize> = (0..marks.len()).collect();
    indices.sort_by_key(|index| {
        let frame = &marks[*index].frame;
        (&frame.file, frame.line, frame.column)
    });
    let is_close = |a: &usize, b: &usize| {
        let (a, b) = (&marks[*a].frame, &marks[*b].frame);
        a.file == b.file && b.line - a.line <= MAX_LINES_BETWEEN_MARKS
    };
    let mut excerpts: Vec<&[usize]> = indices.chunk_by(is_close).collect();
    excerpts.sort_by_key(|excerpt| excerpt.iter().min());
    for excerpt in excerpts {
        let main = &marks[excerpt.iter().copied().min().unwrap_or_default()].frame;
        writeln!(out, "  {} {}", paint(LINE_NUMBER_STYLE, "  -->"), reading::place(main))?;
        let marks: Vec<&SourceMark> = excerpt.iter().map(|index| &marks[*index]).collect();
        let frame = &marks[0].frame;
        write_marked_lines(out, &marks, sources.unedited(&frame.directory, &frame.file, hashes))?;
    }
    Ok(())
}

fn write_marked_lines(
    out: &mut String,
    marks: &[&SourceMark],
    source: std::result::Result<&[String], Missing>,
) -> Result {
    let context = |mark: &SourceMark, lines: u32| if mark.with_context { lines } else { 0 };
    let first = marks
        .iter()
        .map(|m| m.frame.line.saturating_sub(context(m, CONTEXT_LINES_BEFORE)));
    let last = marks
        .iter()
        .map(|m| m.frame.line.saturating_add(context(m, CONTEXT_LINES_AFTER)));
    let (first, last) = (first.min().unwrap_or(1).max(1), last.max().unwrap_or(0));
    let (source, missing) = (source.unwrap_or_default(), source.err().unwrap_or(Missing::NotFound));
    for number in first..=last {
        let line = source.get(number as usize - 1);
        let marked: Vec<&&SourceMark> = marks.iter().filter(|mark| mark.frame.line == number).collect();
        let is_outside =
            |edge: Option<&&SourceMark>, order| edge.is_some_and(|mark| number.cmp(&mark.frame.line) == order);
        let is_context = is_outside(marks.first(), Ordering::Less) || is_outside(marks.last(), Ordering::Greater);
        if marked.is_empty() && line.is_none_or(|line| is_context && line.trim().is_empty()) {
            continue;
        }
        let text = line.map_or(missing.to_string(), |line| printable_source_line(line.trim_end()));
        let space = if text.is_empty() { "" } else { " " };
        writeln!(
            out,
            "  {}{space}{text}",
            paint(LINE_NUMBER_STYLE, format!("{number:>5} |"))
        )?;
        for mark in marked {
            let before = line.and_then(|line| line.get(..mark.frame.column.saturating_sub(1) as usize));
            let indent = " ".repeat(printable_source_line(before.unwrap_or_default()).chars().count());
            let label = paint(SOURCE_MARK_STYLE, format!("^ {}", mark.label));
            writeln!(out, "  {} {indent}{label}", paint(LINE_NUMBER_STYLE, "      |"))?;
        }
    }
    Ok(())
}

fn printable_source_line(text: &str) -> String {
    let text = printable(&text.replace('\t', "    "));
    match text.char_indices().nth(MAX_SOURCE_LINE_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}
