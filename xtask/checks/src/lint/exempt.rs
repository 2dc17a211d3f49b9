//! The files of the first release, which are exempt from linting wherever they have moved.
//!
//! The list is committed, so linting needs no git history. Each line starts with a path of the release. A checksum pins
//! those paths: an exemption can follow its file or end, but none can be added.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use crate::{Outcome, process};

const LIST: &str = "xtask/lint-exempt.txt";
const RELEASE: &str = "3e1c777";
/// FNV-1a of the sorted paths of the release's Rust files, each followed by a newline.
const CHECKSUM: u64 = 0x17fc_cf34_6798_a5a6;
const ARROW: &str = " -> ";
const DELETED: &str = "deleted";

/// The files that are exempt from linting: for each Rust file of the first release, its current path, or `None` if it was deleted.
#[derive(Debug)]
pub struct Exempt(BTreeMap<String, Option<String>>);

impl Exempt {
    /// Reads the list and checks that it names exactly the files of the release.
    pub fn read(root: &Path) -> Result<Exempt, String> {
        let text = std::fs::read_to_string(root.join(LIST)).map_err(|error| format!("{LIST}: {error}"))?;
        let exempt = Exempt::parse(&text);
        exempt.verify()?;
        Ok(exempt)
    }

    fn parse(text: &str) -> Exempt {
        let entry = |line: &str| {
            let (original, current) = line.split_once(ARROW).unwrap_or((line, line));
            (original.to_owned(), (current != DELETED).then(|| current.to_owned()))
        };
        Exempt(text.lines().map(entry).collect())
    }

    fn to_text(&self) -> String {
        let line = |(original, current): (&String, &Option<String>)| match current.as_deref() {
            Some(current) if current == original => format!("{original}\n"),
            current => format!("{original}{ARROW}{}\n", current.unwrap_or(DELETED)),
        };
        self.0.iter().map(line).collect()
    }

    fn verify(&self) -> Result<(), String> {
        let bytes = self.0.keys().flat_map(|path| path.bytes().chain(*b"\n"));
        let checksum = bytes.fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)
        });
        if checksum != CHECKSUM {
            return Err(format!(
                "{LIST} must have one line for each Rust file of {RELEASE}, starting with its path in that commit. \
                 Write `OLD{ARROW}NEW` for a moved file and `OLD{ARROW}{DELETED}` for a deleted one"
            ));
        }
        Ok(())
    }

    /// Removes the exempt files from all files. An exemption for a missing file is an error, because a new file could
    /// take its path.
    pub fn new_files(&self, mut files: BTreeSet<String>) -> Result<BTreeSet<String>, String> {
        let paths = self.0.values().flatten().map(String::as_str);
        let missing: Vec<&str> = paths.filter(|path| !files.remove(*path)).collect();
        if !missing.is_empty() {
            return Err(format!(
                "{LIST} names files that were moved or deleted: {}\nRun `git add`, then `cargo xtask lint --update`",
                missing.join(", ")
            ));
        }
        Ok(files)
    }

    /// Follows moves and deletions by git's rename detection, and writes the list.
    pub fn update(&mut self, root: &Path) -> Outcome {
        let mut git = Command::new("git");
        git.args(["diff", "--name-status", "-M30%", "-l0", "--diff-filter=R", RELEASE]);
        let renames = process::output(git.current_dir(root))
            .map_err(|error| format!("{error}\nWithout the history of {RELEASE}, edit {LIST} by hand"))?;
        self.follow(&renames, |path| root.join(path).exists());
        Ok(std::fs::write(root.join(LIST), self.to_text())?)
    }

    /// Updates the paths of exempt files that no longer exist. `renames` has lines of status, old path and new path, separated by tabs.
    fn follow(&mut self, renames: &str, exists: impl Fn(&str) -> bool) {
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
        let exempt = Exempt::parse("a.rs\nb.rs -> moved/b.rs\nc.rs -> deleted\n");
        let new = exempt.new_files(files(&["a.rs", "b.rs", "c.rs", "moved/b.rs"]));
        assert_eq!(new, Ok(files(&["b.rs", "c.rs"])));
        let error = exempt.new_files(files(&["a.rs"])).unwrap_err();
        assert!(error.contains("moved/b.rs") && error.contains("--update"), "{error}");
    }

    #[test]
    fn updating_records_moves_and_deletions() {
        let mut exempt = Exempt::parse("a.rs\nb.rs -> x/b.rs\nc.rs\n");
        exempt.follow("R090\tb.rs\ty/b.rs\n", |path| ["a.rs", "y/b.rs"].contains(&path));
        assert_eq!(exempt.to_text(), "a.rs\nb.rs -> y/b.rs\nc.rs -> deleted\n");
    }

    #[test]
    fn no_exemption_can_be_added() {
        let list = Exempt::read(&crate::layout::root()).unwrap().to_text();
        assert!(Exempt::parse(&(list + "xtask/src/lint.rs\n")).verify().is_err());
    }
}
