//! The files of a scan that is split into slices, each of which is analysed with a common core.

use super::{Linked, ReadOptions, link};
use deadheat_bitcode::{ReadError, compile_database, pieces};
use deadheat_ir::Module;
use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};

/// Every file that a scan names: objects, bitcode and programs, and the sources of compile databases.
#[derive(Debug, Default)]
pub struct Files {
    /// Those of the core, sorted.
    pub core: Vec<PathBuf>,
    /// The others, sorted.
    pub others: Vec<PathBuf>,
    /// Those of all these that a database compiles.
    sources: HashSet<PathBuf>,
}

/// The same for every way to write a path.
fn resolved(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.into())
}

impl Files {
    /// A path of the core stands for the sources of the databases below it. If there are none, it is an input too.
    pub fn list(inputs: &[PathBuf], databases: &[PathBuf], core: &[PathBuf]) -> Result<Files, ReadError> {
        let mut sources = HashSet::new();
        for database in databases {
            let commands = compile_database::parse(database)?;
            sources.extend(
                commands
                    .iter()
                    .map(|command| resolved(&command.directory.join(&command.file))),
            );
        }
        let core: Vec<PathBuf> = core.iter().map(|path| resolved(path)).collect();
        let has_no_sources = |path: &&PathBuf| !sources.iter().any(|source| source.starts_with(path));
        let named = inputs.iter().chain(core.iter().filter(has_no_sources));
        let named = named.flat_map(|path| pieces::expand(&resolved(path)));
        let all: BTreeSet<PathBuf> = named.chain(sources.iter().cloned()).collect();
        let is_core = |file: &PathBuf| core.iter().any(|path| file.starts_with(path));
        let (core, others) = all.into_iter().partition(is_core);
        Ok(Files { core, others, sources })
    }

    /// Reads the core and the other files, and joins them.
    pub fn read(&self, databases: &[PathBuf], options: &ReadOptions) -> Result<Linked, ReadError> {
        let all: BTreeSet<&PathBuf> = self.core.iter().chain(&self.others).collect();
        let inputs = all.iter().filter(|file| !self.sources.contains(**file));
        let inputs: Vec<PathBuf> = inputs.map(|file| (*file).clone()).collect();
        let is_wanted = |source: &Path| all.contains(&resolved(source));
        Ok(link(deadheat_bitcode::read_part(
            &inputs, databases, &is_wanted, options,
        )?))
    }
}

/// Whether a module defines a function that this name of `--entry` stands for.
pub fn has_entry(module: &Module, entry: &str) -> bool {
    let mut names = module.functions().map(|(function, _)| module.function_name(function));
    match entry.strip_suffix('*') {
        Some(prefix) => names.any(|name| name.starts_with(prefix)),
        None => module.find(entry).is_some_and(|symbol| module[symbol].body().is_some()),
    }
}
