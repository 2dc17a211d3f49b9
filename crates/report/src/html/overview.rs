//! One report: its result, the list of findings, the tests of a suite, and the notes.

use super::card::Card;
use super::concurrency::Concurrency;
use super::filter::Filters;
use super::prose;
use crate::conclusion::{Conclusion, Overall};
use crate::document::Report;
use crate::options::Options;
use crate::source::Sources;
use crate::test_line::TestOutcome;
use crate::test_result::TestResult;
use crate::{baseline, cause, notice, words};
use askama::Template;
use askama::filters::HtmlSafe;
use deadheat_model::Verdict;

/// With more findings than this, each starts folded to one line.
const MAX_OPEN: usize = 1;

#[derive(Template)]
#[template(path = "overview.html")]
pub struct Overview<'a> {
    pub heading: &'a str,
    report: &'a Report,
    pub options: &'a Options,
    /// Makes the anchors of a page's further reports unique.
    prefix: String,
    pub cards: Vec<Card<'a>>,
    card_filters: Filters,
    tests: Vec<&'a TestResult>,
    test_filters: Filters,
}

impl HtmlSafe for Overview<'_> {}

impl<'a> Overview<'a> {
    pub fn new(
        index: usize,
        heading: &'a str,
        report: &'a Report,
        options: &'a Options,
        sources: &mut Sources,
    ) -> Overview<'a> {
        let prefix = if index == 0 {
            String::new()
        } else {
            format!("r{index}-")
        };
        let groups = cause::for_reading(&crate::options::shown(report, options));
        let card = |group| Card::new(group, &prefix, options, sources);
        let cards: Vec<Card<'_>> = groups.into_iter().map(card).collect();
        let file = |card: &Card<'_>| card.location.as_ref().map(|frame| frame.file.clone());
        let card_filters = Filters::new(cards.len())
            .by("Result", cards.iter().map(|c| [words::class(c.main.verdict).into()]))
            .by("Kind", cards.iter().map(|c| [words::title(c.main).into()]))
            .by("File", cards.iter().map(file))
            .by(
                "Test",
                cards.iter().map(|c| c.tests.iter().map(|test| test.to_string())),
            );
        let mut tests: Vec<&TestResult> = report.tests.iter().collect();
        tests.sort_by_key(|test| test.outcome());
        let test_filters = Filters::new(tests.len())
            .by("Result", tests.iter().map(|test| [test.outcome().label().into()]))
            .by("Group", tests.iter().map(|test| [test.group.clone()]))
            .by("Label", tests.iter().map(|test| test.labels.clone()));
        Overview {
            heading,
            report,
            options,
            prefix,
            cards,
            card_filters,
            tests,
            test_filters,
        }
    }

    pub fn filter_classes(&self) -> impl Iterator<Item = String> {
        self.card_filters.classes().chain(self.test_filters.classes())
    }

    /// The CSS class and the text of each total of the listed findings.
    fn totals(&self) -> Vec<(&'static str, String)> {
        let total = |verdict: Verdict| {
            let is_counted = |card: &&Card<'_>| words::class(card.main.verdict) == words::class(verdict);
            let text = match self.cards.iter().filter(is_counted).count() {
                0 => return None,
                number if verdict == Verdict::Suspected => format!("{number} unproven"),
                number => words::count(number as u64, words::class(verdict)),
            };
            Some((words::verdict(verdict), text))
        };
        let verdicts = [Verdict::Harmful, Verdict::Timing, Verdict::Suspected];
        verdicts.into_iter().filter_map(total).collect()
    }

    fn conclusion(&self) -> Option<Conclusion> {
        Conclusion::of(self.report, self.options)
    }

    /// What the work amounted to, and what of it was cut or left out.
    fn figures(&self) -> Vec<String> {
        let stats = &self.report.stats;
        let counted = [
            (self.tests.len() as u64, "test", ""),
            (stats.runs, "run", ""),
            (stats.inconclusive.into(), "run", " that did not end in time"),
            (stats.suppressed.into(), "finding", " suppressed"),
        ];
        let counted = counted.into_iter().filter(|(number, ..)| *number > 0);
        let counted = counted.map(|(number, unit, rest)| words::count(number, unit) + rest);
        let seconds = (stats.seconds > 0.0).then(|| format!("{:.1} s", stats.seconds));
        counted.chain(seconds).collect()
    }

    fn test_totals(&self) -> Vec<(&'static str, String)> {
        let runs = self.tests.chunk_by(|a, b| a.outcome() == b.outcome());
        runs.map(|tests| (test_class(tests[0]), tests[0].outcome().total(tests.len())))
            .collect()
    }
}

/// The CSS class that colours a test's result.
fn test_class(test: &TestResult) -> &'static str {
    match test.outcome() {
        TestOutcome::Failed => "failing",
        TestOutcome::NotChecked => "incomplete",
        TestOutcome::Passed => "passing",
        TestOutcome::Skipped => "skipped",
    }
}

/// The CSS class that colours the result of the whole report.
fn overall_class(conclusion: &Conclusion) -> &'static str {
    match conclusion.overall {
        Overall::Failed => "failing",
        Overall::NotFullyChecked => "incomplete",
        Overall::Passed => "passing",
    }
}
