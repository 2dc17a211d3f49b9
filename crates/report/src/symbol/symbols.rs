//! The functions of a file by its symbol tables: what is left of a file that was stripped.
//!
//! A stripped library names only what it exports. An address between two exports belongs to neither, so a symbol
//! counts within its size alone (addr2line's own table gives the nearest symbol below).

use object::read::elf::{ElfFile64, SectionHeader, Sym};
use object::{Endianness, ReadCache, ReadRef, elf};
use std::fs::File;
use std::path::Path;

/// A file's functions. Their names are most of the tables, and are read only when asked for.
#[derive(Default)]
pub(super) struct Symbols {
    file: Option<ReadCache<File>>,
    /// Start, size and the name's position in the file, ascending.
    functions: Vec<(u64, u64, u64)>,
}

fn functions(data: &ReadCache<File>) -> Option<Vec<(u64, u64, u64)>> {
    let file = ElfFile64::<Endianness, _>::parse(data).ok()?;
    let endian = file.endian();
    let mut found = Vec::new();
    for table in [file.elf_symbol_table(), file.elf_dynamic_symbol_table()] {
        let Ok(names) = file.elf_section_table().section(table.string_section()) else {
            continue;
        };
        let code = table.iter().filter(|s| s.st_type() == elf::STT_FUNC && !s.is_undefined(endian));
        let name = |s: &elf::Sym64<Endianness>| names.sh_offset(endian) + u64::from(s.st_name(endian));
        found.extend(code.map(|s| (s.st_value(endian), s.st_size(endian), name(s))));
    }
    found.sort_unstable();
    Some(found)
}

impl Symbols {
    pub(super) fn read(path: &Path) -> Symbols {
        let file = File::open(path).ok().map(ReadCache::new);
        let functions = file.as_ref().and_then(functions).unwrap_or_default();
        Symbols { file, functions }
    }

    /// The function at an address. A symbol without size, as assembly has, reaches to the next one.
    pub(super) fn at(&self, address: u64) -> Option<String> {
        let file = self.file.as_ref()?;
        let name = |at| file.read_bytes_at_until(at..file.len().ok()?, 0).ok();
        Some(String::from_utf8_lossy(self.names_at(address).filter_map(name).max()?).into_owned())
    }

    /// The positions of that function's name and of its aliases.
    fn names_at(&self, address: u64) -> impl Iterator<Item = u64> {
        let below = &self.functions[..self.functions.partition_point(|(start, ..)| *start <= address)];
        let last = below.last().filter(|(start, size, _)| *size == 0 || address - start < *size);
        let is_alias = move |f: &&(u64, u64, u64)| last.is_some_and(|last| (last.0, last.1) == (f.0, f.1));
        below.iter().rev().take_while(is_alias).map(|f| f.2)
    }
}

#[cfg(test)]
mod tests {
    use super::Symbols;

    #[test]
    fn a_symbol_counts_within_its_size() {
        let symbols = Symbols {
            file: None,
            functions: vec![(16, 8, 1), (32, 0, 2)],
        };
        let at = |address| symbols.names_at(address).next();
        assert_eq!([at(15), at(20), at(24), at(99)], [None, Some(1), None, Some(2)]);
    }
}
