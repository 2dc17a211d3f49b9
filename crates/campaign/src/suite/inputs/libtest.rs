//! Tests of a Rust test program, each an input: libtest and its imitations list them when asked to (`--list`).
//!
//! A test runs as `PROGRAM --exact NAME --test-threads=1`: no other test is in the process.

use super::{InputsError, List};
use crate::suite::native;
use deadheat_confirm::Program;
use std::collections::{HashMap, HashSet};
use std::ffi::OsString;

/// The tests that the program's arguments choose, ignored ones only if they ask for them.
pub fn read(program: &Program) -> Result<List, InputsError> {
    let choice = Choice::of(&program.args);
    let enabled = |tests: Vec<Listed>| {
        let tests = tests.into_iter().filter(|test| !test.is_ignored);
        tests.map(|test| test.filter).collect()
    };
    let tests = choice
        .tests(program)
        .map(enabled)
        .filter(|tests: &Vec<String>| !tests.is_empty());
    let tests = tests.ok_or_else(|| InputsError::NoTests(program.file.clone()))?;
    let one = |test: &String| Program {
        args: choice.of_one(test),
        ..program.clone()
    };
    Ok(List {
        programs: tests.iter().map(one).collect(),
        notices: Vec::new(),
    })
}

/// A test in a program's list.
#[derive(Debug)]
pub struct Listed {
    /// Its name in the list.
    pub name: String,
    /// The text that selects it with `--exact`.
    pub filter: String,
    /// Whether it runs only if ignored tests are asked for.
    pub is_ignored: bool,
}

/// Which tests the arguments choose, and what is passed on to each.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Choice {
    /// Arguments that choose.
    filters: Vec<OsString>,
    /// Whether ignored tests are asked for.
    ignored: bool,
    /// All others.
    passed: Vec<OsString>,
}

impl Choice {
    /// Reads a test program's arguments.
    pub fn of(arguments: &[OsString]) -> Choice {
        let mut choice = Choice::default();
        let mut words = arguments.iter();
        while let Some(word) = words.next() {
            match word.to_str().unwrap_or_default() {
                "--test-threads" | "--format" | "--color" | "--logfile" | "-Z" | "--shuffle-seed" => drop(words.next()),
                "--skip" => choice
                    .filters
                    .extend([Some(word), words.next()].into_iter().flatten().cloned()),
                "--" => choice.filters.extend([word].into_iter().chain(words.by_ref()).cloned()),
                "--exact" => choice.filters.push(word.clone()),
                "--ignored" | "--include-ignored" => {
                    choice.ignored = true;
                    choice.filters.push(word.clone());
                }
                "-q" | "--quiet" => {}
                text if text.starts_with("--test-threads=") || text.starts_with("--format=") => {}
                text if text.starts_with("--skip=") || !text.starts_with('-') => choice.filters.push(word.clone()),
                _ => choice.passed.push(word.clone()),
            }
        }
        choice
    }

    /// The chosen tests; none if the program does not answer as libtest does.
    pub fn tests(&self, program: &Program) -> Option<Vec<Listed>> {
        let all = listed(program, &self.filters, &[])?;
        let ignored = (!self.ignored).then(|| listed(program, &self.filters, &["--ignored"]));
        let ignored: HashSet<String> = ignored.flatten().into_iter().flatten().collect();
        // libtest-mimic lists a test as `[KIND] NAME`, and some of its versions match only the name.
        let mut matches_with_kind: HashMap<String, bool> = HashMap::new();
        let marked = |name: String| {
            let is_found = || listed(program, &[(&name).into()], &["--exact"]).is_none_or(|found| !found.is_empty());
            let parts = name.split_once("] ").filter(|_| name.starts_with('['));
            let bare = parts.filter(|(kind, _)| !*matches_with_kind.entry((*kind).into()).or_insert_with(is_found));
            Listed {
                filter: bare.map_or(&*name, |(_, bare)| bare).into(),
                is_ignored: ignored.contains(&name),
                name,
            }
        };
        Some(all.into_iter().map(marked).collect())
    }

    /// Arguments under which one test runs alone.
    pub fn of_one(&self, test: &str) -> Vec<OsString> {
        let mut words: Vec<OsString> = vec!["--exact".into(), test.into(), "--test-threads=1".into()];
        if self.ignored {
            words.push("--include-ignored".into());
        }
        words.extend(self.passed.iter().cloned());
        if test.starts_with('-') {
            let name = words.remove(1);
            words.extend(["--".into(), name]);
        }
        words
    }
}

/// Asks a test program for its tests.
fn listed(program: &Program, filters: &[OsString], more: &[&str]) -> Option<Vec<String>> {
    // Filters come last, since `--` may be among them.
    let options = ["--list", "--format", "terse"].iter().chain(more).map(OsString::from);
    let program = Program {
        args: options.chain(filters.iter().cloned()).collect(),
        ..program.clone()
    };
    let (status, listing) = native::list(&program, &[])?;
    parse(&listing).filter(|_| status == 0)
}

/// The tests in a list; none if it is no list. Benchmarks are not run.
fn parse(text: &str) -> Option<Vec<String>> {
    let mut tests = Vec::new();
    for line in text.lines().filter(|line| !line.trim().is_empty()) {
        match line.rsplit_once(": ")? {
            (name, "test") => tests.push(name.to_owned()),
            (_, "benchmark" | "bench") => {}
            _ => return None,
        }
    }
    Some(tests)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Vec<OsString> {
        text.split_whitespace().map(OsString::from).collect()
    }

    #[test]
    fn lists_are_told_from_other_output() {
        let text = "queue::push: test\nqueue::pop: test\nspeed: benchmark\n\n";
        assert_eq!(parse(text).unwrap(), ["queue::push", "queue::pop"]);
        assert_eq!(parse(""), Some(vec![]));
        assert_eq!(parse("starting up\n"), None);
        assert_eq!(parse("error: bad\n"), None);
    }

    #[test]
    fn one_test_runs_by_itself() {
        let choice = Choice::of(&words("push --skip slow --nocapture --test-threads 8 --ignored"));
        assert_eq!(choice.filters, words("push --skip slow --ignored"));
        assert_eq!(
            choice.of_one("a::b"),
            words("--exact a::b --test-threads=1 --include-ignored --nocapture")
        );
    }
}
