//! Lines of source files, for excerpts.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

/// Reads source files once.
#[derive(Debug, Default)]
pub struct Sources {
    files: HashMap<PathBuf, Option<Vec<String>>>,
}

/// Files larger than this are not read.
const LARGEST: u64 = 16 << 20;

impl Sources {
    /// All lines of the file, as the compiler counted their columns. It is looked for in its directory, else as named.
    pub(crate) fn lines(&mut self, directory: &str, file: &str) -> Option<&[String]> {
        let path = Path::new(directory).join(file);
        let lines = self
            .files
            .entry(path)
            .or_insert_with_key(|path| read(path).or_else(|| read(Path::new(file))));
        lines.as_deref()
    }
}

fn read(path: &Path) -> Option<Vec<String>> {
    if path.metadata().ok()?.len() > LARGEST {
        return None;
    }
    let bytes = std::fs::read(path).ok()?;
    Some(String::from_utf8_lossy(&bytes).lines().map(String::from).collect())
}
