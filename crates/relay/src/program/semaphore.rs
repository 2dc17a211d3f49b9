//! Semaphores that are locks: a variable that is set to 1 once, and posted only by a function that has waited for it and not
//! posted it since. Then its value and the number of those who are between a wait and a post add up to 1 at most.
//!
//! Any other semaphore keeps nobody out. Cost: for each post, its function's blocks once.

use crate::program::models::Model;
use crate::program::subject::Subject;
use deadheat_ir::{Constant, Function, FunctionId, Module, Operation, SymbolId, Value};
use std::collections::{BTreeMap, BTreeSet};

/// A variable and an offset in it.
pub(crate) type Place = (SymbolId, i64);

/// What a call does to a semaphore.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Use {
    /// Sets it; to 1?
    Sets(bool),
    Waits,
    Posts,
}

/// The place that an operand is the address of.
pub(crate) fn place(module: &Module, operand: Value) -> Option<Place> {
    match module.constant(operand)? {
        Constant::Address { symbol, offset, .. } => Some((*symbol, *offset)),
        _ => None,
    }
}

/// The semaphores that are locks.
pub(crate) fn locks(subject: &Subject<'_>) -> BTreeSet<Place> {
    let module = subject.module;
    let mut uses: BTreeMap<Place, BTreeMap<FunctionId, BTreeMap<usize, Use>>> = BTreeMap::new();
    // Classes of those that are set or posted through a pointer.
    let mut unnamed = BTreeSet::new();
    for (id, function) in module.functions() {
        for (at, instruction) in function.instructions.iter().enumerate() {
            let Some((operand, used)) = use_of(subject, &instruction.operation) else {
                continue;
            };
            if let Some(place) = place(module, operand) {
                uses.entry(place).or_default().entry(id).or_default().insert(at, used);
            } else if used != Use::Waits {
                unnamed.extend(subject.aliasing.pointee(id, operand).map(|cell| cell.class));
            }
        }
    }
    uses.retain(|(symbol, _), functions| {
        let all = functions.values().flat_map(BTreeMap::values);
        let named = subject
            .aliasing
            .object(*symbol)
            .is_some_and(|c| !unnamed.contains(&c.class));
        named
            && all.filter(|u| matches!(u, Use::Sets(_))).eq([&Use::Sets(true)])
            && functions
                .iter()
                .all(|(id, uses)| posts_what_it_took(&module[*id], uses))
    });
    uses.into_keys().collect()
}

/// The semaphore that an operation uses, and how.
fn use_of(subject: &Subject<'_>, operation: &Operation) -> Option<(Value, Use)> {
    let Operation::Call { callee, arguments, .. } = operation else {
        return None;
    };
    let model: &Model = subject.model(subject.callee(*callee)?)?;
    let semaphore = model.semaphore.as_ref()?;
    let argument = |n: u16| arguments.get(usize::from(n)).copied();
    let used = match semaphore.value {
        Some(n) => Use::Sets(subject.module.integer(argument(n)?) == Some(1)),
        None if model.releases.is_some() => Use::Posts,
        None => Use::Waits,
    };
    Some((argument(semaphore.argument)?, used))
}

/// Whether on each way to a post the last use before it is a wait.
fn posts_what_it_took(function: &Function, uses: &BTreeMap<usize, Use>) -> bool {
    let predecessors = function.predecessors();
    let mut posts = uses.iter().filter(|(_, used)| **used == Use::Posts);
    posts.all(|(post, _)| {
        let mut seen = vec![false; function.blocks.len()];
        let mut due = vec![(function.blocks.partition_point(|b| b.end as usize <= *post), *post)];
        while let Some((block, end)) = due.pop() {
            match uses.range(function.blocks[block].start as usize..end).next_back() {
                Some((_, Use::Waits)) => {}
                None if block != 0 => {
                    let before = predecessors[block].iter().map(|b| b.index());
                    let new = before.filter(|b| !std::mem::replace(&mut seen[*b], true));
                    due.extend(new.map(|b| (b, function.blocks[b].end as usize)));
                }
                _ => return false,
            }
        }
        true
    })
}
