//! The field of a struct by which an access comes to its memory.
//!
//! Where a program allocates and frees through functions of its own, unification takes nearly all of its heap for one
//! object. Types still say much: what `log->pages[0]` leads to in one function is likely what it leads to in another. That
//! is no proof of anything, so it silences nothing: it says which accesses of a crowded [`bucket`](crate::warnings::bucket) are
//! compared with each other in any case, and what a warning about them is called.
//!
//! Read off one function's instructions, so the same in every context; at most [`STEPS`] of them for an access.

use deadheat_ir::{CastKind, Function, Operation, TagId, Value};

/// Instructions that are looked at for one address.
const STEPS: usize = 12;

/// The last field on the way to some memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FieldRoute {
    /// The field.
    pub field: TagId,
    /// Pointers that are followed from it; none: the memory is in the field.
    pub loads: u8,
}

impl FieldRoute {
    /// The field itself.
    pub(crate) fn to(field: TagId) -> FieldRoute {
        FieldRoute { field, loads: 0 }
    }

    /// Of an address; of one that may be several, the first that has a route.
    pub(crate) fn of(function: &Function, address: Value) -> Option<FieldRoute> {
        back(function, address, 0, &mut { STEPS })
    }
}

/// Goes back from a value, behind which so many pointers are followed.
fn back(function: &Function, value: Value, loads: u8, steps: &mut usize) -> Option<FieldRoute> {
    let operation = &function.definition(value.local()?)?.operation;
    *steps = steps.checked_sub(1)?;
    let (field, from, loads) = match operation {
        Operation::Offset { base, path, .. } => (path.last().copied(), *base, loads),
        Operation::Load { address, access } => (access.tag, *address, loads + 1),
        Operation::Cast {
            kind: CastKind::Same,
            value,
        } => (None, *value, loads),
        Operation::Select { yes, no, .. } => {
            return [yes, no].into_iter().find_map(|v| back(function, *v, loads, steps));
        }
        Operation::Phi { incoming } => {
            // What a loop begins with stands before its phi; what comes round again leads back to the phi.
            let mut earlier = incoming.iter().filter(|(_, v)| v.local() < value.local());
            return earlier.find_map(|(_, v)| back(function, *v, loads, steps));
        }
        _ => return None,
    };
    match field {
        Some(field) => Some(FieldRoute { field, loads }),
        None => back(function, from, loads, steps),
    }
}
