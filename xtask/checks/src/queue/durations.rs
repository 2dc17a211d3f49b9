//! Stores how long each test, test case and lint check took, in a file whose lines have whole seconds and a task's name.
//!
//! The committed `xtask/durations.txt` serves a fresh clone. Each run updates a copy in the build directory, which is then used instead.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use crate::layout;

const DURATIONS_FILE_NAME: &str = "durations.txt";
/// Tasks that take fewer seconds than this are not listed, since their order does not matter.
const MIN_RECORDED_SECONDS: u64 = 4;

#[derive(Debug, Default, PartialEq, Eq)]
pub struct RecordedTaskDurations(BTreeMap<String, u64>);

impl RecordedTaskDurations {
    pub fn load_from_file() -> RecordedTaskDurations {
        let files =
            [layout::target(), layout::root().join("xtask")].map(|directory| directory.join(DURATIONS_FILE_NAME));
        let text = files.iter().find_map(|file| fs::read_to_string(file).ok());
        RecordedTaskDurations::parse(&text.unwrap_or_default())
    }

    pub fn parse(text: &str) -> RecordedTaskDurations {
        let entry = |line: &str| {
            let (seconds, name) = line.split_once(' ')?;
            Some((name.to_owned(), seconds.parse().ok()?))
        };
        RecordedTaskDurations(text.lines().filter_map(entry).collect())
    }

    /// The recorded duration of a task, or zero if it is not listed.
    pub fn duration_of_task(&self, name: &str) -> Duration {
        Duration::from_secs(self.0.get(name).copied().unwrap_or(0))
    }

    /// Saves measured durations in the build directory's `durations.txt`. They are only a hint, so a failure is ignored.
    pub fn save_measured_durations<'a>(measured: impl Iterator<Item = (&'a str, Duration)>) {
        let _ = fs::write(
            layout::target().join(DURATIONS_FILE_NAME),
            RecordedTaskDurations::load_from_file().merge_into_file_text(measured),
        );
    }

    fn merge_into_file_text<'a>(mut self, measured: impl Iterator<Item = (&'a str, Duration)>) -> String {
        self.0
            .extend(measured.map(|(name, took)| (name.into(), took.as_secs())));
        let long = self.0.iter().filter(|(_, seconds)| **seconds >= MIN_RECORDED_SECONDS);
        long.map(|(name, seconds)| format!("{seconds} {name}\n")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_durations_replace_old_ones_and_short_ones_are_dropped() {
        let measured = [("a", 7), ("b", 1), ("d e", 5)].map(|(name, seconds)| (name, Duration::from_secs(seconds)));
        let text = RecordedTaskDurations::parse("9 a\n9 b\n9 c\ndamaged\n").merge_into_file_text(measured.into_iter());
        assert_eq!(text, "7 a\n9 c\n5 d e\n");
        assert_eq!(
            RecordedTaskDurations::parse(&text).duration_of_task("d e"),
            Duration::from_secs(5)
        );
    }
}
