//! The test functions of a Qt Test executable.

use super::framework::{CaseListing, FrameworkTestCase, TestCaseExecutionStatus};
use crate::suite::native;
use deadheat_confirm::Program;

/// The arguments with which a Qt Test executable only prints information and runs no test.
pub(super) const INFO_ONLY_ARGUMENTS: &[&str] = &["-functions", "-datatags", "-help"];
/// The Qt Test options that take no value and do not select tests.
const NON_SELECTING_FLAGS: [&str; 7] = ["-txt", "-silent", "-v1", "-v2", "-vs", "-vb", "-nocrashhandler"];

pub(super) fn list_test_cases(program: &Program, arguments: &[&str]) -> CaseListing {
    let is_whole = arguments.iter().all(|word| NON_SELECTING_FLAGS.contains(word));
    let Some((0, listing)) = is_whole.then(|| native::list(program, &["-datatags"])).flatten() else {
        return CaseListing::Unknown;
    };
    let Some((class, functions)) = parse_class_and_functions(&listing) else {
        return CaseListing::Unknown;
    };
    let case = |function| FrameworkTestCase {
        // After a crash it would start a debugger, and its watchdog would turn a deadlock into an abort.
        variables: vec![
            ("QTEST_DISABLE_STACK_DUMP", "1".into()),
            ("QTEST_FUNCTION_TIMEOUT", "2000000000".into()),
        ],
        ..FrameworkTestCase::with_arguments(
            &format!("{class}::{function}"),
            arguments,
            &["-nocrashhandler", function],
        )
    };
    CaseListing::from_listed_cases(functions.into_iter().map(case))
}

/// Parses a Qt Test listing of `Class function tag` lines. None for several classes, since each would reject the others' functions.
fn parse_class_and_functions(listing: &str) -> Option<(&str, Vec<&str>)> {
    let (class, _) = listing.split_once(' ')?;
    let mut functions = Vec::new();
    for line in listing.lines() {
        let function = line.strip_prefix(class)?.strip_prefix(' ')?.split(' ').next()?;
        function
            .chars()
            .all(|letter| letter.is_alphanumeric() || letter == '_')
            .then_some(())?;
        functions.push(function);
    }
    functions.dedup();
    Some((class, functions))
}

/// Determines whether a Qt Test run executed any test, from a line such as `Totals: 4 passed, 0 failed, 0 skipped, 0 blacklisted, 1ms`. Two
/// of the passes are the set-up and the clean-up.
pub(super) fn execution_from_output(output: &str) -> Option<TestCaseExecutionStatus> {
    let [_, totals] = output.split("Totals: ").collect::<Vec<_>>()[..] else {
        return None;
    };
    let mut counts = totals
        .split(", ")
        .map(|count| count.split(' ').next()?.parse::<u32>().ok());
    Some(
        match [counts.next()??, counts.next()??, counts.next()??, counts.next()??] {
            [..=2, 0, 0, 0] => TestCaseExecutionStatus::Nothing,
            [..=2, 0, _, 0] => TestCaseExecutionStatus::Skipped,
            _ => TestCaseExecutionStatus::Cases,
        },
    )
}

#[cfg(test)]
mod tests {
    use super::parse_class_and_functions;

    #[test]
    fn only_a_listing_of_one_class_is_split() {
        let listing = "Queue push\nQueue pop empty one\nQueue pop full\n";
        assert_eq!(parse_class_and_functions(listing), Some(("Queue", vec!["push", "pop"])));
        assert_eq!(parse_class_and_functions("Queue push\nStack push\n"), None);
        assert_eq!(
            parse_class_and_functions("********* Start testing of Queue *********\nPASS   : Queue::push()\n"),
            None
        );
    }
}
