//! The test cases of a Catch2 executable, version 2 or 3.

use super::framework::{Case, Cases, Executed, number_after};
use crate::suite::native;
use deadheat_confirm::Program;
use std::collections::BTreeSet;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Version {
    Two,
    Three,
}

/// The Catch2 options without a value that can be passed on to each test case. `VALUED` lists those with a value.
const FLAGS: &str = "-s --success -b --break -e --nothrow -i --invisibles -a --abort --skip-benchmarks \
                     --benchmark-no-analysis --allow-running-no-tests";
const VALUED: &str = "-o --out -r --reporter -n --name -x --abortx -w --warn -d --durations -D --min-duration -v \
                      --verbosity --order --rng-seed --use-colour --colour-mode --benchmark-samples \
                      --benchmark-resamples --benchmark-warmup-time";

/// The arguments with which a Catch2 executable only prints information and runs no test.
pub(super) const QUERIES: &[&str] = &[
    "--list-tests",
    "--list-tags",
    "--list-test-names-only",
    "--list-reporters",
];

pub(super) fn cases(program: &Program, arguments: &[&str], version: Version) -> Cases {
    let Some((options, specs)) = split(arguments) else {
        return Cases::Unknown;
    };
    if matches!(specs[..], [spec] if names_one_case(spec)) {
        return Cases::One;
    }
    let Some(names) = names(program, &specs, version) else {
        return Cases::Unknown;
    };
    // The program may have ignored the request.
    if names.is_empty() && specs.is_empty() {
        return Cases::Unknown;
    }
    // Without this, version 2 passes if the name matches nothing.
    let strict: &[&str] = if version == Version::Two {
        &["--warn", "NoTests"]
    } else {
        &[]
    };
    Cases::listed(names.iter().map(|name| {
        let shared = options.iter().chain(strict).map(Into::into);
        Case {
            name: name.clone(),
            arguments: selection(name, &names)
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
pub(super) fn selected(program: &Program, arguments: &[&str], version: Version) -> Option<usize> {
    let (_, specs) = split(arguments).filter(|(_, specs)| !specs.is_empty())?;
    Some(list(program, &specs, version)?.len())
}

/// Determines whether a Catch2 run executed any test case, from the output of the console or compact reporter.
pub(super) fn executed(output: &str) -> Option<Executed> {
    let totals = output.lines().rfind(|line| line.starts_with("test cases: "));
    let skipped = |totals: &str| Some(format!("{0} | {0} skipped", number_after(totals, "test cases:")?));
    if totals.is_some_and(|totals| skipped(totals).is_some_and(|all| totals.trim_end().ends_with(&all))) {
        Some(Executed::Skipped)
    } else if totals.is_some() || output.contains("All tests passed (") {
        Some(Executed::Cases)
    } else {
        output.contains("No tests ran").then_some(Executed::Nothing)
    }
}

/// The names of the Catch2 test cases that match `specs`, sorted because recent versions list them in random order. None if some cannot be
/// selected, because a name has a line break.
fn names(program: &Program, specs: &[&str], version: Version) -> Option<BTreeSet<String>> {
    let (status, text) = listing(program, specs, version)?;
    let mut lines = lines(&text);
    let count = match version {
        // It exits with the number of test cases, up to 255, unless `main` drops that.
        Version::Two => usize::try_from(status).ok().filter(|count| (1..255).contains(count)),
        Version::Three => {
            let xml = native::list(&with_specs(program, specs), &["--list-tests", "--reporter", "xml"]);
            xml.map(|(_, xml)| xml.matches("<TestCase>").count())
                .filter(|count| *count > 0)
        }
    };
    if let Some(count) = count.filter(|count| *count != lines.len()) {
        // The program may print lines of its own. They are in every listing, also in one that matches nothing.
        let own = list(program, &["deadheat: no such test case"], version)?;
        lines.retain(|line| !own.contains(line));
        // Older releases of version 2 exit with the number modulo 256.
        if lines.len() != count && (version == Version::Three || lines.len() % 256 != count) {
            return None;
        }
    }
    Some(lines.into_iter().collect())
}

fn list(program: &Program, specs: &[&str], version: Version) -> Option<Vec<String>> {
    listing(program, specs, version).map(|(_, text)| lines(&text))
}

fn lines(listing: &str) -> Vec<String> {
    let names = listing.lines().filter(|line| !line.is_empty());
    names.map(|line| unquoted(line).to_owned()).collect()
}

fn listing(program: &Program, specs: &[&str], version: Version) -> Option<(i32, String)> {
    let lister = with_specs(program, specs);
    match version {
        Version::Two => native::list(&lister, &["--list-test-names-only"]),
        Version::Three => {
            native::list(&lister, &["--list-tests", "--verbosity", "quiet"]).filter(|(status, _)| *status == 0)
        }
    }
}

/// A copy of the command with only these test specs as arguments. Options are left out, because a reporter would change the listing.
fn with_specs(program: &Program, specs: &[&str]) -> Program {
    Program {
        args: specs.iter().map(Into::into).collect(),
        ..program.clone()
    }
}

/// The options and the test specs of a command line. None if an option is unknown: it may take a value or select tests.
fn split<'a>(arguments: &[&'a str]) -> Option<(Vec<&'a str>, Vec<&'a str>)> {
    let (mut options, mut specs) = (Vec::new(), Vec::new());
    let mut words = arguments.iter().copied();
    while let Some(word) = words.next() {
        let name = word.split(['=', ':']).next().unwrap_or_default();
        let is_in = |list: &str| list.split(' ').any(|option| option == name);
        if !word.starts_with('-') {
            specs.push(word);
        } else if is_in(VALUED) && name == word {
            options.extend([word, words.next()?]);
        } else if is_in(VALUED) || is_in(FLAGS) {
            options.push(word);
        } else {
            return None;
        }
    }
    Some((options, specs))
}

fn names_one_case(spec: &str) -> bool {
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
fn unquoted(line: &str) -> &str {
    let inner = line.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    inner.filter(|name| name.starts_with('#')).unwrap_or(line)
}

/// The Catch2 test specs that select `name` and no other of `all`. Names that differ only in letter case or in outer blanks are selected
/// together.
fn selection(name: &str, all: &BTreeSet<String>) -> Vec<String> {
    let own = pattern(name);
    let mut specs = vec![escaped(&own)];
    if own.starts_with('*') || own.ends_with('*') {
        let others = all
            .iter()
            .filter(|other| matches(&own, other))
            .map(|other| pattern(other));
        let exclusions = others.filter(|other| !matches(other, name));
        specs.extend(exclusions.map(|other| format!("~{}", escaped(&other))));
    }
    specs
}

/// Turns a test name into a pattern, with a wildcard for any part that a Catch2 test spec cannot express.
fn pattern(name: &str) -> String {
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
fn matches(pattern: &str, name: &str) -> bool {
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
fn escaped(pattern: &str) -> String {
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
        let (options, specs) = split(&["-r", "xml", "[fast]", "--order=rand", "-s"]).unwrap();
        assert_eq!(
            (options, specs),
            (vec!["-r", "xml", "--order=rand", "-s"], vec!["[fast]"])
        );
        assert_eq!(split(&["--height", "3"]), None);
    }

    #[test]
    fn a_star_in_a_name_selects_no_other_case() {
        let all = BTreeSet::from(["*ptr", "smart ptr", "exclude:x", "- a"].map(String::from));
        assert_eq!(selection("*ptr", &all), ["*ptr", "~smart ptr"]);
        assert_eq!(selection("exclude:x", &all), ["*xclude:x"]);
        assert_eq!(selection("- a", &all), [r"\-\ a"]);
    }

    #[test]
    fn an_escaped_name_selects_one_case() {
        assert_eq!(escaped("~a, b[0]"), r"\~a\, b\[0\]");
        assert!(names_one_case(&escaped("~a, b[0]")));
        assert!(
            !["a*", "[tag]", "a,b", "~a", "exclude:a"]
                .into_iter()
                .any(names_one_case)
        );
    }
}
