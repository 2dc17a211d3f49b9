//! Verification of a fix: hunts in the rebuilt program, with the input of a stored finding and aimed at that finding.
//!
//! The absence of the finding counts only if the new build still executes its test, that test can pass, and nothing hides the
//! finding from the hunt.

mod aims;
mod default_run;
mod rounds;
mod target;

pub use target::FindingToVerify;

use crate::options::{HuntError, Options};
use crate::store::{Store, StoreError, Verified};
use crate::suite::discovery::{BuildSystem, TestDiscoveryError};
use deadheat_confirm::{Harness, Program};
use deadheat_model::{HarmKind, Verdict};
use deadheat_report::baseline::Baseline;
use deadheat_report::test_result::TestStatusReason;
use deadheat_report::verification::{
    BuildComparison, FixStatus, VerificationObstacle, VerificationResult, is_found_only_in_failing_runs,
};
use deadheat_report::{Trouble, verification};
use default_run::DefaultScheduleRun;
use rounds::{FixSearchResult, FixVerifier};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The time budget of a verification, unless the user gives one.
pub const DEFAULT_VERIFY_BUDGET: Duration = Duration::from_secs(60);
/// The maximum to which a test's earlier duration can raise the time limit of its first run in a verification.
const MAX_FIRST_RUN_TIMEOUT: Duration = Duration::from_secs(300);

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
    Listing(#[from] TestDiscoveryError),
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
    fn is_out_of_time(&self) -> bool {
        matches!(
            self,
            VerifyError::Hunt(HuntError::Spent)
                | VerifyError::Trouble(Trouble::BudgetBeforeDetection | Trouble::NoDetectionRunEnded { .. })
        )
    }
}

/// The settings for checking whether a finding is fixed, in addition to the general search options.
#[derive(Debug, Default)]
pub struct VerifySettings {
    /// The findings that are accepted in the new build. They never accept the finding that is verified.
    pub baselines: Vec<Arc<Baseline>>,
    /// A long test gets the default budget of work that it would have in a suite, instead of the time budget.
    pub uses_default_budget: bool,
    /// The configuration file skips the finding's test.
    pub is_skipped: bool,
    /// The project's test command has run, and has not started the finding's test.
    pub is_no_longer_started: bool,
}

/// Checks whether a stored finding is fixed, by searching for it in the executable `file`, or in the one at its recorded path. `options`
/// must name the store, and have no baseline of accepted findings.
pub fn verify_fix(
    target: &FindingToVerify,
    file: Option<&Path>,
    options: &Options,
    settings: &VerifySettings,
) -> Result<VerificationResult, VerifyError> {
    let finding = &target.entries[0];
    let not_run = |obstacle| {
        Ok(VerificationResult::with_unknown_fix_status(finding, target.old_build_runs).invalidated_by(obstacle))
    };
    if settings.is_skipped {
        return not_run(VerificationObstacle::Configured);
    }
    let by_oracle = finding.harm.as_ref().is_some_and(|harm| harm.kind == HarmKind::Check);
    let needs_oracle = by_oracle && target.entries.iter().all(is_found_only_in_failing_runs);
    if needs_oracle && options.oracle.is_empty() && target.input.rejecting_rules().is_none() {
        return Err(VerifyError::NoOracle(finding.id.clone()));
    }
    // The old build directory says nothing about a build at another path.
    let listed = match file.map_or_else(|| current_build_system_rules(target), |_| Ok(Ok(None)))? {
        Ok(rules) => rules,
        Err(obstacle) => return not_run(obstacle),
    };
    if file.is_none() && !target.executable_path().exists() {
        return not_run(VerificationObstacle::NoProgram(target.executable_path().into()));
    }
    if settings.is_no_longer_started {
        let name = target.test.as_ref().map(|test| test.name.clone());
        return not_run(VerificationObstacle::NotListed(
            name.unwrap_or_else(|| target.executable_path().display().to_string()),
        ));
    }
    let program = rebuilt_program(target, file)?;
    let suppressions = options.with_suppressions_of(&program)?.0.suppressions;
    if let Some(rule) = target.entries.iter().find_map(|entry| suppressions.suppresses(entry)) {
        return not_run(VerificationObstacle::Suppressed(rule));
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
    if target.still_reproduces(&program, &options) {
        return Ok(VerificationResult::for_unchanged_finding(
            finding,
            target.old_build_runs,
        ));
    }

    let begun = Instant::now();
    let run = || DefaultScheduleRun::execute(&program, &options, default_run_time_limit(target, &options, settings));
    let default_run = target.must_end.then(run).transpose()?;
    if let Some(obstacle) = (default_run.as_ref()).and_then(|run| run.why_test_not_executed(target, listed.as_ref())) {
        return not_run(obstacle);
    }
    let rounds = FixVerifier {
        target,
        program: &program,
        options: &options,
        comparison: BuildComparison {
            bug_findings: &target.entries,
            other_old_findings: &target.unfixed.findings,
            baselines: &settings.baselines,
            fails_on: options.fails_on.clamp(Verdict::Timing, Verdict::Real),
            runs_before: target.old_build_runs,
            had_passing_run: target.had_passing_run,
            must_end: target.must_end,
            failure: default_run.as_ref().and_then(DefaultScheduleRun::failure_with_output),
            stopped_after: default_run.as_ref().and_then(DefaultScheduleRun::exceeded_time_limit),
        },
        default_run: default_run.as_ref(),
        uses_default_budget: settings.uses_default_budget,
        begun,
    };
    verify_and_store_result(&rounds)
}

/// The build system's current pass and fail rules for the finding's test, if it came from one, or the reason why it no longer runs that
/// test.
fn current_build_system_rules(
    target: &FindingToVerify,
) -> Result<Result<Option<Harness>, VerificationObstacle>, TestDiscoveryError> {
    let listing = target.test.as_ref().and_then(|test| test.listing.as_ref());
    let Some((listing, system)) =
        listing.and_then(|listing| Some((listing, BuildSystem::detect_in_directory(&listing.directory)?)))
    else {
        return Ok(Ok(None));
    };
    Ok(match listing.find_in_build_system(system)? {
        None => Err(VerificationObstacle::NotListed(listing.name.clone())),
        Some(test) if test.obstacle == Some(TestStatusReason::Disabled) => {
            Err(VerificationObstacle::Disabled(test.name))
        }
        Some(test) => Ok(Some(test.pass_rules)),
    })
}

fn rebuilt_program(target: &FindingToVerify, file: Option<&Path>) -> Result<Program, HuntError> {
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
fn default_run_time_limit(target: &FindingToVerify, options: &Options, settings: &VerifySettings) -> Duration {
    let test = target.test.as_ref().filter(|_| settings.uses_default_budget);
    let before = test.and_then(|test| Duration::try_from_secs_f64(test.seconds).ok());
    let budget = options.budget.unwrap_or(DEFAULT_VERIFY_BUDGET);
    budget.max(before.unwrap_or_default().min(MAX_FIRST_RUN_TIMEOUT))
}

/// Runs the verification's hunts, and stores their result for the next hunt and the next verification.
fn verify_and_store_result(rounds: &FixVerifier<'_>) -> Result<VerificationResult, VerifyError> {
    let FixVerifier { target, options, .. } = rounds;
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
        store.save_verification_result(verified).map_err(VerifyError::Save)?;
        Ok::<_, VerifyError>(store.delete_candidates_and_findings(&input, stale)?)
    };
    // If only a library was rebuilt, the hunt would take the old finding from the store.
    let stale = target.entries.iter().filter(|_| input.program == target.input.program);
    record(
        &verified,
        &Vec::from_iter(stale.map(|entry| entry.fingerprint.as_str())),
    )?;
    let result = search_and_judge_fix(rounds)?;
    verified.fixed_after = (result.complete && result.answer == FixStatus::NotReproduced).then_some(result.stats.runs);
    record(&verified, &[])?;
    Ok(result)
}

/// Searches the new build for the finding. If it is not reproduced, checks that its code is still executed and checked for races.
fn search_and_judge_fix(rounds: &FixVerifier<'_>) -> Result<VerificationResult, VerifyError> {
    let FixVerifier { target, comparison, .. } = rounds;
    let FixSearchResult {
        mut result,
        has_reached_race,
    } = match rounds.search_for_finding() {
        Err(VerifyError::Hunt(HuntError::Endless(_))) if comparison.stopped_after.is_some() => FixSearchResult {
            result: VerificationResult::with_unknown_fix_status(&target.entries[0], target.old_build_runs),
            has_reached_race: false,
        },
        searched => searched?,
    };
    comparison.mark_unknown_if_not_terminating(&mut result);
    if result.answer != FixStatus::NotReproduced || has_reached_race {
        return Ok(result);
    }
    let hidden =
        verification::find_new_detection_obstacle(&target.entries[0], &target.unfixed.notices, &result.notices);
    Ok(
        match hidden.or_else(|| rounds.default_run?.why_code_not_executed(target)) {
            Some(obstacle) => result.invalidated_by(obstacle),
            None => result,
        },
    )
}
