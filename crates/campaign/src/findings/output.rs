//! Extracts the lines of a failing program's output that explain its failure.

use deadheat_confirm::failed_checks::is_failed_check_line;
use deadheat_confirm::{Outcome, Run};

/// The maximum number of output lines that a finding quotes.
const MAX_QUOTED_LINES: usize = 8;
const MAX_QUOTED_LINE_CHARS: usize = 200;

/// The text without the escape sequences that set colours.
pub fn without_colours(text: &str) -> String {
    let mut parts = text.split("\x1b[");
    let first = parts.next().unwrap_or_default();
    let rest = parts.map(|part| part.split_once('m').map_or(part, |(_, text)| text));
    [first].into_iter().chain(rest).collect()
}

/// The lines of a run's output that explain how it failed. Empty if the description of the failure already says it all.
pub fn of_failure(run: &Run) -> Vec<String> {
    let (stdout, stderr) = (run.stdout.text(), run.stderr.text());
    let lines = |text: &str| -> Vec<String> {
        let text = without_colours(text);
        let filled = text.lines().filter(|line| !line.trim().is_empty());
        filled
            .map(|line| line.trim_end().chars().take(MAX_QUOTED_LINE_CHARS).collect())
            .collect()
    };
    let (stdout, stderr) = (lines(&stdout), lines(&stderr));
    let both = || stdout.iter().chain(&stderr).cloned();
    match Outcome::of(run) {
        Outcome::Panic(text) => {
            let place = text.split_once(": ").map_or(&*text, |(place, _)| place);
            let is_it = |line: &String| line.ends_with(&format!(" panicked at {place}:"));
            // The failure's text has the place and the first line of the message.
            let rest = both().skip_while(|line| !is_it(line)).skip(2);
            rest.take_while(|line| line.starts_with(' '))
                .take(MAX_QUOTED_LINES)
                .collect()
        }
        // The test has noticed the deadlock by a time limit.
        Outcome::Deadlock if matches!(run.end, deadheat_confirm::End::Signal(_)) => {
            Vec::from_iter(stderr.last().cloned())
        }
        outcome if matches!(outcome, Outcome::Exit(1..) | Outcome::Abort | Outcome::Check(_)) || outcome.is_trap() => {
            let message = both().skip_while(|line| !is_failed_check_line(line));
            let message = message.take_while(|line| !line.starts_with("[ ") && !line.starts_with("====="));
            let message: Vec<String> = message.take(MAX_QUOTED_LINES).collect();
            let last = if stderr.is_empty() { &stdout } else { &stderr };
            match message.is_empty() {
                true => last[last.len().saturating_sub(MAX_QUOTED_LINES)..].to_vec(),
                false => message,
            }
        }
        _ => Vec::new(),
    }
}
