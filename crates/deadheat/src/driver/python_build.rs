//! `deadheat build` with a command that builds a Python package.
//!
//! Such a command may call cargo, and it moves or deletes what it has linked.

use super::log::Entry;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::Path;

/// Whether the command is pip or another tool that builds Python packages.
pub(super) fn is_packager(command: &[OsString]) -> bool {
    const PYTHON_PACKAGING_TOOLS: [&str; 9] = [
        "pip",
        "python",
        "uv",
        "maturin",
        "poetry",
        "pdm",
        "hatch",
        "spin",
        "pyproject-build",
    ];
    let name = command.first().and_then(|word| Path::new(word).file_name()?.to_str());
    name.is_some_and(|name| {
        PYTHON_PACKAGING_TOOLS.contains(&name.split(|c: char| c.is_ascii_digit()).next().unwrap_or(name))
    })
}

/// Whether a library is one of the procedural macros that cargo builds for its own use. Their file names end in a hash.
fn is_proc_macro_library(name: &str) -> bool {
    let hash = name.trim_end_matches(".so").rsplit('-').next().unwrap_or_default();
    hash.len() == 16 && hash.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The summary lines for a successful build that name the shared libraries that it linked, or `None` if it linked none.
pub(super) fn summary(entries: &[Entry]) -> Option<Vec<String>> {
    let linked = entries
        .iter()
        .filter(|entry| !entry.runtime)
        .filter_map(|entry| entry.linked.as_deref());
    let libraries = BTreeSet::from_iter(
        linked
            .filter_map(|path| path.rsplit('/').next())
            .filter(|name| name.ends_with(".so") && !is_proc_macro_library(name)),
    );
    let names = Vec::from_iter(libraries).join(", ");
    (!names.is_empty()).then(|| {
        vec![
            format!("linked {names}"),
            "next: deadheat test --pytest --threads 2, or deadheat hunt -- python SCRIPT".into(),
        ]
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packagers_are_known_by_name() {
        let names = [".venv/bin/pip3.14", "python3.13t", "uv", "make", "pipeline"];
        assert_eq!(
            names.map(|name| is_packager(&[name.into()])),
            [true, true, true, false, false]
        );
    }

    #[test]
    fn a_deleted_module_is_still_named() {
        let entry = |path: &str, runtime| Entry {
            linked: Some(path.into()),
            runtime,
            ..Entry::default()
        };
        let entries = [entry("/gone/sanitycheck", true), entry("/gone/fast.abi3.so", false)];
        assert_eq!(summary(&entries).unwrap()[0], "linked fast.abi3.so");
        assert_eq!(summary(&entries[..1]), None);
    }
}
