//! Reads the description of the code in an executable or shared library: the tables of `deadheat_wire::usage`, and dynamic symbols.

use super::digest::{self, Blake3Builder};
use super::link_digest::{self, LinkDigest, UntrackedAccess};
use deadheat_confirm::run::mapped;
use deadheat_wire::usage::{
    FLAG_IDENTICAL_DEFINITIONS, FLAG_MAKES_RAW_SYSCALLS, FLAG_RECEIVES_ENVIRONMENT, FUNCTION_ENTERED_SECTION,
    FUNCTION_HASHES_SECTION, GLOBAL_HASHES_SECTION,
};
use object::{Object, ObjectSection, ObjectSymbol, SymbolKind};
use rustc_hash::FxHashSet;
use std::ffi::{CStr, OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

const DT_NEEDED: u64 = 1;
const DT_RPATH: u64 = 15;
const DT_RUNPATH: u64 = 29;
/// Sections whose size shows that the link took in a further archive member with a constructor or destructor.
const INIT_FINI_SECTIONS: [&str; 3] = [".preinit_array", ".init_array", ".fini_array"];

/// The functions that look up symbols by name. Code that calls them depends on the exports of all loaded files.
pub(super) const SYMBOL_LOOKUP_FUNCTIONS: [&[u8]; 2] = [b"dlsym", b"dlvsym"];

/// The hash of a symbol's name.
pub(super) type SymbolNameHash = u64;

pub(super) fn symbol_name_hash(name: &[u8]) -> SymbolNameHash {
    digest::hash_bytes(name) as SymbolNameHash
}

/// The hash, flags and referenced symbols that the compiler pass recorded for one function or compilation unit.
#[derive(Debug, Hash)]
pub(super) struct CodeMetadata {
    pub hash: u128,
    flags: u32,
    /// The symbols that this code or data refers to, and that any loaded file may define.
    pub symbols: Vec<SymbolNameHash>,
}

impl CodeMetadata {
    /// The environment variables or files that this code itself may use without the runtime recording it, not counting the symbols that it
    /// refers to.
    pub(super) fn untracked_access(&self) -> UntrackedAccess {
        match self.flags {
            flags if flags & FLAG_MAKES_RAW_SYSCALLS != 0 => UntrackedAccess::Unknown,
            flags if flags & FLAG_RECEIVES_ENVIRONMENT != 0 => UntrackedAccess::Environment,
            _ => UntrackedAccess::Recorded,
        }
    }

    /// Whether other definitions with the same name are compiled from the same source.
    pub(super) fn has_identical_duplicates(&self) -> bool {
        self.flags & FLAG_IDENTICAL_DEFINITIONS != 0
    }
}

#[derive(Debug)]
pub(super) struct HashedFunction {
    pub name_hash: SymbolNameHash,
    /// The index of the byte that the function sets when it is entered.
    pub entry_flag_index: usize,
    pub description: CodeMetadata,
}

/// The hashes and symbols of one version of an executable or shared library.
#[derive(Debug, Default)]
pub(super) struct BinaryHashesAndSymbols {
    /// A hash of the file's code and symbols that distinguishes it from other versions of the file.
    pub identity: u128,
    /// Whether the compiler pass and driver have recorded hashes in the file. If not, `common` is the hash of the whole file.
    pub has_recorded_hashes: bool,
    /// The hash of the parts of the file that every run depends on, whichever functions it enters.
    pub common: u128,
    /// The environment variables or files that the file's code may use without the runtime recording it, for the code whose function
    /// entries are not tracked.
    pub reach: UntrackedAccess,
    /// The functions for which the compiler pass recorded a hash, in link order.
    pub functions: Vec<HashedFunction>,
    /// For each compilation unit, the description of its contents other than functions.
    pub units: Vec<CodeMetadata>,
    /// The exported functions if `has_recorded_hashes` is set, and otherwise all dynamic symbols of the file.
    pub dynamic_symbols: FxHashSet<SymbolNameHash>,
    /// The hash of the names of all symbols that the file exports, if `has_recorded_hashes` is set.
    pub exports: u128,
    /// Whether the file imports `dlsym` or `dlvsym`. Only set if `has_recorded_hashes` is not.
    pub imports_dlsym: bool,
    /// The file's `DT_RPATH` and `DT_RUNPATH` entries.
    pub search_paths: Vec<OsString>,
}

impl BinaryHashesAndSymbols {
    /// Reads a linked file. Returns `None` if it cannot be read or is not ELF.
    pub(super) fn read(path: &Path) -> Option<BinaryHashesAndSymbols> {
        let data = mapped::map(path).ok()?;
        let elf = object::File::parse(&*data).ok()?;
        let strings = dynamic_section_strings(&elf);
        let mut file = read_recorded_hashes(&elf, &strings).unwrap_or_else(|| hash_as_whole_file(path, &elf, &data));
        let is_listed = |symbol: &object::Symbol<'_, '_>| {
            !file.has_recorded_hashes
                || symbol.is_definition() && !symbol.is_weak() && symbol.kind() == SymbolKind::Text
        };
        let names = elf.dynamic_symbols().filter(is_listed);
        let keys: Vec<SymbolNameHash> = names
            .filter_map(|symbol| symbol.name_bytes().ok().map(symbol_name_hash))
            .collect();
        let names = |is_undefined: bool| {
            let symbols = elf
                .dynamic_symbols()
                .filter(move |symbol| symbol.is_undefined() == is_undefined);
            symbols.filter_map(|symbol| symbol.name_bytes().ok())
        };
        match file.has_recorded_hashes {
            true => file.exports = names(false).map(digest::hash_bytes).fold(0, u128::wrapping_add),
            false => file.imports_dlsym = names(true).any(|name| SYMBOL_LOOKUP_FUNCTIONS.contains(&name)),
        }
        let mut identity = Blake3Builder::default();
        identity.add((file.common, file.reach as u8, &file.units, &keys, file.exports));
        for function in &file.functions {
            identity.add((function.name_hash, &function.description));
        }
        file.identity = identity.finish_u128();
        file.dynamic_symbols = keys.into_iter().collect();
        let paths = strings.iter().filter(|(tag, _)| *tag != DT_NEEDED);
        file.search_paths = paths.map(|(_, path)| OsStr::from_bytes(path).into()).collect();
        Some(file)
    }

    /// The name hashes of the functions that the bit set `marks` records as entered; `None` if a set bit belongs to no function.
    pub(super) fn entered_function_hashes(&self, marks: &[u8]) -> Option<Vec<SymbolNameHash>> {
        let mut unexplained = marks.to_vec();
        let mut keys = Vec::new();
        for function in &self.functions {
            let (at, bit) = (function.entry_flag_index / 8, 1 << (function.entry_flag_index % 8));
            if marks.get(at)? & bit != 0 {
                unexplained[at] &= !bit;
                keys.push(function.name_hash);
            }
        }
        unexplained.iter().all(|byte| *byte == 0).then_some(keys)
    }
}

fn hash_as_whole_file(path: &Path, elf: &object::File<'_>, data: &[u8]) -> BinaryHashesAndSymbols {
    let imports = elf.dynamic_symbols().filter(ObjectSymbol::is_undefined);
    let imported = imports.filter_map(|symbol| symbol.name_bytes().ok().map(UntrackedAccess::from_imported_symbol));
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let reach = match imported.max().unwrap_or_default() {
        UntrackedAccess::Environment if deadheat_model::Known::PassesEnvironment.starts(&name) => {
            UntrackedAccess::Recorded
        }
        // The `main` of a program gets the environment as an argument.
        reach if elf.section_by_name(".preinit_array").is_some() => reach.max(UntrackedAccess::Environment),
        reach => reach,
    };
    BinaryHashesAndSymbols {
        common: digest::hash_bytes(data),
        reach,
        ..BinaryHashesAndSymbols::default()
    }
}

fn read_recorded_hashes(elf: &object::File<'_>, strings: &[(u64, &[u8])]) -> Option<BinaryHashesAndSymbols> {
    let section = |name| elf.section_by_name(name);
    let contents = |name| section(name).map_or(Some(&[][..]), |section| section.data().ok());
    let link = LinkDigest::decode(contents(link_digest::SECTION)?)?;
    let marks = section(FUNCTION_ENTERED_SECTION).map(|marks| marks.address()..marks.address() + marks.size());
    // Without their tables, as after `objcopy --remove-section`, the units are in no hash.
    if section(GLOBAL_HASHES_SECTION).is_none() || marks.is_some() != section(FUNCTION_HASHES_SECTION).is_some() {
        return None;
    }

    let (marks, mut functions) = (marks.unwrap_or_default(), Vec::new());
    let mut rows = SectionReader(contents(FUNCTION_HASHES_SECTION)?);
    while !rows.0.is_empty() {
        let (address, key, description) = (rows.read_u64()?, rows.read_u64()?, rows.read_code_metadata()?);
        // Some linkers keep the row of a function that they have dropped.
        if marks.contains(&address) {
            let mark = (address - marks.start) as usize;
            functions.push(HashedFunction {
                name_hash: key,
                entry_flag_index: mark,
                description,
            });
        }
    }

    let (mut sum, mut units) = (0u128, Vec::new());
    let mut rows = SectionReader(contents(GLOBAL_HASHES_SECTION)?);
    while !rows.0.is_empty() {
        sum = sum.wrapping_add(rows.read_u128()?);
        units.push(rows.read_code_metadata()?);
    }

    let ordered = units.iter().map(|unit| unit.hash).filter(|hash| *hash != 0);
    let constructors = INIT_FINI_SECTIONS.map(|name| section(name).map(|section| section.size()));
    let common = Blake3Builder::default()
        .add((link.hash, sum, ordered.collect::<Vec<_>>(), constructors, strings))
        .finish_u128();
    Some(BinaryHashesAndSymbols {
        has_recorded_hashes: true,
        common,
        reach: link.reach,
        functions,
        units,
        ..BinaryHashesAndSymbols::default()
    })
}

/// The strings of the `DT_NEEDED`, `DT_RPATH` and `DT_RUNPATH` entries of an ELF file's dynamic section, each with its tag.
fn dynamic_section_strings<'data>(elf: &object::File<'data>) -> Vec<(u64, &'data [u8])> {
    let contents = |name| elf.section_by_name(name).and_then(|section| section.data().ok());
    let strings = contents(".dynstr").unwrap_or_default();
    let mut rows = SectionReader(contents(".dynamic").unwrap_or_default());
    let string = |at: u64| CStr::from_bytes_until_nul(strings.get(at as usize..)?).ok();
    std::iter::from_fn(|| rows.read_u64().zip(rows.read_u64()))
        .filter(|(tag, _)| [DT_NEEDED, DT_RPATH, DT_RUNPATH].contains(tag))
        .filter_map(|(tag, at)| Some((tag, string(at)?.to_bytes())))
        .collect()
}

/// A cursor that reads little-endian values from an ELF section. It holds the bytes that are still unread.
struct SectionReader<'data>(&'data [u8]);

impl SectionReader<'_> {
    fn read_bytes<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (bytes, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*bytes)
    }

    fn read_u64(&mut self) -> Option<u64> {
        self.read_bytes().map(u64::from_le_bytes)
    }

    fn read_u128(&mut self) -> Option<u128> {
        self.read_bytes().map(u128::from_le_bytes)
    }

    fn read_code_metadata(&mut self) -> Option<CodeMetadata> {
        let hash = self.read_u128()?;
        let flags = u32::from_le_bytes(self.read_bytes()?);
        let count = u32::from_le_bytes(self.read_bytes()?);
        let symbols = (0..count).map(|_| self.read_u64()).collect::<Option<_>>()?;
        Some(CodeMetadata { hash, flags, symbols })
    }
}
