//! The fields of Python objects.

use super::dwarf::{Entry, Unit};
use super::types;
use super::variables::Variables;

impl Variables {
    /// For each structure of `size` bytes that starts with a Python object header, returns its name and its member at `offset`.
    pub(super) fn python_fields(&self, size: u64, offset: u64) -> Vec<(String, String)> {
        let mut fields = Vec::new();
        for unit in &self.debug.units {
            let (mut entries, mut structures) = (unit.entries(), Vec::new());
            while let Ok(Some(entry)) = entries.next_dfs() {
                let is_structure = matches!(
                    entry.tag(),
                    gimli::DW_TAG_structure_type | gimli::DW_TAG_class_type | gimli::DW_TAG_typedef
                );
                if is_structure && types::size(unit, entry.offset()) == size {
                    structures.push(entry.clone());
                }
            }
            fields.extend(
                structures
                    .iter()
                    .filter_map(|structure| self.python_type_and_field_name(unit, structure, offset)),
            );
        }
        fields
    }

    fn python_type_and_field_name(&self, unit: &Unit, structure: &Entry, offset: u64) -> Option<(String, String)> {
        let path = |offset| {
            String::from_iter(
                types::path(&self.debug, unit, structure.offset(), offset)
                    .0
                    .into_iter()
                    .map(|step| step.text),
            )
        };
        let name = self.debug.name(unit, structure).unwrap_or_default();
        let field = path(0).contains(".ob_base").then(|| path(offset))?;
        Some((name, field.rsplit(".ob_base").next()?.strip_prefix('.')?.into()))
    }
}
