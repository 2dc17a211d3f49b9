//! The test cases of a Catch2 executable, version 2 or 3.

use super::framework::{Case, Cases};
use crate::suite::native;
use deadheat_confirm::Program;
use std::collections::BTreeSet;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Version {
    Two,
    Three,
}

/// Options that can be passed on to each test case, without and with a value.
const FLAGS: &str = "-s --success -b --break -e --nothrow -i --invisibles -a --abort --skip-benchmarks \
                     --benchmark-no-analysis --allow-running-no-tests";
const VALUED: &str = "-o --out -r --reporter -n --name -x --abortx -w --warn -d --durations -D --min-duration -v \
                      --verbosity --order --rng-seed --use-colour --colour-mode --benchmark-samples \
                      --benchmark-resamples --benchmark-warmup-time";

pub(super) fn cases(program: &Program, arguments: &[&str], version: Version) -> Cases {
    let Some((options, specs)) = split(arguments) else {
        return Cases::Unknown;
    };
    if matches!(specs[..], [spec] if names_one_case(spec)) {
        return Cases::One;
    }
    // The options are left out, because a reporter would change the listing.
    let lister = Program {
        args: specs.iter().map(Into::into).collect(),
        ..program.clone()
    };
    let listing = match version {
        // Version 2 exits with the number of tests.
        Version::Two => native::list(&lister, &["--list-test-names-only"]),
        Version::Three => {
            native::list(&lister, &["--list-tests", "--verbosity", "quiet"]).filter(|(status, _)| *status == 0)
        }
    };
    let Some((_, listing)) = listing else {
        return Cases::Unknown;
    };
    // Without this, version 2 passes if the name matches nothing.
    let strict: &[&str] = if version == Version::Two {
        &["--warn", "NoTests"]
    } else {
        &[]
    };
    // Sorted, because recent versions list in random order.
    let names: BTreeSet<&str> = listing.lines().filter(|line| !line.is_empty()).map(unquoted).collect();
    Cases::listed(names.into_iter().map(|name| {
        let shared = options.iter().chain(strict).map(Into::into);
        Case {
            name: name.into(),
            arguments: [escaped(name).into()].into_iter().chain(shared).collect(),
            is_disabled: false,
        }
    }))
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

/// A listing quotes the names that start with `#`.
fn unquoted(line: &str) -> &str {
    let inner = line.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    inner.filter(|name| name.starts_with('#')).unwrap_or(line)
}

/// The test spec that matches this name.
fn escaped(name: &str) -> String {
    let mut spec = String::new();
    for (at, character) in name.char_indices() {
        if "\\,[]".contains(character) || at == 0 && "~\"-".contains(character) {
            spec.push('\\');
        }
        spec.push(character);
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
