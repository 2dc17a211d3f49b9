//! The locks of an access, as the source would name them.

use crate::contexts::guarded_access::ClassKey;
use crate::domain::access_path::{Root, Site, Step};
use crate::domain::guard::GuardName;
use crate::domain::relative_lockset::Mode;
use crate::program::subject::Subject;
use crate::warnings::naming;
use deadheat_ir::{Module, Operation, StructId};

/// The names of the locks that an access holds. A lock that is known both by its address and by its distance from the data
/// is named once.
pub fn held(subject: &Subject<'_>, class: &ClassKey, site: Site) -> Vec<(String, Mode)> {
    let is_relative = |name: &GuardName| matches!(name, GuardName::Relative(_));
    let is_same = |absolute: &GuardName, relative: &GuardName| match (absolute, relative, &class.path) {
        (GuardName::Absolute(lock), GuardName::Relative(steps), Some(data)) => {
            let at = lock.steps.get(data.steps.len() - 1);
            lock.root == data.root && at.is_some_and(|at| at.offset.wrapping_sub(data.last().offset) == steps[0].offset)
        }
        (GuardName::SomeOf(lock), GuardName::Relative(_), Some(data)) => lock.root == data.root,
        _ => false,
    };
    let is_variable =
        |name: &GuardName| matches!(name, GuardName::Absolute(p) if matches!(p.root, Root::Global(_)) && !p.loads());
    let has_better_name = |name: &GuardName| {
        let mut others = class.guards.iter().map(|guard| &guard.name);
        match is_relative(name) {
            true => others.any(|other| is_same(other, name) && is_variable(other)),
            false => !is_variable(name) && others.any(|other| is_same(name, other)),
        }
    };
    let guards = class.guards.iter().filter(|guard| !has_better_name(&guard.name));
    let mut names: Vec<_> = guards
        .map(|guard| (source_name_of_lock(subject, &guard.name, class, site), guard.mode))
        .collect();
    names.dedup();
    names
}

/// The name of one lock of an access: `list_lock`, `conn->lock`.
pub fn source_name_of_lock(subject: &Subject<'_>, lock: &GuardName, class: &ClassKey, site: Site) -> String {
    let steps = match lock {
        GuardName::Absolute(lock) | GuardName::SomeOf(lock) | GuardName::Element(lock, _) => {
            return simplify_lock_name(naming::lock(subject, lock));
        }
        GuardName::Relative(steps) => steps,
    };
    let distance = steps[0].offset;
    if let Some(data) = class
        .path
        .as_deref()
        .filter(|p| matches!(p.root, Root::Global(_)) && !p.loads())
    {
        let mut lock = data.clone().plus(distance);
        lock.steps
            .extend(steps[1..].iter().filter(|step| **step != Step::at(0)).cloned());
        return simplify_lock_name(naming::lock(subject, &lock));
    }
    let member = |(structure, position): (StructId, i64)| {
        member_name_at_offset(subject.module, structure, position.checked_add(distance)?)
    };
    let named = enclosing_structs(subject.module, class, site)
        .into_iter()
        .find_map(member);
    named.unwrap_or_else(|| match distance < 0 {
        true => format!("{} bytes before the data", distance.unsigned_abs()),
        false => format!("{distance} bytes after the data"),
    })
}

/// Simplifies a lock's name. A lock behind a pointer is named by the pointer: `locks[…]` for `locks->[…]+0`.
fn simplify_lock_name(name: String) -> String {
    let name = name.replace("->[…]", "[…]");
    name.trim_end_matches("+0").trim_end_matches("->").into()
}

/// The structs that contain the accessed field, innermost first, each with the field's position in it.
fn enclosing_structs(module: &Module, class: &ClassKey, site: Site) -> Vec<(StructId, i64)> {
    let mut found = Vec::from_iter(class.tag.map(|tag| (module[tag].structure, module[tag].offset as i64)));
    let body = &module.functions[site.function as usize];
    let (Operation::Load { mut address, .. } | Operation::Store { mut address, .. }) =
        body.instructions[site.instruction as usize].operation
    else {
        return found;
    };
    let mut position = 0_i64;
    while let Some(Operation::Offset {
        base, constant, path, ..
    }) = address
        .local()
        .and_then(|local| body.definition(local))
        .map(|defined| &defined.operation)
        && base.local() < address.local()
    {
        position = position.wrapping_add(*constant);
        found.extend(path.first().map(|tag| (module[*tag].structure, position)));
        address = *base;
    }
    found
}

/// The name of the struct member at an offset, such as `conn->lock`.
fn member_name_at_offset(module: &Module, structure: StructId, offset: i64) -> Option<String> {
    let layout = &module[structure];
    let offset = u64::try_from(offset).ok().filter(|offset| *offset < layout.size)?;
    let field = layout.fields.iter().rfind(|field| field.offset <= offset)?;
    Some(format!("{}->{}", &module[layout.name], &module[field.name?]))
}
