//! How long tasks took: lines of whole seconds and a name.
//!
//! `xtask/durations.txt` serves a fresh clone. Each run updates a copy in the build directory, which then takes its place.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use crate::layout;

const FILE: &str = "durations.txt";
/// Tasks that take fewer seconds than this are not listed, since their order does not matter.
const SHORTEST_SECONDS: u64 = 4;

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Durations(BTreeMap<String, u64>);

impl Durations {
    pub fn read() -> Durations {
        let files = [layout::target(), layout::root().join("xtask")].map(|directory| directory.join(FILE));
        let text = files.iter().find_map(|file| fs::read_to_string(file).ok());
        Durations::parse(&text.unwrap_or_default())
    }

    pub fn parse(text: &str) -> Durations {
        let entry = |line: &str| {
            let (seconds, name) = line.split_once(' ')?;
            Some((name.to_owned(), seconds.parse().ok()?))
        };
        Durations(text.lines().filter_map(entry).collect())
    }

    /// The recorded duration of a task, or zero if it is not listed.
    pub fn of(&self, name: &str) -> Duration {
        Duration::from_secs(self.0.get(name).copied().unwrap_or(0))
    }

    /// Saves measured durations in the build directory's `durations.txt`. They are only a hint, so a failure is ignored.
    pub fn record<'a>(measured: impl Iterator<Item = (&'a str, Duration)>) {
        let _ = fs::write(layout::target().join(FILE), Durations::read().text_with(measured));
    }

    fn text_with<'a>(mut self, measured: impl Iterator<Item = (&'a str, Duration)>) -> String {
        self.0
            .extend(measured.map(|(name, took)| (name.into(), took.as_secs())));
        let long = self.0.iter().filter(|(_, seconds)| **seconds >= SHORTEST_SECONDS);
        long.map(|(name, seconds)| format!("{seconds} {name}\n")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_durations_replace_old_ones_and_short_ones_are_dropped() {
        let measured = [("a", 7), ("b", 1), ("d e", 5)].map(|(name, seconds)| (name, Duration::from_secs(seconds)));
        let text = Durations::parse("9 a\n9 b\n9 c\ndamaged\n").text_with(measured.into_iter());
        assert_eq!(text, "7 a\n9 c\n5 d e\n");
        assert_eq!(Durations::parse(&text).of("d e"), Duration::from_secs(5));
    }
}
