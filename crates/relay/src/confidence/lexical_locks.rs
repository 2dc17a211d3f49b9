//! Recovers an object's own lock where the lockset has lost it.
//!
//! In `lock(&job->pool->mutex); job->pool->done++;` the pointer is read twice. After a merge of paths, the main analysis must
//! assume two objects. For a locking rule it is enough that the source names the same one.

use super::calls::site_of_instruction;
use super::usage::InstructionFacts;
use crate::domain::access_path::{Site, Step};
use crate::domain::guard::{Guard, GuardName};
use deadheat_ir::{Function, FunctionId, Operation, Value};

/// The maximum number of nested loads that are compared to decide whether two expressions name the same object.
const MAX_COMPARED_LOAD_DEPTH: usize = 3;

/// The lock of the critical section around an access, if it is a member of the accessed object.
pub(super) fn held_lock_of_accessed_object(usage: &InstructionFacts<'_>, access: Site) -> Option<Guard> {
    let (calls, function) = (&usage.calls, FunctionId::new(access.function));
    let (Operation::Load { address, .. } | Operation::Store { address, .. }) = *calls.operation_at(access) else {
        return None;
    };
    if usage.max_locks_held_at(access) == 0 {
        return None;
    }
    let mut earlier = (0..access.instruction as usize)
        .rev()
        .map(|at| site_of_instruction(function, at));
    let call = earlier.find(|call| calls.sync_effects_at(*call).locks != 0)?;
    let (model, arguments) = calls.subject.modelled_call(call)?;
    let acquisition = model.acquires.as_ref()?;
    let body = calls.enclosing_function(access);
    let (owner, lock) = split_base_and_offset(body, *arguments.get(usize::from(acquisition.argument?))?);
    let (object, field) = split_base_and_offset(body, address);
    is_same_expression(body, owner, object, MAX_COMPARED_LOAD_DEPTH).then(|| Guard {
        name: GuardName::Relative([Step::at(lock.wrapping_sub(field))].into_iter().collect()),
        mode: acquisition.mode(),
    })
}

fn defining_operation(body: &Function, value: Value) -> Option<&Operation> {
    Some(&body.definition(value.local()?)?.operation)
}

/// Splits an address into a base pointer and a constant offset.
fn split_base_and_offset(body: &Function, mut address: Value) -> (Value, i64) {
    let mut offset = 0_i64;
    while let Some(Operation::Offset {
        base,
        constant,
        indices,
        ..
    }) = defining_operation(body, address)
        && indices.is_empty()
        && base.local() < address.local()
    {
        (address, offset) = (*base, offset.wrapping_add(*constant));
    }
    (address, offset)
}

fn is_same_expression(body: &Function, a: Value, b: Value, loads: usize) -> bool {
    let source = |value| match defining_operation(body, value)? {
        Operation::Load { address, .. } if loads > 0 => Some(split_base_and_offset(body, *address)),
        _ => None,
    };
    let sources = source(a).zip(source(b));
    a == b || sources.is_some_and(|(a, b)| a.1 == b.1 && is_same_expression(body, a.0, b.0, loads - 1))
}
