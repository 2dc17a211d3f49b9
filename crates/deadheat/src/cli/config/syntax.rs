//! Parses the text of `deadheat.toml` into a [`Config`]. Every error has a line number, and an unknown key gets a suggestion.

use super::{Config, Override, Scope};
use crate::cli::arguments::groups::EFFORTS;
use crate::cli::duration;
use regex_lite::Regex;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

const SCOPE_KEYS: [&str; 6] = [
    "budget",
    "effort",
    "timeout",
    "suppressions",
    "baseline",
    "require-exhaustive",
];
const TOP_KEYS: [&str; 6] = [
    "total-budget",
    "jobs",
    "require-complete",
    "fail-on",
    "skip",
    "override",
];
const OVERRIDE_KEYS: [&str; 3] = ["filter", "label", "skip"];
/// A known key is suggested for an unknown one if their Jaro similarity exceeds this, as in clap.
const SIMILAR: f64 = 0.7;

/// An error in `deadheat.toml`, with its line number.
#[derive(Debug)]
pub struct Error {
    pub line: usize,
    pub message: String,
}

type Value<'a> = Spanned<DeValue<'a>>;

struct Parser<'a> {
    text: &'a str,
    /// The directory that file names in the configuration are relative to.
    directory: &'a Path,
}

pub fn parse(text: &str, directory: &Path) -> Result<Config, Error> {
    let parser = Parser { text, directory };
    let table = DeTable::parse(text).map_err(|error| parser.error(error.span().unwrap_or(0..0), error.message()))?;
    let mut config = Config::default();
    for (key, value) in table.get_ref() {
        match &**key.get_ref() {
            "total-budget" => config.total_budget = Some(parser.duration(value)?),
            "jobs" => config.jobs = Some(parser.jobs(value)?),
            "require-complete" => config.require_complete = parser.boolean(value)?,
            "fail-on" => {
                let name = parser.string(value, "a verdict in quotes, such as \"timing\"")?;
                config.fail_on = Some(name.parse().map_err(|why: String| parser.error(value.span(), why))?);
            }
            "skip" => {
                let patterns = parser.array(value, "a list of regular expressions, such as [\"^Slow\"]")?;
                config.skip = patterns
                    .iter()
                    .map(|pattern| parser.regex(pattern))
                    .collect::<Result<_, _>>()?;
            }
            "override" => {
                let tables = parser.array(value, "tables that each start with [[override]]")?;
                config.overrides = tables
                    .iter()
                    .map(|table| parser.an_override(table))
                    .collect::<Result<_, _>>()?;
            }
            name => parser.scope(&mut config.defaults, (name, key.span()), value, &TOP_KEYS)?,
        }
    }
    Ok(config)
}

impl Parser<'_> {
    fn error(&self, span: Range<usize>, message: impl Into<String>) -> Error {
        let before = self.text.bytes().take(span.start);
        Error {
            line: 1 + before.filter(|byte| *byte == b'\n').count(),
            message: message.into(),
        }
    }

    fn expected(&self, value: &Value<'_>, what: &str) -> Error {
        self.error(value.span(), format!("expected {what}"))
    }

    fn an_override(&self, table: &Value<'_>) -> Result<Override, Error> {
        let mut own = Override::default();
        let entries = table.get_ref().as_table();
        for (key, value) in entries.ok_or_else(|| self.expected(table, "a table"))? {
            match &**key.get_ref() {
                "filter" => own.filter = Some(self.regex(value)?),
                "label" => own.label = Some(self.regex(value)?),
                "skip" => own.skip = Some(self.boolean(value)?),
                name => self.scope(&mut own.scope, (name, key.span()), value, &OVERRIDE_KEYS)?,
            }
        }
        if own.filter.is_none() && own.label.is_none() {
            return Err(self.error(table.span(), "an override needs a `filter` or a `label`"));
        }
        Ok(own)
    }

    /// Sets one of the keys that both the top level and an override may have. `others` are the table's further valid keys, for suggestions.
    fn scope(
        &self,
        scope: &mut Scope,
        (key, span): (&str, Range<usize>),
        value: &Value<'_>,
        others: &[&str],
    ) -> Result<(), Error> {
        let file = || {
            self.string(value, "a file name in quotes")
                .map(|name| self.directory.join(name))
        };
        match key {
            "budget" => scope.budget = Some(self.duration(value)?),
            "effort" => {
                let name = self.string(value, "an effort in quotes, such as \"quick\"")?;
                let known = EFFORTS.into_iter().find(|(known, _)| *known == name);
                let unknown = || self.error(value.span(), "the efforts are quick, normal, thorough and exhaustive");
                scope.effort = Some(known.ok_or_else(unknown)?.1);
            }
            "require-exhaustive" => scope.require_exhaustive = Some(self.boolean(value)?),
            "timeout" => scope.timeout = Some(self.duration(value)?),
            "suppressions" => scope.suppressions = Some(file()?),
            "baseline" => scope.baseline = Some(file()?),
            _ => return Err(self.error(span, unknown(key, &[&SCOPE_KEYS, others].concat()))),
        }
        Ok(())
    }

    fn string<'v>(&self, value: &'v Value<'_>, what: &str) -> Result<&'v str, Error> {
        value.get_ref().as_str().ok_or_else(|| self.expected(value, what))
    }

    fn array<'v, 'i>(&self, value: &'v Value<'i>, what: &str) -> Result<&'v [Value<'i>], Error> {
        let array = value.get_ref().as_array();
        array.map(|array| &array[..]).ok_or_else(|| self.expected(value, what))
    }

    fn boolean(&self, value: &Value<'_>) -> Result<bool, Error> {
        value
            .get_ref()
            .as_bool()
            .ok_or_else(|| self.expected(value, "true or false"))
    }

    fn jobs(&self, value: &Value<'_>) -> Result<u32, Error> {
        let integer = value.get_ref().as_integer();
        let jobs = integer.and_then(|integer| u32::from_str_radix(integer.as_str(), integer.radix()).ok());
        jobs.filter(|jobs| *jobs > 0)
            .ok_or_else(|| self.expected(value, "a number of at least 1"))
    }

    fn duration(&self, value: &Value<'_>) -> Result<Duration, Error> {
        let text = match value.get_ref() {
            DeValue::Integer(seconds) if seconds.radix() == 10 => seconds.as_str(),
            DeValue::Float(seconds) => seconds.as_str(),
            _ => self.string(value, "a number of seconds, or a duration in quotes, such as \"1m30s\"")?,
        };
        match duration::parse(text).map_err(|why| self.error(value.span(), why))? {
            Duration::ZERO => Err(self.expected(value, "a duration above zero")),
            duration => Ok(duration),
        }
    }

    fn regex(&self, value: &Value<'_>) -> Result<Regex, Error> {
        let text = self.string(value, "a regular expression in quotes")?;
        Regex::new(text).map_err(|why| self.error(value.span(), format!("`{text}` is not a regular expression: {why}")))
    }
}

fn unknown(key: &str, known: &[&str]) -> String {
    if TOP_KEYS.contains(&key) {
        return format!("`{key}` applies to the whole suite; move it above the first [[override]]");
    }
    let scored = known.iter().map(|name| (strsim::jaro(&key.to_lowercase(), name), name));
    match scored.max_by(|a, b| a.0.total_cmp(&b.0)) {
        Some((score, name)) if score > SIMILAR => format!("unknown key `{key}`; did you mean `{name}`?"),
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
