//! `cargo xtask symbols LIBRARY...`: lists the functions of a glibc or libstdc++ that have not yet been reviewed for hidden
//! synchronisation.
//!
//! The runtime assumes that these libraries have no synchronisation that it cannot see (`runtime/src/base/system_libraries.rs`). That was
//! checked for Debian 12's versions. Each newer function must be intercepted, or be in `runtime/library_symbols.txt`.

use std::fs;
use std::path::Path;

use object::read::elf::{ElfFile64, Sym};
use object::{Endianness, elf};

use crate::{Outcome, layout};

/// The newest symbol versions of glibc and libstdc++ whose functions have been checked: those of Debian 12.
const NEWEST_REVIEWED_VERSIONS: [(&str, u32); 3] = [("GLIBC_2.", 36), ("GLIBCXX_3.4.", 30), ("CXXABI_1.3.", 13)];

/// Prints the functions of these libraries that are newer than Debian 12's and that the runtime neither intercepts nor lists in
/// `library_symbols.txt`. Fails if there are any.
pub fn check_for_unreviewed_symbols(libraries: &[String]) -> Outcome {
    if libraries.is_empty() {
        return Err("usage: cargo xtask symbols LIBRARY...".into());
    }
    let mut count = 0;
    for library in libraries {
        for (name, version) in unreviewed_functions(Path::new(library), &NEWEST_REVIEWED_VERSIONS)? {
            println!("{library}: {name}@{version}");
            count += 1;
        }
    }
    match count {
        0 => Ok(()),
        _ => Err(format!("{count} functions are not classified").into()),
    }
}

/// The names and versions of a library's functions that are newer than `checked`, and in neither `exports.txt` nor `library_symbols.txt`.
fn unreviewed_functions(
    library: &Path,
    checked: &[(&str, u32)],
) -> Result<Vec<(String, String)>, Box<dyn std::error::Error>> {
    let list = |name| fs::read_to_string(layout::root().join("crates/runtime").join(name));
    let (exports, classified) = (list("exports.txt")?, list("library_symbols.txt")?);
    let parts: Vec<&str> = classified
        .lines()
        .filter(|l| !l.is_empty() && !l.starts_with('#'))
        .collect();
    let is_new = |version: &str| {
        let number = |prefix| version.strip_prefix(prefix)?.parse::<u32>().ok();
        checked.iter().any(|(prefix, last)| number(prefix) > Some(*last))
    };
    let mut functions =
        exported_function_versions(library).map_err(|error| format!("{}: {error}", library.display()))?;
    functions.retain(|(name, version)| {
        is_new(version) && !exports.lines().any(|line| line == name) && !parts.iter().any(|part| name.contains(part))
    });
    Ok(functions)
}

fn exported_function_versions(library: &Path) -> Result<Vec<(String, String)>, Box<dyn std::error::Error>> {
    let data = fs::read(library)?;
    let file = ElfFile64::<Endianness>::parse(&*data)?;
    let (endian, symbols) = (file.endian(), file.elf_dynamic_symbol_table());
    let versions = file.elf_section_table().versions(endian, &*data)?;
    let versions = versions.ok_or("no symbol versions")?;
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    let mut found = Vec::new();
    for (index, symbol) in symbols.enumerate() {
        let is_function = matches!(symbol.st_type(), elf::STT_FUNC | elf::STT_GNU_IFUNC);
        if is_function
            && !symbol.is_undefined(endian)
            && let Some(version) = versions.version(versions.version_index(endian, index).index())?
        {
            found.push((text(symbol.name(endian, symbols.strings())?), text(version.name())));
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn system(name: &str) -> std::path::PathBuf {
        Path::new("/usr/lib/x86_64-linux-gnu").join(name)
    }

    #[test]
    fn this_systems_libraries_are_classified() {
        for name in ["libc.so.6", "libstdc++.so.6"] {
            assert_eq!(
                unreviewed_functions(&system(name), &NEWEST_REVIEWED_VERSIONS).unwrap(),
                []
            );
        }
    }

    #[test]
    fn a_newer_function_is_listed_unless_it_is_intercepted() {
        let listed = unreviewed_functions(&system("libc.so.6"), &[("GLIBC_2.", 29)]).unwrap();
        assert!(listed.contains(&("twalk_r".into(), "GLIBC_2.30".into())));
        assert!(listed.iter().all(|(name, _)| name != "pthread_cond_clockwait"));
    }
}
