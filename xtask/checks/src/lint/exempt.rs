//! The files of the first release, which are exempt from linting wherever they have moved.
//!
//! The list is committed, so linting needs no git history. Each line starts with a path of the release. A checksum pins
//! those paths: an exemption can follow its file or end, but none can be added.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use crate::{Outcome, process};

const EXEMPTION_LIST_PATH: &str = "xtask/lint-exempt.txt";
const FIRST_RELEASE_COMMIT: &str = "3e1c777";
/// The FNV-1a hash of the sorted paths of the first release's Rust files, each followed by a newline. It keeps files from being added to
/// the list of lint exemptions.
const RELEASE_FILE_LIST_CHECKSUM: u64 = 0x17fc_cf34_6798_a5a6;
const MOVED_FILE_SEPARATOR: &str = " -> ";
const DELETED_FILE_MARKER: &str = "deleted";

/// The files that are exempt from linting: for each Rust file of the first release, its current path, or `None` if it was deleted.
#[derive(Debug)]
pub struct LintExemptFiles(BTreeMap<String, Option<String>>);

impl LintExemptFiles {
    /// Reads the list of files that are exempt from linting, and checks that it names exactly the Rust files of the first release.
    pub fn read_and_verify(root: &Path) -> Result<LintExemptFiles, String> {
        let text = std::fs::read_to_string(root.join(EXEMPTION_LIST_PATH))
            .map_err(|error| format!("{EXEMPTION_LIST_PATH}: {error}"))?;
        let exempt = LintExemptFiles::parse(&text);
        exempt.verify_checksum()?;
        Ok(exempt)
    }

    fn parse(text: &str) -> LintExemptFiles {
        let entry = |line: &str| {
            let (original, current) = line.split_once(MOVED_FILE_SEPARATOR).unwrap_or((line, line));
            (
                original.to_owned(),
                (current != DELETED_FILE_MARKER).then(|| current.to_owned()),
            )
        };
        LintExemptFiles(text.lines().map(entry).collect())
    }

    fn to_text(&self) -> String {
        let line = |(original, current): (&String, &Option<String>)| match current.as_deref() {
            Some(current) if current == original => format!("{original}\n"),
            current => format!(
                "{original}{MOVED_FILE_SEPARATOR}{}\n",
                current.unwrap_or(DELETED_FILE_MARKER)
            ),
        };
        self.0.iter().map(line).collect()
    }

    fn verify_checksum(&self) -> Result<(), String> {
        let bytes = self.0.keys().flat_map(|path| path.bytes().chain(*b"\n"));
        let checksum = bytes.fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)
        });
        if checksum != RELEASE_FILE_LIST_CHECKSUM {
            return Err(format!(
                "{EXEMPTION_LIST_PATH} must have one line for each Rust file of {FIRST_RELEASE_COMMIT}, starting with its path in that commit. \
                 Write `OLD{MOVED_FILE_SEPARATOR}NEW` for a moved file and `OLD{MOVED_FILE_SEPARATOR}{DELETED_FILE_MARKER}` for a deleted one"
            ));
        }
        Ok(())
    }

    /// Removes the exempt files from all files. An exemption for a missing file is an error, because a new file could
    /// take its path.
    pub fn without_exempt_files(&self, mut files: BTreeSet<String>) -> Result<BTreeSet<String>, String> {
        let paths = self.0.values().flatten().map(String::as_str);
        let missing: Vec<&str> = paths.filter(|path| !files.remove(*path)).collect();
        if !missing.is_empty() {
            return Err(format!(
                "{EXEMPTION_LIST_PATH} names files that were moved or deleted: {}\nRun `git add`, then `cargo xtask lint --update`",
                missing.join(", ")
            ));
        }
        Ok(files)
    }

    /// Updates the list of exempt files for those that were moved or deleted, using git's rename detection, and writes it.
    pub fn update_from_git_renames(&mut self, root: &Path) -> Outcome {
        let mut git = Command::new("git");
        git.args([
            "diff",
            "--name-status",
            "-M30%",
            "-l0",
            "--diff-filter=R",
            FIRST_RELEASE_COMMIT,
        ]);
        let renames = process::output(git.current_dir(root)).map_err(|error| {
            format!("{error}\nWithout the history of {FIRST_RELEASE_COMMIT}, edit {EXEMPTION_LIST_PATH} by hand")
        })?;
        self.apply_renames(&renames, |path| root.join(path).exists());
        Ok(std::fs::write(root.join(EXEMPTION_LIST_PATH), self.to_text())?)
    }

    /// Updates the paths of exempt files that no longer exist. `renames` has lines of status, old path and new path, separated by tabs.
    fn apply_renames(&mut self, renames: &str, exists: impl Fn(&str) -> bool) {
        let paths = renames
            .lines()
            .filter_map(|line| line.split_once('\t')?.1.split_once('\t'));
        let renames: BTreeMap<&str, &str> = paths.collect();
        for (original, current) in &mut self.0 {
            if current.as_deref().is_some_and(|path| !exists(path)) {
                *current = renames.get(original.as_str()).map(|path| path.to_string());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(paths: &[&str]) -> BTreeSet<String> {
        paths.iter().map(|path| path.to_string()).collect()
    }

    #[test]
    fn an_exemption_follows_its_file_and_leaves_the_old_path() {
        let exempt = LintExemptFiles::parse("a.rs\nb.rs -> moved/b.rs\nc.rs -> deleted\n");
        let new = exempt.without_exempt_files(files(&["a.rs", "b.rs", "c.rs", "moved/b.rs"]));
        assert_eq!(new, Ok(files(&["b.rs", "c.rs"])));
        let error = exempt.without_exempt_files(files(&["a.rs"])).unwrap_err();
        assert!(error.contains("moved/b.rs") && error.contains("--update"), "{error}");
    }

    #[test]
    fn updating_records_moves_and_deletions() {
        let mut exempt = LintExemptFiles::parse("a.rs\nb.rs -> x/b.rs\nc.rs\n");
        exempt.apply_renames("R090\tb.rs\ty/b.rs\n", |path| ["a.rs", "y/b.rs"].contains(&path));
        assert_eq!(exempt.to_text(), "a.rs\nb.rs -> y/b.rs\nc.rs -> deleted\n");
    }

    #[test]
    fn no_exemption_can_be_added() {
        let list = LintExemptFiles::read_and_verify(&crate::layout::root())
            .unwrap()
            .to_text();
        assert!(
            LintExemptFiles::parse(&(list + "xtask/src/lint.rs\n"))
                .verify_checksum()
                .is_err()
        );
    }
}
