//! Makes an unpacked program or library load the bundle's libraries, wherever it was linked to look for them.
//!
//! `DT_RPATH` takes precedence over `LD_LIBRARY_PATH`, which is also not used for a dependency that is named by an absolute path. Both
//! kinds of entry are patched in place, so no address moves.

use object::{Object, ObjectSection, ReadCache};
use std::ffi::{CStr, OsStr};
use std::fs::File;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::Path;

const DT_NEEDED: u64 = 1;
const DT_RPATH: u64 = 15;
const DT_RUNPATH: u64 = 29;
const DYNAMIC_ENTRY_BYTES: usize = 16;

/// Patches an ELF file so that `LD_LIBRARY_PATH` finds the bundled libraries. A file that is not dynamically linked stays as it is.
pub fn patch_library_search(path: &Path, is_bundled: impl Fn(&Path) -> bool) -> io::Result<()> {
    let file = File::options().read(true).write(true).open(path)?;
    for (offset, value) in dynamic_section_patches(&file, is_bundled).unwrap_or_default() {
        file.write_all_at(&value.to_le_bytes(), offset)?;
    }
    Ok(())
}

/// The patches to an ELF file's dynamic section that make it load the bundled libraries: file offsets, each with its new value.
fn dynamic_section_patches(file: &File, is_bundled: impl Fn(&Path) -> bool) -> Option<Vec<(u64, u64)>> {
    let data = ReadCache::new(file);
    let elf = object::File::parse(&data).ok()?;
    let strings = elf.section_by_name(".dynstr")?.data().ok()?;
    let dynamic = elf.section_by_name(".dynamic")?;
    let (start, _) = dynamic.file_range()?;
    let (words, _) = dynamic.data().ok()?.as_chunks();
    let entries = words.as_chunks::<2>().0.iter().map(|pair| pair.map(u64::from_le_bytes));
    let has_runpath = entries.clone().any(|[tag, _]| tag == DT_RUNPATH);
    let change = |(n, [tag, value]): (usize, [u64; 2])| {
        let offset = start + (n * DYNAMIC_ENTRY_BYTES) as u64;
        match tag {
            DT_RPATH if !has_runpath => Some((offset, DT_RUNPATH)),
            DT_NEEDED => {
                let name = CStr::from_bytes_until_nul(strings.get(value as usize..)?)
                    .ok()?
                    .to_bytes();
                let slash = name.iter().rposition(|byte| *byte == b'/')?;
                let path = Path::new(OsStr::from_bytes(name));
                (path.is_absolute() && is_bundled(path)).then_some((offset + 8, value + slash as u64 + 1))
            }
            _ => None,
        }
    };
    Some(entries.enumerate().filter_map(change).collect())
}
