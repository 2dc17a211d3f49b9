//! Lines of source files, for excerpts.

use crate::text::hash;
use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::path::{Path, PathBuf};

/// Reads source files once.
#[derive(Debug, Default)]
pub struct Sources {
    files: HashMap<PathBuf, Option<File>>,
}

#[derive(Debug)]
struct File {
    lines: Vec<String>,
    hash: String,
}

/// The hashes of source files, by their names.
pub type SourceHashes = BTreeMap<String, String>;

/// Why an excerpt has no text.
#[derive(Clone, Copy, Debug)]
pub enum Missing {
    NotFound,
    Edited,
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Missing::NotFound => "(source not found)",
            Missing::Edited => "(the file has changed since this was found)",
        })
    }
}

/// Files larger than this are not read.
const LARGEST: u64 = 16 << 20;

impl Sources {
    /// All lines of the file, as the compiler counted their columns. It is looked for in its directory, else as named.
    pub(crate) fn lines(&mut self, directory: &str, file: &str) -> Option<&[String]> {
        Some(&self.file(directory, file)?.lines)
    }

    /// The hash of the file's lines.
    pub(crate) fn hash(&mut self, directory: &str, file: &str) -> Option<&str> {
        Some(&self.file(directory, file)?.hash)
    }

    /// The lines, unless `recorded` has another hash for the file. Old line numbers would then mark other statements.
    pub(crate) fn unedited(&mut self, directory: &str, file: &str, recorded: &SourceHashes) -> Result<&[String], Missing> {
        let now = self.file(directory, file).ok_or(Missing::NotFound)?;
        match recorded.get(file) {
            Some(hash) if *hash != now.hash => Err(Missing::Edited),
            _ => Ok(&now.lines),
        }
    }

    fn file(&mut self, directory: &str, file: &str) -> Option<&File> {
        let entry = self.files.entry(Path::new(directory).join(file));
        entry.or_insert_with_key(|path| read(path).or_else(|| read(Path::new(file)))).as_ref()
    }
}

fn read(path: &Path) -> Option<File> {
    if path.metadata().ok()?.len() > LARGEST {
        return None;
    }
    let bytes = std::fs::read(path).ok()?;
    let lines: Vec<String> = String::from_utf8_lossy(&bytes).lines().map(String::from).collect();
    Some(File { hash: hash(&lines), lines })
}
