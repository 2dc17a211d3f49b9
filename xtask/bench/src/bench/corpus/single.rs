//! Hunts each bug by itself with `deadheat hunt`, which is not limited by the default budget of a test suite.

use std::process::{Command, Stdio};

use anyhow::{Context, Result};
use rayon::prelude::*;

use super::build::{CorpusTestCommand, Places};
use super::project::ProjectLanguage;
use super::score::SelectedCorpusTests;
use crate::layout::part;

/// Reports how many bugs `deadheat hunt` proves, for each language. It names no missed bug, so it also suits the held-out half of the
/// corpus.
pub fn hunt_each_bug_and_report(selection: &SelectedCorpusTests<'_>, places: &Places) -> Result<String> {
    let bugs = selection.bugs.par_iter().with_max_len(1);
    let hunts = bugs.map(|bug| Ok((bug.project.language, deadheat_hunt_finds_bug(places, &bug.launch)?)));
    let results: Vec<(ProjectLanguage, bool)> = hunts.collect::<Result<_>>()?;
    let line = |language: ProjectLanguage| {
        let own = results.iter().filter(|(of, _)| *of == language);
        let (found, all) = (own.clone().filter(|(_, is_found)| *is_found).count(), own.count());
        format!("{language:?}: `deadheat hunt` proves {found} of {all} bugs.\n")
    };
    Ok([ProjectLanguage::C, ProjectLanguage::Cxx, ProjectLanguage::Rust]
        .map(line)
        .concat())
}

/// Whether `deadheat hunt` has a finding in a mutated test. Only tests without findings get mutants, so the mutant must be the cause.
fn deadheat_hunt_finds_bug(places: &Places, test: &CorpusTestCommand) -> Result<bool> {
    let directory = tempfile::tempdir_in(&places.cache)?;
    let mut command = Command::new(places.dist.join(part::TOOL));
    command.args(["hunt", "--jobs=1", "--no-config", "--store=store", "--"]);
    command.args(&test.command).current_dir(&directory);
    command.env_clear().env("PATH", "/usr/local/bin:/usr/bin:/bin");
    command.envs(&test.environment);
    let status = command
        .stdin(Stdio::null())
        .output()
        .context("deadheat cannot be started")?
        .status;
    Ok(status.code() == Some(1))
}
