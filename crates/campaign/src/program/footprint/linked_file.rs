//! What an executable or a shared library says about its code: the tables of `deadheat_wire::usage`, and its dynamic symbols.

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

/// Code that calls these depends on which symbols all files export.
pub(super) const LOOK_UPS: [&[u8]; 2] = [b"dlsym", b"dlvsym"];

/// The hash of a symbol's name.
pub(super) type Key = u64;

pub(super) fn key(name: &[u8]) -> Key {
    digest::of_bytes(name) as Key
}

/// Code or data with a hash of its own.
#[derive(Debug, Hash)]
pub(super) struct Description {
    pub hash: u128,
    flags: u32,
    /// The symbols that it refers to, and that any file may define.
    pub symbols: Vec<Key>,
}

impl Description {
    /// Its reach, apart from that of its symbols.
    pub(super) fn reach(&self) -> Reach {
        match self.flags {
            flags if flags & FLAG_SYSTEM_CALLS != 0 => Reach::Unknown,
            flags if flags & FLAG_ENVIRONMENT != 0 => Reach::Environment,
            _ => Reach::Recorded,
        }
    }

    /// Whether other definitions of its name are compiled from the same source.
    pub(super) fn is_copy(&self) -> bool {
        self.flags & FLAG_COPY != 0
    }
}

#[derive(Debug)]
pub(super) struct Function {
    pub key: Key,
    /// The index of its mark.
    pub mark: usize,
    pub description: Description,
}

/// One version of a linked file.
#[derive(Debug, Default)]
pub(super) struct LinkedFile {
    /// Differs between any two versions that differ in what follows.
    pub identity: u128,
    /// Whether the pass and the driver have described it. If not, `common` is the hash of the whole file.
    pub is_described: bool,
    /// The hash of what every run depends on.
    pub common: u128,
    /// The reach of the code that has no marks.
    pub reach: Reach,
    /// In link order.
    pub functions: Vec<Function>,
    /// What its units have beside their functions.
    pub units: Vec<Description>,
    /// Described: the functions that it exports. Otherwise: all its dynamic symbols.
    pub dynamic_symbols: FxHashSet<Key>,
    /// The hash of the names of all that it exports, if it is described.
    pub exports: u128,
    /// Whether it is not described, and looks symbols up by name.
    pub looks_up: bool,
    /// Its `DT_RPATH` and `DT_RUNPATH`.
    pub search_paths: Vec<OsString>,
}

impl LinkedFile {
    /// None if the file cannot be read or is not ELF.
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

    /// The keys of the functions with these marks; none if a mark is not a function's.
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
