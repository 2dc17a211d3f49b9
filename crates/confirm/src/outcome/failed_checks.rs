//! The messages with which test frameworks announce a failed check.

use crate::outcome::panic;
use crate::run::Run;

/// Text in the first line of a failed check's message, in GoogleTest, Catch2, doctest, Qt Test, Unity, CMocka and Check.
const FAILED_CHECK_MARKERS: [&str; 7] = [
    ": Failure",
    ": FAILED:",
    ": ERROR: ",
    "FAIL!  : ",
    ":FAIL",
    "[  ERROR   ] ---",
    ":F:",
];

/// Whether a line of output begins the message of a failed check.
pub fn is_failed_check_line(line: &str) -> bool {
    FAILED_CHECK_MARKERS.iter().any(|mark| line.contains(mark))
}

/// Whether a test framework has printed the message of a failed check.
pub fn has_message(run: &Run) -> bool {
    [&run.stdout, &run.stderr]
        .iter()
        .any(|output| output.text().lines().any(is_failed_check_line))
}

/// The panics and the first lines of the failed checks that a run has printed.
pub fn failure_lines(run: &Run) -> Vec<String> {
    let of_text = |text: &str| {
        let checks = text.lines().filter(|line| is_failed_check_line(line)).map(String::from);
        Vec::from_iter(panic::all(text).into_iter().chain(checks))
    };
    [of_text(&run.stdout.text()), of_text(&run.stderr.text())].concat()
}
