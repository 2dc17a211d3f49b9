//! Distinguishes library types from the user's, so that a report names the variable `log`, a `std::vector<int>`, and not
//! `log._M_impl._M_start`.
//!
//! A type belongs to a library if its outermost namespace does. Rust's types have no source file in DWARF, so a namespace is
//! judged by the file of its first function.

use super::dwarf::{Debug, Entry, Unit};
use super::types::Step;
use crate::finding::{Frame, SourceName};
use crate::names;
use gimli::{AttributeValue, DebugInfoOffset, Reader as _, UnitOffset};
use std::collections::HashMap;

const STANDARD_NAMESPACES: [&str; 4] = ["std", "core", "alloc", "__gnu_cxx"];

/// The outermost namespaces in a file's debug information, and which of them belong to libraries.
#[derive(Default)]
pub(super) struct LibraryTypes {
    /// The offsets at which the outermost namespace changes, ascending.
    changes: Vec<(DebugInfoOffset, Option<String>)>,
    is_library: HashMap<String, bool>,
}

impl LibraryTypes {
    /// Records the outermost namespace of a DWARF entry. Must be called for every entry, in order.
    pub(super) fn visit(&mut self, debug: &Debug, unit: &Unit, entry: &Entry, namespace: Option<&str>) {
        if self.changes.last().and_then(|(_, name)| name.as_deref()) != namespace {
            let offset = entry.offset().to_debug_info_offset(&unit.header);
            self.changes.extend(offset.map(|at| (at, namespace.map(String::from))));
        }
        if entry.tag() == gimli::DW_TAG_subprogram
            && let Some(name) = namespace.filter(|name| !self.is_library.contains_key(*name))
            && let Some(frame) = declaring_file(debug, unit, entry)
        {
            // Every file has an anonymous namespace of its own.
            let is_library = !frame.of_user() && !name.starts_with('(');
            self.is_library.insert(name.into(), is_library);
        }
    }

    fn library_namespace_of_type(&self, unit: &Unit, of: UnitOffset) -> Option<&str> {
        let offset = of.to_debug_info_offset(&unit.header)?;
        let after = self.changes.partition_point(|(start, _)| *start <= offset);
        let name = self.changes[..after].last()?.1.as_deref()?;
        (STANDARD_NAMESPACES.contains(&name) || self.is_library.get(name) == Some(&true)).then_some(name)
    }

    /// Whether a type belongs to a library rather than to the user's code.
    pub(super) fn is_library_type(&self, debug: &Debug, unit: &Unit, of: UnitOffset) -> bool {
        self.library_namespace_of_type(unit, of).is_some() || is_class_in_library_file(debug, unit, of)
    }

    /// The name of the part of `variable` that `steps` lead to, omitting members of library types. `None` if the full name is unchanged.
    pub(super) fn source_name(&self, debug: &Debug, unit: &Unit, variable: &str, steps: &[Step]) -> Option<SourceName> {
        let (mut name, mut library_type) = (String::from(variable), None::<String>);
        // Indices inside a library's type, which are kept only if they lead to a member of the user's.
        let mut indices = String::new();
        for step in steps {
            let library = self
                .library_namespace_of_type(unit, step.within)
                .or_else(|| is_class_in_library_file(debug, unit, step.within).then_some(""));
            let is_public = matches!(step.text.as_str(), ".first" | ".second");
            if step.text.starts_with('[') {
                match &library_type {
                    Some(of) if !str::starts_with(of, "std::array<") => indices += &step.text,
                    _ => (name, library_type) = (name + &step.text, None),
                }
            } else if let Some(library) = library.filter(|_| !is_public) {
                let own = unit.entry(step.within).ok().and_then(|entry| debug.name(unit, &entry));
                library_type = library_type.or(own.map(|own| {
                    if library.is_empty() {
                        own
                    } else {
                        names::library_type_name(library, &own)
                    }
                }));
            } else if !step.text.is_empty() {
                // Rust calls the first field of a tuple `__0`.
                let number = step.text.strip_prefix(".__").filter(|n| n.parse::<u32>().is_ok());
                name += &std::mem::take(&mut indices);
                name += &number.map_or(step.text.clone(), |number| format!(".{number}"));
                library_type = None;
            }
        }
        let whole: String = steps.iter().map(|step| step.text.as_str()).collect();
        (name != format!("{variable}{whole}")).then_some(SourceName { name, library_type })
    }
}

/// Whether a class is declared in a library's file. This recognises classes without a namespace, such as Qt's.
fn is_class_in_library_file(debug: &Debug, unit: &Unit, of: UnitOffset) -> bool {
    let class = unit
        .entry(of)
        .ok()
        .filter(|entry| entry.tag() == gimli::DW_TAG_class_type);
    class
        .and_then(|entry| declaring_file(debug, unit, &entry))
        .is_some_and(|frame| !frame.of_user())
}

/// The source file that declares a DWARF entry, as a frame.
fn declaring_file(debug: &Debug, unit: &Unit, entry: &Entry) -> Option<Frame> {
    let AttributeValue::FileIndex(index) = entry.attr_value(gimli::DW_AT_decl_file)? else {
        return None;
    };
    let header = unit.line_program.as_ref()?.header();
    let file = header.file(index)?;
    let mut path = std::path::PathBuf::from(&*unit.comp_dir.as_ref()?.to_string_lossy().ok()?);
    path.extend(file.directory(header).and_then(|directory| debug.text(unit, directory)));
    path.push(debug.text(unit, file.path_name())?);
    Some(Frame {
        file: super::normal(path.to_str()?),
        line: 1,
        ..Frame::default()
    })
}
