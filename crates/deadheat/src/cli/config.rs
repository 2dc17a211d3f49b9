//! `deadheat.toml`: defaults for `test`, `hunt` and `verify`, and overrides for single tests.
//!
//! The command line wins over the file. In the file, the first matching override that has a key wins over later ones and
//! over the defaults, as in cargo-nextest. The file holds no commands, so finding one never runs anything.

mod syntax;

use super::arguments::groups::{Completeness, Runs};
use super::refusal::Refusal;
use clap::Args;
use deadheat_campaign::Effort;
use deadheat_campaign::options::{CommandLine, Configuration};
use deadheat_campaign::report::baseline::Baseline;
use deadheat_campaign::report::{Notice, Suppressions, text_file};
use deadheat_campaign::suite::test_case::Test;
use regex_lite::Regex;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

const FILE: &str = "deadheat.toml";

/// Which configuration file is used.
#[derive(Debug, Args)]
pub struct Configured {
    /// Read defaults and per-test overrides from this file, instead of the nearest deadheat.toml
    #[arg(long, value_name = "FILE")]
    config_file: Option<PathBuf>,
    /// Ignore deadheat.toml
    #[arg(long, conflicts_with = "config_file")]
    no_config: bool,
}

/// The keys that the defaults, an override and the command line have in common.
#[derive(Clone, Debug, Default)]
pub struct Scope {
    pub budget: Option<Duration>,
    pub effort: Option<Effort>,
    pub require_exhaustive: Option<bool>,
    timeout: Option<Duration>,
    suppressions: Option<PathBuf>,
    baseline: Option<PathBuf>,
}

/// What the overrides say about one test.
#[derive(Clone, Debug, Default)]
pub struct Overridden {
    pub budget: Option<Duration>,
    pub effort: Option<Effort>,
    pub require_exhaustive: Option<bool>,
    pub timeout: Option<Duration>,
    pub suppressions: Option<Arc<Suppressions>>,
    pub baseline: Option<Arc<Baseline>>,
    pub skip: bool,
}

#[derive(Debug, Default)]
struct Override {
    filter: Option<Regex>,
    label: Option<Regex>,
    scope: Scope,
    skip: Option<bool>,
    /// The files that `scope` names, once they are read.
    suppressions: Option<Arc<Suppressions>>,
    baseline: Option<Arc<Baseline>>,
}

/// A configuration file. The default is an empty one.
#[derive(Debug, Default)]
pub struct Config {
    pub defaults: Scope,
    pub total_budget: Option<Duration>,
    jobs: Option<u32>,
    require_complete: bool,
    /// The weakest verdict that fails the run.
    pub fail_on: Option<deadheat_campaign::report::exit::Threshold>,
    skip: Vec<Regex>,
    overrides: Vec<Override>,
    /// How the file was chosen.
    choice: Configuration,
}

impl Configured {
    /// Reads the named file, or the first one found in or above `homes` and then the current directory.
    pub fn load(&self, homes: &[PathBuf], quiet: bool) -> Result<Config, Refusal> {
        self.load_or(Configuration::Nearest(homes.into()), quiet)
    }

    /// Reads the file that the command line chooses, or else that of `otherwise`.
    pub fn load_or(&self, otherwise: Configuration, quiet: bool) -> Result<Config, Refusal> {
        let mut choice = match &self.config_file {
            _ if self.no_config => Configuration::Ignored,
            Some(file) => Configuration::File(file.clone()),
            None => otherwise,
        };
        let file = match &mut choice {
            Configuration::Ignored => None,
            Configuration::File(file) => {
                let named = file.clone();
                *file = absolute(file);
                Some(named)
            }
            Configuration::Nearest(homes) => {
                homes.extend(std::env::current_dir().ok().filter(|here| !homes.contains(here)));
                let directories = homes.iter().flat_map(|home| home.ancestors());
                directories.map(|above| above.join(FILE)).find(|file| file.exists())
            }
        };
        let config = file.as_deref().map(Config::read).transpose().map_err(Refusal::Usage)?;
        if let Some(file) = file.filter(|_| !quiet && std::io::IsTerminal::is_terminal(&std::io::stderr())) {
            anstream::eprintln!("deadheat: using {}", file.display());
        }
        Ok(Config {
            choice,
            ..config.unwrap_or_default()
        })
    }
}

fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.into())
}

/// What a finding remembers of the options that a configuration file can have too.
pub fn command_line(runs: &Runs) -> CommandLine {
    CommandLine {
        configuration: Configuration::default(),
        effort: runs.effort,
        timeout: runs.timeout,
        suppressions: runs.suppressions.as_deref().map(absolute),
        baseline: runs.baseline.as_deref().map(absolute),
    }
}

impl Scope {
    /// What the user gave on the command line.
    pub fn of_command_line(budget: Option<Duration>, runs: &Runs, completeness: Completeness) -> Scope {
        Scope {
            budget,
            effort: runs.effort,
            require_exhaustive: completeness.require_exhaustive.then_some(true),
            timeout: runs.timeout,
            suppressions: runs.suppressions.clone(),
            baseline: runs.baseline.clone(),
        }
    }
}

impl Override {
    fn matches(&self, test: &Test) -> bool {
        self.filter.as_ref().is_none_or(|filter| test.is_named(filter))
            && self.label.as_ref().is_none_or(|label| test.is_labelled(label))
    }
}

impl Config {
    fn read(file: &Path) -> Result<Config, String> {
        let text = text_file::read(file, text_file::MIB).map_err(|error| error.to_string())?;
        let mut config = syntax::parse(&text, file.parent().unwrap_or(Path::new(".")))
            .map_err(|error| format!("{}:{}: {}", file.display(), error.line, error.message))?;
        for own in &mut config.overrides {
            let suppressions = own.scope.suppressions.as_deref().map(Suppressions::read).transpose();
            own.suppressions = suppressions.map_err(|error| error.to_string())?.map(Arc::new);
            own.baseline = super::output::baseline(own.scope.baseline.as_deref())?;
        }
        Ok(config)
    }

    /// Fills in the defaults for options that the command line does not have.
    pub fn complete(&self, runs: &mut Runs, completeness: &mut Completeness) {
        runs.command_line = Some(CommandLine {
            configuration: self.choice.clone(),
            effort: (runs.effort).or(completeness.require_exhaustive.then_some(Effort::Exhaustive)),
            ..command_line(runs)
        });
        runs.timeout = runs.timeout.or(self.defaults.timeout);
        runs.effort = runs.effort.or(self.defaults.effort);
        runs.jobs = runs.jobs.or(self.jobs);
        runs.suppressions = runs.suppressions.take().or(self.defaults.suppressions.clone());
        runs.baseline = runs.baseline.take().or(self.defaults.baseline.clone());
        completeness.require_exhaustive |= self.defaults.require_exhaustive == Some(true);
        completeness.require_complete |= self.require_complete;
    }

    /// The overrides of a test, without the keys that the command line has.
    pub fn overrides_of(&self, test: &Test, command_line: &Scope) -> Overridden {
        let matching = || self.overrides.iter().filter(|own| own.matches(test));
        let timeout = matching().find_map(|own| own.scope.timeout);
        let suppressions = matching().find_map(|own| own.suppressions.clone());
        let is_listed = || self.skip.iter().any(|pattern| test.is_named(pattern));
        Overridden {
            budget: matching()
                .find_map(|own| own.scope.budget)
                .filter(|_| command_line.budget.is_none()),
            effort: matching()
                .find_map(|own| own.scope.effort)
                .filter(|_| command_line.effort.is_none()),
            require_exhaustive: matching().find_map(|own| own.scope.require_exhaustive),
            timeout: timeout.filter(|_| command_line.timeout.is_none()),
            suppressions: suppressions.filter(|_| command_line.suppressions.is_none()),
            baseline: matching()
                .find_map(|own| own.baseline.clone())
                .filter(|_| command_line.baseline.is_none()),
            skip: matching().find_map(|own| own.skip).unwrap_or_else(is_listed),
        }
    }

    /// The limits of a run that overrides set.
    pub fn timeouts(&self) -> impl Iterator<Item = Duration> {
        self.overrides.iter().filter_map(|own| own.scope.timeout)
    }

    /// A notice for each pattern that matches no test, which is probably misspelt or out of date.
    pub fn unused(&self, tests: &[Test]) -> Vec<Notice> {
        let skips = self
            .skip
            .iter()
            .filter(|pattern| !tests.iter().any(|test| test.is_named(pattern)));
        let overrides = self
            .overrides
            .iter()
            .filter(|own| !tests.iter().any(|test| own.matches(test)));
        let patterns = skips.chain(overrides.filter_map(|own| own.filter.as_ref().or(own.label.as_ref())));
        patterns
            .map(|pattern| Notice::UnusedPattern(pattern.to_string()))
            .collect()
    }
}
