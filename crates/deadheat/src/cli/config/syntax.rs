//! Parses the text of `deadheat.toml` into a [`Config`]. Every error has a line number, and an unknown key gets a suggestion.

use super::{Config, ConfigOverrideRule, OverridableSettings};
use crate::cli::arguments::groups::EFFORT_LEVELS_BY_NAME;
use crate::cli::duration;
use regex_lite::Regex;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

const OVERRIDABLE_KEYS: [&str; 6] = [
    "budget",
    "effort",
    "timeout",
    "suppressions",
    "baseline",
    "require-exhaustive",
];
const TOP_LEVEL_KEYS: [&str; 6] = [
    "total-budget",
    "jobs",
    "require-complete",
    "fail-on",
    "skip",
    "override",
];
const OVERRIDE_TABLE_KEYS: [&str; 3] = ["filter", "label", "skip"];
/// A known key is suggested for an unknown one if their Jaro similarity exceeds this, as in clap.
const MIN_SIMILARITY_FOR_SUGGESTION: f64 = 0.7;

/// An error in `deadheat.toml`, with its line number.
#[derive(Debug)]
pub struct ConfigSyntaxError {
    pub line: usize,
    pub message: String,
}

type SpannedTomlValue<'a> = Spanned<DeValue<'a>>;

struct ConfigParser<'a> {
    text: &'a str,
    /// The directory that file names in the configuration are relative to.
    directory: &'a Path,
}

pub fn parse(text: &str, directory: &Path) -> Result<Config, ConfigSyntaxError> {
    let parser = ConfigParser { text, directory };
    let table =
        DeTable::parse(text).map_err(|error| parser.error_at_span(error.span().unwrap_or(0..0), error.message()))?;
    let mut config = Config::default();
    for (key, value) in table.get_ref() {
        match &**key.get_ref() {
            "total-budget" => config.total_budget = Some(parser.parse_duration(value)?),
            "jobs" => config.jobs = Some(parser.parse_job_count(value)?),
            "require-complete" => config.require_complete = parser.expect_boolean(value)?,
            "fail-on" => {
                let name = parser.expect_string(value, "a verdict in quotes, such as \"timing\"")?;
                config.fail_on = Some(
                    name.parse()
                        .map_err(|why: String| parser.error_at_span(value.span(), why))?,
                );
            }
            "skip" => {
                let patterns = parser.expect_array(value, "a list of regular expressions, such as [\"^Slow\"]")?;
                config.skip = patterns
                    .iter()
                    .map(|pattern| parser.parse_regex(pattern))
                    .collect::<Result<_, _>>()?;
            }
            "override" => {
                let tables = parser.expect_array(value, "tables that each start with [[override]]")?;
                config.overrides = tables
                    .iter()
                    .map(|table| parser.parse_override_table(table))
                    .collect::<Result<_, _>>()?;
            }
            name => {
                parser.parse_overridable_setting(&mut config.defaults, (name, key.span()), value, &TOP_LEVEL_KEYS)?
            }
        }
    }
    Ok(config)
}

impl ConfigParser<'_> {
    fn error_at_span(&self, span: Range<usize>, message: impl Into<String>) -> ConfigSyntaxError {
        let before = self.text.bytes().take(span.start);
        ConfigSyntaxError {
            line: 1 + before.filter(|byte| *byte == b'\n').count(),
            message: message.into(),
        }
    }

    fn expected_value_error(&self, value: &SpannedTomlValue<'_>, what: &str) -> ConfigSyntaxError {
        self.error_at_span(value.span(), format!("expected {what}"))
    }

    fn parse_override_table(&self, table: &SpannedTomlValue<'_>) -> Result<ConfigOverrideRule, ConfigSyntaxError> {
        let mut own = ConfigOverrideRule::default();
        let entries = table.get_ref().as_table();
        for (key, value) in entries.ok_or_else(|| self.expected_value_error(table, "a table"))? {
            match &**key.get_ref() {
                "filter" => own.filter = Some(self.parse_regex(value)?),
                "label" => own.label = Some(self.parse_regex(value)?),
                "skip" => own.skip = Some(self.expect_boolean(value)?),
                name => {
                    self.parse_overridable_setting(&mut own.settings, (name, key.span()), value, &OVERRIDE_TABLE_KEYS)?
                }
            }
        }
        if own.filter.is_none() && own.label.is_none() {
            return Err(self.error_at_span(table.span(), "an override needs a `filter` or a `label`"));
        }
        Ok(own)
    }

    /// Sets one of the keys that both the top level and an override may have. `others` are the table's further valid keys, for suggestions.
    fn parse_overridable_setting(
        &self,
        scope: &mut OverridableSettings,
        (key, span): (&str, Range<usize>),
        value: &SpannedTomlValue<'_>,
        others: &[&str],
    ) -> Result<(), ConfigSyntaxError> {
        let file = || {
            self.expect_string(value, "a file name in quotes")
                .map(|name| self.directory.join(name))
        };
        match key {
            "budget" => scope.budget = Some(self.parse_duration(value)?),
            "effort" => {
                let name = self.expect_string(value, "an effort in quotes, such as \"quick\"")?;
                let known = EFFORT_LEVELS_BY_NAME.into_iter().find(|(known, _)| *known == name);
                let unknown =
                    || self.error_at_span(value.span(), "the efforts are quick, normal, thorough and exhaustive");
                scope.effort = Some(known.ok_or_else(unknown)?.1);
            }
            "require-exhaustive" => scope.require_exhaustive = Some(self.expect_boolean(value)?),
            "timeout" => scope.timeout = Some(self.parse_duration(value)?),
            "suppressions" => scope.suppressions = Some(file()?),
            "baseline" => scope.baseline = Some(file()?),
            _ => return Err(self.error_at_span(span, unknown_key_message(key, &[&OVERRIDABLE_KEYS, others].concat()))),
        }
        Ok(())
    }

    fn expect_string<'v>(&self, value: &'v SpannedTomlValue<'_>, what: &str) -> Result<&'v str, ConfigSyntaxError> {
        value
            .get_ref()
            .as_str()
            .ok_or_else(|| self.expected_value_error(value, what))
    }

    fn expect_array<'v, 'i>(
        &self,
        value: &'v SpannedTomlValue<'i>,
        what: &str,
    ) -> Result<&'v [SpannedTomlValue<'i>], ConfigSyntaxError> {
        let array = value.get_ref().as_array();
        array
            .map(|array| &array[..])
            .ok_or_else(|| self.expected_value_error(value, what))
    }

    fn expect_boolean(&self, value: &SpannedTomlValue<'_>) -> Result<bool, ConfigSyntaxError> {
        value
            .get_ref()
            .as_bool()
            .ok_or_else(|| self.expected_value_error(value, "true or false"))
    }

    fn parse_job_count(&self, value: &SpannedTomlValue<'_>) -> Result<u32, ConfigSyntaxError> {
        let integer = value.get_ref().as_integer();
        let jobs = integer.and_then(|integer| u32::from_str_radix(integer.as_str(), integer.radix()).ok());
        jobs.filter(|jobs| *jobs > 0)
            .ok_or_else(|| self.expected_value_error(value, "a number of at least 1"))
    }

    fn parse_duration(&self, value: &SpannedTomlValue<'_>) -> Result<Duration, ConfigSyntaxError> {
        let text = match value.get_ref() {
            DeValue::Integer(seconds) if seconds.radix() == 10 => seconds.as_str(),
            DeValue::Float(seconds) => seconds.as_str(),
            _ => self.expect_string(value, "a number of seconds, or a duration in quotes, such as \"1m30s\"")?,
        };
        match duration::parse(text).map_err(|why| self.error_at_span(value.span(), why))? {
            Duration::ZERO => Err(self.expected_value_error(value, "a duration above zero")),
            duration => Ok(duration),
        }
    }

    fn parse_regex(&self, value: &SpannedTomlValue<'_>) -> Result<Regex, ConfigSyntaxError> {
        let text = self.expect_string(value, "a regular expression in quotes")?;
        Regex::new(text)
            .map_err(|why| self.error_at_span(value.span(), format!("`{text}` is not a regular expression: {why}")))
    }
}

fn unknown_key_message(key: &str, known: &[&str]) -> String {
    if TOP_LEVEL_KEYS.contains(&key) {
        return format!("`{key}` applies to the whole suite; move it above the first [[override]]");
    }
    let scored = known.iter().map(|name| (strsim::jaro(&key.to_lowercase(), name), name));
    match scored.max_by(|a, b| a.0.total_cmp(&b.0)) {
        Some((score, name)) if score > MIN_SIMILARITY_FOR_SUGGESTION => {
            format!("unknown key `{key}`; did you mean `{name}`?")
        }
        _ => format!("unknown key `{key}`; the keys here are {}", known.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_mistake_is_reported_with_its_line() {
        for (text, line, message) in [
            ("budget = \"1s\"\nbugdet = \"1s\"", 2, "did you mean `budget`?"),
            ("total_budget = \"1s\"", 1, "did you mean `total-budget`?"),
            ("\n[[overrides]]\nfilter = \"a\"", 2, "did you mean `override`?"),
            ("[[override]]\nfilter = \"a\"\nskipp = true", 3, "did you mean `skip`?"),
            (
                "[[override]]\nfilter = \"a\"\njobs = 2",
                3,
                "above the first [[override]]",
            ),
            ("[[override]]\nskip = true", 1, "needs a `filter`"),
            ("[override]\nfilter = \"a\"", 1, "[[override]]"),
            ("xyz = 1", 1, "the keys here are budget"),
            ("budget = true", 1, "a duration in quotes"),
            ("budget = -30", 1, "not a duration"),
            ("timeout = \"0s\"", 1, "above zero"),
            ("jobs = 0", 1, "at least 1"),
            ("skip = [\"a\",\n\"(\"]", 2, "not a regular expression"),
            ("\nbudget = ", 2, ""),
        ] {
            let error = parse(text, Path::new("/")).unwrap_err();
            assert!(
                error.line == line && error.message.contains(message),
                "{text}: {error:?}"
            );
        }
    }

    #[test]
    fn a_duration_is_text_or_a_number_of_seconds() {
        for value in ["90", "9_0", "90.0", "\"90\"", "\"1m30s\""] {
            let config = parse(&format!("budget = {value}"), Path::new("/")).unwrap();
            assert_eq!(config.defaults.budget, Some(Duration::from_secs(90)), "{value}");
        }
    }

    #[test]
    fn files_are_relative_to_the_configuration() {
        let config = parse("suppressions = \"ci/tsan.supp\"\njobs = 0x10", Path::new("/project")).unwrap();
        assert_eq!(
            config.defaults.suppressions.unwrap(),
            Path::new("/project/ci/tsan.supp")
        );
        assert_eq!(config.jobs, Some(16));
    }
}
