//! What a failing program said about its failure.

use deadheat_confirm::{Outcome, Run};

/// The most lines, and the most characters of each.
const LINES: usize = 8;
const COLUMNS: usize = 200;
/// How test frameworks begin the message of a failed check: GoogleTest, Catch2, doctest.
const FAILED_CHECK: [&str; 3] = [": Failure", ": FAILED:", ": ERROR: "];

/// The lines of a run's output that explain how it failed; none where the failure's own text does.
pub fn of_failure(run: &Run) -> Vec<String> {
    let (stdout, stderr) = (run.stdout.text(), run.stderr.text());
    let lines = |text: &str| -> Vec<String> {
        let filled = text.lines().filter(|line| !line.trim().is_empty());
        filled
            .map(|line| line.trim_end().chars().take(COLUMNS).collect())
            .collect()
    };
    let (stdout, stderr) = (lines(&stdout), lines(&stderr));
    let both = || stdout.iter().chain(&stderr).cloned();
    match Outcome::of(run) {
        Outcome::Panic(_) => {
            let is_panic = |line: &String| line.contains(" panicked at ");
            let mut first = both().skip_while(|line| !is_panic(line));
            let mut lines: Vec<String> = first.by_ref().take(2).collect();
            // The failure's text is that of the last panic, which is often only the join of a thread that panicked.
            if both().filter(is_panic).count() == 1 {
                lines.clear();
            }
            lines.extend(first.take_while(|line| line.starts_with(' ')).take(LINES));
            lines
        }
        Outcome::Exit(1..) | Outcome::Abort | Outcome::Check(_) => {
            let is_check = |line: &String| FAILED_CHECK.iter().any(|start| line.contains(start));
            let message = both().skip_while(|line| !is_check(line));
            let message = message.take_while(|line| !line.starts_with("[ ") && !line.starts_with("====="));
            let message: Vec<String> = message.take(LINES).collect();
            let last = if stderr.is_empty() { &stdout } else { &stderr };
            match message.is_empty() {
                true => last[last.len().saturating_sub(LINES)..].to_vec(),
                false => message,
            }
        }
        _ => Vec::new(),
    }
}
