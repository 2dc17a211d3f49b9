//! The *place* of an access: the variable or field that it goes to. A user sees all racing pairs on one place as one warning.

use crate::contexts::field_route::FieldRoute;
use crate::contexts::guarded_access::ClassKey;
use crate::domain::access_path::Root;
use crate::warnings::warning::object_of;
use deadheat_ir::{Module, StructId, SymbolId, SymbolKind};

/// The variable or struct field that an access goes to, by which warnings are grouped. All elements of an array count as one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Place {
    /// A global variable, and the offset of the member if it is a struct.
    Variable(SymbolId, u64),
    /// A field of any object of its struct, or the memory behind that field.
    Field(FieldRoute),
}

impl Place {
    /// The variable or field that a class of accesses (those with the same address, thread and locks) goes to, if it is known.
    pub fn of_access_class(module: &Module, class: &ClassKey) -> Option<Place> {
        let Some(Root::Global(number)) = object_of(class) else {
            return class.route.map(Place::Field);
        };
        let SymbolKind::Variable { structure, .. } = module.symbols.get(number as usize)?.kind else {
            return None;
        };
        let offset = class.path.as_ref()?.last().offset;
        let member = structure.map_or(0, |structure| containing_member_offset(module, structure, offset));
        Some(Place::Variable(SymbolId::new(number), member))
    }

    /// The variable or field that a pair of accesses goes to. If one access covers a whole struct, the other determines the member.
    pub fn of_pair(module: &Module, mut sides: [&ClassKey; 2]) -> Option<Place> {
        sides.sort_by_key(|class| class.size);
        let places = sides.map(|class| Place::of_access_class(module, class));
        let variable = places
            .iter()
            .flatten()
            .find(|place| matches!(place, Place::Variable(..)));
        let same_size = sides[0].size == sides[1].size;
        variable.copied().filter(|_| same_size).or(places[0]).or(places[1])
    }
}

/// The offset of the innermost member that contains a byte of a struct, or of an array of structs.
fn containing_member_offset(module: &Module, structure: StructId, offset: i64) -> u64 {
    let layout = &module[structure];
    let inside = offset.rem_euclid(layout.size.max(1) as i64) as u64;
    let Some(field) = layout.fields.iter().rfind(|field| field.offset <= inside) else {
        return 0;
    };
    let nested = |nested| containing_member_offset(module, nested, (inside - field.offset) as i64);
    field.offset + field.nested.map_or(0, nested)
}
