//! Resolves the options of `deadheat verify`. Its own command line takes precedence over that of the hunt that made the finding, and both
//! take precedence over `deadheat.toml`.

use super::{Verify, command_failure};
use crate::cli::arguments::groups::{Completeness, Runs};
use crate::cli::config::{OverridableSettings, ResolvedTestOverrides};
use crate::cli::hunting;
use crate::cli::project::SourceProject;
use crate::cli::refusal::Refusal;
use clap::{Args, FromArgMatches};
use deadheat_campaign::confirm::Oracle;
use deadheat_campaign::input::shell_word;
use deadheat_campaign::options::{Asked, CommandLine, Configuration, Privilege};
use deadheat_campaign::report::Verdict;
use deadheat_campaign::report::reading::printable;
use deadheat_campaign::suite::test_case::SuiteTest;
use deadheat_campaign::verify::{DEFAULT_VERIFY_BUDGET, FindingToVerify, VerifySettings};
use deadheat_campaign::{Effort, Extent, Options, Store};
use std::path::Path;

/// The settings of `deadheat verify`, merged from its arguments, the stored finding and the configuration file.
pub(super) struct ResolvedVerifySettings {
    pub options: Options,
    pub settings: VerifySettings,
    pub completeness: Completeness,
}

pub(super) fn resolve_settings(
    arguments: &Verify,
    target: &FindingToVerify,
    store: &Store,
    directory: &Path,
) -> Result<ResolvedVerifySettings, Refusal> {
    let earlier = original_hunt_command_line(target);
    let mut runs = merge_run_options(arguments, &earlier, target, store)?;
    runs.store = Some(directory.into());
    let config = arguments
        .configured
        .load_config_with_fallback(earlier.configuration, arguments.quiet)?;
    let mut completeness = arguments.completeness;
    let command_line = OverridableSettings::from_command_line(arguments.budget, &runs, completeness);
    config.complete(&mut runs, &mut completeness);
    let own = test_for_config_matching(target).map_or_else(ResolvedTestOverrides::default, |test| {
        config.overrides_for_test(&test, &command_line)
    });
    let required = command_line.require_exhaustive.or(own.require_exhaustive);
    completeness.require_exhaustive = required.unwrap_or(completeness.require_exhaustive);

    // A configured budget is meant for a search alone, and may be too short for the finding's own runs.
    let configured = own.budget.or(config.defaults.budget);
    let budget = arguments
        .budget
        .or(configured.map(|budget| budget.max(DEFAULT_VERIFY_BUDGET)));
    // The quick effort makes no search, so it could not find a failure again.
    let searches = |effort: Option<Effort>| effort.filter(|effort| *effort != Effort::Quick);
    let asked = Asked {
        effort: searches(command_line.effort.or(own.effort)).filter(|_| !completeness.require_exhaustive),
        default_effort: searches(config.defaults.effort),
        budget,
        has_runs: runs.runs.is_some(),
        has_tries: false,
        requires_exhaustive: completeness.require_exhaustive,
        requires_complete: completeness.require_complete,
    };
    let usual = hunting::options(
        Extent::Hunt,
        budget.or(Some(DEFAULT_VERIFY_BUDGET)),
        &runs,
        arguments.quiet,
    )?;
    Ok(ResolvedVerifySettings {
        settings: VerifySettings {
            baselines: own.baseline.into_iter().chain(usual.baseline.clone()).collect(),
            uses_default_budget: asked.uses_default_work_budget()
                && target.test.as_ref().is_some_and(|test| test.had_price),
            is_skipped: own.skip,
            is_no_longer_started: false,
        },
        options: Options {
            effort: asked.effort(),
            requires_exhaustive: asked.requires_exhaustive,
            fails_on: config.fail_on.map_or(Verdict::Real, |least| least.0.min(Verdict::Real)),
            oracle: resolve_failure_oracle(arguments, target, store)?,
            limit: own.timeout.or(usual.limit),
            suppressions: own.suppressions.unwrap_or_else(|| usual.suppressions.clone()),
            baseline: None,
            test: target.test.clone(),
            ..usual
        },
        completeness,
    })
}

/// The command line of the hunt that made the finding, without the options whose files no longer exist.
fn original_hunt_command_line(target: &FindingToVerify) -> CommandLine {
    let exists = |file: &Path| {
        let exists = file.exists();
        if !exists {
            let name = file.to_string_lossy();
            anstream::eprintln!(
                "deadheat: note: the finding's hunt used {}, which no longer exists",
                printable(&name)
            );
        }
        exists
    };
    let sources =
        SourceProject::from_built_program(target.executable_path()).map(|project| project.source_directory().into());
    let homes = sources
        .into_iter()
        .chain(target.test.as_ref().map(|_| target.executable_path().into()));
    let usual = Configuration::Nearest(homes.collect());
    let Some(earlier) = target.stored_options.as_ref().map(|how| how.command_line.clone()) else {
        return CommandLine {
            configuration: usual,
            ..CommandLine::default()
        };
    };
    CommandLine {
        configuration: match earlier.configuration {
            Configuration::File(file) if !exists(&file) => usual,
            configuration => configuration,
        },
        suppressions: earlier.suppressions.filter(|file| exists(file)),
        baseline: earlier.baseline.filter(|file| exists(file)),
        ..earlier
    }
}

/// Merges the run options given to `deadheat verify` with those of the hunt that made the finding. The former take precedence.
fn merge_run_options(
    arguments: &Verify,
    earlier: &CommandLine,
    target: &FindingToVerify,
    store: &Store,
) -> Result<Runs, Refusal> {
    let nothing_given = Runs::augment_args(clap::Command::new("verify")).get_matches_from(["verify"]);
    let mut runs = Runs {
        runs: arguments.runs,
        jobs: arguments.jobs,
        seed: arguments.seed,
        effort: earlier.effort,
        timeout: arguments.timeout.or(earlier.timeout),
        suppressions: arguments.suppressions.clone().or(earlier.suppressions.clone()),
        baseline: arguments.baseline.clone().or(earlier.baseline.clone()),
        no_isolation: arguments.no_isolation,
        ..Runs::from_arg_matches(&nothing_given).map_err(command_failure)?
    };
    let Some(how) = &target.stored_options else {
        return Ok(runs);
    };
    (runs.memory_model, runs.max_spurious) = (how.memory_model, how.max_spurious);
    runs.switch = f64::from(how.switch.min(1024)) / 1024.0;
    if how.no_isolation && !runs.no_isolation {
        runs.no_isolation = store.was_privilege_granted(Privilege::NoIsolation, &target.input);
        if !runs.no_isolation {
            anstream::eprintln!(
                "deadheat: note: the finding's hunt had --no-isolation, but the store may be someone else's, so runs are \
                 isolated unless you give that option again"
            );
        }
    }
    Ok(runs)
}

fn resolve_failure_oracle(arguments: &Verify, target: &FindingToVerify, store: &Store) -> Result<Oracle, Refusal> {
    let (given, how) = (&arguments.oracles, target.stored_options.as_ref());
    let stored = how
        .and_then(|how| how.check.as_deref())
        .filter(|_| given.check.is_none());
    if let Some(check) = stored.filter(|check| !store.was_privilege_granted(Privilege::Check(check), &target.input)) {
        return Err(Refusal::Failed(format!(
            "the finding's hunt had a check, which is not run because the store may be someone else's. If you trust \
             the command, give it again: --check {}",
            printable(&shell_word(check.as_bytes()))
        )));
    }
    Ok(Oracle {
        check: given.check.clone().or(stored.map(String::from)),
        same_output: given.expect_output.is_some() || how.is_some_and(|how| how.same_output),
    })
}

/// Reconstructs the test in which the finding was made, with just enough detail to match it against the per-test patterns of a
/// configuration file.
fn test_for_config_matching(target: &FindingToVerify) -> Option<SuiteTest> {
    let test = target.test.clone()?;
    Some(SuiteTest {
        group: test.group,
        labels: test.labels,
        script: test.script,
        ..SuiteTest::new(test.name, target.input.program())
    })
}
