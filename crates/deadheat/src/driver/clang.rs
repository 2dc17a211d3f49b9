//! Finds the clang that compiles the user's code, and its version.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use object::{Object, ObjectSection, ReadCache};

use super::error::DriverError;
use super::installation::{self, which_other};
use super::llvm_parts;

/// The default major version of LLVM. Every installation of deadheat includes the pass plugin for it.
pub const DEFAULT_LLVM_MAJOR: u32 = 22;
/// The major versions of LLVM that deadheat's pass plugin supports, in the order in which a matching clang is looked for.
pub const SUPPORTED: [u32; 5] = [DEFAULT_LLVM_MAJOR, 23, 21, 20, 19];

/// An installed clang.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Clang {
    /// The path of the clang executable.
    pub path: PathBuf,
    /// The major version of the LLVM that this clang is built on.
    pub major: u32,
}

impl Clang {
    /// Finds the clang to use: `$DEADHEAT_CLANG`, or else an installed version that has a pass, or else the `clang` on `PATH`.
    pub fn find() -> Result<Clang, DriverError> {
        match std::env::var_os("DEADHEAT_CLANG").filter(|name| !name.is_empty()) {
            Some(name) => Clang::find_by_name(&name)
                .ok_or_else(|| format!("DEADHEAT_CLANG names {}, which is not a program", name.display())),
            None => (Clang::find_with_pass_plugin())
                .or_else(|| Clang::find_by_name("clang".as_ref()))
                .ok_or_else(|| "clang is not installed".to_owned()),
        }
        .map_err(DriverError::NoClang)
    }

    /// The first installed clang for which this installation has a pass.
    pub fn find_with_pass_plugin() -> Option<Clang> {
        let mut versions = SUPPORTED.into_iter().filter(|major| llvm_parts::pass(*major).is_ok());
        versions.find_map(Clang::find_by_major_version)
    }

    /// A clang that reads the bitcode in these files: the user's, unless a newer one has compiled them.
    pub fn for_bitcode(files: &[PathBuf]) -> Result<Clang, DriverError> {
        let chosen = Clang::find()?;
        let newest = files.iter().filter_map(|file| clang_version_of_binary(file)).max();
        let newer = newest.filter(|major| *major > chosen.major);
        Ok(newer.and_then(Clang::find_by_major_version).unwrap_or(chosen))
    }

    /// The installation prefix of this clang: the directory that holds its `bin`, `include` and `lib`.
    pub fn install_prefix(&self) -> Option<PathBuf> {
        Some(self.path.canonicalize().ok()?.ancestors().nth(2)?.to_owned())
    }

    fn find_by_major_version(major: u32) -> Option<Clang> {
        let name = PathBuf::from(format!("clang-{major}"));
        // The conda package has its clang beside the tool, whether or not its environment is active.
        let beside = installation::bin().join(&name);
        let names = [name, format!("/usr/lib/llvm-{major}/bin/clang").into(), beside];
        let path = names.iter().find_map(|name| which_other(name.as_ref()))?;
        Some(Clang { path, major })
    }

    /// Finds the clang with this name or path. A program that does not report a clang version, such as a wrapper, is assumed to be `DEFAULT_LLVM_MAJOR`.
    fn find_by_name(name: &OsStr) -> Option<Clang> {
        let path = which_other(name)?;
        let asked = || {
            let output = Command::new(&path).arg("--version").stdin(Stdio::null()).output();
            highest_clang_version_in(&output.ok()?.stdout)
        };
        let major = major_version_in_file_name(&path)
            .or_else(asked)
            .unwrap_or(DEFAULT_LLVM_MAJOR);
        Some(Clang { path, major })
    }
}

/// A compiler's command, with the options that make it use the system's headers and libraries.
///
/// Only conda's clang needs such options. It would use a sysroot of its own, in which a project finds none of its dependencies. conda's
/// sysroot is still used if the system has no headers, and a `--sysroot` from the user comes later and wins.
pub fn command_words(compiler: &Path, arguments: &[OsString]) -> Vec<OsString> {
    let mut words = vec![OsString::from(compiler)];
    let is_clang = compiler
        .file_name()
        .is_some_and(|name| name.to_string_lossy().contains("clang"));
    let prefix = compiler
        .ancestors()
        .nth(2)
        .filter(|prefix| is_clang && prefix.join("conda-meta").is_dir());
    if let Some(prefix) = prefix.filter(|_| Path::new("/usr/include/stdio.h").exists()) {
        words.push("--sysroot=/".into());
        if !Path::new("/usr/include/c++").exists() {
            words.push(OsString::from_iter([
                OsStr::new("--gcc-toolchain="),
                prefix.as_os_str(),
            ]));
        } else if !arguments
            .iter()
            .any(|word| word.to_string_lossy().starts_with("-fopenmp"))
        {
            // Its configuration would have programs load conda's libraries. Only its C++ library and OpenMP's runtime need that.
            words.push("--no-default-config".into());
        }
    }
    words
}

/// A `Command` for a compiler, with the options that make it use the system's headers and libraries. `arguments` only influence those
/// options; the caller must still add them.
pub fn command(compiler: &Path, arguments: &[OsString]) -> Command {
    let mut command = Command::new(compiler);
    command.args(&command_words(compiler, arguments)[1..]);
    command
}

/// The path of the user's clang.
pub fn path() -> Result<PathBuf, DriverError> {
    Ok(Clang::find()?.path)
}

fn major_version_in_file_name(path: &Path) -> Option<u32> {
    path.file_name()?.to_str()?.strip_prefix("clang-")?.parse().ok()
}

/// The highest major version that follows the words "clang version".
fn highest_clang_version_in(text: &[u8]) -> Option<u32> {
    let text = String::from_utf8_lossy(text);
    let versions = text.split("clang version ").skip(1);
    versions.filter_map(|rest| rest.split('.').next()?.parse().ok()).max()
}

/// The `.comment` section of an object file or a program, in which compilers name themselves.
fn read_comment_section(file: &Path) -> Option<Vec<u8>> {
    let data = ReadCache::new(File::open(file).ok().filter(|_| file.is_file())?);
    let file = object::File::parse(&data).ok()?;
    Some(file.section_by_name(".comment")?.data().ok()?.to_vec())
}

/// The major version of the newest clang that has compiled a part of an object file or a program.
fn clang_version_of_binary(file: &Path) -> Option<u32> {
    highest_clang_version_in(&read_comment_section(file)?)
}

/// Whether rustc has compiled the user's code in a file. The runtime is Rust too, but names no compiler.
pub fn has_rust_code(file: &Path) -> bool {
    let names_rustc = |comment: Vec<u8>| memchr::memmem::find(&comment, b"rustc version").is_some();
    match file.extension().and_then(OsStr::to_str) {
        Some("rlib") => true,
        Some("bc") => std::fs::read(file).is_ok_and(names_rustc),
        _ => read_comment_section(file).is_some_and(names_rustc),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_read_from_names_and_texts() {
        assert_eq!(major_version_in_file_name(Path::new("/usr/bin/clang-19")), Some(19));
        assert_eq!(
            major_version_in_file_name(Path::new("/opt/clang-19/clang-wrapper")),
            None
        );
        let comment = b"Debian clang version 19.1.7\0GCC: 12.2.0\0clang version 23.1.0 (git)\0";
        assert_eq!(highest_clang_version_in(comment), Some(23));
        assert_eq!(highest_clang_version_in(b"gcc (Debian 12.2.0-14) 12.2.0"), None);
    }
}
