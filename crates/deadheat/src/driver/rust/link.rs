//! The linker that rustc calls: `deadheat cc` with the standard library's objects that have sites.
//!
//! rustc names its own libraries by path. Where the linked code has sites, each is replaced by its objects
//! with sites; what has no bitcode to make them from stays as shipped.

use std::convert::Infallible;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use super::command_line::WITH_SITES;
use super::standard_library::Library;
use super::toolchain::{Plugin, Toolchain, is_toolchain_library};
use crate::driver::llvm_parts::Llvm;
use crate::driver::installation;
use crate::driver::error::DriverError;
use crate::driver::{invoke, response_file};
use crate::driver::language::Language;

/// The variable in which the linker gets the major version of rustc's LLVM.
pub const LLVM_VARIABLE: &str = "DEADHEAT_RUSTC_LLVM";
/// The variable in which it gets the path of that LLVM's library.
pub const LIBRARY_VARIABLE: &str = "DEADHEAT_RUSTC_LLVM_LIBRARY";

/// Becomes the C compiler. Returns only if that fails.
pub fn run(arguments: &[OsString]) -> Result<Infallible, DriverError> {
    let mut words = response_file::expand(arguments);
    let before = words.len();
    words.retain(|word| word != WITH_SITES);
    if words.len() != before {
        let major = std::env::var(LLVM_VARIABLE).ok().and_then(|major| major.parse().ok());
        let plugin = match major.zip(std::env::var_os(LIBRARY_VARIABLE)) {
            Some((major, library)) => Plugin::of(Llvm { major, library: library.into() }),
            None => Toolchain::of(&super::toolchain::rustc()?)?.plugin(),
        };
        let plugin = plugin.map_err(|why| DriverError::NoClang(why.to_string()))?;
        if !words.iter().any(|word| word.as_bytes().starts_with(b"-fuse-ld")) {
            words.extend(lld_options(&words));
        }
        words = with_sites(words, &plugin)?;
    }
    invoke::run(Language::C, &words, invoke::Caller::Rustc)
}

/// The command line with the standard library's objects that have sites in the place of its archives.
fn with_sites(words: Vec<OsString>, plugin: &Plugin) -> Result<Vec<OsString>, DriverError> {
    let mut all = Vec::with_capacity(words.len() + 8);
    for word in words {
        let library = Library::at(Path::new(&word)).filter(|library| library.is_watched());
        match library.map(|library| library.objects(plugin)).transpose()? {
            Some(objects) if !objects.is_empty() => all.extend(objects.into_iter().map(PathBuf::into_os_string)),
            _ => all.push(word),
        }
    }
    Ok(all)
}

/// The options that choose the Rust toolchain's lld, or else the system's. GNU ld takes several times as long for Rust programs.
fn lld_options(words: &[OsString]) -> Vec<OsString> {
    let library = words.iter().map(Path::new).find(|word| is_toolchain_library(word));
    let shipped = library.and_then(|library| Some(library.ancestors().nth(2)?.join("bin/gcc-ld")));
    let shipped = shipped.filter(|directory| directory.join("ld.lld").exists());
    let beside_clang = || crate::driver::clang::path().ok()?.canonicalize().ok().map(|clang| clang.with_file_name("ld.lld"));
    match shipped {
        Some(directory) => vec![OsString::from_iter([OsStr::new("-B"), directory.as_os_str()]), "-fuse-ld=lld".into()],
        None if beside_clang().is_some_and(|lld| lld.exists()) || installation::which("ld.lld".as_ref()).is_some() => {
            vec!["-fuse-ld=lld".into()]
        }
        None => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::toolchain::is_toolchain_library;
    use std::path::Path;

    #[test]
    fn toolchain_libraries_are_known_by_their_place() {
        let own = "/t/lib/rustlib/x86_64-unknown-linux-gnu/lib/libstd-d12.rlib";
        assert!(is_toolchain_library(Path::new(own)));
        assert!(!is_toolchain_library(Path::new("/w/target/debug/deps/libstd-d12.rlib")));
    }
}
