//! Source lines with marks below them, as rustc prints them.

use super::style::{GUTTER, MARK, paint};
use crate::marks::Mark;
use crate::reading::{self, printable};
use crate::source::{Missing, SourceHashes, Sources};
use std::cmp::Ordering;
use std::fmt::{Result, Write};

/// Lines of context before and after a mark.
const BEFORE: u32 = 2;
const AFTER: u32 = 1;
/// Marks at most this many lines apart share an excerpt.
const CLOSE: u32 = 6;
/// Longer lines are cut.
const MAX_COLUMNS: usize = 200;

/// Writes the excerpts in order of their first marks.
pub fn write(out: &mut String, marks: &[Mark], hashes: &SourceHashes, sources: &mut Sources) -> Result {
    let mut indices: Vec<usize> = (0..marks.len()).collect();
    indices.sort_by_key(|index| {
        let frame = &marks[*index].frame;
        (&frame.file, frame.line, frame.column)
    });
    let is_close = |a: &usize, b: &usize| {
        let (a, b) = (&marks[*a].frame, &marks[*b].frame);
        a.file == b.file && b.line - a.line <= CLOSE
    };
    let mut excerpts: Vec<&[usize]> = indices.chunk_by(is_close).collect();
    excerpts.sort_by_key(|excerpt| excerpt.iter().min());
    for excerpt in excerpts {
        let main = &marks[excerpt.iter().copied().min().unwrap_or_default()].frame;
        writeln!(out, "  {} {}", paint(GUTTER, "  -->"), reading::place(main))?;
        let marks: Vec<&Mark> = excerpt.iter().map(|index| &marks[*index]).collect();
        let frame = &marks[0].frame;
        lines(out, &marks, sources.unedited(&frame.directory, &frame.file, hashes))?;
    }
    Ok(())
}

fn lines(out: &mut String, marks: &[&Mark], source: std::result::Result<&[String], Missing>) -> Result {
    let context = |mark: &Mark, lines: u32| if mark.with_context { lines } else { 0 };
    let first = marks.iter().map(|m| m.frame.line.saturating_sub(context(m, BEFORE)));
    let last = marks.iter().map(|m| m.frame.line.saturating_add(context(m, AFTER)));
    let (first, last) = (first.min().unwrap_or(1).max(1), last.max().unwrap_or(0));
    let (source, missing) = (source.unwrap_or_default(), source.err().unwrap_or(Missing::NotFound));
    for number in first..=last {
        let line = source.get(number as usize - 1);
        let marked: Vec<&&Mark> = marks.iter().filter(|mark| mark.frame.line == number).collect();
        let is_outside = |edge: Option<&&Mark>, order| edge.is_some_and(|mark| number.cmp(&mark.frame.line) == order);
        let is_context = is_outside(marks.first(), Ordering::Less) || is_outside(marks.last(), Ordering::Greater);
        if marked.is_empty() && line.is_none_or(|line| is_context && line.trim().is_empty()) {
            continue;
        }
        let text = line.map_or(missing.to_string(), |line| displayed(line.trim_end()));
        let space = if text.is_empty() { "" } else { " " };
        writeln!(out, "  {}{space}{text}", paint(GUTTER, format!("{number:>5} |")))?;
        for mark in marked {
            let before = line.and_then(|line| line.get(..mark.frame.column.saturating_sub(1) as usize));
            let indent = " ".repeat(displayed(before.unwrap_or_default()).chars().count());
            let label = paint(MARK, format!("^ {}", mark.label));
            writeln!(out, "  {} {indent}{label}", paint(GUTTER, "      |"))?;
        }
    }
    Ok(())
}

fn displayed(text: &str) -> String {
    let text = printable(&text.replace('\t', "    "));
    match text.char_indices().nth(MAX_COLUMNS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}
