//! The functions, files and environment variables that a program's runs under the scheduler have used so far.

mod noting;

use crate::run::records::Records;
use deadheat_wire::record::Notice;
use deadheat_wire::usage::{FileUse, Use};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// If the runs of a program use more paths than this, the record of the files that it depends on counts as incomplete and is not reported.
const MAX_TRACKED_FILES: usize = 10_000;

/// The functions, files and environment variables that any run of a program has used. Paths are those of the real file system; files that
/// are private to single runs are left out.
#[derive(Clone, Debug)]
pub struct Usage {
    /// A time before the first run.
    pub since: SystemTime,
    /// The executables and libraries of all processes.
    pub loaded: BTreeSet<PathBuf>,
    /// For each instrumented executable or library, a bitmap of the functions that were entered, or `None` if a process did not report it.
    pub entered_functions: BTreeMap<PathBuf, Option<Vec<u8>>>,
    /// The paths other than executables and libraries that the runs have used, each with the kind of use.
    pub files: BTreeMap<PathBuf, FileUse>,
    /// The names of the environment variables that the runs have read.
    pub variables: BTreeSet<OsString>,
    /// The names of libraries that were searched for.
    pub libraries: BTreeSet<OsString>,
    /// The programs that processes tried to start: paths, or names to search for.
    pub programs: BTreeSet<PathBuf>,
    /// The entries of `files` that lie outside the runs' directories, keyed by raw bytes for speed. Each run repeats the hundreds of paths
    /// of a Python start-up, and comparing `Path`s is slow.
    files_by_raw_path: HashMap<Vec<u8>, FileUse>,
    has_runs: bool,
    is_incomplete: bool,
}

impl Default for Usage {
    fn default() -> Usage {
        Usage {
            since: SystemTime::now(),
            loaded: BTreeSet::new(),
            entered_functions: BTreeMap::new(),
            files: BTreeMap::new(),
            variables: BTreeSet::new(),
            libraries: BTreeSet::new(),
            programs: BTreeSet::new(),
            files_by_raw_path: HashMap::new(),
            has_runs: false,
            is_incomplete: false,
        }
    }
}

fn may_have_unrecorded_dependencies(records: &Records) -> bool {
    let depends_on_outside = |notice: &Notice| matches!(notice, Notice::NotReplayable { .. });
    records.started.is_none()
        || records.lost > 0
        || records.damage.is_some()
        || !records.helpers.is_empty()
        || !records.uncontrolled.is_empty()
        || records.notices.iter().any(depends_on_outside)
}

impl Usage {
    fn add_dependencies_from_records(&mut self, records: &Records, scratch: &Path) {
        let real = |path: &[u8]| host_path_of_run_path(Path::new(OsStr::from_bytes(path)), scratch);
        let mut marks = BTreeMap::<_, Vec<_>>::new();
        for used in &records.used {
            match &used.record {
                Use::Marks { bias, bits } => marks.entry((used.process, *bias)).or_default().push(bits.as_deref()),
                Use::File(how, path) if self.files_by_raw_path.get(path).is_some_and(|known| known >= how) => {}
                Use::File(how, given) => {
                    if let Some(path) = real(given) {
                        let is_given = path.as_os_str().as_bytes() == given;
                        self.files_by_raw_path.extend(is_given.then(|| (given.clone(), *how)));
                        let known = self.files.entry(path).or_insert(*how);
                        *known = (*how).max(*known);
                    }
                }
                Use::Variable(name) => self.variables.extend([OsStr::from_bytes(name).into()]),
                Use::Library(name) => self.libraries.extend([OsStr::from_bytes(name).into()]),
                Use::Loaded(path) => self.loaded.extend(real(path)),
                Use::Program(path) => match real(path) {
                    Some(path) => self.programs.extend([path]),
                    None => self.is_incomplete = true,
                },
                Use::Unknown => self.is_incomplete = true,
                Use::Written(..) => {}
            }
        }
        for (index, process) in records.processes.iter().enumerate() {
            let libraries = process.libraries.iter().map(|(path, _)| path);
            let loaded = libraries.chain([&process.program]);
            self.loaded.extend(loaded.filter_map(|path| real(path.as_bytes())));
            for (path, bias) in records.loaded(index) {
                let Some(path) = real(path.as_bytes()) else { continue };
                let known = self.entered_functions.entry(path).or_insert(Some(Vec::new()));
                for bits in marks.get(&(index, bias)).map_or(&[None][..], Vec::as_slice) {
                    *known = known.take().zip(*bits).map(|(known, bits)| bitmap_union(known, bits));
                }
            }
        }
        self.is_incomplete |= self.files.len() > MAX_TRACKED_FILES;
    }
}

fn bitmap_union(mut bits: Vec<u8>, more: &[u8]) -> Vec<u8> {
    bits.resize(bits.len().max(more.len()), 0);
    bits.iter_mut().zip(more).for_each(|(byte, more)| *byte |= more);
    bits
}

/// The path in the real file system that a path in a run stands for. Within a run's own directory, only the working copy has one.
fn host_path_of_run_path(path: &Path, scratch: &Path) -> Option<PathBuf> {
    let Ok(own) = path.strip_prefix(scratch) else {
        return Some(path.into());
    };
    let mut parts = own.components();
    (parts.nth(1)?.as_os_str() == "work").then(|| Path::new("/").join(parts))
}
