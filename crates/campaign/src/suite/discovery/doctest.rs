//! The test cases of a doctest executable.

use super::framework::{Case, Cases};
use crate::suite::native;
use deadheat_confirm::Program;
use std::collections::HashSet;

/// The value of an argument, if it is one of these options. Each option has many spellings.
fn value<'a>(argument: &'a str, options: &[&str]) -> Option<&'a str> {
    let (name, value) = argument.strip_prefix('-')?.trim_start_matches('-').split_once('=')?;
    options.contains(&name.trim_start_matches("dt-")).then_some(value)
}

pub(super) fn cases(program: &Program, arguments: &[&str]) -> Cases {
    let filter = |word| value(word, &["test-case", "tc"]);
    let last_filter = arguments.iter().rev().find_map(|word| filter(word));
    if last_filter.is_some_and(|filter| !filter.is_empty() && !filter.replace("\\,", "").contains(['*', '?', ','])) {
        return Cases::One;
    }
    // A range of test numbers would apply again to each single case.
    if arguments
        .iter()
        .any(|word| value(word, &["first", "f", "last", "l"]).is_some())
    {
        return Cases::Unknown;
    }
    let list = |more: &[&str]| {
        let mut lister = program.clone();
        let redirects = |word: &str| value(word, &["reporters", "r", "out", "o"]).is_some();
        lister.args.retain(|word| !word.to_str().is_some_and(redirects));
        let listing = native::list(&lister, &[&["--dt-list-test-cases"], more].concat());
        listing.filter(|(status, _)| *status == 0).map(|(_, text)| parse(&text))
    };
    let (Some(enabled), Some(all)) = (list(&[]), list(&["--dt-no-skip"])) else {
        return Cases::Unknown;
    };
    let enabled: HashSet<String> = enabled.into_iter().collect();
    let shared = arguments.iter().filter(|word| filter(word).is_none());
    // Test cases of one name in different suites are selected together.
    let mut seen = HashSet::new();
    Cases::listed(all.into_iter().filter(|name| seen.insert(name.clone())).map(|name| {
        // Wildcards cannot be escaped, and commas only in recent versions. `?` matches each of them.
        let selection = format!("--dt-test-case={}", name.replace(['*', ',', '\\'], "?"));
        let own = [selection.into(), "--dt-case-sensitive=true".into()];
        Case {
            arguments: shared.clone().map(Into::into).chain(own).collect(),
            is_disabled: !enabled.contains(&name),
            name,
        }
    }))
}

/// The names stand between two rules of `=`.
fn parse(listing: &str) -> Vec<String> {
    let is_rule = |line: &&str| line.len() > 70 && line.bytes().all(|byte| byte == b'=');
    let lines = listing
        .lines()
        .skip_while(|line| !line.contains("listing all test case names"));
    let names = lines.skip(2).take_while(|line| !is_rule(line));
    // An empty filter would select every test case.
    let names: Vec<String> = names.map(String::from).collect();
    if names.iter().any(String::is_empty) {
        Vec::new()
    } else {
        names
    }
}
