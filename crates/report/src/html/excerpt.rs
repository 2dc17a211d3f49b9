//! Source lines with marks, each labelled with what a thread does there.

use super::{Badge, prose};
use crate::finding::Frame;
use crate::source::{Missing, SourceHashes, Sources};
use crate::{reading, words};
use askama::Template;
use askama::filters::HtmlSafe;
use std::ops::Range;

/// The number of source lines shown before and after a highlighted line.
const CONTEXT_LINES: u32 = 2;
/// Highlighted statements that are at most this many lines apart are shown in one source excerpt.
const MAX_LINES_BETWEEN_MARKS: u32 = 8;
/// The maximum number of bytes that are shown of a source line.
const MAX_SOURCE_LINE_BYTES: usize = 300;

pub struct ExcerptMark {
    pub frame: Frame,
    /// The thread in whose colour the mark is drawn.
    pub colour: Option<Badge>,
    pub label: String,
}

#[derive(Template)]
#[template(path = "excerpt.html")]
pub struct SourceExcerpt {
    /// The source location of the first highlighted statement in the excerpt.
    frame: Frame,
    lines: Vec<ExcerptLine>,
    /// The reason that is shown in place of a line whose source text is missing.
    missing: Missing,
}

impl HtmlSafe for SourceExcerpt {}

struct ExcerptLine {
    number: u32,
    /// The line's text, split into alternating plain and highlighted pieces. Empty if the source is missing.
    pieces: Vec<String>,
    marks: Vec<ExcerptMark>,
}

impl SourceExcerpt {
    /// Groups marks (highlighted statements) that are near each other into source excerpts, which are returned in the order of their first
    /// marks.
    pub fn group_marks(marks: Vec<ExcerptMark>, hashes: &SourceHashes, sources: &mut Sources) -> Vec<SourceExcerpt> {
        let mut marks: Vec<(usize, ExcerptMark)> = marks.into_iter().enumerate().collect();
        marks.sort_by_cached_key(|(_, mark)| (mark.frame.path(), mark.frame.line));
        let mut groups: Vec<(usize, Vec<ExcerptMark>)> = Vec::new();
        for (rank, mark) in marks {
            let is_close = |last: &ExcerptMark| {
                last.frame.path() == mark.frame.path() && mark.frame.line - last.frame.line <= MAX_LINES_BETWEEN_MARKS
            };
            match groups
                .last_mut()
                .filter(|(_, group)| group.last().is_some_and(is_close))
            {
                Some((first, group)) => {
                    *first = rank.min(*first);
                    group.push(mark);
                }
                None => groups.push((rank, vec![mark])),
            }
        }
        groups.sort_by_key(|(first, _)| *first);
        groups
            .into_iter()
            .map(|(_, marks)| SourceExcerpt::new(marks, hashes, sources))
            .collect()
    }

    /// Creates the source excerpt around the highlighted statements `marks`, which must be non-empty, in one file, and sorted by line.
    fn new(mut marks: Vec<ExcerptMark>, hashes: &SourceHashes, sources: &mut Sources) -> SourceExcerpt {
        let frame = marks[0].frame.clone();
        let last = marks[marks.len() - 1].frame.line.saturating_add(CONTEXT_LINES);
        let numbers = frame.line.saturating_sub(CONTEXT_LINES).max(1)..=last;
        let file = sources.unedited(&frame.directory, &frame.file, hashes);
        let (file, missing) = (file.unwrap_or_default(), file.err().unwrap_or(Missing::NotFound));
        let text = |number: u32| file.get(number as usize - 1).map(|line| line.trim_end());
        let indentation = |line: &str| line.len() - line.trim_start_matches([' ', '\t']).len();
        let shown = numbers.clone().filter_map(text).filter(|line| !line.is_empty());
        let common = shown.map(indentation).min().unwrap_or(0);
        let line = |number| {
            let marks: Vec<ExcerptMark> = marks.extract_if(.., |mark| mark.frame.line == number).collect();
            let columns: Vec<u32> = marks.iter().map(|mark| mark.frame.column).collect();
            let pieces = text(number).map_or_else(Vec::new, |text| split_at_highlights(text, common, &columns));
            (!pieces.is_empty() || !marks.is_empty()).then_some(ExcerptLine { number, pieces, marks })
        };
        let lines = numbers.filter_map(line).collect();
        SourceExcerpt { frame, lines, missing }
    }
}

impl ExcerptMark {
    fn css_class(&self) -> String {
        format!("marked {}", self.colour.map_or("shared".into(), |badge| badge.class()))
    }
}

impl ExcerptLine {
    /// The CSS class of the line. A line that is marked for several threads gets none of their colours.
    fn css_class(&self) -> String {
        let classes = Vec::from_iter(self.marks.iter().map(ExcerptMark::css_class));
        match &classes[..] {
            [] => String::new(),
            [first, others @ ..] if others.iter().all(|other| other == first) => first.clone(),
            _ => "marked shared".into(),
        }
    }
}

/// Splits a source line, from byte `start` on, into alternating plain and highlighted pieces. The tokens at `columns` are highlighted.
fn split_at_highlights(line: &str, start: usize, columns: &[u32]) -> Vec<String> {
    let shown = &line[..line.floor_char_boundary(MAX_SOURCE_LINE_BYTES)];
    let mut tokens: Vec<Range<usize>> = columns
        .iter()
        .filter_map(|column| token_range_at(shown, *column))
        .collect();
    tokens.sort_by_key(|token| token.start);
    let (mut pieces, mut at) = (Vec::new(), start.min(shown.len()));
    for token in tokens {
        if token.start >= at {
            pieces.extend([shown[at..token.start].to_owned(), shown[token.clone()].to_owned()]);
            at = token.end;
        }
    }
    pieces.push(format!(
        "{}{}",
        &shown[at..],
        if shown.len() < line.len() { "…" } else { "" }
    ));
    pieces
}

/// The byte range of the identifier or operator that starts at `column` of a source line. Columns count bytes from 1.
fn token_range_at(line: &str, column: u32) -> Option<Range<usize>> {
    let start = (column as usize).checked_sub(1)?;
    let rest = line.get(start..)?;
    let first = rest.chars().next().filter(|c| !c.is_whitespace())?;
    let is_name = |c: char| c.is_alphanumeric() || c == '_';
    let is_operator = |c: char| "+-*/%&|^<>=".contains(c);
    let mut chars = rest.char_indices().skip(1);
    let end = chars.find(|(_, c)| !(is_name(first) && is_name(*c) || is_operator(first) && is_operator(*c)));
    Some(start..start + end.map_or(rest.len(), |(end, _)| end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_token_at_each_column_is_highlighted_once() {
        let line = "    total += price;";
        assert_eq!(
            split_at_highlights(line, 4, &[14, 11, 11]),
            ["total ", "+=", " ", "price", ";"]
        );
    }

    #[test]
    fn a_column_that_fits_no_token_highlights_nothing() {
        assert_eq!(split_at_highlights("é = 1", 0, &[0, 2, 3, 99]), ["é = 1"]);
        assert_eq!(split_at_highlights("", 4, &[1]), [""]);
    }

    #[test]
    fn a_long_line_is_cut_between_characters() {
        let pieces = split_at_highlights(&format!("x{}", "é".repeat(MAX_SOURCE_LINE_BYTES)), 0, &[]);
        assert!(pieces[0].ends_with("é…") && pieces[0].len() < MAX_SOURCE_LINE_BYTES + 4);
    }
}
