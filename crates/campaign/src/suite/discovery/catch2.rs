//! The test cases of a Catch2 executable, version 2 or 3.

use super::framework::{CaseListing, FrameworkTestCase, TestCaseExecutionStatus, max_number_after_label};
use crate::suite::native;
use deadheat_confirm::Program;
use std::collections::BTreeSet;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Catch2Version {
    Two,
    Three,
}

/// The Catch2 options without a value that can be passed on to each test case. `OPTIONS_WITH_VALUE` lists those with a value.
const OPTIONS_WITHOUT_VALUE: &str = "-s --success -b --break -e --nothrow -i --invisibles -a --abort --skip-benchmarks \
                     --benchmark-no-analysis --allow-running-no-tests";
const OPTIONS_WITH_VALUE: &str = "-o --out -r --reporter -n --name -x --abortx -w --warn -d --durations -D --min-duration -v \
                      --verbosity --order --rng-seed --use-colour --colour-mode --benchmark-samples \
                      --benchmark-resamples --benchmark-warmup-time";

/// The arguments with which a Catch2 executable only prints information and runs no test.
pub(super) const INFO_ONLY_ARGUMENTS: &[&str] = &[
    "--list-tests",
    "--list-tags",
    "--list-test-names-only",
    "--list-reporters",
];

pub(super) fn list_test_cases(program: &Program, arguments: &[&str], version: Catch2Version) -> CaseListing {
    let Some((options, specs)) = split_options_and_specs(arguments) else {
        return CaseListing::Unknown;
    };
    if matches!(specs[..], [spec] if is_single_case_spec(spec)) {
        return CaseListing::One;
    }
    let Some(names) = selectable_case_names(program, &specs, version) else {
        return CaseListing::Unknown;
    };
    // The program may have ignored the request.
    if names.is_empty() && specs.is_empty() {
        return CaseListing::Unknown;
    }
    // Without this, version 2 passes if the name matches nothing.
    let strict: &[&str] = if version == Catch2Version::Two {
        &["--warn", "NoTests"]
    } else {
        &[]
    };
    CaseListing::from_listed_cases(names.iter().map(|name| {
        let shared = options.iter().chain(strict).map(Into::into);
        FrameworkTestCase {
            name: name.clone(),
            arguments: specs_selecting_only(name, &names)
                .into_iter()
                .map(Into::into)
                .chain(shared)
                .collect(),
            variables: Vec::new(),
            is_disabled: false,
        }
    }))
}

/// The number of test cases that a command would run.
pub(super) fn count_selected_cases(program: &Program, arguments: &[&str], version: Catch2Version) -> Option<usize> {
    let (_, specs) = split_options_and_specs(arguments).filter(|(_, specs)| !specs.is_empty())?;
    Some(list_case_names(program, &specs, version)?.len())
}

/// Determines whether a Catch2 run executed any test case, from the output of the console or compact reporter.
pub(super) fn execution_from_output(output: &str) -> Option<TestCaseExecutionStatus> {
    let totals = output.lines().rfind(|line| line.starts_with("test cases: "));
    let skipped = |totals: &str| {
        Some(format!(
            "{0} | {0} skipped",
            max_number_after_label(totals, "test cases:")?
        ))
    };
    if totals.is_some_and(|totals| skipped(totals).is_some_and(|all| totals.trim_end().ends_with(&all))) {
        Some(TestCaseExecutionStatus::Skipped)
    } else if totals.is_some() || output.contains("All tests passed (") {
        Some(TestCaseExecutionStatus::Cases)
    } else {
        output
            .contains("No tests ran")
            .then_some(TestCaseExecutionStatus::Nothing)
    }
}

/// The names of the Catch2 test cases that match `specs`, sorted because recent versions list them in random order. None if some cannot be
/// selected, because a name has a line break.
fn selectable_case_names(program: &Program, specs: &[&str], version: Catch2Version) -> Option<BTreeSet<String>> {
    let (status, text) = run_listing_command(program, specs, version)?;
    let mut lines = parse_listed_names(&text);
    let count = match version {
        // It exits with the number of test cases, up to 255, unless `main` drops that.
        Catch2Version::Two => usize::try_from(status).ok().filter(|count| (1..255).contains(count)),
        Catch2Version::Three => {
            let xml = native::list(
                &command_with_only_specs(program, specs),
                &["--list-tests", "--reporter", "xml"],
            );
            xml.map(|(_, xml)| xml.matches("<TestCase>").count())
                .filter(|count| *count > 0)
        }
    };
    if let Some(count) = count.filter(|count| *count != lines.len()) {
        // The program may print lines of its own. They are in every listing, also in one that matches nothing.
        let own = list_case_names(program, &["deadheat: no such test case"], version)?;
        lines.retain(|line| !own.contains(line));
        // Older releases of version 2 exit with the number modulo 256.
        if lines.len() != count && (version == Catch2Version::Three || lines.len() % 256 != count) {
            return None;
        }
    }
    Some(lines.into_iter().collect())
}

fn list_case_names(program: &Program, specs: &[&str], version: Catch2Version) -> Option<Vec<String>> {
    run_listing_command(program, specs, version).map(|(_, text)| parse_listed_names(&text))
}

fn parse_listed_names(listing: &str) -> Vec<String> {
    let names = listing.lines().filter(|line| !line.is_empty());
    names.map(|line| unquote_listed_name(line).to_owned()).collect()
}

fn run_listing_command(program: &Program, specs: &[&str], version: Catch2Version) -> Option<(i32, String)> {
    let lister = command_with_only_specs(program, specs);
    match version {
        Catch2Version::Two => native::list(&lister, &["--list-test-names-only"]),
        Catch2Version::Three => {
            native::list(&lister, &["--list-tests", "--verbosity", "quiet"]).filter(|(status, _)| *status == 0)
        }
    }
}

/// A copy of the command with only these test specs as arguments. Options are left out, because a reporter would change the listing.
fn command_with_only_specs(program: &Program, specs: &[&str]) -> Program {
    Program {
        args: specs.iter().map(Into::into).collect(),
        ..program.clone()
    }
}

/// The options and the test specs of a command line. None if an option is unknown: it may take a value or select tests.
fn split_options_and_specs<'a>(arguments: &[&'a str]) -> Option<(Vec<&'a str>, Vec<&'a str>)> {
    let (mut options, mut specs) = (Vec::new(), Vec::new());
    let mut words = arguments.iter().copied();
    while let Some(word) = words.next() {
        let name = word.split(['=', ':']).next().unwrap_or_default();
        let is_in = |list: &str| list.split(' ').any(|option| option == name);
        if !word.starts_with('-') {
            specs.push(word);
        } else if is_in(OPTIONS_WITH_VALUE) && name == word {
            options.extend([word, words.next()?]);
        } else if is_in(OPTIONS_WITH_VALUE) || is_in(OPTIONS_WITHOUT_VALUE) {
            options.push(word);
        } else {
            return None;
        }
    }
    Some((options, specs))
}

fn is_single_case_spec(spec: &str) -> bool {
    let mut characters = spec.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => drop(characters.next()),
            '*' | '[' | ',' | '~' => return false,
            _ => {}
        }
    }
    !spec.is_empty() && !spec.starts_with("exclude:")
}

/// Removes the quotes that a Catch2 listing puts around names that start with `#`.
fn unquote_listed_name(line: &str) -> &str {
    let inner = line.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    inner.filter(|name| name.starts_with('#')).unwrap_or(line)
}

/// The Catch2 test specs that select `name` and no other of `all`. Names that differ only in letter case or in outer blanks are selected
/// together.
fn specs_selecting_only(name: &str, all: &BTreeSet<String>) -> Vec<String> {
    let own = name_to_pattern(name);
    let mut specs = vec![escape_as_test_spec(&own)];
    if own.starts_with('*') || own.ends_with('*') {
        let others = all
            .iter()
            .filter(|other| pattern_matches_name(&own, other))
            .map(|other| name_to_pattern(other));
        let exclusions = others.filter(|other| !pattern_matches_name(other, name));
        specs.extend(exclusions.map(|other| format!("~{}", escape_as_test_spec(&other))));
    }
    specs
}

/// Turns a test name into a pattern, with a wildcard for any part that a Catch2 test spec cannot express.
fn name_to_pattern(name: &str) -> String {
    const NOT_UTF8: char = char::REPLACEMENT_CHARACTER;
    let name = name.trim_ascii();
    let name = name
        .split_once(NOT_UTF8)
        .map_or(name.into(), |(start, _)| format!("{start}*"));
    match name.strip_prefix("exclude:") {
        Some(rest) => format!("*xclude:{rest}"),
        None => name,
    }
}

/// Whether a Catch2 pattern matches `name`, ignoring case. A star at either end of the pattern is a wildcard, and cannot be escaped there.
fn pattern_matches_name(pattern: &str, name: &str) -> bool {
    let (pattern, name) = (pattern.to_ascii_lowercase(), name.trim_ascii().to_ascii_lowercase());
    match pattern.strip_prefix('*') {
        Some(end) => end
            .strip_suffix('*')
            .map_or(name.ends_with(end), |part| name.contains(part)),
        None => pattern
            .strip_suffix('*')
            .map_or(name == pattern, |start| name.starts_with(start)),
    }
}

/// Turns a pattern into a Catch2 test spec by escaping its special characters.
fn escape_as_test_spec(pattern: &str) -> String {
    let mut spec = String::new();
    // The parser has not begun a name until it has read a character that is not escaped.
    let mut is_at_start = true;
    for character in pattern.chars() {
        let is_special = "\\,[]".contains(character) || is_at_start && "~\"- ".contains(character);
        spec.extend(is_special.then_some('\\').into_iter().chain([character]));
        is_at_start &= is_special;
    }
    spec
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn option_values_are_not_test_specs() {
        let (options, specs) = split_options_and_specs(&["-r", "xml", "[fast]", "--order=rand", "-s"]).unwrap();
        assert_eq!(
            (options, specs),
            (vec!["-r", "xml", "--order=rand", "-s"], vec!["[fast]"])
        );
        assert_eq!(split_options_and_specs(&["--height", "3"]), None);
    }

    #[test]
    fn a_star_in_a_name_selects_no_other_case() {
        let all = BTreeSet::from(["*ptr", "smart ptr", "exclude:x", "- a"].map(String::from));
        assert_eq!(specs_selecting_only("*ptr", &all), ["*ptr", "~smart ptr"]);
        assert_eq!(specs_selecting_only("exclude:x", &all), ["*xclude:x"]);
        assert_eq!(specs_selecting_only("- a", &all), [r"\-\ a"]);
    }

    #[test]
    fn an_escaped_name_selects_one_case() {
        assert_eq!(escape_as_test_spec("~a, b[0]"), r"\~a\, b\[0\]");
        assert!(is_single_case_spec(&escape_as_test_spec("~a, b[0]")));
        assert!(
            !["a*", "[tag]", "a,b", "~a", "exclude:a"]
                .into_iter()
                .any(is_single_case_spec)
        );
    }
}
