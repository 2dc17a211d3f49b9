//! The report as one self-contained page, rendered from `templates/` with every value escaped.
//!
//! Filters and stepping are form controls that the style sheet reacts to, so they need no script. The only script adds
//! a text search.

mod card;
mod concurrency;
mod excerpt;
mod filter;
mod orders;
mod overview;
mod party;
mod selection;
mod timeline;

use crate::coverage::Coverage;
use crate::finding::Frame;
use crate::document::Report;
use crate::options::Options;
use crate::reading::printable_lines;
use crate::source::Sources;
use askama::Template;
use askama::filters::HtmlSafe;
use overview::Overview;
use std::collections::BTreeSet;

#[derive(Template)]
#[template(path = "report.html")]
struct Page<'a> {
    reports: Vec<Overview<'a>>,
    coverage: Option<&'a Coverage>,
}

impl Page<'_> {
    /// The classes of all filters' options. The style sheet needs a rule for each.
    fn filter_classes(&self) -> BTreeSet<String> {
        self.reports.iter().flat_map(Overview::filter_classes).collect()
    }

    /// The rows of the longest timeline. The style sheet needs a rule for each.
    fn timeline_rows(&self) -> usize {
        let cards = self.reports.iter().flat_map(|report| &report.cards);
        cards.map(|card| card.timeline_rows).max().unwrap_or(0)
    }
}

/// The report as a page.
pub fn text(report: &Report, options: &Options) -> String {
    several([(report.program.file.as_str(), report)], options)
}

/// The reports of several programs as one page, each under its heading.
pub fn several<'a>(reports: impl IntoIterator<Item = (&'a str, &'a Report)>, options: &'a Options) -> String {
    let mut sources = Sources::default();
    let overview = |(index, (heading, report))| Overview::new(index, heading, report, options, &mut sources);
    render(&Page {
        reports: reports.into_iter().enumerate().map(overview).collect(),
        coverage: options.coverage.as_ref(),
    })
}

/// Control characters become escapes here, since HTML has no way to show them.
fn render(page: &impl Template) -> String {
    printable_lines(&page.to_string()) + "\n"
}

/// A sentence of the report, with what it has in backticks set as code.
#[derive(Template)]
#[template(path = "prose.html")]
struct Prose(String);

impl HtmlSafe for Prose {}

impl Prose {
    /// Text and code in turns. C's `assert` quotes with a single backtick, which stays.
    fn pieces(&self) -> Vec<&str> {
        match self.0.matches('`').count() % 2 {
            0 => self.0.split('`').collect(),
            _ => vec![&self.0],
        }
    }
}

fn prose(text: impl ToString) -> Prose {
    Prose(text.to_string())
}

/// A short place, for a narrow column.
fn file_and_line(frame: &Frame) -> String {
    format!("{}:{}", frame.file_name(), frame.line)
}

/// A thread's label, in its colour.
#[derive(Template, Clone, Copy)]
#[template(path = "badge.html")]
struct Badge(u32);

impl HtmlSafe for Badge {}

impl Badge {
    /// The number of colours in the style sheet.
    const COLOURS: u32 = 6;

    fn name(&self) -> String {
        crate::text::who(self.0)
    }

    fn class(&self) -> String {
        format!("t{}", self.0 % Badge::COLOURS)
    }
}
