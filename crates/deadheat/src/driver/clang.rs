//! Which clang compiles the user's code, and its version.

use std::ffi::OsStr;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use object::{Object, ObjectSection, ReadCache};

use super::error::DriverError;
use super::installation::which_other;

/// The version of LLVM that the installed pass and worker are built for.
pub const PREBUILT: u32 = 22;
/// The versions for which there is a pass, in the order in which their clang is looked for.
pub const SUPPORTED: [u32; 4] = [PREBUILT, 23, 21, 19];

/// An installed clang.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Clang {
    /// The program.
    pub path: PathBuf,
    /// The major version of its LLVM.
    pub major: u32,
}

impl Clang {
    /// `$DEADHEAT_CLANG`, else a supported version, else the `clang` on the path.
    pub fn find() -> Result<Clang, DriverError> {
        match std::env::var_os("DEADHEAT_CLANG").filter(|name| !name.is_empty()) {
            Some(name) => Clang::named(&name)
                .ok_or_else(|| format!("DEADHEAT_CLANG names {}, which is not a program", name.display())),
            None => (SUPPORTED.into_iter().find_map(Clang::installed))
                .or_else(|| Clang::named("clang".as_ref()))
                .ok_or_else(|| {
                    "clang is not installed. On Debian: apt-get install clang-22 lld-22 (see https://apt.llvm.org \
                     where the release has no such package); or name it by DEADHEAT_CLANG"
                        .to_owned()
                }),
        }
        .map_err(DriverError::NoClang)
    }

    /// A clang of this version, preferably the user's.
    pub fn of_version(major: u32) -> Option<Clang> {
        let chosen = Clang::find().ok().filter(|clang| clang.major == major);
        chosen.or_else(|| Clang::installed(major))
    }

    /// A clang that reads the bitcode in these files: the user's, unless a newer one has compiled them.
    pub fn for_bitcode(files: &[PathBuf]) -> Result<Clang, DriverError> {
        let chosen = Clang::find()?;
        let newest = files.iter().filter_map(|file| compiled_by(file)).max();
        let newer = newest.filter(|major| *major > chosen.major);
        Ok(newer.and_then(Clang::installed).unwrap_or(chosen))
    }

    /// The directory that holds its `bin`, `include` and `lib`.
    pub fn prefix(&self) -> Option<PathBuf> {
        Some(self.path.canonicalize().ok()?.ancestors().nth(2)?.to_owned())
    }

    fn installed(major: u32) -> Option<Clang> {
        let names = [format!("clang-{major}"), format!("/usr/lib/llvm-{major}/bin/clang")];
        let path = names.iter().find_map(|name| which_other(name.as_ref()))?;
        Some(Clang { path, major })
    }

    /// A program that does not say which clang it is, such as a wrapper, is taken for the usual version.
    fn named(name: &OsStr) -> Option<Clang> {
        let path = which_other(name)?;
        let asked = || {
            let output = Command::new(&path).arg("--version").stdin(Stdio::null()).output();
            version_in(&output.ok()?.stdout)
        };
        let major = version_in_name(&path).or_else(asked).unwrap_or(PREBUILT);
        Some(Clang { path, major })
    }
}

fn version_in_name(path: &Path) -> Option<u32> {
    path.file_name()?.to_str()?.strip_prefix("clang-")?.parse().ok()
}

/// The highest major version that follows the words "clang version".
fn version_in(text: &[u8]) -> Option<u32> {
    let text = String::from_utf8_lossy(text);
    let versions = text.split("clang version ").skip(1);
    versions.filter_map(|rest| rest.split('.').next()?.parse().ok()).max()
}

/// The `.comment` section of an object file or a program, in which compilers name themselves.
fn comment(file: &Path) -> Option<Vec<u8>> {
    let data = ReadCache::new(File::open(file).ok().filter(|_| file.is_file())?);
    let file = object::File::parse(&data).ok()?;
    Some(file.section_by_name(".comment")?.data().ok()?.to_vec())
}

/// The newest clang that has compiled a part of an object file or a program.
fn compiled_by(file: &Path) -> Option<u32> {
    version_in(&comment(file)?)
}

/// Whether rustc has compiled the user's code in a file. The runtime is Rust too, but names no compiler.
pub fn has_rust(file: &Path) -> bool {
    let names_rustc = |comment: Vec<u8>| memchr::memmem::find(&comment, b"rustc version").is_some();
    file.extension().is_some_and(|extension| extension == "rlib") || comment(file).is_some_and(names_rustc)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_read_from_names_and_texts() {
        assert_eq!(version_in_name(Path::new("/usr/bin/clang-19")), Some(19));
        assert_eq!(version_in_name(Path::new("/opt/clang-19/clang-wrapper")), None);
        let comment = b"Debian clang version 19.1.7\0GCC: 12.2.0\0clang version 23.1.0 (git)\0";
        assert_eq!(version_in(comment), Some(23));
        assert_eq!(version_in(b"gcc (Debian 12.2.0-14) 12.2.0"), None);
    }
}
