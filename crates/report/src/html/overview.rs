//! One report: its result, the list of findings, the tests of a suite, and the notes.

use super::card::Card;
use super::concurrency::Concurrency;
use super::filter::Filters;
use super::prose;
use crate::document::Report;
use crate::options::Options;
use crate::source::Sources;
use crate::test_result::{TestResult, TestStatus};
use crate::{baseline, cause, notice, schema, verdict, words};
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
            .by("Verdict", cards.iter().map(|c| [words::verdict(c.main.verdict).into()]))
            .by("Kind", cards.iter().map(|c| [words::title(c.main).into()]))
            .by("File", cards.iter().map(file))
            .by(
                "Test",
                cards.iter().map(|c| c.tests.iter().map(|test| test.to_string())),
            );
        let mut tests: Vec<&TestResult> = report.tests.iter().collect();
        tests.sort_by_key(|test| urgency(test.status));
        let test_filters = Filters::new(tests.len())
            .by("Status", tests.iter().map(|test| [test.status.words().into()]))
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

    /// The number of findings with each verdict that some have, the strongest first.
    fn totals(&self) -> Vec<(Verdict, usize)> {
        let verdicts = [Verdict::Harmful, Verdict::Real, Verdict::Timing, Verdict::Suspected];
        let [harmful, real, timing, all] = verdicts.map(|verdict| self.report.count(verdict));
        let totals = verdicts
            .into_iter()
            .zip([harmful, real - harmful, timing - real, all - timing]);
        totals.filter(|(_, count)| *count > 0).collect()
    }

    /// Only a complete search that found nothing is shown as a success.
    fn nothing_found(&self) -> Option<(&'static str, &'static str)> {
        let stats = &self.report.stats;
        let class = if stats.complete.get() && self.options.trouble.is_none() {
            "clean"
        } else {
            ""
        };
        let text = match stats.baseline {
            Some(_) => "nothing new found",
            None => "nothing real found",
        };
        (self.report.count(Verdict::Real) + self.report.count_observed() == 0).then_some((class, text))
    }

    fn completeness(&self) -> Option<String> {
        let stats = &self.report.stats;
        // A store keeps the verdict of each test, but not its coverage.
        if stats.schedules == 0 && self.tests.iter().any(|test| test.threaded) {
            return Some(verdict::short(stats.complete.get(), &stats.remaining));
        }
        verdict::line_for_terminal(stats, self.options.verbose)
    }

    /// What the work amounted to, and what of it was cut or left out.
    fn figures(&self) -> Vec<String> {
        let stats = &self.report.stats;
        let counted = [
            (self.tests.len() as u64, "test", ""),
            (stats.runs, "run", ""),
            (stats.inconclusive.into(), "run", " stopped by a limit"),
            (stats.untried.into(), "candidate", " not tried"),
            (stats.suppressed.into(), "finding", " suppressed"),
        ];
        let counted = counted.into_iter().filter(|(number, ..)| *number > 0);
        let counted = counted.map(|(number, unit, rest)| words::count(number, unit) + rest);
        let seconds = (stats.seconds > 0.0).then(|| format!("{:.1} s", stats.seconds));
        counted.chain(seconds).collect()
    }

    fn test_totals(&self) -> Vec<(TestStatus, usize)> {
        let runs = self.tests.chunk_by(|a, b| a.status == b.status);
        runs.map(|tests| (tests[0].status, tests.len())).collect()
    }
}

fn urgency(status: TestStatus) -> u8 {
    match status {
        TestStatus::Findings => 0,
        TestStatus::FailedByItself => 1,
        TestStatus::Incomplete => 2,
        TestStatus::Checked => 3,
        TestStatus::Clean => 4,
        TestStatus::SingleThreaded => 5,
        TestStatus::Skipped => 6,
    }
}
