//! The Markdown tables of the benchmark, and the rule that decides whether it passes.

use super::hunt::{Detection, Hunt};
use super::project::{Mutant, Project, Test};
use super::tsan::{RUNS, Verdict};

/// The results of both tools for a mutant.
pub struct Row<'a> {
    pub project: &'a Project,
    pub mutant: &'a Mutant,
    pub tsan: Verdict,
    pub result: Detection,
    /// CPU seconds of the hunt.
    pub cpu: f64,
}

/// The hunt of a test without a mutation.
pub struct Unmutated<'a> {
    pub project: &'a Project,
    pub test: Test<'a>,
    pub hunt: Hunt,
}

impl Row<'_> {
    pub fn id(&self) -> String {
        self.project.id(self.mutant)
    }

    /// Whether ThreadSanitizer reports a true race in every run.
    fn is_required(&self) -> bool {
        self.tsan.racy_runs == RUNS && self.mutant.false_report.is_none()
    }

    fn is_proven(&self) -> bool {
        matches!(self.result, Detection::Proven(_))
    }

    /// Whether deadheat had detection and did not prove a race that ThreadSanitizer always reports.
    pub fn is_loss(&self) -> bool {
        self.is_required() && matches!(self.result, Detection::Suspected | Detection::Missed)
    }
}

/// The tables of the mutants, of the projects, and of the unmutated tests.
pub fn render(rows: &[Row], unmutated: &[Unmutated]) -> String {
    [mutants(rows), projects(rows), unmutated_tests(unmutated)].join("\n")
}

fn mutants(rows: &[Row]) -> String {
    let line = |row: &Row| {
        let false_report = row.mutant.false_report.as_ref().map_or("", |_| ", false");
        let loss = if row.is_loss() { " **LOSS**" } else { "" };
        format!(
            "{} | {} | {}/{RUNS}{false_report} | {}{loss} | {:.2} | {:.1}",
            row.id(),
            row.mutant.kind,
            row.tsan.racy_runs,
            row.result,
            row.tsan.cpu,
            row.cpu
        )
    };
    let header = "mutant | kind | TSan | deadheat | TSan run, CPU s | hunt, CPU s";
    table(header, rows.iter().map(line))
}

fn projects(rows: &[Row]) -> String {
    let line = |rows: &[Row]| {
        let project = rows[0].project;
        let prebuilt = if project.prebuilt { ", prebuilt" } else { "" };
        format!("{} | {}{prebuilt} | {}", project.name, project.framework, counts(rows))
    };
    let lines = rows.chunk_by(|a, b| a.project.name == b.project.name).map(line);
    let header = "project | framework | mutants | TSan always | of those: proven | no detection in time | lost \
                  | TSan sometimes | of those: proven | TSan never | of those: proven";
    table(header, lines.chain([format!("all | | {}", counts(rows))]))
}

/// The cells of a summary line. A false report counts as none.
fn counts(rows: &[Row]) -> String {
    let never = |row: &Row| row.tsan.racy_runs == 0 || row.mutant.false_report.is_some();
    let sometimes = |row: &Row| !row.is_required() && !never(row);
    let columns: [&dyn Fn(&Row) -> bool; 9] = [
        &|_| true,
        &|row| row.is_required(),
        &|row| row.is_required() && row.is_proven(),
        &|row| row.is_required() && row.result == Detection::NotInTime,
        &|row| row.is_loss(),
        &sometimes,
        &|row| sometimes(row) && row.is_proven(),
        &never,
        &|row| never(row) && row.is_proven(),
    ];
    let cells = columns.map(|holds| rows.iter().filter(|row| holds(row)).count().to_string());
    cells.join(" | ")
}

fn unmutated_tests(unmutated: &[Unmutated]) -> String {
    let line = |Unmutated { project, test, hunt }: &Unmutated| {
        let findings = Vec::from_iter(hunt.findings()).join(", ");
        let (status, cpu) = (hunt.status(), hunt.cpu);
        format!("{} | `{}` | {status} | {findings} | {cpu:.1}", project.name, test.name)
    };
    let header = "project | unmutated test | status | findings | hunt, CPU s";
    table(header, unmutated.iter().map(line))
}

/// A table from lines whose cells are separated by `|`.
fn table(header: &str, lines: impl Iterator<Item = String>) -> String {
    let rule = "---|".repeat(header.split('|').count());
    let lines: Vec<String> = lines.map(|line| format!("| {line} |\n")).collect();
    format!("| {header} |\n|{rule}\n{}", lines.concat())
}

#[cfg(test)]
mod tests {
    use super::super::project::tests::example;
    use super::*;

    fn row(project: &Project, racy_runs: usize, result: Detection) -> Row<'_> {
        Row {
            project,
            mutant: &project.mutants[0],
            tsan: Verdict {
                racy_runs,
                ..Verdict::default()
            },
            result,
            cpu: 1.0,
        }
    }

    fn proven() -> Detection {
        Detection::Proven(["data-race".to_owned()].into())
    }

    #[test]
    fn a_loss_is_an_unproven_race_that_tsan_always_reports() {
        let mut project = example("queue");
        assert!(row(&project, 3, Detection::Missed).is_loss());
        assert!(row(&project, 3, Detection::Suspected).is_loss());
        assert!(!row(&project, 3, proven()).is_loss());
        assert!(!row(&project, 3, Detection::NotInTime).is_loss());
        assert!(!row(&project, 2, Detection::Missed).is_loss());
        project.mutants[0].false_report = Some("a fence orders the accesses".into());
        assert!(!row(&project, 3, Detection::Missed).is_loss());
    }

    #[test]
    fn the_summary_counts_each_project_and_all() {
        let (a, b) = (example("a"), example("b"));
        let rows = [
            row(&a, 3, proven()),
            row(&a, 3, Detection::Suspected),
            row(&a, 3, Detection::NotInTime),
            row(&b, 1, Detection::Missed),
            row(&b, 0, proven()),
        ];
        let text = render(&rows, &[]);
        for line in [
            "| a/push | lock | 3/3 | only suspected **LOSS** | 0.00 | 1.0 |",
            "| a | Catch2, prebuilt | 3 | 3 | 1 | 1 | 1 | 0 | 0 | 0 | 0 |",
            "| b | Catch2, prebuilt | 2 | 0 | 0 | 0 | 0 | 1 | 0 | 1 | 1 |",
            "| all | | 5 | 3 | 1 | 1 | 1 | 1 | 0 | 1 | 1 |",
        ] {
            assert!(text.lines().any(|printed| printed == line), "{line}\n{text}");
        }
    }
}
