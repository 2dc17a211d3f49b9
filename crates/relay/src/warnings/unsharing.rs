//! Unsharing (RELAY, section 4.2, figure 9): an object is taken out of a shared structure under a lock and used without it.
//!
//! Whether the structure was the only way to the object is not known, so this is a pattern for the rank and silences nothing.
//! It is read off one function's instructions: a pointer is read; then what its object points to is stored elsewhere (its
//! successor takes its place), or null where it was read; then a lock is given back. Or it is exchanged for null.

use crate::domain::access_path::Site;
use crate::program::induction::Term;
use crate::program::subject::Subject;
use deadheat_ir::{Class, Constant, Function, FunctionId, Operation, RmwOperator, Value};
use rayon::prelude::*;
use rustc_hash::{FxHashMap, FxHashSet};

/// The accesses to objects that their function has taken out.
pub(crate) fn accesses(subject: &Subject<'_>) -> FxHashSet<Site> {
    let numbers = (0..subject.module.functions.len() as u32).into_par_iter();
    let all: Vec<Site> = numbers
        .flat_map_iter(|n| of_function(subject, FunctionId::new(n)))
        .collect();
    all.into_iter().collect()
}

fn of_function(subject: &Subject<'_>, id: FunctionId) -> Vec<Site> {
    let body = &subject.module[id];
    let object = |address: Value| Term::of(subject.module, body, address).variable;
    let is_null = |v: Value| {
        matches!(
            subject.module.constant(v),
            Some(Constant::Null | Constant::Integer { value: 0, .. })
        )
    };
    let mut read: FxHashMap<(Option<Value>, i64), Value> = FxHashMap::default();
    let (mut unlinked, mut taken, mut found) = (Vec::new(), FxHashSet::default(), Vec::new());
    let blocks = subject.shapes[id.index()].order.iter();
    for at in blocks.flat_map(|block| body.blocks[*block].range()) {
        let site = Site {
            function: id.number(),
            instruction: at as u32,
        };
        let operation = &body.instructions[at].operation;
        let result = Value::Local(body.local_of(at));
        match operation {
            Operation::Load { address, access } | Operation::Store { address, access, .. } => {
                let place = Term::of(subject.module, body, *address);
                found.extend(place.variable.filter(|o| taken.contains(o)).map(|_| site));
                let place = (place.variable, place.constant);
                match operation {
                    _ if access.class != Class::Pointer => {}
                    Operation::Store { value, .. } if is_null(*value) => unlinked.extend(read.get(&place).copied()),
                    Operation::Store { value, .. } => {
                        let holder = read_at(body, *value).and_then(object);
                        let was_read = |o: &Value| read_at(body, *o).is_some() && Some(*o) != place.0;
                        unlinked.extend(holder.filter(was_read));
                    }
                    _ => drop(read.insert(place, result)),
                }
            }
            Operation::ReadModifyWrite {
                operator: RmwOperator::Exchange,
                value,
                ..
            } if is_null(*value) => drop(taken.insert(result)),
            _ if subject.modelled_call(site).is_some_and(|(m, _)| m.releases.is_some()) => {
                taken.extend(unlinked.drain(..))
            }
            _ => {}
        }
    }
    found
}

/// The address at which a value was read.
fn read_at(body: &Function, value: Value) -> Option<Value> {
    match body.definition(value.local()?)?.operation {
        Operation::Load { address, .. } => Some(address),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::models::Models;
    use crate::program::points_to::Pointers;
    use deadheat_ir::{Program, parse};
    use deadheat_points_to::{Limits, PointsTo};

    /// Whether the last store is to what was taken out, after these instructions under the lock.
    fn is_taken(locked: &str) -> bool {
        let text = format!(
            "module \"t.c\"\nglobal @list internal 8\nglobal @lock internal 40\n\
             declare @pthread_mutex_unlock (ptr) i32\ndefine @f () void {{\nb0:\n  %mine = load ptr 8 @list\n{locked}\
             call @pthread_mutex_unlock(@lock)\n  %value = offset %mine + 8\n  store i32 4 1i32 to %value\n  return\n}}\n"
        );
        let program = Program::link(vec![parse(&text).unwrap()]);
        let models = Models::built_in().unwrap();
        let points_to = PointsTo::analyse(&program, &models, &Limits::default());
        !accesses(&Subject::new(&program.module, &models, &Pointers(&points_to))).is_empty()
    }

    #[test]
    fn what_is_only_looked_up_is_not_taken_out() {
        assert!(is_taken("%next = load ptr 8 %mine\nstore ptr 8 %next to @list\n"));
        assert!(is_taken("store ptr 8 null to @list\n"));
        assert!(!is_taken("%next = load ptr 8 %mine\n"));
    }
}
