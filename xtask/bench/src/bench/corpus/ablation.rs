//! An ablation study: turns off one search or one special rule at a time, and prints the bugs that are lost and the time that is saved.

use anyhow::Result;
use rayon::prelude::*;

use super::curve::format_markdown_table;
use super::score::{BugSearchOutcome, SelectedCorpusTests, missed_bug_indices};
use super::suite::Effort;

/// A table of the bugs lost and the time saved when each of these search rules is turned off. No rule changes the first run, so the bugs
/// that deadheat finds at its `quick` effort level are left out.
pub fn run_ablation_study(selection: &SelectedCorpusTests<'_>, rules: &[String], seed: u64) -> Result<String> {
    let (unmutated, all) = (
        selection.run_deadheat_on_unmutated(&[])?,
        Vec::from_iter(0..selection.bugs.len()),
    );
    let bugs = missed_bug_indices(&selection.run_deadheat_on_bugs(&all, (Effort::Quick, seed, None), &unmutated)?);
    let variants = Vec::from_iter([None].into_iter().chain(rules.iter().map(|rule| Some(rule.as_str()))));
    let hunt = |without| selection.run_deadheat_on_bugs(&bugs, (Effort::Default, seed, without), &unmutated);
    let results = variants
        .into_par_iter()
        .with_max_len(1)
        .map(hunt)
        .collect::<Result<Vec<_>>>()?;
    let (usual, mut rows, mut losses) = (&results[0], Vec::new(), String::new());
    let cpu = |outcomes: &[BugSearchOutcome]| outcomes.iter().map(|outcome| outcome.hunt.cpu).sum::<f64>();
    let runs = |outcomes: &[BugSearchOutcome]| outcomes.iter().map(|outcome| outcome.hunt.runs as f64).sum::<f64>();
    let saved = |before: f64, after: f64| format!("{} %", (100.0 * (before - after) / before).round() as i32);
    for (rule, without) in rules.iter().zip(&results[1..]) {
        let lost = bugs_found_only_by_first(usual, without);
        let counts = [lost.len(), bugs_found_only_by_first(without, usual).len()].map(|count| count.to_string());
        let savings = [saved(runs(usual), runs(without)), saved(cpu(usual), cpu(without))];
        rows.push([&[format!("`{rule}`")][..], &counts, &savings].concat());
        losses.extend(
            lost.iter()
                .map(|at| format!("- {rule}: {}\n", selection.bugs[bugs[*at]].display_name())),
        );
    }
    let head = ["without", "bugs lost", "bugs gained", "runs saved", "CPU time saved"].map(String::from);
    Ok(format!(
        "Of the {} bugs that the quick effort misses, the default finds {} in {:.0} CPU seconds.\n\n{}\nThe lost bugs:\n\n{losses}",
        bugs.len(),
        bugs.len() - missed_bug_indices(usual).len(),
        cpu(usual),
        format_markdown_table(&head, rows)
    ))
}

/// The positions of the bugs that the first search finds and the second misses.
fn bugs_found_only_by_first(first: &[BugSearchOutcome], second: &[BugSearchOutcome]) -> Vec<usize> {
    missed_bug_indices(second)
        .into_iter()
        .filter(|at| first[*at].is_found)
        .collect()
}
