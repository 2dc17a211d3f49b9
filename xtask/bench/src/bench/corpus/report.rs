//! Runs deadheat on the selected bugs of the corpus, and joins the tables of results and the findings in the unmutated tests into one
//! report.

use std::fmt::Write;

use anyhow::{Result, ensure};
use rayon::prelude::*;

use super::curve::{BugSetResults, ScoredBug};
use super::floor;
use super::peer::PeerTool;
use super::project::{Half, ProjectLanguage};
use super::score::{BugOutcomesByEffort, SelectedCorpusTests, missed_bug_indices};
use super::suite::Effort;

/// Runs deadheat at these effort levels and seeds, and returns the corpus report. For the check half of the corpus, which is held out from
/// tuning, the report does not say which bugs were missed.
pub fn run_corpus_and_report(
    selection: &SelectedCorpusTests<'_>,
    half: Half,
    efforts: &[Effort],
    seeds: &[u64],
) -> Result<String> {
    for bug in &selection.bugs {
        let is_complete = bug
            .label
            .peers_with_missing_trials(bug.project.language)
            .next()
            .is_none();
        ensure!(
            is_complete,
            "{} lacks trials; `cargo xtask bench corpus peers` makes them",
            bug.display_name()
        );
    }
    let unmutated = selection.run_deadheat_on_unmutated(efforts)?;
    let score = |seed: &u64| selection.run_all_bugs_with_seed(efforts, *seed, &unmutated);
    let outcomes = seeds
        .par_iter()
        .with_max_len(1)
        .map(score)
        .collect::<Result<Vec<_>>>()?;
    let tests = Vec::from_iter(
        selection
            .tests
            .iter()
            .map(|test| (test.project.name.as_str(), &test.label)),
    );
    Ok(format_bug_result_sections(selection, half, &outcomes)?
        + "\n## The floor\n\n"
        + &floor::unmutated_tests_report(&tests, &unmutated)?)
}

fn format_bug_result_sections(
    selection: &SelectedCorpusTests<'_>,
    half: Half,
    seeds: &[BugOutcomesByEffort],
) -> Result<String> {
    let rows = Vec::from_iter(selection.bugs.iter().enumerate().map(|(index, bug)| ScoredBug {
        project: &bug.project.name,
        language: bug.project.language,
        bug: &bug.label,
        index,
    }));
    let (all, mut text) = (
        BugSetResults {
            rows: rows.iter().collect(),
            seeds,
        },
        String::new(),
    );
    for (title, language) in [("C and C++", ProjectLanguage::C), ("Rust", ProjectLanguage::Rust)] {
        let part = all
            .filter_bugs(|row| PeerTool::scored_for_language(row.language) == PeerTool::scored_for_language(language));
        if !part.rows.is_empty() {
            let (curve, comparison) = (
                part.found_within_time_table(PeerTool::scored_for_language(language)),
                part.missed_bugs_comparison_table(PeerTool::strongest_for_language(language)),
            );
            writeln!(text, "## {title}: {} bugs\n\n{curve}\n{comparison}", part.rows.len())?;
        }
    }
    writeln!(
        text,
        "Times are those of the reference machine. This one took {:.2} times as long.",
        selection.slowdown
    )?;
    writeln!(text, "{}", all.format_found_bug_hashes())?;
    let Some(default) = seeds[0].get(&Effort::Default) else {
        return Ok(text);
    };
    writeln!(
        text,
        "At the default effort, {}",
        all.describe_hard_bug_count(Effort::Default)
    )?;
    if half == Half::Tuning {
        writeln!(
            text,
            "\n## The misses of the default effort\n\n{}\nWith the first seed:\n",
            all.operator_and_project_tables(Effort::Default)
        )?;
        for index in missed_bug_indices(default) {
            let (bug, status) = (&selection.bugs[index], &default[index].hunt.status);
            writeln!(text, "- {} ({status}): `{}`", bug.display_name(), bug.shell_command()?)?;
        }
    }
    Ok(text)
}
