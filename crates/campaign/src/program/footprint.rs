//! The footprint of a test: everything that its runs depended on, as names and one hash. See `docs/cache.md`.
//!
//! The names are those of the loaded files, the entered functions, the paths and the environment variables. The hash covers their contents,
//! the arguments and the standard input. If the current program gives the same hash, the same plans give the same runs: a run can only
//! reach changed code through something that one of those runs used.
//!
//! Invariant: a footprint holds no value of a variable or an argument and no contents of a file, so it can be shared.

mod code;
mod digest;
mod files;
mod function_hashes;
pub mod link_digest;
mod linked_file;
mod searches;

use code::{CodeHashes, CompactFunctionSet};
use deadheat_confirm::stage::usage::Usage;
use deadheat_confirm::{PerFile, Program, Stage};
use deadheat_wire::usage::FileUse;
use digest::Blake3Builder;
use files::FileStateHasher;
use function_hashes::FunctionHashes;
use link_digest::UntrackedAccess;
use linked_file::BinaryHashesAndSymbols;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::SystemTime;

/// The name prefixes of environment variables that the C library, the loader or deadheat read without calling `getenv`.
const IMPLICITLY_READ_ENV_PREFIXES: [&str; 16] = [
    "DATEMSK",
    "DEADHEAT_",
    "GCONV_PATH",
    "GLIBC_",
    "HOSTALIASES",
    "LANG",
    "LC_",
    "LD_",
    "LOCALDOMAIN",
    "LOCPATH",
    "MALLOC_",
    "NLSPATH",
    "POSIXLY_CORRECT",
    "RES_OPTIONS",
    "TSAN_OPTIONS",
    "TZ",
];

/// The names of the code, files and variables that some runs of a program used, and a hash of their contents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DependencyFootprint {
    names: DependencyNames,
    /// The hash of the contents of everything that the runs used, in hexadecimal.
    hash: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct DependencyNames {
    /// The paths of the loaded executables and shared libraries.
    loaded: BTreeSet<String>,
    functions: CompactFunctionSet,
    files: BTreeMap<String, FileUse>,
    variables: BTreeSet<String>,
    /// Whether a run read its environment from `/proc`.
    has_all_variables: bool,
    /// The libraries that a run tried to load by name, whether or not they were found.
    libraries: BTreeSet<String>,
    /// Programs that a run tried to start.
    programs: BTreeSet<String>,
}

impl DependencyFootprint {
    /// Whether all code and variables that the runs of `other` used were also used by the runs of this footprint.
    ///
    /// Paths are not compared, since those of temporary files differ from run to run.
    pub fn includes_dependencies_of(&self, other: &DependencyFootprint) -> bool {
        let (own, other) = (&self.names, &other.names);
        own.loaded.is_superset(&other.loaded)
            && own.variables.is_superset(&other.variables)
            && own.functions.union(&other.functions) == own.functions
    }
}

impl DependencyNames {
    fn record_file_use(&mut self, path: String, how: FileUse) {
        let known = self.files.entry(path).or_insert(how);
        *known = how.max(*known);
    }

    fn union(&self, other: &DependencyNames) -> DependencyNames {
        let mut all = DependencyNames {
            loaded: &self.loaded | &other.loaded,
            functions: self.functions.union(&other.functions),
            files: self.files.clone(),
            variables: &self.variables | &other.variables,
            has_all_variables: self.has_all_variables || other.has_all_variables,
            libraries: &self.libraries | &other.libraries,
            programs: &self.programs | &other.programs,
        };
        for (path, how) in &other.files {
            all.record_file_use(path.clone(), *how);
        }
        all
    }
}

/// Computes footprints (the code, files and variables that a test's runs used, with a hash) and checks them for changes. Caches what it has
/// read of each version of a file, so one instance should serve a whole suite.
#[derive(Debug, Default)]
pub struct FootprintCalculator {
    linked: PerFile<Option<Arc<BinaryHashesAndSymbols>>>,
    contents: PerFile<Option<u128>>,
    function_hashes: PerFile<Option<Arc<FunctionHashes>>>,
    /// The code hashes of each set of loaded files, keyed by the identity hashes of those files.
    code: Mutex<BTreeMap<Vec<u128>, Arc<CodeHashes>>>,
    processors: OnceLock<Option<usize>>,
}

impl FootprintCalculator {
    /// The footprint of all code, files and variables that the runs made with `stage` under deadheat's scheduler have used so far; `None`
    /// if that cannot be determined.
    pub fn footprint_of_runs(&self, stage: &Stage) -> Option<DependencyFootprint> {
        let usage = stage.used_functions_files_and_env_vars()?;
        let (footprint, last_change) =
            self.compute_current_footprint(self.dependency_names(&usage, &stage.program)?, &stage.program)?;
        // The runs may have seen an earlier version of a file that has changed since.
        (last_change <= usage.since).then_some(footprint)
    }

    /// A footprint with the dependencies of both `first` and `second`; `None` if any of those has changed.
    pub fn merge_if_unchanged(
        &self,
        first: &DependencyFootprint,
        second: &DependencyFootprint,
        program: &Program,
    ) -> Option<DependencyFootprint> {
        let (merged, _) = self.compute_current_footprint(first.names.union(&second.names), program)?;
        (self.is_unchanged(first, program) && self.is_unchanged(second, program)).then_some(merged)
    }

    /// Whether all code, files and variables that the footprint lists still have the same hash, for the program as it is now on disk.
    pub fn is_unchanged(&self, footprint: &DependencyFootprint, program: &Program) -> bool {
        let now = self.compute_current_footprint(footprint.names.clone(), program);
        now.is_some_and(|(now, _)| now.hash == footprint.hash)
    }

    /// Filters `symbols` to the functions that the runs made with `stage` have entered. Keeps all of them if that is not known.
    pub fn filter_entered_functions(&self, stage: &Stage, mut symbols: Vec<String>) -> Vec<String> {
        if let Some(entered) = stage
            .used_functions_files_and_env_vars()
            .and_then(|usage| self.entered_functions(&usage))
        {
            entered.retain_contained_symbols(&mut symbols);
        }
        symbols
    }

    /// The hashes of the functions in a linked file.
    pub fn function_hashes(&self, path: &Path) -> Option<Arc<FunctionHashes>> {
        let read = || FunctionHashes::read(path, &*self.cached_linked_file(path)?).map(Arc::new);
        self.function_hashes.get(path, read)
    }

    fn cached_linked_file(&self, path: &Path) -> Option<Arc<BinaryHashesAndSymbols>> {
        self.linked
            .get(path, || BinaryHashesAndSymbols::read(path).map(Arc::new))
    }

    fn dependency_names(&self, usage: &Usage, program: &Program) -> Option<DependencyNames> {
        let mut names = DependencyNames {
            loaded: utf8_names(&usage.loaded)?,
            functions: self.entered_functions(usage)?,
            variables: utf8_names(&usage.variables)?,
            libraries: utf8_names(&usage.libraries)?,
            programs: utf8_names(&usage.programs)?,
            ..DependencyNames::default()
        };
        for (path, how) in &usage.files {
            if !files::is_proc_sys_or_dev_path(path) {
                names.record_file_use(path.to_str()?.into(), *how);
            } else if path.starts_with("/proc") && *how >= FileUse::Contents {
                names.has_all_variables |= path.ends_with("environ");
                if path.ends_with("exe") {
                    names.record_file_use(program.file.to_str()?.into(), *how);
                }
                if path.iter().any(|part| part == "cwd" || part == "root") {
                    return None;
                }
            }
        }
        // A shell or a script may start an instrumented program in its own process, after reading anything.
        let is_controlled = |name: &PathBuf| {
            let mut paths = searches::candidate_program_paths(name, program).into_iter();
            let found = paths.find_map(|path| path.canonicalize().ok());
            found.map_or(name.is_absolute(), |path| usage.loaded.contains(&path))
        };
        usage.programs.iter().all(is_controlled).then_some(names)
    }

    /// The functions that the runs entered. If a file's record of entered functions is incomplete, all its functions count.
    fn entered_functions(&self, usage: &Usage) -> Option<CompactFunctionSet> {
        let marks = usage.entered_functions.iter();
        let marks: Vec<_> = marks.map(|(path, bits)| (path.canonicalize().ok(), bits)).collect();
        let mut keys = Vec::new();
        for path in &usage.loaded {
            let (file, canonical) = (self.cached_linked_file(path)?, path.canonicalize().ok());
            let own = marks.iter().filter(|(path, _)| *path == canonical);
            let entered: Option<Vec<_>> = own
                .map(|(_, bits)| file.entered_function_hashes(bits.as_deref()?))
                .collect();
            match entered.filter(|entered| !entered.is_empty()) {
                Some(entered) => keys.extend(entered.into_iter().flatten()),
                None => keys.extend(file.functions.iter().map(|function| function.name_hash)),
            }
        }
        Some(CompactFunctionSet::from_name_hashes(keys))
    }

    /// Computes the footprint for these names from the current state on disk, with the time of the last change to any of its files.
    fn compute_current_footprint(
        &self,
        names: DependencyNames,
        program: &Program,
    ) -> Option<(DependencyFootprint, SystemTime)> {
        let mut digest = Blake3Builder::default();
        let (chosen, processors) = (&program.chosen, self.processor_count());
        digest.add((&program.file, &program.name, &program.args, &program.directory));
        digest.add((
            digest::hash_bytes(&program.stdin),
            &chosen.values,
            &chosen.files,
            processors,
        ));

        let mut files = FileStateHasher::new(&self.contents);
        let loaded = names.loaded.iter().map(Path::new);
        loaded.clone().try_for_each(|path| files.register_loaded_binary(path))?;
        let linked: Vec<_> = loaded
            .clone()
            .map(|path| self.cached_linked_file(path))
            .collect::<Option<_>>()?;
        let reach = self
            .cached_code_hashes(&linked)?
            .hash_functions_into(&mut digest, &names.functions);
        if reach == UntrackedAccess::Unknown {
            return None;
        }
        digest.add(possibly_read_env_variables(&names, reach, program));

        for (path, how) in &names.files {
            files.hash_path_into(&mut digest, path.as_ref(), *how)?;
        }
        for name in &names.programs {
            let paths = searches::candidate_program_paths(name.as_ref(), program);
            digest.add(
                paths
                    .iter()
                    .filter_map(|path| path.canonicalize().ok())
                    .collect::<Vec<_>>(),
            );
        }
        let directories =
            searches::library_search_directories(program, loaded.clone().zip(linked.iter().map(Arc::as_ref)));
        let loaded: BTreeSet<&OsStr> = loaded.filter_map(Path::file_name).collect();
        for name in loaded.iter().copied().chain(names.libraries.iter().map(OsStr::new)) {
            let paths = directories.iter().map(|directory| directory.join(name));
            let found: Vec<_> = paths.filter(|path| path.exists()).collect();
            // A library that was found and not loaded may have lacked any other.
            if !found.is_empty() && !loaded.contains(name) {
                return None;
            }
            digest.add(found);
        }

        let hash = format!("{:032x}", digest.finish_u128());
        Some((DependencyFootprint { names, hash }, files.last_change))
    }

    fn cached_code_hashes(&self, files: &[Arc<BinaryHashesAndSymbols>]) -> Option<Arc<CodeHashes>> {
        let identities = files.iter().map(|file| file.identity).collect();
        let mut known = self.code.lock().ok()?;
        let code = known
            .entry(identities)
            .or_insert_with(|| Arc::new(CodeHashes::from_linked_files(files)));
        Some(code.clone())
    }

    /// The number of available processors. It is part of a footprint because programs choose their number of threads by it.
    fn processor_count(&self) -> Option<usize> {
        let count = || std::thread::available_parallelism().ok().map(usize::from);
        *self.processors.get_or_init(count)
    }
}

/// The environment variables that the runs may have read, with their values, sorted by name.
fn possibly_read_env_variables<'a>(
    names: &DependencyNames,
    reach: UntrackedAccess,
    program: &'a Program,
) -> Vec<(&'a OsStr, &'a OsStr)> {
    let has_all = names.has_all_variables || reach >= UntrackedAccess::Environment;
    let is_read = |name: &str| {
        names.variables.contains(name) || IMPLICITLY_READ_ENV_PREFIXES.iter().any(|start| name.starts_with(start))
    };
    let all = program.environment.iter().map(|(name, value)| (&**name, &**value));
    // Each run gets a temporary directory of its own.
    let all = all.filter(|(name, _)| *name != "TMPDIR");
    let mut read: Vec<_> = all
        .filter(|(name, _)| has_all || name.to_str().is_some_and(is_read))
        .collect();
    read.sort_by_key(|(name, _)| *name);
    read
}

/// Converts names to strings. Returns `None` if a name is not UTF-8.
fn utf8_names(names: &BTreeSet<impl AsRef<OsStr>>) -> Option<BTreeSet<String>> {
    names.iter().map(|name| Some(name.as_ref().to_str()?.into())).collect()
}
