//! Scores the selected bugs, and joins their tables and the findings in the unmutated tests into one report.

use std::fmt::Write;

use anyhow::{Result, ensure};
use rayon::prelude::*;

use super::curve::{Row, Score};
use super::floor;
use super::peer::Peer;
use super::project::{Half, Language};
use super::score::{Outcomes, Selection, missed};
use super::suite::Effort;

/// The corpus report for these efforts and seeds. For the check half, which is held out from tuning, it does not say which bugs were
/// missed.
pub fn report(selection: &Selection<'_>, half: Half, efforts: &[Effort], seeds: &[u64]) -> Result<String> {
    for bug in &selection.bugs {
        let is_complete = bug.label.lacking_trials(bug.project.language).next().is_none();
        ensure!(
            is_complete,
            "{} lacks trials; `cargo xtask bench corpus peers` makes them",
            bug.name()
        );
    }
    let unmutated = selection.hunt_tests(efforts)?;
    let score = |seed: &u64| selection.score(efforts, *seed, &unmutated);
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
    Ok(curves(selection, half, &outcomes)? + "\n## The floor\n\n" + &floor::report(&tests, &unmutated)?)
}

fn curves(selection: &Selection<'_>, half: Half, seeds: &[Outcomes]) -> Result<String> {
    let rows = Vec::from_iter(selection.bugs.iter().enumerate().map(|(index, bug)| Row {
        project: &bug.project.name,
        language: bug.project.language,
        bug: &bug.label,
        index,
    }));
    let (all, mut text) = (
        Score {
            rows: rows.iter().collect(),
            seeds,
        },
        String::new(),
    );
    for (title, language) in [("C and C++", Language::C), ("Rust", Language::Rust)] {
        let part = all.part(|row| Peer::scored(row.language) == Peer::scored(language));
        if !part.rows.is_empty() {
            let (curve, comparison) = (
                part.curve(Peer::scored(language)),
                part.comparison(Peer::strongest(language)),
            );
            writeln!(text, "## {title}: {} bugs\n\n{curve}\n{comparison}", part.rows.len())?;
        }
    }
    writeln!(
        text,
        "Times are those of the reference machine. This one took {:.2} times as long.",
        selection.slowdown
    )?;
    writeln!(text, "{}", all.digests())?;
    let Some(default) = seeds[0].get(&Effort::Default) else {
        return Ok(text);
    };
    writeln!(text, "At the default effort, {}", all.hard_bugs(Effort::Default))?;
    if half == Half::Tuning {
        writeln!(
            text,
            "\n## The misses of the default effort\n\n{}\nWith the first seed:\n",
            all.details(Effort::Default)
        )?;
        for index in missed(default) {
            let (bug, status) = (&selection.bugs[index], &default[index].hunt.status);
            writeln!(text, "- {} ({status}): `{}`", bug.name(), bug.command()?)?;
        }
    }
    Ok(text)
}
