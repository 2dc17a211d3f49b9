//! Counts the functions that `no_sanitize("thread")` or an ignorelist exempts in a program and its libraries.

use deadheat_confirm::PerFile;
use deadheat_report::Notice;
use deadheat_report::notice::SanitizerNotice;
use deadheat_wire::object::{META, UNITS};
use deadheat_wire::record::Module;
use deadheat_wire::sites::{Section, Tables, Unit};
use object::{Object, ObjectSection};
use std::collections::BTreeSet;
use std::path::Path;

/// The notice that lists the functions of these modules that `no_sanitize("thread")` or an ignorelist exempts from race detection, if there
/// are any.
pub fn exempt_functions_notice(modules: &[Module]) -> Option<Notice> {
    static EXEMPT_UNITS_CACHE: PerFile<Vec<Unit>> = PerFile::new();
    let paths: BTreeSet<&Path> = modules.iter().map(|module| Path::new(&module.path)).collect();
    let of_file = |path| EXEMPT_UNITS_CACHE.get(path, || units_with_exempt_functions(path).unwrap_or_default());
    let units: Vec<Unit> = paths.into_iter().flat_map(of_file).collect();
    let functions = units.iter().map(|unit| u64::from(unit.no_sanitize)).sum();
    let sources = units.into_iter().map(|unit| unit.name).collect();
    (functions > 0).then(|| SanitizerNotice::Exempt { functions, sources }.into())
}

fn units_with_exempt_functions(path: &Path) -> Option<Vec<Unit>> {
    let bytes = deadheat_confirm::run::mapped::map(path).ok()?;
    let elf = object::File::parse(&*bytes).ok()?;
    let section = |name| {
        let section = elf.section_by_name(name)?;
        Some(Section {
            address: section.address(),
            bytes: section.data().ok()?,
        })
    };
    let tables = Tables {
        units: section(UNITS)?,
        meta: section(META)?,
        ..Tables::default()
    };
    Some(tables.units().into_iter().filter(|unit| unit.no_sanitize > 0).collect())
}
