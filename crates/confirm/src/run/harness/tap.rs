//! The Test Anything Protocol, as Meson reads it. Indented lines (YAML blocks, subtests) and unknown ones are ignored.

use super::{CapturedOutput, HarnessRejection, Judgement};
use serde::{Deserialize, Serialize};

/// How strictly a test's output in the Test Anything Protocol (TAP) is read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TapOptions {
    /// Test points may come in any order of their numbers. Older versions of Meson refuse that.
    pub any_order: bool,
}

/// Why a test's output is not a valid and complete TAP stream.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TapStreamError {
    /// The test aborted with `Bail out!`.
    #[error("the test prints `Bail out!`")]
    BailOut,
    /// The number of results differs from the number in the TAP plan.
    #[error("the test prints {printed} TAP results, but its plan has {planned}")]
    Count {
        /// The number of results that the TAP plan announces.
        planned: usize,
        /// The number of results that the test printed.
        printed: usize,
    },
    /// There is a second TAP plan, or the plan comes neither first nor last.
    #[error("the test prints a second TAP plan, or one between its results")]
    MisplacedPlan,
    /// The results are not numbered from 1 without gaps or repetitions.
    #[error("the test does not number its TAP results from 1 without gaps or repetitions")]
    Numbering,
}

impl TapOptions {
    /// Decides from its TAP output whether a run that exited with status 0 passed, failed or was skipped.
    pub(super) fn judge_tap_output(self, printed: CapturedOutput<'_>) -> Judgement {
        self.parse_and_judge_stream(&String::from_utf8_lossy(printed.stdout), printed.is_whole)
            .unwrap_or_else(|error| Judgement::Rejected(HarnessRejection::Protocol(error)))
    }

    fn parse_and_judge_stream(self, output: &str, is_whole: bool) -> Result<Judgement, TapStreamError> {
        let (mut numbers, mut failed, mut all_skipped) = (Vec::new(), None, true);
        // The planned number of results, and how many came before the plan.
        let mut plan = None;
        for line in output.lines().map(str::trim_end) {
            if let Some(point) = TestPoint::parse(line) {
                numbers.push(point.number.unwrap_or(numbers.len() + 1));
                all_skipped &= point.is_skipped;
                failed = failed.or(point.has_failed.then_some(line));
            } else if let Some(planned) = line.strip_prefix("1..").and_then(leading_number) {
                if plan.replace((planned, numbers.len())).is_some() {
                    return Err(TapStreamError::MisplacedPlan);
                }
            } else if line.starts_with("Bail out!") {
                return Err(TapStreamError::BailOut);
            }
        }
        if self.any_order {
            numbers.sort_unstable();
        }
        let printed = numbers.len();
        match plan {
            _ if !is_whole => {}
            Some((_, before)) if before != 0 && before != printed => return Err(TapStreamError::MisplacedPlan),
            Some((planned, _)) if planned != printed => return Err(TapStreamError::Count { planned, printed }),
            _ if !numbers.into_iter().eq(1..=printed) => return Err(TapStreamError::Numbering),
            _ => {}
        }
        Ok(match failed {
            Some(line) => Judgement::Rejected(HarnessRejection::TestPoint(line.into())),
            None if all_skipped && is_whole => Judgement::Skipped,
            None => Judgement::Passed,
        })
    }
}

/// The first line of the output that every TAP harness treats as a failure, provided that the output has a TAP plan.
pub(super) fn first_failed_test_point(printed: CapturedOutput<'_>) -> Option<String> {
    let output = String::from_utf8_lossy(printed.stdout);
    output
        .lines()
        .find_map(|line| line.strip_prefix("1..").and_then(leading_number))?;
    let has_failed =
        |line: &&str| line.starts_with("not ok") && TestPoint::parse(line).is_some_and(|point| point.has_failed);
    output.lines().find(has_failed).map(String::from)
}

/// One result in the Test Anything Protocol: a line that starts with `ok` or `not ok`.
struct TestPoint {
    number: Option<usize>,
    has_failed: bool,
    is_skipped: bool,
}

impl TestPoint {
    fn parse(line: &str) -> Option<TestPoint> {
        let is_ok = line.starts_with("ok");
        let rest = line.strip_prefix(if is_ok { "ok" } else { "not ok" })?;
        let comment = rest.split_once('#').map_or("", |(_, comment)| comment.trim_start());
        let mut words = comment.split(|c: char| !c.is_alphanumeric() && c != '_');
        let directive = words.next().unwrap_or_default().to_ascii_lowercase();
        Some(TestPoint {
            number: leading_number(rest.trim_start()),
            // A point that is marked TODO must fail.
            has_failed: is_ok == (directive == "todo"),
            is_skipped: is_ok && directive.starts_with("skip"),
        })
    }
}

fn leading_number(text: &str) -> Option<usize> {
    text.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_directives_and_plans_decide() {
        let read = |output| TapOptions::default().parse_and_judge_stream(output, true);
        for output in [
            "1..2\nok 1\nok 2 # SKIP no disk",
            "ok\nnot ok # todo later\n1..2",
            "TAP version 13\nok 1\n  ---\n  not ok\n  ...\n# not ok\nnoise\r\n",
        ] {
            assert_eq!(read(output), Ok(Judgement::Passed), "{output}");
        }
        for output in ["", "1..0 # SKIP all", "1..1\nok 1 # skipped"] {
            assert_eq!(read(output), Ok(Judgement::Skipped), "{output}");
        }
        for line in ["not ok 1 - bug #12", "not ok 1 # SKIP", "ok 1 # TODO", "not ok # todos"] {
            assert_eq!(
                read(line),
                Ok(Judgement::Rejected(HarnessRejection::TestPoint(line.into())))
            );
        }
        assert_eq!(read("1..2\nok"), Err(TapStreamError::Count { planned: 2, printed: 1 }));
        assert_eq!(read("ok\n1..2\nok"), Err(TapStreamError::MisplacedPlan));
        assert_eq!(read("ok\nBail out! no disk"), Err(TapStreamError::BailOut));
        assert_eq!(read("ok 2\nok 1"), Err(TapStreamError::Numbering));
        let lenient = TapOptions { any_order: true };
        assert_eq!(
            lenient.parse_and_judge_stream("ok 2\nok 1", true),
            Ok(Judgement::Passed)
        );
        assert_eq!(
            lenient.parse_and_judge_stream("ok 1\nok 1", true),
            Err(TapStreamError::Numbering)
        );
    }
}
