//! Hashes a link's options and the inputs that the pass has not described: objects from other compilers, from the assembler or from an
//! earlier pass, linker scripts, and the runtime. The hash is part of every test's footprint, the record of what the test depends on.
//!
//! Only contents count, since build tools give their files temporary names.

use std::collections::HashSet;
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use deadheat_campaign::confirm::run::mapped;
use deadheat_campaign::program::footprint::link_digest::{self, LinkDigest, UntrackedAccess};
use object::read::archive::ArchiveFile;
use object::{Object, ObjectKind, ObjectSection, ObjectSymbol};

use super::installation::{self, Parts};
use super::test_frameworks::Framework;

#[derive(Default)]
struct LinkInputHasher {
    hasher: blake3::Hasher,
    reach: UntrackedAccess,
}

/// Hashes the options of a linker command line, and the contents of the `files` that the linker has read, except those that deadheat's pass
/// has already hashed.
pub fn digest(words: &[OsString], files: &[PathBuf]) -> io::Result<LinkDigest> {
    let mut inputs = LinkInputHasher::default();
    for option in words.iter().filter_map(|word| strip_trailing_path(word.as_bytes())) {
        inputs.hash_bytes(option);
    }
    let runtime = Parts::under(&installation::directory()).runtime.canonicalize().ok();
    let mut known = HashSet::new();
    for path in files.iter().filter(|path| known.insert(*path)) {
        // These only pass the environment on to child processes, and the runtime records its own use of files.
        let is_trusted = Framework::of_archive(path).is_some() || path.canonicalize().ok() == runtime;
        inputs.hash_file_or_archive(path, is_trusted)?;
    }
    Ok(LinkDigest {
        hash: inputs.hasher.finalize().into(),
        reach: inputs.reach,
    })
}

/// Strips an existing path from the end of a command-line word. Returns `None` if the word is only a path.
fn strip_trailing_path(word: &[u8]) -> Option<&[u8]> {
    let exists = |path: &[u8]| Path::new(OsStr::from_bytes(path)).exists();
    if !word.starts_with(b"-") {
        return (!exists(word)).then_some(word);
    }
    let value = match word.starts_with(b"-L") {
        true => Some(2),
        false => word.iter().rposition(|byte| *byte == b'=').map(|at| at + 1),
    };
    Some(value.filter(|at| exists(&word[*at..])).map_or(word, |at| &word[..at]))
}

impl LinkInputHasher {
    fn hash_bytes(&mut self, bytes: &[u8]) {
        self.hasher.update(&bytes.len().to_le_bytes()).update(bytes);
    }

    fn hash_file_or_archive(&mut self, path: &Path, is_trusted: bool) -> io::Result<()> {
        let data = mapped::map(path)?;
        let Ok(archive) = ArchiveFile::parse(&*data) else {
            self.hash_object_file(&data, is_trusted);
            return Ok(());
        };
        for member in archive.members() {
            let member = member.map_err(io::Error::other)?;
            if member.is_thin() {
                let directory = path.parent().unwrap_or(path);
                self.hash_file_or_archive(&directory.join(OsStr::from_bytes(member.name())), is_trusted)?;
            } else {
                self.hash_object_file(member.data(&*data).map_err(io::Error::other)?, is_trusted);
            }
        }
        Ok(())
    }

    fn hash_object_file(&mut self, bytes: &[u8], is_trusted: bool) {
        let Ok(object) = object::File::parse(bytes) else {
            // The symbols of bitcode are not read, so it may do anything.
            if bytes.starts_with(b"BC\xc0\xde") {
                self.reach = UntrackedAccess::Unknown;
            }
            return self.hash_bytes(bytes);
        };
        // A shared library is hashed when a run has loaded it.
        if object.kind() == ObjectKind::Dynamic || is_fully_hashed_by_llvm_pass(&object) || has_only_metadata(&object) {
            return;
        }
        self.hash_bytes(bytes);
        for symbol in object.symbols().filter(|symbol| !is_trusted && symbol.is_global()) {
            let reach = match symbol.name_bytes().unwrap_or_default() {
                name if symbol.is_undefined() => UntrackedAccess::from_imported_symbol(name),
                // It gets the environment as an argument.
                b"main" => UntrackedAccess::Environment,
                _ => UntrackedAccess::Recorded,
            };
            self.reach = self.reach.max(reach);
        }
    }
}

/// Whether deadheat's LLVM pass has recorded hashes for all contents of an object file. `ld -r` and `objcopy` can add other contents. Their
/// output is recognised because, unlike LLVM, they keep section names in a separate table.
fn is_fully_hashed_by_llvm_pass(object: &object::File<'_>) -> bool {
    object.section_by_name(link_digest::GLOBAL_HASHES_SECTION).is_some()
        && object.section_by_name(".shstrtab").is_none()
}

/// Whether an object adds nothing to the loaded program, like the metadata in a Rust library.
fn has_only_metadata(object: &object::File<'_>) -> bool {
    let is_loaded = |section: object::Section<'_, '_>| match section.flags() {
        object::SectionFlags::Elf { sh_flags, .. } => sh_flags.0 & object::elf::SHF_ALLOC.0 != 0 && section.size() > 0,
        _ => true,
    };
    let defines = |symbol: object::Symbol<'_, '_>| symbol.is_global() && !symbol.is_undefined();
    !object.sections().any(is_loaded) && !object.symbols().any(defines)
}

#[cfg(test)]
mod tests {
    use super::strip_trailing_path;

    #[test]
    fn paths_are_left_out_of_options() {
        let kept = |word: &'static str| strip_trailing_path(word.as_bytes()).map(|kept| &word[..kept.len()]);
        assert_eq!(kept("/usr"), None);
        assert_eq!(kept("-L/usr"), Some("-L"));
        assert_eq!(kept("--version-script=/usr"), Some("--version-script="));
        for whole in ["--wrap=no_such_file", "-Bsymbolic", "no_such_file"] {
            assert_eq!(kept(whole), Some(whole));
        }
    }
}
