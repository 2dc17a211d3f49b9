//! Names the struct field at an offset in a heap block.
//!
//! A heap block has no type of its own. Its candidate types are those that fit the block and that the variables of the allocating and
//! accessing functions point to. A candidate counts only if the source line of the access names its field, so that an unrelated type of the
//! right size is not chosen. Without the source, the size must match exactly.

use super::dwarf::{Entry, Unit, reference};
use super::types;
use super::variables::{Function, Variables};
use crate::finding::SourceName;
use gimli::UnitOffset;
use std::collections::{HashMap, HashSet, VecDeque};

/// The maximum number of types that are examined for one function.
const MAX_TYPES_PER_FUNCTION: usize = 4096;
/// The maximum size of a header before the object in a heap block, as in the blocks of `Arc` and `make_shared`.
const MAX_BLOCK_HEADER_BYTES: u64 = 24;

/// A structure that a variable points to: the DWARF entry by which it is named (possibly a typedef), and its size.
type PointeeStruct = (UnitOffset, u64);

/// A cache of type and field lookups. A search asks about the same functions and fields for hundreds of race candidates.
#[derive(Default)]
pub(super) struct KnownFields {
    /// The structures that a function's variables point to, by the function's start address.
    pointees: HashMap<u64, Vec<PointeeStruct>>,
    /// The name of a field and whether it is a pointer, by compilation unit, type and offset.
    fields: HashMap<(usize, UnitOffset, u64), Option<(SourceName, bool)>>,
}

/// A struct field that may be the one at the accessed offset of a heap block.
pub(super) struct FieldCandidate {
    /// The type and the field: `job.next`.
    pub name: SourceName,
    /// Whether the type has exactly the size of the heap block.
    pub has_block_size: bool,
    /// Whether the heap block is much larger than the type. That is weak evidence: any small type fits, as an element of an array.
    pub is_much_smaller_than_block: bool,
    /// Whether the field is a pointer, and so cannot itself be a lock.
    pub is_pointer: bool,
}

impl FieldCandidate {
    /// Whether one of these source lines mentions the field, or a field that contains it.
    pub fn is_named_in(&self, lines: &[String]) -> bool {
        let (_, fields) = self.name.name.split_once('.').unwrap_or_default();
        identifiers_in(fields).any(|field| lines.iter().any(|line| identifiers_in(line).any(|word| word == field)))
    }
}

fn identifiers_in(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_')
        .filter(|word| word.starts_with(|c: char| !c.is_numeric()))
}

/// The only candidate that is a member of the function's own class and is named in this source line. C++ needs no `this->` for it.
pub(super) fn own_member(candidates: &[FieldCandidate], function: &str, line: &str) -> Option<SourceName> {
    let scope = function.split(['(', '<']).next()?;
    let is_own = |name: &&SourceName| {
        name.name.split_once('.').is_some_and(|(class, member)| {
            let is_named = identifiers_in(member).all(|word| identifiers_in(line).any(|own| own == word));
            let is_used = identifiers_in(member)
                .last()
                .is_some_and(|last| text_before_each_use(line, last).next().is_some());
            is_named && is_used && scope.split("::").any(|part| part == class)
        })
    };
    let mut own = candidates.iter().map(|candidate| &candidate.name).filter(is_own);
    let first = own.next()?;
    own.all(|other| other.name == first.name).then(|| first.clone())
}

/// Picks the candidate field that these source lines name, unless other candidates contradict it. Without source, `lines` is empty.
pub(super) fn chosen(mut candidates: Vec<FieldCandidate>, lines: &[String]) -> Option<SourceName> {
    let fields = |candidate: &FieldCandidate| candidate.name.name.split_once('.').unwrap_or_default().1.to_owned();
    let is_named = |word: &str| lines.iter().any(|line| identifiers_in(line).any(|own| own == word));
    let is_selected = |word: &str| lines.iter().any(|line| line_accesses_member(line, word));
    candidates.retain(|candidate| match candidate.is_much_smaller_than_block {
        true => identifiers_in(&fields(candidate)).last().is_some_and(is_selected),
        false => identifiers_in(&fields(candidate)).any(is_named) || lines.is_empty() && candidate.has_block_size,
    });
    if candidates.iter().any(|candidate| candidate.has_block_size) {
        candidates.retain(|candidate| candidate.has_block_size);
    }
    // A structure may begin with another one, and fill a block of the same size.
    let first = candidates.first()?;
    let last_field = |candidate: &FieldCandidate| candidate.name.name.rsplit('.').next().map(String::from);
    let agrees = |other: &FieldCandidate| {
        last_field(other) == last_field(first) && (other.has_block_size || other.name == first.name)
    };
    candidates.iter().all(agrees).then(|| first.name.clone())
}

/// Whether a source line has `.member` or `->member` that is not itself dereferenced with `->`.
fn line_accesses_member(line: &str, member: &str) -> bool {
    text_before_each_use(line, member).any(|before| before.ends_with('.') || before.ends_with("->"))
}

/// For each use of `name` in a source line that is not dereferenced with `->`, yields the text before it.
fn text_before_each_use<'a>(line: &'a str, name: &'a str) -> impl Iterator<Item = &'a str> {
    line.match_indices(name).filter_map(move |(at, _)| {
        let after = &line[at + name.len()..];
        let goes_on = after.starts_with("->") || after.starts_with(|c: char| c.is_alphanumeric() || c == '_');
        (!goes_on).then(|| &line[..at])
    })
}

impl Variables {
    /// The fields that may lie at `offset` in a heap block of `size` bytes, among the types reachable from the variables of the function at
    /// `pc`. Types that are fewer pointers away come first.
    pub(super) fn heap_fields(&self, pc: u64, size: u64, offset: u64) -> Vec<FieldCandidate> {
        let Some(function) = self.function_at(pc) else {
            return Vec::new();
        };
        let (unit, known) = (&self.debug.units[function.unit], &mut *self.known_fields.borrow_mut());
        let read = || reachable_pointee_structs(unit, self.variable_types(unit, function).unwrap_or_default());
        let mut field = |named, offset| {
            let entry = known.fields.entry((function.unit, named, offset));
            entry
                .or_insert_with(|| self.field_at_offset(unit, named, offset))
                .clone()
        };
        let mut candidates = Vec::new();
        for &(named, own) in &*known.pointees.entry(function.start).or_insert_with(read) {
            let Some(rest) = size.checked_sub(own).filter(|_| own > 0) else {
                continue;
            };
            // It may be an element of an array, follow a header, or be followed by a flexible member.
            let element = size.is_multiple_of(own).then(|| offset - offset % own);
            let after_header = (rest <= MAX_BLOCK_HEADER_BYTES).then_some(rest & !7);
            let starts = [element, after_header, Some(0)].into_iter().flatten();
            let names = starts.filter_map(|start| field(named, offset.checked_sub(start)?));
            candidates.extend(names.map(|(name, is_pointer)| FieldCandidate {
                name,
                is_pointer,
                has_block_size: rest == 0,
                is_much_smaller_than_block: rest > MAX_BLOCK_HEADER_BYTES,
            }));
        }
        candidates
    }

    /// The name of the field at an offset in a type, and whether it is a pointer. The name starts at the outermost user-defined type.
    fn field_at_offset(&self, unit: &Unit, of: UnitOffset, offset: u64) -> Option<(SourceName, bool)> {
        let (steps, _) = types::path(&self.debug, unit, of, offset);
        let first = steps.iter().position(|step| {
            !step.text.starts_with('[') && !self.libraries.is_library_type(&self.debug, unit, step.within)
        })?;
        // An anonymous structure has the name of its typedef.
        let name_of = |at| self.debug.name(unit, &unit.entry(at).ok()?);
        let root = name_of(steps[first].within).or_else(|| name_of(of).filter(|_| first == 0))?;
        let root = root.split('<').next().unwrap_or_default();
        let whole = || SourceName {
            name: steps[first..].iter().fold(root.into(), |name, step| name + &step.text),
            library_type: None,
        };
        let name = self
            .libraries
            .source_name(&self.debug, unit, root, &steps[first..])
            .unwrap_or_else(whole);
        let is_pointer =
            types::resolve(unit, steps.last()?.of).is_some_and(|of| of.tag() == gimli::DW_TAG_pointer_type);
        name.name.contains('.').then_some((name, is_pointer))
    }

    /// The types of a function's variables, followed by those of the static variables of its compilation unit.
    fn variable_types(&self, unit: &Unit, function: &Function) -> Option<Vec<UnitOffset>> {
        let (mut entries, mut found) = (unit.entries_at_offset(function.at).ok()?, Vec::new());
        let outer = entries.next_dfs().ok()??.depth();
        while let Some(entry) = entries.next_dfs().ok()?.filter(|entry| entry.depth() > outer) {
            if matches!(entry.tag(), gimli::DW_TAG_variable | gimli::DW_TAG_formal_parameter) {
                found.extend(self.debug.type_of(unit, entry));
            }
        }
        found.extend(self.static_types(function.unit));
        Some(found)
    }
}

/// The structures that values of the `roots` types point to, directly or through other structures.
fn reachable_pointee_structs(unit: &Unit, roots: Vec<UnitOffset>) -> Vec<PointeeStruct> {
    let mut open = VecDeque::from_iter(roots.into_iter().map(|at| (at, false)));
    let (mut seen, mut found) = (HashSet::new(), Vec::new());
    while let Some((named, is_pointed_to)) = open.pop_front().filter(|_| seen.len() < MAX_TYPES_PER_FUNCTION) {
        let Some(entry) = types::resolve(unit, named).filter(|entry| seen.insert((entry.offset(), is_pointed_to)))
        else {
            continue;
        };
        match entry.tag() {
            gimli::DW_TAG_structure_type | gimli::DW_TAG_class_type => {
                found.extend(is_pointed_to.then(|| (named, types::size(unit, entry.offset()))));
                open.extend(member_types(unit, &entry).into_iter().map(|of| (of, false)));
            }
            tag => open.extend(reference(&entry, gimli::DW_AT_type).map(|of| (of, tag != gimli::DW_TAG_array_type))),
        }
    }
    found
}

fn member_types(unit: &Unit, structure: &Entry) -> Vec<UnitOffset> {
    let (mut tree, mut found) = (unit.entries_tree(Some(structure.offset())).ok(), Vec::new());
    let mut children = tree
        .as_mut()
        .and_then(|tree| tree.root().ok())
        .map(|root| root.children());
    while let Some(child) = children.as_mut().and_then(|children| children.next().ok()?) {
        if matches!(child.entry().tag(), gimli::DW_TAG_member | gimli::DW_TAG_inheritance) {
            found.extend(reference(child.entry(), gimli::DW_AT_type));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_own_member_that_the_line_only_follows_is_not_the_accessed_field() {
        let candidate = FieldCandidate {
            name: SourceName {
                name: "Handler.m_priv".into(),
                library_type: None,
            },
            has_block_size: false,
            is_much_smaller_than_block: true,
            is_pointer: false,
        };
        let candidates = [candidate];
        let is_named = |line| own_member(&candidates, "Handler::error()", line).is_some();
        assert!(is_named("m_priv.reset();") && !is_named("m_priv->reported = true;"));
    }

    #[test]
    fn a_variable_or_a_followed_pointer_is_no_selected_member() {
        let line = "priv->last = clock->inner->slots[at].state_word;";
        let selected = ["priv", "last", "inner", "slots", "state"].map(|word| super::line_accesses_member(line, word));
        assert_eq!(selected, [false, true, false, true, false]);
    }
}
