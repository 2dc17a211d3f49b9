//! Verification of a fix: hunts in the rebuilt program, with the input of a stored finding and aimed at that finding.
//!
//! The absence of the finding counts only if the new build still executes its test, that test can pass, and nothing hides the
//! finding from the hunt.

mod aims;
mod default_run;
mod rounds;
mod target;

pub use target::Target;

use crate::options::{HuntError, Options};
use crate::store::{Store, StoreError, Verified};
use crate::suite::discovery::{BuildSystem, DiscoveryError};
use deadheat_confirm::{Harness, Program};
use deadheat_model::{HarmKind, Verdict};
use deadheat_report::baseline::Baseline;
use deadheat_report::test_result::Reason;
use deadheat_report::verification::{Answer, Comparison, Obstacle, Verification, needs_failure_search};
use deadheat_report::{Trouble, verification};
use default_run::DefaultRun;
use rounds::{Rounds, Searched};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The time budget of a verification, unless the user gives one.
pub const USUAL_BUDGET: Duration = Duration::from_secs(60);
/// The maximum to which a test's earlier duration can raise the time limit of its first run in a verification.
const MAX_FIRST_RUN: Duration = Duration::from_secs(300);

/// Why a finding could not be verified.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// The hunt in the new build could not start.
    #[error(transparent)]
    Hunt(#[from] HuntError),
    /// The store could not be read or written.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The build system's tests cannot be listed, so it is unknown whether the finding's test still exists.
    #[error(transparent)]
    Listing(#[from] DiscoveryError),
    /// The result cannot be stored.
    #[error("the result cannot be stored: {0}")]
    Save(std::io::Error),
    /// The hunt failed without showing the finding.
    #[error("{0}")]
    Trouble(Trouble),
    /// The search was interrupted.
    #[error("interrupted before the search was finished")]
    Interrupted,
    /// The finding is a run that `--check` or `--expect-output` rejected, and that option was neither stored nor given again.
    #[error(
        "{0} is a run that --check or --expect-output rejected, and the store does not have that option; give it to `verify` too"
    )]
    NoOracle(String),
}

impl VerifyError {
    fn is_lack_of_time(&self) -> bool {
        matches!(
            self,
            VerifyError::Hunt(HuntError::Spent)
                | VerifyError::Trouble(Trouble::BudgetBeforeDetection | Trouble::NoDetectionRunEnded { .. })
        )
    }
}

/// What a verification needs beside the options of its hunts.
#[derive(Debug, Default)]
pub struct Settings {
    /// The findings that are accepted in the new build. They never accept the finding that is verified.
    pub baselines: Vec<Arc<Baseline>>,
    /// A long test gets the default budget of work that it would have in a suite, instead of the time budget.
    pub has_price: bool,
    /// The configuration file skips the finding's test.
    pub is_skipped: bool,
    /// The project's test command has run, and has not started the finding's test.
    pub is_no_longer_started: bool,
}

/// Looks for a stored finding in `file`, or in the file at its recorded path. `options` must name the store, and have no baseline.
pub fn verify(
    target: &Target,
    file: Option<&Path>,
    options: &Options,
    settings: &Settings,
) -> Result<Verification, VerifyError> {
    let finding = &target.entries[0];
    let not_run = |obstacle| Ok(Verification::unknown(finding, target.runs).prevented_by(obstacle));
    if settings.is_skipped {
        return not_run(Obstacle::Configured);
    }
    let by_oracle = finding.harm.as_ref().is_some_and(|harm| harm.kind == HarmKind::Check);
    let needs_oracle = by_oracle && target.entries.iter().all(needs_failure_search);
    if needs_oracle && options.oracle.is_empty() && target.input.rejecting_rules().is_none() {
        return Err(VerifyError::NoOracle(finding.id.clone()));
    }
    // The old build directory says nothing about a build at another path.
    let listed = match file.map_or_else(|| listed_rules(target), |_| Ok(Ok(None)))? {
        Ok(rules) => rules,
        Err(obstacle) => return not_run(obstacle),
    };
    if file.is_none() && !target.file().exists() {
        return not_run(Obstacle::NoProgram(target.file().into()));
    }
    if settings.is_no_longer_started {
        let name = target.test.as_ref().map(|test| test.name.clone());
        return not_run(Obstacle::NotListed(
            name.unwrap_or_else(|| target.file().display().to_string()),
        ));
    }
    let program = new_program(target, file)?;
    let suppressions = options.with_suppressions_of(&program)?.0.suppressions;
    if let Some(rule) = target.entries.iter().find_map(|entry| suppressions.suppresses(entry)) {
        return not_run(Obstacle::Suppressed(rule));
    }
    let scenario = finding.scenario.as_ref().and(target.execution.as_ref());
    let options = Options {
        setup: target.input.setup.clone(),
        client: target.input.client.clone(),
        follow: target.input.follow,
        announce: false,
        first_scenario: scenario.map(|execution| execution.plan.values.clone()),
        ..options.clone()
    };
    if target.still_repeats(&program, &options) {
        return Ok(Verification::unchanged(finding, target.runs));
    }

    let begun = Instant::now();
    let run = || DefaultRun::of(&program, &options, first_limit(target, &options, settings));
    let default_run = target.must_end.then(run).transpose()?;
    if let Some(obstacle) = (default_run.as_ref()).and_then(|run| run.missed_test(target, listed.as_ref())) {
        return not_run(obstacle);
    }
    let rounds = Rounds {
        target,
        program: &program,
        options: &options,
        comparison: Comparison {
            entries: &target.entries,
            known: &target.unfixed.findings,
            baselines: &settings.baselines,
            fails_on: options.fails_on.clamp(Verdict::Timing, Verdict::Real),
            runs_before: target.runs,
            had_passing_run: target.had_passing_run,
            must_end: target.must_end,
            failure: default_run.as_ref().and_then(DefaultRun::failure),
            stopped_after: default_run.as_ref().and_then(DefaultRun::stopped_after),
        },
        default_run: default_run.as_ref(),
        has_price: settings.has_price,
        begun,
    };
    recorded(&rounds)
}

/// The build system's current pass and fail rules for the finding's test, if it came from one, or the reason why it no longer runs that
/// test.
fn listed_rules(target: &Target) -> Result<Result<Option<Harness>, Obstacle>, DiscoveryError> {
    let listing = target.test.as_ref().and_then(|test| test.listing.as_ref());
    let Some((listing, system)) = listing.and_then(|listing| Some((listing, BuildSystem::of(&listing.directory)?)))
    else {
        return Ok(Ok(None));
    };
    Ok(match listing.look_up(system)? {
        None => Err(Obstacle::NotListed(listing.name.clone())),
        Some(test) if test.obstacle == Some(Reason::Disabled) => Err(Obstacle::Disabled(test.name)),
        Some(test) => Ok(Some(test.expected)),
    })
}

fn new_program(target: &Target, file: Option<&Path>) -> Result<Program, HuntError> {
    let mut program = target.input.program();
    let found = Program::find(file.unwrap_or(&program.file).as_os_str(), Vec::new())?;
    program.file = found.file;
    if !program.directory.is_dir() {
        program.directory = found.directory;
    }
    program.check()?;
    Ok(program)
}

/// The time limit of the default-schedule run, unless the user gives one. A test with the default budget may take as long as it did before.
fn first_limit(target: &Target, options: &Options, settings: &Settings) -> Duration {
    let test = target.test.as_ref().filter(|_| settings.has_price);
    let before = test.and_then(|test| Duration::try_from_secs_f64(test.seconds).ok());
    let budget = options.budget.unwrap_or(USUAL_BUDGET);
    budget.max(before.unwrap_or_default().min(MAX_FIRST_RUN))
}

/// Runs the verification's hunts, and stores their result for the next hunt and the next verification.
fn recorded(rounds: &Rounds<'_>) -> Result<Verification, VerifyError> {
    let Rounds { target, options, .. } = rounds;
    let input = options.input(rounds.program).map_err(HuntError::from)?;
    let mut verified = Verified {
        entries: target.entries.clone(),
        input: (input.program, input.hash()),
        fixed_after: None,
        is_reported: false,
        had_passing_run: target.had_passing_run,
        had_ending_run: target.must_end,
        old_program: Some(target.input.program),
        unfixed: Some(target.unfixed.clone()),
    };
    let record = |verified: &Verified, stale: &[&str]| {
        let store = Store::open(&options.store_directory(rounds.program))?;
        store.save_input(&input)?;
        store.save_verified(verified).map_err(VerifyError::Save)?;
        Ok::<_, VerifyError>(store.forget(&input, stale)?)
    };
    // If only a library was rebuilt, the hunt would take the old finding from the store.
    let stale = target.entries.iter().filter(|_| input.program == target.input.program);
    record(
        &verified,
        &Vec::from_iter(stale.map(|entry| entry.fingerprint.as_str())),
    )?;
    let result = judged(rounds)?;
    verified.fixed_after = (result.complete && result.answer == Answer::NotReproduced).then_some(result.stats.runs);
    record(&verified, &[])?;
    Ok(result)
}

/// Runs the verification's hunts. If they do not show the finding, checks that its code is still executed and checked.
fn judged(rounds: &Rounds<'_>) -> Result<Verification, VerifyError> {
    let Rounds { target, comparison, .. } = rounds;
    let Searched {
        mut result,
        has_reached_race,
    } = match rounds.run() {
        Err(VerifyError::Hunt(HuntError::Endless(_))) if comparison.stopped_after.is_some() => Searched {
            result: Verification::unknown(&target.entries[0], target.runs),
            has_reached_race: false,
        },
        searched => searched?,
    };
    comparison.require_end(&mut result);
    if result.answer != Answer::NotReproduced || has_reached_race {
        return Ok(result);
    }
    let hidden = verification::newly_hidden(&target.entries[0], &target.unfixed.notices, &result.notices);
    Ok(match hidden.or_else(|| rounds.default_run?.missed_code(target)) {
        Some(obstacle) => result.prevented_by(obstacle),
        None => result,
    })
}
