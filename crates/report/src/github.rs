//! Workflow commands, from which GitHub Actions makes annotations.

use crate::cause::Group;
use crate::document::Report;
use crate::finding::Frame;
use crate::options::{Options, shown};
use crate::sarif::repository::Repository;
use crate::test_result::TestStatus;
use crate::text::printable_lines;
use crate::{cause, hint, marks, reading, words};
use deadheat_model::Verdict;

/// Formats a report as GitHub Actions workflow commands: one annotation for each finding, and one for each test that is incomplete or fails
/// by itself. A finding is an error if it fails the job.
pub fn text(report: &Report, options: &Options) -> String {
    let groups = cause::grouped(shown(report, options));
    let repository = Repository::of(groups.iter().filter_map(Group::location).find(Frame::of_user).as_ref());
    let least = options.fail_on.map_or(Verdict::Real, |threshold| threshold.0);
    let mut out = String::new();
    for group in &groups {
        let main = reading::sanitised(group.main());
        let title = format!("{}: {}", words::label(&main), words::title(&main));
        let mut properties = vec![("title", title)];
        let mut frames = marks::of(&main)
            .into_iter()
            .map(|mark| mark.frame)
            .chain(group.location());
        if let Some((file, line)) = frames.find_map(|frame| Some((repository.relative_path_of(&frame)?, frame.line))) {
            properties.extend([("file", file.display().to_string()), ("line", line.to_string())]);
        }
        let mut lines = vec![words::summary(&main)];
        lines.extend(main.harm.as_ref().map(words::failure));
        let advice = hint::hints_for_finding(&main, &group.entries[1..]);
        lines.extend(advice.iter().map(|hint| format!("{} {hint}", hint.label())));
        let level = if main.counts_as() >= least { "error" } else { "warning" };
        out += &workflow_command(level, &properties, &lines.join("\n"));
    }
    if let Some(trouble) = &options.trouble {
        out += &workflow_command(
            "error",
            &[("title", "deadheat could not finish".into())],
            &trouble.to_string(),
        );
    }
    let is_open = |status| matches!(status, TestStatus::Incomplete | TestStatus::FailedByItself);
    for test in report.tests.iter().filter(|test| is_open(test.status)) {
        let title = format!("{}: {}", test.name, test.outcome().label());
        out += &workflow_command("warning", &[("title", title)], &test.details_text().unwrap_or_default());
    }
    out
}

fn workflow_command(level: &str, properties: &[(&str, String)], message: &str) -> String {
    let escaped = |text: &str| printable_lines(text).replace('%', "%25").replace('\n', "%0A");
    let property =
        |(name, value): &(&str, String)| format!("{name}={}", escaped(value).replace(':', "%3A").replace(',', "%2C"));
    let properties: Vec<String> = properties.iter().map(property).collect();
    format!("::{level} {}::{}\n", properties.join(","), escaped(message))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_name_cannot_start_another_command_or_property() {
        let text = super::workflow_command("error", &[("title", "a,file=b::c".into())], "100%\n::add-mask::x\r");
        assert!(
            text.starts_with("::error title=a%2Cfile=b%3A%3Ac::100%25%0A::add-mask::x"),
            "{text}"
        );
        assert_eq!(text.matches(['\n', '\r']).count(), 1);
    }
}
