//! Lays out the calls of a scenario with one column for each thread.

use super::history::Outcome;

/// Formats a call with its outcome as one cell of a report's table, such as `pop() -> None`.
pub fn cell(call: &str, outcome: &Outcome) -> String {
    match outcome {
        Outcome::NotCalled => format!("{call}, not reached"),
        Outcome::Pending => format!("{call}, does not return"),
        Outcome::Returned(result) if result == "()" => call.into(),
        Outcome::Returned(result) => format!("{call} -> {result}"),
        Outcome::Panicked(_) => format!("{call} panics"),
    }
}

/// Formats a table with one column for each thread. `parts` has the cells of the calls before the threads, of each thread, and of the calls
/// after the threads.
pub fn lines(parts: &[Vec<String>]) -> Vec<String> {
    let [prefix, threads @ .., suffix] = parts else {
        return Vec::new();
    };
    let heading = |(number, cells): (usize, &Vec<String>)| [&[format!("thread {}", number + 1)], &cells[..]].concat();
    let columns: Vec<Vec<String>> = threads.iter().enumerate().map(heading).collect();
    let width = |cells: &[String]| cells.iter().map(|cell| cell.chars().count()).max().unwrap_or(0);
    let row = |row: usize| {
        let cell = |cells: &Vec<String>| format!("{:1$}", cells.get(row).map_or("", |cell| cell), width(cells));
        columns
            .iter()
            .map(cell)
            .collect::<Vec<_>>()
            .join(" | ")
            .trim_end()
            .to_owned()
    };
    let serial = |label: &'static str, cells: &[String]| {
        Vec::from_iter(
            cells
                .iter()
                .enumerate()
                .map(|(at, cell)| format!("{:8}{cell}", if at == 0 { label } else { "" })),
        )
    };
    let rows = (0..columns.iter().map(Vec::len).max().unwrap_or(0)).map(|at| format!("{:8}{}", "", row(at)));
    [serial("before", prefix), rows.collect(), serial("after", suffix)].concat()
}
