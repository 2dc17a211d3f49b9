//! Lists the files of a static scan that is split into slices. Each slice is analysed together with a common core of files.

use super::{Linked, ReadOptions, link};
use deadheat_bitcode::{ReadError, compile_database, pieces};
use deadheat_ir::Module;
use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};

/// Every file that a scan names: objects, bitcode and programs, and the sources of compile databases.
#[derive(Debug, Default)]
pub struct SlicedScanFiles {
    /// The core files, which are analysed together with every slice of a split scan, sorted.
    pub core: Vec<PathBuf>,
    /// The files that are divided among the slices of a split scan, that is, all but the common core files, sorted.
    pub others: Vec<PathBuf>,
    /// The scanned files that a compile database lists as source files.
    sources: HashSet<PathBuf>,
}

/// The canonical form of a path, or the path itself if it cannot be resolved.
fn canonicalize_or_keep(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.into())
}

impl SlicedScanFiles {
    /// Lists the files of a scan, and separates the core files, which are analysed with every slice, from the others. A path in `core`
    /// selects the compile databases' sources below it; if there are none, it is an input itself.
    pub fn list_and_partition(
        inputs: &[PathBuf],
        databases: &[PathBuf],
        core: &[PathBuf],
    ) -> Result<SlicedScanFiles, ReadError> {
        let mut sources = HashSet::new();
        for database in databases {
            let commands = compile_database::parse(database)?;
            sources.extend(
                commands
                    .iter()
                    .map(|command| canonicalize_or_keep(&command.directory.join(&command.file))),
            );
        }
        let core: Vec<PathBuf> = core.iter().map(|path| canonicalize_or_keep(path)).collect();
        let has_no_sources = |path: &&PathBuf| !sources.iter().any(|source| source.starts_with(path));
        let named = inputs.iter().chain(core.iter().filter(has_no_sources));
        let named = named.flat_map(|path| pieces::expand(&canonicalize_or_keep(path)));
        let all: BTreeSet<PathBuf> = named.chain(sources.iter().cloned()).collect();
        let is_core = |file: &PathBuf| core.iter().any(|path| file.starts_with(path));
        let (core, others) = all.into_iter().partition(is_core);
        Ok(SlicedScanFiles { core, others, sources })
    }

    /// Reads all listed files of the scan, and links them into one IR module.
    pub fn read_and_link(&self, databases: &[PathBuf], options: &ReadOptions) -> Result<Linked, ReadError> {
        let all: BTreeSet<&PathBuf> = self.core.iter().chain(&self.others).collect();
        let inputs = all.iter().filter(|file| !self.sources.contains(**file));
        let inputs: Vec<PathBuf> = inputs.map(|file| (*file).clone()).collect();
        let is_wanted = |source: &Path| all.contains(&canonicalize_or_keep(source));
        Ok(link(deadheat_bitcode::read_part(
            &inputs, databases, &is_wanted, options,
        )?))
    }
}

/// Whether a module defines a function that matches a value of `--entry`, which is a name or a prefix followed by `*`.
pub fn has_entry(module: &Module, entry: &str) -> bool {
    let mut names = module.functions().map(|(function, _)| module.function_name(function));
    match entry.strip_suffix('*') {
        Some(prefix) => names.any(|name| name.starts_with(prefix)),
        None => module.find(entry).is_some_and(|symbol| module[symbol].body().is_some()),
    }
}
