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
use deadheat_campaign::suite::test_case::SuiteTest;
use regex_lite::Regex;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

const CONFIG_FILE_NAME: &str = "deadheat.toml";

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

/// The settings that can be given in all three places: at the top of `deadheat.toml`, in an `[[override]]` table, and on the command line.
#[derive(Clone, Debug, Default)]
pub struct OverridableSettings {
    pub budget: Option<Duration>,
    pub effort: Option<Effort>,
    pub require_exhaustive: Option<bool>,
    timeout: Option<Duration>,
    suppressions: Option<PathBuf>,
    baseline: Option<PathBuf>,
}

/// The settings that the `[[override]]` tables of `deadheat.toml` give to one test.
#[derive(Clone, Debug, Default)]
pub struct ResolvedTestOverrides {
    pub budget: Option<Duration>,
    pub effort: Option<Effort>,
    pub require_exhaustive: Option<bool>,
    pub timeout: Option<Duration>,
    pub suppressions: Option<Arc<Suppressions>>,
    pub baseline: Option<Arc<Baseline>>,
    pub skip: bool,
}

#[derive(Debug, Default)]
struct ConfigOverrideRule {
    filter: Option<Regex>,
    label: Option<Regex>,
    settings: OverridableSettings,
    skip: Option<bool>,
    /// The suppressions from the file that `settings` names, once that file is read. `baseline` likewise holds the accepted findings.
    suppressions: Option<Arc<Suppressions>>,
    baseline: Option<Arc<Baseline>>,
}

/// The contents of a `deadheat.toml` configuration file. The default is an empty file.
#[derive(Debug, Default)]
pub struct Config {
    pub defaults: OverridableSettings,
    pub total_budget: Option<Duration>,
    jobs: Option<u32>,
    require_complete: bool,
    /// The weakest verdict that fails the run.
    pub fail_on: Option<deadheat_campaign::report::exit::Threshold>,
    skip: Vec<Regex>,
    overrides: Vec<ConfigOverrideRule>,
    /// How the configuration file was chosen: named on the command line, found in a directory nearby, or ignored.
    choice: Configuration,
}

impl Configured {
    /// Reads the configuration file that `--config-file` names, or else the first `deadheat.toml` found in or above `homes` and then the
    /// current directory.
    pub fn load(&self, homes: &[PathBuf], quiet: bool) -> Result<Config, Refusal> {
        self.load_config_with_fallback(Configuration::Nearest(homes.into()), quiet)
    }

    /// Reads the configuration file that the command line chooses. If it chooses none, `otherwise` says which file to read.
    pub fn load_config_with_fallback(&self, otherwise: Configuration, quiet: bool) -> Result<Config, Refusal> {
        let mut choice = match &self.config_file {
            _ if self.no_config => Configuration::Ignored,
            Some(file) => Configuration::File(file.clone()),
            None => otherwise,
        };
        let file = match &mut choice {
            Configuration::Ignored => None,
            Configuration::File(file) => {
                let named = file.clone();
                *file = absolute_or_unchanged(file);
                Some(named)
            }
            Configuration::Nearest(homes) => {
                homes.extend(std::env::current_dir().ok().filter(|here| !homes.contains(here)));
                let directories = homes.iter().flat_map(|home| home.ancestors());
                directories
                    .map(|above| above.join(CONFIG_FILE_NAME))
                    .find(|file| file.exists())
            }
        };
        let config = file
            .as_deref()
            .map(Config::read_config_file)
            .transpose()
            .map_err(Refusal::Usage)?;
        if let Some(file) = file.filter(|_| !quiet && std::io::IsTerminal::is_terminal(&std::io::stderr())) {
            anstream::eprintln!("deadheat: using {}", file.display());
        }
        Ok(Config {
            choice,
            ..config.unwrap_or_default()
        })
    }
}

fn absolute_or_unchanged(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.into())
}

/// The command line's values of the options that a configuration file can set too. They are stored with each finding.
pub fn command_line(runs: &Runs) -> CommandLine {
    CommandLine {
        configuration: Configuration::default(),
        effort: runs.effort,
        timeout: runs.timeout,
        suppressions: runs.suppressions.as_deref().map(absolute_or_unchanged),
        baseline: runs.baseline.as_deref().map(absolute_or_unchanged),
    }
}

impl OverridableSettings {
    /// The settings that the user gave on the command line, among those that `deadheat.toml` can set too.
    pub fn from_command_line(budget: Option<Duration>, runs: &Runs, completeness: Completeness) -> OverridableSettings {
        OverridableSettings {
            budget,
            effort: runs.effort,
            require_exhaustive: completeness.require_exhaustive.then_some(true),
            timeout: runs.timeout,
            suppressions: runs.suppressions.clone(),
            baseline: runs.baseline.clone(),
        }
    }
}

impl ConfigOverrideRule {
    fn applies_to_test(&self, test: &SuiteTest) -> bool {
        self.filter.as_ref().is_none_or(|filter| test.has_name_matching(filter))
            && self.label.as_ref().is_none_or(|label| test.has_label_matching(label))
    }
}

impl Config {
    fn read_config_file(file: &Path) -> Result<Config, String> {
        let text = text_file::read(file, text_file::MIB).map_err(|error| error.to_string())?;
        let mut config = syntax::parse(&text, file.parent().unwrap_or(Path::new(".")))
            .map_err(|error| format!("{}:{}: {}", file.display(), error.line, error.message))?;
        for own in &mut config.overrides {
            let suppressions = own.settings.suppressions.as_deref().map(Suppressions::read).transpose();
            own.suppressions = suppressions.map_err(|error| error.to_string())?.map(Arc::new);
            own.baseline = super::output::baseline(own.settings.baseline.as_deref())?;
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

    /// The settings that the matching `[[override]]` tables give to a test, without those that the command line sets.
    pub fn overrides_for_test(&self, test: &SuiteTest, command_line: &OverridableSettings) -> ResolvedTestOverrides {
        let matching = || self.overrides.iter().filter(|own| own.applies_to_test(test));
        let timeout = matching().find_map(|own| own.settings.timeout);
        let suppressions = matching().find_map(|own| own.suppressions.clone());
        let is_listed = || self.skip.iter().any(|pattern| test.has_name_matching(pattern));
        ResolvedTestOverrides {
            budget: matching()
                .find_map(|own| own.settings.budget)
                .filter(|_| command_line.budget.is_none()),
            effort: matching()
                .find_map(|own| own.settings.effort)
                .filter(|_| command_line.effort.is_none()),
            require_exhaustive: matching().find_map(|own| own.settings.require_exhaustive),
            timeout: timeout.filter(|_| command_line.timeout.is_none()),
            suppressions: suppressions.filter(|_| command_line.suppressions.is_none()),
            baseline: matching()
                .find_map(|own| own.baseline.clone())
                .filter(|_| command_line.baseline.is_none()),
            skip: matching().find_map(|own| own.skip).unwrap_or_else(is_listed),
        }
    }

    /// The time limits for a run that the `[[override]]` tables set.
    pub fn timeouts_set_by_overrides(&self) -> impl Iterator<Item = Duration> {
        self.overrides.iter().filter_map(|own| own.settings.timeout)
    }

    /// A notice for each pattern that matches no test, which is probably misspelt or out of date.
    pub fn unused_pattern_notices(&self, tests: &[SuiteTest]) -> Vec<Notice> {
        let skips = self
            .skip
            .iter()
            .filter(|pattern| !tests.iter().any(|test| test.has_name_matching(pattern)));
        let overrides = self
            .overrides
            .iter()
            .filter(|own| !tests.iter().any(|test| own.applies_to_test(test)));
        let patterns = skips.chain(overrides.filter_map(|own| own.filter.as_ref().or(own.label.as_ref())));
        patterns
            .map(|pattern| Notice::UnusedPattern(pattern.to_string()))
            .collect()
    }
}
