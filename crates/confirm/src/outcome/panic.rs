//! The Rust panics in a run's output.

/// Parts of the messages of panics that only pass on the failure of another thread or task.
const SECONDARY_PANIC_MARKERS: [&str; 8] = [
    ": Any { .. }",
    "a scoped thread panicked",
    "PoisonError",
    "poisoned",
    "JoinError::Panic",
    "RecvError",
    "SendError",
    "value: Disconnected",
];

/// The location and message of each Rust panic in `text`, from the line `thread 'NAME' (ID) panicked at FILE:LINE:COLUMN:` and the next.
pub fn all(text: &str) -> Vec<String> {
    let lines = Vec::from_iter(text.lines().map(str::trim));
    let panic = |at: usize| {
        let (_, place) = lines[at].strip_prefix("thread '")?.split_once(" panicked at ")?;
        let place = place.trim_end_matches(':');
        let message = lines
            .get(at + 1)
            .filter(|line| !line.is_empty() && !line.starts_with("note: run with"));
        Some(message.map_or(place.into(), |message| format!("{place}: {message}")))
    };
    (0..lines.len()).filter_map(panic).collect()
}

/// The panic that made the program fail: the last one that is not a consequence of an earlier one. Earlier panics may have been caught.
pub fn cause(text: &str) -> Option<String> {
    let mut all = all(text);
    while all.len() > 1
        && all
            .last()
            .is_some_and(|last| SECONDARY_PANIC_MARKERS.iter().any(|part| last.contains(part)))
    {
        all.pop();
    }
    all.pop()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_comes_before_the_joins_and_poisoned_locks_that_follow_it() {
        let output = |messages: &[&str]| {
            let panic = |(line, message)| format!("\nthread 't' (7) panicked at a.rs:{line}:1:\n{message}\n");
            String::from_iter((1..).zip(messages).map(panic))
        };
        let join = "called `Result::unwrap()` on an `Err` value: Any { .. }";
        let poisoned = "called `Result::unwrap()` on an `Err` value: PoisonError { .. }";
        assert_eq!(
            cause(&output(&["caught", "booked twice", poisoned, join])).unwrap(),
            "a.rs:2:1: booked twice"
        );
        assert_eq!(
            cause(&output(&[poisoned, join])).unwrap(),
            format!("a.rs:1:1: {poisoned}")
        );
        assert_eq!(cause("no panic"), None);
    }
}
