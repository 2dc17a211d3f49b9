//! Reads the description of the code in an executable or shared library: the tables of `deadheat_wire::usage`, and dynamic symbols.

use super::digest::{self, Digest};
use super::link_digest::{self, LinkDigest, Reach};
use deadheat_confirm::run::mapped;
use deadheat_wire::usage::{FLAG_COPY, FLAG_ENVIRONMENT, FLAG_SYSTEM_CALLS, FUNCTIONS, GLOBALS, MARKS};
use object::{Object, ObjectSection, ObjectSymbol, SymbolKind};
use rustc_hash::FxHashSet;
use std::ffi::{CStr, OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

const DT_NEEDED: u64 = 1;
const DT_RPATH: u64 = 15;
const DT_RUNPATH: u64 = 29;
/// Sections whose size shows that the link took in a further archive member with a constructor or destructor.
const CONSTRUCTORS: [&str; 3] = [".preinit_array", ".init_array", ".fini_array"];

/// The functions that look up symbols by name. Code that calls them depends on the exports of all loaded files.
pub(super) const LOOK_UPS: [&[u8]; 2] = [b"dlsym", b"dlvsym"];

/// The hash of a symbol's name.
pub(super) type Key = u64;

pub(super) fn key(name: &[u8]) -> Key {
    digest::of_bytes(name) as Key
}

/// The hash, flags and referenced symbols that the compiler pass recorded for one function or compilation unit.
#[derive(Debug, Hash)]
pub(super) struct Description {
    pub hash: u128,
    flags: u32,
    /// The symbols that this code or data refers to, and that any loaded file may define.
    pub symbols: Vec<Key>,
}

impl Description {
    /// The variables or files that this code itself may use without a record, not counting the symbols that it refers to.
    pub(super) fn reach(&self) -> Reach {
        match self.flags {
            flags if flags & FLAG_SYSTEM_CALLS != 0 => Reach::Unknown,
            flags if flags & FLAG_ENVIRONMENT != 0 => Reach::Environment,
            _ => Reach::Recorded,
        }
    }

    /// Whether other definitions with the same name are compiled from the same source.
    pub(super) fn is_copy(&self) -> bool {
        self.flags & FLAG_COPY != 0
    }
}

#[derive(Debug)]
pub(super) struct Function {
    pub key: Key,
    /// The index of the function's mark, the byte that is set when the function is entered.
    pub mark: usize,
    pub description: Description,
}

/// The hashes and symbols of one version of an executable or shared library.
#[derive(Debug, Default)]
pub(super) struct LinkedFile {
    /// A hash of the file's code and symbols that distinguishes it from other versions of the file.
    pub identity: u128,
    /// Whether the compiler pass and driver have recorded hashes in the file. If not, `common` is the hash of the whole file.
    pub is_described: bool,
    /// The hash of the parts of the file that every run depends on, whichever functions it enters.
    pub common: u128,
    /// The variables or files that may be used without a record by the file's code whose function entries are not tracked.
    pub reach: Reach,
    /// The functions for which the compiler pass recorded a hash, in link order.
    pub functions: Vec<Function>,
    /// For each compilation unit, the description of its contents other than functions.
    pub units: Vec<Description>,
    /// The exported functions if `is_described` is set, and otherwise all dynamic symbols of the file.
    pub dynamic_symbols: FxHashSet<Key>,
    /// The hash of the names of all symbols that the file exports, if `is_described` is set.
    pub exports: u128,
    /// Whether the file imports `dlsym` or `dlvsym`. Only set if `is_described` is not.
    pub looks_up: bool,
    /// The file's `DT_RPATH` and `DT_RUNPATH` entries.
    pub search_paths: Vec<OsString>,
}

impl LinkedFile {
    /// Reads a linked file. Returns `None` if it cannot be read or is not ELF.
    pub(super) fn read(path: &Path) -> Option<LinkedFile> {
        let data = mapped::map(path).ok()?;
        let elf = object::File::parse(&*data).ok()?;
        let strings = dynamic_strings(&elf);
        let mut file = described(&elf, &strings).unwrap_or_else(|| whole(path, &elf, &data));
        let is_listed = |symbol: &object::Symbol<'_, '_>| {
            !file.is_described || symbol.is_definition() && !symbol.is_weak() && symbol.kind() == SymbolKind::Text
        };
        let names = elf.dynamic_symbols().filter(is_listed);
        let keys: Vec<Key> = names.filter_map(|symbol| symbol.name_bytes().ok().map(key)).collect();
        let names = |is_undefined: bool| {
            let symbols = elf
                .dynamic_symbols()
                .filter(move |symbol| symbol.is_undefined() == is_undefined);
            symbols.filter_map(|symbol| symbol.name_bytes().ok())
        };
        match file.is_described {
            true => file.exports = names(false).map(digest::of_bytes).fold(0, u128::wrapping_add),
            false => file.looks_up = names(true).any(|name| LOOK_UPS.contains(&name)),
        }
        let mut identity = Digest::default();
        identity.add((file.common, file.reach as u8, &file.units, &keys, file.exports));
        for function in &file.functions {
            identity.add((function.key, &function.description));
        }
        file.identity = identity.value();
        file.dynamic_symbols = keys.into_iter().collect();
        let paths = strings.iter().filter(|(tag, _)| *tag != DT_NEEDED);
        file.search_paths = paths.map(|(_, path)| OsStr::from_bytes(path).into()).collect();
        Some(file)
    }

    /// The name hashes of the functions that the bit set `marks` records as entered; `None` if a set bit belongs to no function.
    pub(super) fn entered(&self, marks: &[u8]) -> Option<Vec<Key>> {
        let mut unexplained = marks.to_vec();
        let mut keys = Vec::new();
        for function in &self.functions {
            let (at, bit) = (function.mark / 8, 1 << (function.mark % 8));
            if marks.get(at)? & bit != 0 {
                unexplained[at] &= !bit;
                keys.push(function.key);
            }
        }
        unexplained.iter().all(|byte| *byte == 0).then_some(keys)
    }
}

fn whole(path: &Path, elf: &object::File<'_>, data: &[u8]) -> LinkedFile {
    let imports = elf.dynamic_symbols().filter(ObjectSymbol::is_undefined);
    let imported = imports.filter_map(|symbol| symbol.name_bytes().ok().map(Reach::of_import));
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let reach = match imported.max().unwrap_or_default() {
        Reach::Environment if deadheat_model::Known::PassesEnvironment.starts(&name) => Reach::Recorded,
        // The `main` of a program gets the environment as an argument.
        reach if elf.section_by_name(".preinit_array").is_some() => reach.max(Reach::Environment),
        reach => reach,
    };
    LinkedFile {
        common: digest::of_bytes(data),
        reach,
        ..LinkedFile::default()
    }
}

fn described(elf: &object::File<'_>, strings: &[(u64, &[u8])]) -> Option<LinkedFile> {
    let section = |name| elf.section_by_name(name);
    let contents = |name| section(name).map_or(Some(&[][..]), |section| section.data().ok());
    let link = LinkDigest::decode(contents(link_digest::SECTION)?)?;
    let marks = section(MARKS).map(|marks| marks.address()..marks.address() + marks.size());
    // Without their tables, as after `objcopy --remove-section`, the units are in no hash.
    if section(GLOBALS).is_none() || marks.is_some() != section(FUNCTIONS).is_some() {
        return None;
    }

    let (marks, mut functions) = (marks.unwrap_or_default(), Vec::new());
    let mut rows = Rows(contents(FUNCTIONS)?);
    while !rows.0.is_empty() {
        let (address, key, description) = (rows.u64()?, rows.u64()?, rows.description()?);
        // Some linkers keep the row of a function that they have dropped.
        if marks.contains(&address) {
            let mark = (address - marks.start) as usize;
            functions.push(Function { key, mark, description });
        }
    }

    let (mut sum, mut units) = (0u128, Vec::new());
    let mut rows = Rows(contents(GLOBALS)?);
    while !rows.0.is_empty() {
        sum = sum.wrapping_add(rows.u128()?);
        units.push(rows.description()?);
    }

    let ordered = units.iter().map(|unit| unit.hash).filter(|hash| *hash != 0);
    let constructors = CONSTRUCTORS.map(|name| section(name).map(|section| section.size()));
    let common = Digest::default()
        .add((link.hash, sum, ordered.collect::<Vec<_>>(), constructors, strings))
        .value();
    Some(LinkedFile {
        is_described: true,
        common,
        reach: link.reach,
        functions,
        units,
        ..LinkedFile::default()
    })
}

/// The needed libraries and the search paths, each with its tag.
fn dynamic_strings<'data>(elf: &object::File<'data>) -> Vec<(u64, &'data [u8])> {
    let contents = |name| elf.section_by_name(name).and_then(|section| section.data().ok());
    let strings = contents(".dynstr").unwrap_or_default();
    let mut rows = Rows(contents(".dynamic").unwrap_or_default());
    let string = |at: u64| CStr::from_bytes_until_nul(strings.get(at as usize..)?).ok();
    std::iter::from_fn(|| rows.u64().zip(rows.u64()))
        .filter(|(tag, _)| [DT_NEEDED, DT_RPATH, DT_RUNPATH].contains(tag))
        .filter_map(|(tag, at)| Some((tag, string(at)?.to_bytes())))
        .collect()
}

/// The unread part of a section.
struct Rows<'data>(&'data [u8]);

impl Rows<'_> {
    fn bytes<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (bytes, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*bytes)
    }

    fn u64(&mut self) -> Option<u64> {
        self.bytes().map(u64::from_le_bytes)
    }

    fn u128(&mut self) -> Option<u128> {
        self.bytes().map(u128::from_le_bytes)
    }

    fn description(&mut self) -> Option<Description> {
        let hash = self.u128()?;
        let flags = u32::from_le_bytes(self.bytes()?);
        let count = u32::from_le_bytes(self.bytes()?);
        let symbols = (0..count).map(|_| self.u64()).collect::<Option<_>>()?;
        Some(Description { hash, flags, symbols })
    }
}
