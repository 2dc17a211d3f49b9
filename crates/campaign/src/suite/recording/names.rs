//! Names of invocations that are the same in every run of the command, whatever its temporary directories are called.

use crate::program::input::shell_word;
use crate::suite::test_case::executable_file_name;
use deadheat_confirm::Program;
use regex_lite::Regex;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::Path;

/// Environment variables that shells and build tools change from call to call, and that therefore do not distinguish tests.
const VOLATILE_ENV_VARIABLES: [&str; 8] = [
    "_",
    "OLDPWD",
    "PWD",
    "SHLVL",
    "MAKEFLAGS",
    "MFLAGS",
    "MAKELEVEL",
    "CARGO_MAKEFLAGS",
];
/// The maximum number of characters in a test's name, and in the list of variables that is appended to it.
const MAX_TEST_NAME_CHARS: usize = 120;

/// Environment variables by their names.
pub(super) type EnvVariableMap = BTreeMap<String, String>;

pub(super) struct StableTestNamer {
    /// The command's directory, with a final slash.
    directory: String,
    temporary: Option<Regex>,
}

fn truncate_test_name(name: String) -> String {
    match name.char_indices().nth(MAX_TEST_NAME_CHARS) {
        Some((end, _)) => format!("{}...", &name[..end]),
        None => name,
    }
}

impl StableTestNamer {
    pub fn new(directory: &Path) -> StableTestNamer {
        let own = std::env::temp_dir();
        let own = regex_lite::escape(own.to_string_lossy().trim_end_matches('/'));
        // The random part of a name has digits or capitals, and `mktemp` puts it last.
        let random = r"[\w.-]*[0-9A-Z]\w*";
        StableTestNamer {
            directory: directory.join("").to_string_lossy().into_owned(),
            temporary: Regex::new(&format!(
                r"((?:{own}|/var/tmp|/tmp)/){random}|\b(tmp\.)[0-9A-Za-z]{{6,10}}\b"
            ))
            .ok(),
        }
    }

    /// Returns `text` without the test command's working directory, and with `*` in place of the random names of temporary files.
    pub fn normalise_paths(&self, text: &OsStr) -> String {
        let text = text.to_string_lossy();
        let text = if self.directory == "/" {
            text.into_owned()
        } else {
            text.replace(&self.directory, "")
        };
        match &self.temporary {
            Some(pattern) => pattern.replace_all(&text, "$1$2*").into_owned(),
            None => text,
        }
    }

    /// The test name for a program: the file name of its executable, followed by its arguments.
    pub fn test_name_for(&self, program: &Program) -> String {
        let word = |argument: &OsStr| match self.normalise_paths(argument) {
            plain if plain.contains(char::is_whitespace) || plain.is_empty() => shell_word(plain.as_bytes()),
            plain => plain,
        };
        let words = program.args.iter().map(|argument| word(argument));
        truncate_test_name(
            [executable_file_name(program)]
                .into_iter()
                .chain(words)
                .collect::<Vec<_>>()
                .join(" "),
        )
    }

    /// The environment variables that distinguish invocations, including the working directory as `PWD`.
    pub fn distinguishing_variables(&self, program: &Program) -> EnvVariableMap {
        let lasting = program
            .environment
            .iter()
            .filter(|(name, _)| VOLATILE_ENV_VARIABLES.iter().all(|volatile| name != volatile));
        let lasting = lasting.map(|(name, value)| (name.to_string_lossy().into_owned(), self.normalise_paths(value)));
        let directory = self.normalise_paths(program.directory.join(".").as_os_str());
        let directory = directory.strip_suffix("/.").unwrap_or(&directory).into();
        lasting.chain([("PWD".into(), directory)]).collect()
    }
}

/// Names for invocations with the same command line. They show the variables that differ, and are numbered if they are still equal.
pub(super) fn disambiguated_names(name: &str, all: &[&EnvVariableMap]) -> Vec<String> {
    let mut counts: BTreeMap<(&String, &String), usize> = BTreeMap::new();
    all.iter()
        .flat_map(|own| own.iter())
        .for_each(|variable| *counts.entry(variable).or_default() += 1);
    let mut seen: BTreeMap<String, usize> = BTreeMap::new();
    let name_of = |own: &&EnvVariableMap| {
        let differing = own
            .iter()
            .filter(|variable| counts[variable] < all.len() && !looks_like_secret(variable.0));
        let settings: Vec<String> = differing
            .map(|(name, value)| format!("{name}={}", shell_word(value.as_bytes())))
            .collect();
        let name = match settings.is_empty() {
            true => name.into(),
            false => format!("{name} [{}]", truncate_test_name(settings.join(" "))),
        };
        let number = seen.entry(name.clone()).or_default();
        *number += 1;
        if *number > 1 { format!("{name} #{number}") } else { name }
    };
    all.iter().map(name_of).collect()
}

/// Whether a variable's name suggests a secret. Such variables are kept out of test names, which end up in CI logs.
fn looks_like_secret(variable: &str) -> bool {
    ["TOKEN", "SECRET", "PASS", "KEY", "CREDENTIAL"]
        .iter()
        .any(|part| variable.to_uppercase().contains(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_names_and_the_directory_are_left_out() {
        let names = StableTestNamer::new(Path::new("/tmp/job7/src"));
        let plain = |text: &str| names.normalise_paths(text.as_ref());
        assert_eq!(plain("--in=/tmp/job7/src/data/a1"), "--in=data/a1");
        assert_eq!(plain("/tmp/tmp.x3Kq9ZpLw0/in.txt"), "/tmp/*/in.txt");
        assert_eq!(plain("tmp.abcdefghij/in"), "tmp.*/in");
        assert_eq!(plain("/tmp/input.txt"), "/tmp/input.txt");
    }

    #[test]
    fn equal_command_lines_show_what_differs() {
        let of = |n: &str, key: &str| {
            EnvVariableMap::from([("N", n), ("API_KEY", key), ("HOME", "/h")].map(|(a, b)| (a.into(), b.into())))
        };
        let names = disambiguated_names("t -v", &[&of("1", "x"), &of("2", "x"), &of("2", "y")]);
        assert_eq!(names, ["t -v [N=1]", "t -v [N=2]", "t -v [N=2] #2"]);
    }
}
