//! One report: its result, the list of findings, the tests of a suite, and the notes.

use super::card::FindingCard;
use super::concurrency::ConcurrencyTemplate;
use super::filter::ListFilterMenus;
use super::prose;
use crate::conclusion::{Conclusion, OverallResult};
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
const MAX_UNFOLDED_FINDINGS: usize = 1;

#[derive(Template)]
#[template(path = "overview.html")]
pub struct Overview<'a> {
    pub heading: &'a str,
    report: &'a Report,
    pub options: &'a Options,
    /// A prefix for this report's HTML anchors, which keeps them unique when one page has several reports.
    prefix: String,
    pub cards: Vec<FindingCard<'a>>,
    card_filters: ListFilterMenus,
    tests: Vec<&'a TestResult>,
    test_filters: ListFilterMenus,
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
        let card = |group| FindingCard::new(group, &prefix, options, sources);
        let cards: Vec<FindingCard<'_>> = groups.into_iter().map(card).collect();
        let file = |card: &FindingCard<'_>| card.location.as_ref().map(|frame| frame.file.clone());
        let card_filters = ListFilterMenus::new(cards.len())
            .with_menu("Result", cards.iter().map(|c| [words::class(c.main.verdict).into()]))
            .with_menu("Kind", cards.iter().map(|c| [words::title(c.main).into()]))
            .with_menu("File", cards.iter().map(file))
            .with_menu(
                "Test",
                cards.iter().map(|c| c.tests.iter().map(|test| test.to_string())),
            );
        let mut tests: Vec<&TestResult> = report.tests.iter().collect();
        tests.sort_by_key(|test| test.outcome());
        let test_filters = ListFilterMenus::new(tests.len())
            .with_menu("Result", tests.iter().map(|test| [test.outcome().label().into()]))
            .with_menu("Group", tests.iter().map(|test| [test.group.clone()]))
            .with_menu("Label", tests.iter().map(|test| test.labels.clone()));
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
        self.card_filters
            .option_css_classes()
            .chain(self.test_filters.option_css_classes())
    }

    /// The CSS class and the text of each total of the listed findings.
    fn finding_totals(&self) -> Vec<(&'static str, String)> {
        let total = |verdict: Verdict| {
            let is_counted = |card: &&FindingCard<'_>| words::class(card.main.verdict) == words::class(verdict);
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

    /// The statistics shown with the report: the numbers of tests, runs, runs stopped by a limit and suppressed findings, and the time
    /// taken.
    fn statistics_texts(&self) -> Vec<String> {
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
        runs.map(|tests| (test_css_class(tests[0]), tests[0].outcome().format_count(tests.len())))
            .collect()
    }
}

/// The CSS class that colours a test's result.
fn test_css_class(test: &TestResult) -> &'static str {
    match test.outcome() {
        TestOutcome::Failed => "failing",
        TestOutcome::NotChecked => "incomplete",
        TestOutcome::Passed => "passing",
        TestOutcome::Skipped => "skipped",
    }
}

/// The CSS class that colours the result of the whole report.
fn overall_css_class(conclusion: &Conclusion) -> &'static str {
    match conclusion.overall {
        OverallResult::Failed => "failing",
        OverallResult::NotFullyChecked => "incomplete",
        OverallResult::Passed => "passing",
    }
}
