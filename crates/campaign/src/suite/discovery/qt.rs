//! The test functions of a Qt Test executable.

use super::framework::{Case, Cases, Executed};
use crate::suite::native;
use deadheat_confirm::Program;

/// The arguments with which a Qt Test executable only prints information and runs no test.
pub(super) const QUERIES: &[&str] = &["-functions", "-datatags", "-help"];
/// The Qt Test options that take no value and do not select tests.
const FLAGS: [&str; 7] = ["-txt", "-silent", "-v1", "-v2", "-vs", "-vb", "-nocrashhandler"];

pub(super) fn cases(program: &Program, arguments: &[&str]) -> Cases {
    let is_whole = arguments.iter().all(|word| FLAGS.contains(word));
    let Some((0, listing)) = is_whole.then(|| native::list(program, &["-datatags"])).flatten() else {
        return Cases::Unknown;
    };
    let Some((class, functions)) = parse(&listing) else {
        return Cases::Unknown;
    };
    let case = |function| Case {
        // After a crash it would start a debugger, and its watchdog would turn a deadlock into an abort.
        variables: vec![
            ("QTEST_DISABLE_STACK_DUMP", "1".into()),
            ("QTEST_FUNCTION_TIMEOUT", "2000000000".into()),
        ],
        ..Case::with_arguments(
            &format!("{class}::{function}"),
            arguments,
            &["-nocrashhandler", function],
        )
    };
    Cases::listed(functions.into_iter().map(case))
}

/// Parses a Qt Test listing of `Class function tag` lines. None for several classes, since each would reject the others' functions.
fn parse(listing: &str) -> Option<(&str, Vec<&str>)> {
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
pub(super) fn executed(output: &str) -> Option<Executed> {
    let [_, totals] = output.split("Totals: ").collect::<Vec<_>>()[..] else {
        return None;
    };
    let mut counts = totals
        .split(", ")
        .map(|count| count.split(' ').next()?.parse::<u32>().ok());
    Some(
        match [counts.next()??, counts.next()??, counts.next()??, counts.next()??] {
            [..=2, 0, 0, 0] => Executed::Nothing,
            [..=2, 0, _, 0] => Executed::Skipped,
            _ => Executed::Cases,
        },
    )
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn only_a_listing_of_one_class_is_split() {
        let listing = "Queue push\nQueue pop empty one\nQueue pop full\n";
        assert_eq!(parse(listing), Some(("Queue", vec!["push", "pop"])));
        assert_eq!(parse("Queue push\nStack push\n"), None);
        assert_eq!(
            parse("********* Start testing of Queue *********\nPASS   : Queue::push()\n"),
            None
        );
    }
}
