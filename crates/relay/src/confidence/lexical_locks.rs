//! Recovers an object's own lock where the lockset has lost it.
//!
//! In `lock(&job->pool->mutex); job->pool->done++;` the pointer is read twice. After a merge of paths, the main analysis must
//! assume two objects. For a locking rule it is enough that the source names the same one.

use super::calls::site;
use super::usage::Usage;
use crate::domain::access_path::{Site, Step};
use crate::domain::guard::{Guard, GuardName};
use deadheat_ir::{Function, FunctionId, Operation, Value};

/// The maximum number of nested loads that are compared to decide whether two expressions name the same object.
const MAX_LOADS: usize = 3;

/// The lock of the critical section around an access, if it is a member of the accessed object.
pub(super) fn own_lock(usage: &Usage<'_>, access: Site) -> Option<Guard> {
    let (calls, function) = (&usage.calls, FunctionId::new(access.function));
    let (Operation::Load { address, .. } | Operation::Store { address, .. }) = *calls.operation(access) else {
        return None;
    };
    if usage.locks(access) == 0 {
        return None;
    }
    let mut earlier = (0..access.instruction as usize).rev().map(|at| site(function, at));
    let call = earlier.find(|call| calls.effects(*call).locks != 0)?;
    let (model, arguments) = calls.subject.modelled_call(call)?;
    let acquisition = model.acquires.as_ref()?;
    let body = calls.body(access);
    let (owner, lock) = member(body, *arguments.get(usize::from(acquisition.argument?))?);
    let (object, field) = member(body, address);
    is_same_expression(body, owner, object, MAX_LOADS).then(|| Guard {
        name: GuardName::Relative([Step::at(lock.wrapping_sub(field))].into_iter().collect()),
        mode: acquisition.mode(),
    })
}

fn definition(body: &Function, value: Value) -> Option<&Operation> {
    Some(&body.definition(value.local()?)?.operation)
}

/// Splits an address into a base pointer and a constant offset.
fn member(body: &Function, mut address: Value) -> (Value, i64) {
    let mut offset = 0_i64;
    while let Some(Operation::Offset {
        base,
        constant,
        indices,
        ..
    }) = definition(body, address)
        && indices.is_empty()
        && base.local() < address.local()
    {
        (address, offset) = (*base, offset.wrapping_add(*constant));
    }
    (address, offset)
}

fn is_same_expression(body: &Function, a: Value, b: Value, loads: usize) -> bool {
    let source = |value| match definition(body, value)? {
        Operation::Load { address, .. } if loads > 0 => Some(member(body, *address)),
        _ => None,
    };
    let sources = source(a).zip(source(b));
    a == b || sources.is_some_and(|(a, b)| a.1 == b.1 && is_same_expression(body, a.0, b.0, loads - 1))
}
