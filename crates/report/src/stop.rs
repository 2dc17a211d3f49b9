//! The reasons why a command ended early or could not do its job.
//!
//! The texts are the values of `stats.stopped` in JSON. Scripts compare them, so they must not change.

use crate::as_text::json_as_text;
use crate::text::count;
use std::fmt;
use std::time::Duration;

/// What kept a command from doing its job. The exit status is then 3.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// An error of a run or of the store, with its message.
    Error(String),
    /// The time budget ended before the first run with race detection.
    BudgetBeforeDetection,
    /// The program exits by a raw system call, so the runtime cannot write its records.
    RawExit,
    /// Every run with race detection was stopped by a limit before it ended.
    NoDetectionRunEnded {
        /// The duration of the longest of the stopped runs.
        longest: Duration,
    },
    /// The runs under the default schedule fail, and the budget ended before that failure was examined.
    BaselineFailureNotExamined {
        /// A description of the failure.
        detail: String,
    },
    /// The search for bugs failed to start for every input.
    NoInputHunted,
    /// A suite has no tests.
    EmptySuite,
    /// The filters match none of this many tests.
    NoTestSelected(usize),
    /// Every selected test was skipped.
    AllTestsSkipped,
    /// No selected test has an executable that was built with deadheat.
    NoInstrumentedTest,
    /// This many tests had an error, or too little time for one run with detection.
    TestsNotExamined(usize),
    /// Some tests have not passed under deadheat's control.
    TestsNotPassed {
        /// The number of tests that fail under the default schedule.
        failed: usize,
        /// The number of other tests that have had no passing run.
        unchecked: usize,
    },
    /// No command of the suite has run a test case.
    NoTestCase,
    /// This many shards are missing, damaged, or ended with an error.
    ShardsWithoutResult(usize),
    /// The test command failed, for this reason.
    CommandFailed(String),
}

impl Trouble {
    /// Wraps the message of an error in `Trouble::Error`.
    pub fn from_error(error: impl fmt::Display) -> Trouble {
        Trouble::Error(error.to_string())
    }

    /// Whether the trouble concerns only some tests or shards. Findings in the others then still decide the exit status.
    pub fn is_partial(&self) -> bool {
        use Trouble::{CommandFailed, ShardsWithoutResult, TestsNotExamined};
        self.is_tests_not_passed() || matches!(self, TestsNotExamined(_) | ShardsWithoutResult(_) | CommandFailed(_))
    }

    /// Whether the trouble only summarises the results of tests, and so does not mean that the command ended early.
    pub fn is_tests_not_passed(&self) -> bool {
        matches!(self, Trouble::TestsNotPassed { .. })
    }

    /// The trouble as the terminal shows it. Unlike the text in JSON, this wording may change.
    pub fn terminal_text(&self) -> String {
        match self {
            Trouble::BudgetBeforeDetection => "the time ran out before the first run; raise --budget".into(),
            Trouble::NoDetectionRunEnded { longest } => format!(
                "no run ended in time (the longest was stopped after {longest:.0?}), so nothing was checked; \
                 give the program less to do, or raise --budget and --timeout"
            ),
            Trouble::BaselineFailureNotExamined { detail } => {
                format!(
                    "the program fails under the default schedule ({detail}), and no time was left to find the cause"
                )
            }
            Trouble::TestsNotExamined(tests) => format!(
                "{} did not get a first run; the time ran out, unless the line of a test names an error",
                count(*tests as u64, "test")
            ),
            trouble => trouble.to_string(),
        }
    }
}

impl fmt::Display for Trouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Trouble::Error(message) => f.write_str(message),
            Trouble::BudgetBeforeDetection => {
                f.write_str("the budget was used up before detection began; give more: --budget DURATION")
            }
            Trouble::RawExit => f.write_str(
                "the program ends by a system call in assembly, so what its runs showed is lost; have it call `_exit`",
            ),
            Trouble::NoDetectionRunEnded { longest } => write!(
                f,
                "no run of detection came to its end (the longest was stopped after {longest:.0?}), so nothing can be \
                 said; give the program less to do, or more time: --budget DURATION, --timeout DURATION"
            ),
            Trouble::BaselineFailureNotExamined { detail } => write!(
                f,
                "the baseline runs fail ({detail}), and no time was left to look into it"
            ),
            Trouble::NoInputHunted => f.write_str("no input could be looked at"),
            Trouble::EmptySuite => f.write_str(
                "the suite has no tests; check that tests are enabled and built, and that the arguments select some",
            ),
            Trouble::NoTestCase => f.write_str("no test case ran, so nothing was tested; check the arguments"),
            Trouble::NoTestSelected(all) => write!(f, "no test matches the filter (the suite has {all})"),
            Trouble::AllTestsSkipped => f.write_str("every selected test was skipped, so nothing was tested"),
            Trouble::NoInstrumentedTest => f.write_str(
                "the tests were not built with deadheat, so nothing was tested. Configure a new build directory with \
                 CC=deadheat-cc CXX=deadheat-c++ and build it",
            ),
            Trouble::CommandFailed(why) => write!(f, "the test command failed ({why}), so it may have left tests out"),
            Trouble::ShardsWithoutResult(shards) => write!(
                f,
                "the result of {} is missing or partial; the report gives the reasons",
                count(*shards as u64, "shard")
            ),
            Trouble::TestsNotPassed { failed, unchecked } => {
                let parts = [(*failed, "failed"), (*unchecked, "could not be checked")].into_iter();
                let parts = parts.filter(|(tests, _)| *tests > 0);
                let parts =
                    Vec::from_iter(parts.map(|(tests, what)| format!("{} {what}", count(tests as u64, "test"))));
                write!(
                    f,
                    "{}; the report gives the reasons, and `skip` in deadheat.toml leaves a test out",
                    parts.join(", and ")
                )
            }
            Trouble::TestsNotExamined(tests) => write!(
                f,
                "{} got no detection, because of an error or lack of time; the report gives the reasons",
                count(*tests as u64, "test")
            ),
        }
    }
}

/// Why a command ended early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stop {
    /// The user interrupted the command.
    Interrupted,
    /// A problem kept the command from continuing.
    Trouble(Trouble),
    /// `--fail-fast` ended the command at the first finding.
    FailFast,
    /// The runs that `--runs` allows are used up.
    Tries,
    /// The time budget is used up.
    Budget,
    /// The budget ended before all inputs of a list were tested.
    InputsLeftOut {
        /// The number of inputs that were not tested.
        left: u32,
        /// The total number of inputs to test.
        all: u32,
    },
    /// Input exploration ended before all inputs with new bug candidates were tested.
    ExploredInputsLeftOut {
        /// The number of inputs that were not tested.
        left: u32,
        /// Whether the cause was an interrupt rather than the budget.
        interrupted: bool,
    },
    /// The reason as it was read from JSON.
    Text(String),
}

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Stop::Interrupted => f.write_str("interrupted"),
            Stop::Trouble(trouble) => trouble.fmt(f),
            Stop::FailFast => f.write_str("ended with the first finding (--fail-fast)"),
            Stop::Tries => f.write_str("the tries asked for are used up"),
            Stop::Budget => f.write_str("the budget is used up"),
            Stop::InputsLeftOut { left, all } => write!(f, "{}: {left} of {all} inputs were left out", Stop::Budget),
            Stop::ExploredInputsLeftOut { left, interrupted } => {
                let why = if *interrupted { Stop::Interrupted } else { Stop::Budget };
                let inputs = count((*left).into(), "input");
                write!(f, "{why} before the suspicions of {inputs} were looked at")
            }
            Stop::Text(text) => f.write_str(text),
        }
    }
}

impl Stop {
    /// The reason as the terminal shows it. Unlike the text in JSON, this wording may change.
    pub(crate) fn terminal_text(&self) -> String {
        match self {
            Stop::Tries => "the runs that --runs allows are used up".into(),
            Stop::ExploredInputsLeftOut { left, interrupted } => {
                let why = if *interrupted { Stop::Interrupted } else { Stop::Budget };
                format!(
                    "{why}; the candidates of {} were not tried",
                    count((*left).into(), "input")
                )
            }
            Stop::Trouble(trouble) => trouble.terminal_text(),
            stop => stop.to_string(),
        }
    }
}

json_as_text!(Stop, Stop::Text);
