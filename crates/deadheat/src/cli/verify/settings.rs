//! The options of a verification. Its own command line wins over that of the finding's hunt, and both win over `deadheat.toml`.

use super::{Verify, refusal};
use crate::cli::arguments::groups::{Completeness, Runs};
use crate::cli::config::{Overridden, Scope};
use crate::cli::hunting;
use crate::cli::project::Project;
use crate::cli::refusal::Refusal;
use clap::{Args, FromArgMatches};
use deadheat_campaign::confirm::Oracle;
use deadheat_campaign::input::shell_word;
use deadheat_campaign::options::{Asked, CommandLine, Configuration, Privilege};
use deadheat_campaign::report::Verdict;
use deadheat_campaign::report::reading::printable;
use deadheat_campaign::suite::test_case::Test;
use deadheat_campaign::verify::{Settings, Target, USUAL_BUDGET};
use deadheat_campaign::{Effort, Extent, Options, Store};
use std::path::Path;

/// All that the arguments, the store and the configuration file decide.
pub(super) struct Prepared {
    pub options: Options,
    pub settings: Settings,
    pub completeness: Completeness,
}

pub(super) fn prepare(
    arguments: &Verify,
    target: &Target,
    store: &Store,
    directory: &Path,
) -> Result<Prepared, Refusal> {
    let earlier = earlier_command_line(target);
    let mut runs = runs(arguments, &earlier, target, store)?;
    runs.store = Some(directory.into());
    let config = arguments.configured.load_or(earlier.configuration, arguments.quiet)?;
    let mut completeness = arguments.completeness;
    let command_line = Scope::of_command_line(arguments.budget, &runs, completeness);
    config.complete(&mut runs, &mut completeness);
    let own = test(target).map_or_else(Overridden::default, |test| config.overrides_of(&test, &command_line));
    let required = command_line.require_exhaustive.or(own.require_exhaustive);
    completeness.require_exhaustive = required.unwrap_or(completeness.require_exhaustive);

    // A configured budget is meant for a search alone, and may be too short for the finding's own runs.
    let configured = own.budget.or(config.defaults.budget);
    let budget = arguments.budget.or(configured.map(|budget| budget.max(USUAL_BUDGET)));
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
    let usual = hunting::options(Extent::Hunt, budget.or(Some(USUAL_BUDGET)), &runs, arguments.quiet)?;
    Ok(Prepared {
        settings: Settings {
            baselines: own.baseline.into_iter().chain(usual.baseline.clone()).collect(),
            has_price: asked.has_price() && target.test.as_ref().is_some_and(|test| test.had_price),
            is_skipped: own.skip,
            is_no_longer_started: false,
        },
        options: Options {
            effort: asked.effort(),
            requires_exhaustive: asked.requires_exhaustive,
            fails_on: config.fail_on.map_or(Verdict::Real, |least| least.0.min(Verdict::Real)),
            oracle: oracle(arguments, target, store)?,
            limit: own.timeout.or(usual.limit),
            suppressions: own.suppressions.unwrap_or_else(|| usual.suppressions.clone()),
            baseline: None,
            test: target.test.clone(),
            ..usual
        },
        completeness,
    })
}

/// The command line of the finding's hunt, without the files that are gone.
fn earlier_command_line(target: &Target) -> CommandLine {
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
    let sources = Project::of_program(target.file()).map(|project| project.source().into());
    let homes = sources
        .into_iter()
        .chain(target.test.as_ref().map(|_| target.file().into()));
    let usual = Configuration::Nearest(homes.collect());
    let Some(earlier) = target.remembered.as_ref().map(|how| how.command_line.clone()) else {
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

/// The options of both command lines.
fn runs(arguments: &Verify, earlier: &CommandLine, target: &Target, store: &Store) -> Result<Runs, Refusal> {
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
        ..Runs::from_arg_matches(&nothing_given).map_err(refusal)?
    };
    let Some(how) = &target.remembered else { return Ok(runs) };
    (runs.memory_model, runs.max_spurious) = (how.memory_model, how.max_spurious);
    runs.switch = f64::from(how.switch.min(1024)) / 1024.0;
    if how.no_isolation && !runs.no_isolation {
        runs.no_isolation = store.was_granted(Privilege::NoIsolation, &target.input);
        if !runs.no_isolation {
            anstream::eprintln!(
                "deadheat: note: the finding's hunt had --no-isolation, but the store may be someone else's, so runs are \
                 isolated unless you give that option again"
            );
        }
    }
    Ok(runs)
}

fn oracle(arguments: &Verify, target: &Target, store: &Store) -> Result<Oracle, Refusal> {
    let (given, how) = (&arguments.oracles, target.remembered.as_ref());
    let stored = how
        .and_then(|how| how.check.as_deref())
        .filter(|_| given.check.is_none());
    if let Some(check) = stored.filter(|check| !store.was_granted(Privilege::Check(check), &target.input)) {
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

/// The finding's test, as far as the patterns of a configuration file need it.
fn test(target: &Target) -> Option<Test> {
    let test = target.test.clone()?;
    Some(Test {
        group: test.group,
        labels: test.labels,
        script: test.script,
        ..Test::new(test.name, target.input.program())
    })
}
