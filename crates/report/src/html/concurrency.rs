//! Concurrency coverage by file, the files with the most gaps first.

use crate::concurrency::{self, LineCoverage};
use crate::source::Sources;
use crate::words;
use askama::Template;
use askama::filters::HtmlSafe;
use std::collections::BTreeMap;
use std::path::Path;

/// The maximum number of uncovered lines that are listed for one file.
const MAX_UNCOVERED_LINES_LISTED: usize = 50;
/// The maximum number of characters that are shown of a source line.
const MAX_SOURCE_LINE_CHARS: usize = 200;

#[derive(Template)]
#[template(path = "concurrency.html")]
pub struct ConcurrencyTemplate<'a> {
    runs: &'a concurrency::ConcurrencyCoverage,
    files: Vec<FileCoverageRow>,
}

impl HtmlSafe for ConcurrencyTemplate<'_> {}

struct FileCoverageRow {
    name: String,
    /// The number of covered lines and of all lines. The next field, `objects`, counts the same for lines that lock or use an atomic.
    lines: (usize, usize),
    objects: (usize, usize),
    /// The file's first lines that lack coverage, each with its line number, what is missing, and its source text.
    gaps: Vec<(u32, &'static str, String)>,
    all_gaps: usize,
}

impl<'a> ConcurrencyTemplate<'a> {
    pub fn new(runs: &'a concurrency::ConcurrencyCoverage) -> ConcurrencyTemplate<'a> {
        let all = runs.all_lines_by_file();
        let mut directories = all.keys().take(1).flat_map(|file| Path::new(file).ancestors().skip(1));
        let root = directories.find(|directory| all.keys().all(|file| Path::new(file).starts_with(directory)));
        let file = |(path, lines)| FileCoverageRow::new(path, root.unwrap_or(Path::new("")), lines);
        let mut files: Vec<FileCoverageRow> = all.iter().map(|(path, lines)| file((path.as_str(), lines))).collect();
        files.sort_by_key(|file| std::cmp::Reverse((file.objects.1 - file.objects.0, file.all_gaps)));
        ConcurrencyTemplate { runs, files }
    }
}

impl FileCoverageRow {
    fn new(path: &str, root: &Path, lines: &BTreeMap<u32, LineCoverage>) -> FileCoverageRow {
        let count = |test: fn(&LineCoverage) -> bool| lines.values().filter(|line| test(line)).count();
        let uncontended = lines.iter().filter(|(_, line)| line.contended == Some(0));
        let serial = lines
            .iter()
            .filter(|(_, line)| line.concurrent == 0 && line.contended.is_none());
        let gaps = uncontended
            .map(|(number, _)| (*number, "never contended"))
            .chain(serial.map(|(number, _)| (*number, "never beside another thread")));
        let mut sources = Sources::default();
        let source = sources.lines("", path).unwrap_or_default();
        let text = |number: u32| {
            let line = source.get(number as usize - 1);
            line.map_or(String::new(), |line| {
                line.trim().chars().take(MAX_SOURCE_LINE_CHARS).collect()
            })
        };
        FileCoverageRow {
            name: Path::new(path)
                .strip_prefix(root)
                .unwrap_or(Path::new(path))
                .display()
                .to_string(),
            lines: (count(|line| line.concurrent > 0), lines.len()),
            objects: (
                count(|line| line.contended > Some(0)),
                count(|line| line.contended.is_some()),
            ),
            all_gaps: gaps.clone().count(),
            gaps: gaps
                .take(MAX_UNCOVERED_LINES_LISTED)
                .map(|(number, gap)| (number, gap, text(number)))
                .collect(),
        }
    }
}
