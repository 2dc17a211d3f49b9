//! Finds the environment variables that shell commands ask for by name.
//!
//! A process under the runtime's control records its calls of `getenv`. A shell is not under control, so it is assumed to read the
//! variables that its command or its script expands.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// Names of environment variables.
pub type VariableNames = BTreeSet<Vec<u8>>;

/// Only this many bytes of a shell script are searched for the environment variables that it expands.
const MAX_SCRIPT_BYTES: u64 = 1 << 20;
/// The file names of the programs that run the script in their first argument.
const SHELL_PROGRAM_NAMES: [&str; 7] = ["sh", "bash", "dash", "ksh", "zsh", "source", "."];
/// What separates the words of a shell command.
const SHELL_WORD_SEPARATORS: &[char] = &[' ', '\t', '\n', ';', '&', '|', '<', '>', '(', ')', '\'', '"', '`'];

/// The names after `$` or `${` in shell text.
pub fn expanded_variable_names(text: &str) -> impl Iterator<Item = &str> {
    let after = text.split('$').skip(1).map(|rest| rest.trim_start_matches('{'));
    after.filter_map(|rest| rest.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next())
}

/// Adds to `names` the environment variables that a command line expands, and those that the shell scripts named in it expand.
pub(crate) fn collect_expanded_variables(names: &mut VariableNames, command: &str, directory: &Path) {
    let mut add = |text: &str| names.extend(expanded_variable_names(text).map(Vec::from));
    add(command);
    let mut follows_shell = false;
    for word in command.split(SHELL_WORD_SEPARATORS).filter(|word| !word.is_empty()) {
        if let Some(text) = read_shell_script(&directory.join(word), follows_shell) {
            add(&text);
        }
        follows_shell = is_shell(word) || follows_shell && word.starts_with('-') && word != "-c";
    }
}

fn is_shell(program: &str) -> bool {
    program
        .rsplit('/')
        .next()
        .is_some_and(|name| SHELL_PROGRAM_NAMES.contains(&name))
}

/// Reads a file if it is a shell script: it is given to a shell as an argument, or its `#!` line names a shell.
fn read_shell_script(path: &Path, is_given_to_shell: bool) -> Option<String> {
    let mut file = path.is_file().then(|| File::open(path).ok())??;
    let mut bytes = vec![0; 2];
    file.read_exact(&mut bytes).ok()?;
    (is_given_to_shell || bytes == b"#!").then_some(())?;
    file.take(MAX_SCRIPT_BYTES).read_to_end(&mut bytes).ok()?;
    let text = String::from_utf8_lossy(&bytes).into_owned();
    (is_given_to_shell || text.lines().next()?.split_whitespace().any(is_shell)).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_scripts_of_a_shell_are_searched() {
        let directory = tempfile::tempdir().unwrap();
        for (name, text) in [
            ("run", "#!/usr/bin/env bash\necho ${RUN:-1}"),
            ("prepare", "rm -r $PREPARE/out"),
            ("tool.pl", "#!/usr/bin/perl\nprint $PERL"),
            ("ci.yml", "run: deploy $YAML"),
        ] {
            std::fs::write(directory.path().join(name), text).unwrap();
        }
        let mut names = VariableNames::new();
        let command = "./run $OWN; sh -e prepare && ./tool.pl ci.yml";
        collect_expanded_variables(&mut names, command, directory.path());
        assert_eq!(names, ["OWN", "PREPARE", "RUN"].map(Vec::from).into());
    }
}
