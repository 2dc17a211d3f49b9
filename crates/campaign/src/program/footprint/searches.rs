//! Where libraries and programs are searched for by name. A new file in one of these places may be found first.

use super::linked_file::BinaryHashesAndSymbols;
use deadheat_confirm::Program;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

/// The usual directories of the loader's cache, and its default ones.
const SYSTEM_LIBRARY_DIRECTORIES: [&str; 4] = ["/usr/local/lib", "/usr/lib/x86_64-linux-gnu", "/usr/lib64", "/usr/lib"];

fn split_search_path(list: &OsStr, program: &Program) -> impl Iterator<Item = PathBuf> {
    std::env::split_paths(list).map(|directory| program.directory.join(directory))
}

fn directories_in_env_variable<'a>(name: &'a str, program: &'a Program) -> impl Iterator<Item = PathBuf> + 'a {
    let values = program.environment.iter().filter(move |(known, _)| known == name);
    values.flat_map(|(_, value)| split_search_path(value, program))
}

/// The directories in which the loader looks on behalf of these files.
pub(super) fn library_search_directories<'a>(
    program: &Program,
    files: impl Iterator<Item = (&'a Path, &'a BinaryHashesAndSymbols)>,
) -> BTreeSet<PathBuf> {
    let mut all: BTreeSet<PathBuf> = directories_in_env_variable("LD_LIBRARY_PATH", program).collect();
    all.extend(SYSTEM_LIBRARY_DIRECTORIES.map(PathBuf::from));
    for (path, file) in files {
        let origin = path.parent().unwrap_or(path).to_string_lossy();
        for list in &file.search_paths {
            let list = list.to_string_lossy().replace("${ORIGIN}", &origin);
            all.extend(split_search_path(list.replace("$ORIGIN", &origin).as_ref(), program));
        }
    }
    all
}

/// The paths at which a program that is started by this path or name may be, in order.
pub(super) fn candidate_program_paths(name: &Path, program: &Program) -> Vec<PathBuf> {
    if name.is_absolute() {
        return vec![name.into()];
    }
    // Only some calls search for a name without a directory.
    let all = directories_in_env_variable("PATH", program).chain([program.directory.clone()]);
    all.map(|directory| directory.join(name)).collect()
}
