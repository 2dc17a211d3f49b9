//! The sites of a run's modules: from a site to its statement, from a statement to all its copies.

use crate::program::call_sites;
use crate::program::linked_files;
use crate::program::statement::Statement;
use crate::program::statement_table::{Copies, Position, StatementTable};
use crate::program::symbolisers::SymboliserPool;
use deadheat_model::{MemoryOrder, SiteId, SiteKind};
use deadheat_report::concurrency::Files;
use deadheat_wire::object::{FLAG_ALLOCATION, FLAG_DYNAMIC, DESCS, META, SiteDesc, UNIT_OPAQUE_ASSEMBLY, UNITS};
use deadheat_wire::record::Module;
use deadheat_wire::sites::{Section, Site, Tables};
use object::{Object, ObjectSection, ObjectSymbol, SymbolKind};
use std::collections::{BTreeSet, HashMap, HashSet};
use std::path::Path;
use std::sync::{Arc, OnceLock};

/// The sections of one linked file.
#[derive(Clone, Debug, Default)]
struct File {
    descs: (u64, Vec<u8>),
    meta: (u64, Vec<u8>),
    units: (u64, Vec<u8>),
    /// Start and end of the static variables, ascending.
    variables: Vec<(u64, u64)>,
    /// Objects and archives without sites that were linked into it, by the link's record.
    foreign: Vec<String>,
    /// The file's name, if it has no list of what was linked into it.
    unlisted: Option<String>,
    /// Sites that are calls, by index, ascending; such a module has no tables.
    calls: Vec<(u32, Site)>,
    /// Whether the runtime knows where `foreign` lies.
    is_located: bool,
    /// The translation units that may synchronise where they have no site.
    opaque_units: Vec<String>,
}

/// What a site is that stands for no access in the source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lifetime {
    /// The allocation of a heap block.
    Starts,
    /// The end of a local variable's life.
    Ends,
}

/// Index over the sites of the modules of a run, in the order of [`SiteId::module`].
#[derive(Clone, Debug, Default)]
pub struct SiteIndex {
    /// The symbolisers for these modules.
    pub symbolisers: SymboliserPool,
    /// Of each module its path, and whether its sites are calls.
    paths: Vec<(String, bool)>,
    files: Vec<File>,
    /// The sites that access memory, ascending.
    accesses: Vec<SiteId>,
    /// Those that are plain reads and writes.
    plain_accesses: usize,
    table: OnceLock<StatementTable>,
    user_lines: OnceLock<Arc<Files>>,
    /// Directories of compilation.
    directories: BTreeSet<String>,
    /// Whether some site frees a heap block. One that ends a variable's life has a size of its own.
    frees: bool,
    lifetimes: HashMap<SiteId, Lifetime>,
    /// Whether some site lets a run have weak behaviour.
    has_weak_atomics: bool,
}

fn read(path: &Path) -> File {
    let Ok(bytes) = deadheat_confirm::run::mapped::map(path) else {
        return File::default();
    };
    let Ok(elf) = object::File::parse(&*bytes) else {
        return File::default();
    };
    let section = |name: &str| {
        let found = elf.section_by_name(name);
        found
            .map(|s| (s.address(), s.data().unwrap_or_default().to_vec()))
            .unwrap_or_default()
    };
    let mut file = File {
        descs: section(DESCS),
        meta: section(META),
        units: section(UNITS),
        variables: variables(&elf),
        foreign: foreign(&elf).unwrap_or_default(),
        unlisted: foreign(&elf).is_none().then(|| path.file_name().unwrap_or_default().to_string_lossy().into()),
        ..File::default()
    };
    let units = file.tables().units().into_iter();
    file.opaque_units = units.filter(|u| u.flags & UNIT_OPAQUE_ASSEMBLY != 0).map(|u| u.name).collect();
    file.is_located = deadheat_wire::unseen::decode(&section(deadheat_wire::unseen::SECTION).1).is_some();
    file
}

/// A module whose sites are calls. Its file's tables, if it has any, are another module's.
fn read_calls(path: &Path) -> File {
    File {
        calls: call_sites::read(path),
        ..File::default()
    }
}

fn variables(elf: &object::File<'_>) -> Vec<(u64, u64)> {
    let of_data = elf.symbols().filter(|s| s.kind() == SymbolKind::Data && s.size() > 0);
    let mut found: Vec<(u64, u64)> = of_data.map(|s| (s.address(), s.address() + s.size())).collect();
    found.sort_unstable();
    found
}

/// What brought code without sites into the file, as far as that is known. Shared libraries are judged by the runtime, as
/// loaded.
fn foreign(elf: &object::File<'_>) -> Option<Vec<String>> {
    let section = elf.section_by_name(linked_files::SECTION);
    linked_files::without_sites(section.and_then(|s| s.data().ok()).unwrap_or_default())
}

impl File {
    fn read(path: &str, calls: bool) -> File {
        let path = Path::new(path);
        if calls { read_calls(path) } else { read(path) }
    }

    fn tables(&self) -> Tables<'_> {
        fn borrow(s: &(u64, Vec<u8>)) -> Section<'_> {
            Section {
                address: s.0,
                bytes: &s.1,
            }
        }
        Tables {
            descs: borrow(&self.descs),
            meta: borrow(&self.meta),
            units: borrow(&self.units),
        }
    }
}

/// What a file is called in a directory that it lies in.
fn within<'f>(directory: &str, file: &'f str) -> Option<&'f str> {
    let inside = file.strip_prefix(directory)?.strip_prefix('/');
    inside.filter(|_| !directory.is_empty())
}

impl SiteIndex {
    /// Reads the tables of these modules.
    pub fn read(modules: &[Module]) -> SiteIndex {
        let mut index = SiteIndex::default();
        for module in modules {
            index.add(module);
        }
        index
    }

    /// Reads the tables of these files alone: their functions have names, their statements are not told apart.
    pub fn of_paths(paths: &[String]) -> SiteIndex {
        SiteIndex::of_modules(paths.iter().map(|path| (path.clone(), false)).collect())
    }

    /// The same of files of which it is said whether their sites are calls.
    pub fn of_modules(paths: Vec<(String, bool)>) -> SiteIndex {
        SiteIndex {
            files: paths.iter().map(|(path, calls)| File::read(path, *calls)).collect(),
            paths,
            ..SiteIndex::default()
        }
    }

    /// What names these functions in a plan, ascending: their entries, and where sites are calls, all of theirs.
    pub fn of_functions(&self, mut entries: Vec<SiteId>) -> Vec<SiteId> {
        for (file, module) in self.files.iter().zip(0..).filter(|(file, _)| !file.calls.is_empty()) {
            let own = entries.iter().filter(|entry| entry.module == module);
            let names: HashSet<String> = own.filter_map(|entry| Some(self.site(*entry)?.function)).collect();
            let within = file.calls.iter().filter(|(_, site)| names.contains(&site.function));
            entries.extend(within.map(|(index, _)| SiteId { module, index: *index }));
        }
        entries.sort_unstable();
        entries.dedup();
        entries
    }

    /// The function that a site is in.
    pub fn function(&self, id: SiteId) -> Function {
        let Some(site) = self.site(id) else {
            return Function::default();
        };
        let location = site.location.as_ref();
        Function {
            name: deadheat_report::symbol::demangle(&site.function),
            file: location.map(|l| l.file.clone()).unwrap_or_default(),
            line: location.map_or(0, |l| l.line),
        }
    }

    /// Reads the tables of modules that are not known yet.
    pub fn extend(&mut self, modules: &[Module]) {
        for module in modules.iter().skip(self.paths.len()) {
            self.add(module);
        }
    }

    /// Whether it knows no module.
    pub fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    /// Whether these are its modules.
    pub fn is_of(&self, modules: &[Module]) -> bool {
        self.paths.len() == modules.len() && self.agrees(modules)
    }

    /// Whether another run has its modules, by the same numbers.
    pub fn agrees(&self, modules: &[Module]) -> bool {
        let same = |(have, module): (&(String, bool), &Module)| have.0 == module.path && have.1 == module.calls;
        self.paths.len() <= modules.len() && self.paths.iter().zip(modules).all(same)
    }

    fn add(&mut self, module: &Module) {
        let number = self.files.len() as u16;
        let file = File::read(&module.path, module.calls);
        let tables = file.tables();
        let rows = (0..tables.len() as u32).filter_map(|index| Some((index, tables.desc(index)?)));
        for (index, desc) in rows.chain(file.calls.iter().map(|(index, site)| (*index, site.desc))) {
            let is_weak = matches!(desc.kind, SiteKind::WeakExchange)
                || desc.kind.is_atomic() && desc.order != MemoryOrder::SequentiallyConsistent;
            self.has_weak_atomics |= is_weak;
            if desc.kind.is_access() {
                self.add_site(SiteId { module: number, index }, &desc);
            }
        }
        let calls = file.calls.iter().filter(|(_, site)| site.desc.kind.is_access());
        let locations = calls.filter_map(|(_, site)| site.location.as_ref().filter(|l| l.line > 0));
        self.directories.extend(locations.map(|l| l.directory.clone()).chain(tables.directories()));
        self.table.take();
        self.user_lines.take();
        self.files.push(file);
        self.paths.push((module.path.clone(), module.calls));
    }

    /// Whether a site stands for a call on a lock or a similar object.
    pub fn is_on_sync_object(&self, id: SiteId) -> bool {
        self.site(id).is_some_and(|site| site.desc.is_on_sync_object())
    }

    fn add_site(&mut self, id: SiteId, desc: &SiteDesc) {
        match (desc.kind, desc.flags) {
            (SiteKind::Free, FLAG_DYNAMIC) => self.lifetimes.extend([(id, Lifetime::Ends)]),
            (SiteKind::Free, _) => self.frees = true,
            (SiteKind::Write, flags) if flags == FLAG_DYNAMIC | FLAG_ALLOCATION => {
                self.lifetimes.insert(id, Lifetime::Starts);
            }
            (SiteKind::Read | SiteKind::Write | SiteKind::ReadWrite, _) => self.plain_accesses += 1,
            _ => {}
        }
        self.accesses.push(id);
    }

    /// The lines of the user's code that access memory.
    pub fn user_lines(&self) -> Arc<Files> {
        let sites = self.accesses.iter().filter(|id| self.lifetime(**id).is_none()).filter_map(|id| self.site(*id));
        self.user_lines.get_or_init(|| Arc::new(super::user_lines::all(sites))).clone()
    }

    fn table(&self) -> &StatementTable {
        let accesses = || self.accesses.iter().filter_map(|id| Some((self.position(*id)?, *id)));
        self.table.get_or_init(|| StatementTable::of(accesses().chain([(Position::default(), SiteId::LIBRARY_FREE)])))
    }

    fn position(&self, id: SiteId) -> Option<Position> {
        if id == SiteId::LIBRARY_FREE {
            return Some(Position::default());
        }
        let file = self.files.get(usize::from(id.module))?;
        let position = match file.calls.binary_search_by_key(&id.index, |(index, _)| *index) {
            Ok(at) => file.calls[at].1.location.as_ref().map(|l| (l.line, l.column)),
            Err(_) => file.tables().position(id.index),
        };
        Some(position.filter(|(line, _)| *line > 0).unwrap_or_default())
    }

    /// The statement of a site that accesses memory, with its copies.
    fn entry(&self, id: SiteId) -> Option<&Copies> {
        let statements = self.table().at(self.position(id)?, |id| self.site(id));
        statements.iter().find(|(_, copies)| copies.binary_search(&id).is_ok())
    }

    /// A file as it is named in the directory of its compilation, the innermost that it lies in.
    pub fn within<'f>(&self, file: &'f str) -> &'f str {
        let inside = self.directories.iter().filter_map(|d| within(d, file));
        inside.min_by_key(|f| f.len()).unwrap_or(file)
    }

    /// The site with its names.
    pub fn site(&self, id: SiteId) -> Option<Site> {
        if id == SiteId::LIBRARY_FREE {
            return Some(Site::library_free());
        }
        let file = self.files.get(usize::from(id.module))?;
        match file.calls.binary_search_by_key(&id.index, |(index, _)| *index) {
            Ok(at) => Some(file.calls[at].1.clone()),
            Err(_) => file.tables().site(id.index),
        }
    }

    /// The statement of a site that accesses memory.
    pub fn statement(&self, id: SiteId) -> Option<&Statement> {
        self.entry(id).map(|(statement, _)| statement)
    }

    /// All statements.
    pub fn all(&self) -> impl Iterator<Item = &Statement> {
        self.table().all(|id| self.site(id)).map(|(statement, _)| statement)
    }

    /// The sites of all plain reads and writes, if there are at most so many.
    pub fn plain_accesses(&self, most: usize) -> Option<Vec<SiteId>> {
        use SiteKind::{Read, ReadWrite, Write};
        if self.plain_accesses > most {
            return None;
        }
        let plain = self
            .table()
            .all(|id| self.site(id))
            .filter(|(s, copies)| matches!(s.kind, Read | Write | ReadWrite) && self.lifetime(copies[0]).is_none());
        let sites: Vec<SiteId> = plain.flat_map(|(_, copies)| copies).copied().take(most + 1).collect();
        (sites.len() <= most).then_some(sites)
    }

    /// Whether a site is the start or the end of an object's life.
    pub fn lifetime(&self, id: SiteId) -> Option<Lifetime> {
        self.lifetimes.get(&id).copied()
    }

    /// Whether some statement frees a block.
    pub fn frees(&self) -> bool {
        self.frees
    }

    /// The first copy of a site's statement.
    pub fn first_copy(&self, id: SiteId) -> Option<SiteId> {
        self.entry(id)?.1.first().copied()
    }

    /// All copies of a statement, ascending.
    pub fn copies(&self, statement: &Statement) -> Vec<SiteId> {
        let statements = self.table().at((statement.line, statement.column), |id| self.site(id));
        let found = statements.binary_search_by(|(known, _)| known.cmp(statement));
        found.map_or_else(|_| Vec::new(), |at| statements[at].1.clone())
    }

    /// Start of the static variable at this address, where modules are loaded so (number, and where it was put).
    pub fn variable(&self, mut loaded: impl Iterator<Item = (usize, u64)>, address: u64) -> Option<u64> {
        loaded.find_map(|(number, bias)| {
            let file = self.files.get(number)?;
            let at = address.wrapping_sub(bias);
            let after = file.variables.partition_point(|(start, _)| *start <= at);
            let (start, end) = file.variables.get(after.checked_sub(1)?)?;
            (at < *end).then(|| start.wrapping_add(bias))
        })
    }

    /// Whether some atomic operation is weaker than sequentially consistent, as far as that is known.
    pub fn has_weak_atomics(&self) -> bool {
        self.has_weak_atomics
    }

    /// The files whose synchronisation is unseen, and of which the runtime cannot tell when a thread enters them.
    pub fn untracked_code(&self) -> Vec<String> {
        self.untracked(|_| true)
    }

    /// Whether a run that leaves two accesses unordered proves their race.
    pub fn unordered_proves(&self) -> bool {
        self.untracked_code().is_empty()
    }

    /// The untracked files that may have barriers, so that a stale read might be one that they forbid.
    pub fn hidden_barriers(&self) -> Vec<String> {
        self.untracked(super::hidden_barriers::are_in)
    }

    /// `counts` decides for a file that is instrumented for ThreadSanitizer.
    fn untracked(&self, counts: fn(&Path) -> bool) -> Vec<String> {
        let mut places = Vec::new();
        for (file, (path, _)) in self.files.iter().zip(&self.paths) {
            places.extend(file.opaque_units.iter().chain(&file.unlisted).cloned());
            places.extend(file.foreign.iter().filter(|_| !file.is_located).cloned());
            let path = Path::new(path);
            if !file.calls.is_empty() && counts(path) {
                let name = path.file_name().unwrap_or_default().display();
                places.push(format!("ThreadSanitizer's instrumentation in {name}"));
            }
        }
        places
    }

    /// Whether some code is instrumented for ThreadSanitizer, which says nothing of its inline assembly.
    pub fn has_calls(&self) -> bool {
        self.files.iter().any(|f| !f.calls.is_empty())
    }

    /// Files of which it is not known what was linked into them.
    pub fn unlisted(&self) -> impl Iterator<Item = &str> {
        self.files.iter().filter_map(|f| f.unlisted.as_deref())
    }

    /// Objects and archives without sites that are linked in: what they do is not watched.
    pub fn foreign(&self) -> impl Iterator<Item = &str> {
        self.files.iter().flat_map(|f| &f.foreign).map(String::as_str)
    }
}

/// A function across inputs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Function {
    /// Its name, demangled.
    pub name: String,
    /// Source file, if known.
    pub file: String,
    /// Line, 0 unknown.
    pub line: u32,
}
