//! The report as Markdown, for the summary of a CI job. Users' text stands only in code blocks and escaped HTML.

use crate::document::Report;
use crate::options::{Options, shown};
use crate::source::Sources;
use crate::text::printable;
use crate::{cause, terminal, words};
use askama::filters::{Html, escape};

/// The size limit for the findings, and separately for the totals, in the Markdown report. GitHub refuses a job summary of more than 1 MiB.
const MAX_SECTION_BYTES: usize = 400_000;

/// Formats the report as Markdown: the totals and the verdict, then each finding in a folded section.
pub fn text(report: &Report, options: &Options) -> String {
    let options = &Options {
        tests_printed: true,
        ..options.clone()
    };
    let (groups, mut sources) = (cause::for_reading(&shown(report, options)), Sources::default());
    let mut findings = String::new();
    for (position, group) in groups.iter().enumerate() {
        let main = group.main();
        let head = printable(&format!("{}: {}", words::label(main), words::summary(main)));
        let Ok(head) = escape(head, Html);
        let body = fenced_code_block(&terminal::group(group, options, &mut sources));
        let section = format!("\n<details><summary>{head}</summary>\n\n{body}\n</details>\n");
        if findings.len() + section.len() > MAX_SECTION_BYTES {
            findings += &format!(
                "\n{} more did not fit. `--format json` has all.\n",
                groups.len() - position
            );
            break;
        }
        findings += &section;
    }
    let totals = terminal::totals(report, options);
    // The verdict is at the end.
    let start = totals.ceil_char_boundary(totals.len().saturating_sub(MAX_SECTION_BYTES));
    let gap = if start > 0 { "(the beginning did not fit)\n" } else { "" };
    format!(
        "## deadheat\n\n{}{findings}",
        fenced_code_block(&format!("{gap}{}", &totals[start..]))
    )
}

/// Wraps `text`, without its terminal colours, in a Markdown code block whose fence is longer than any run of backticks inside it.
fn fenced_code_block(text: &str) -> String {
    let text = anstream::adapter::strip_str(text).to_string();
    let longest = text.split(|c| c != '`').map(str::len).max().unwrap_or(0);
    let fence = "`".repeat(longest.max(2) + 1);
    format!("{fence}text\n{}\n{fence}\n", text.trim_end())
}

#[cfg(test)]
mod tests {
    #[test]
    fn text_cannot_end_its_block() {
        assert_eq!(
            super::fenced_code_block("\x1b[1m```\x1b[0m\n<b>"),
            "````text\n```\n<b>\n````\n"
        );
    }
}
