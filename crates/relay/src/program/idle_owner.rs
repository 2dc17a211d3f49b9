//! Memory whose owner does not run, while other threads of the same creation do.
//!
//! Threads that a loop creates have one name, so [`crate::threads::parallelism`] knows only that some of them run. Where each is given
//! memory of its own, two more orders are read off the instructions: the element that a round prepares belongs to a thread
//! that this round has yet to create; and the object that holds a handle belongs, once that handle is joined, to a thread that
//! is over. Either keeps an access apart from what those threads do to their own memory, and from nothing else.

use crate::domain::access_path::{Path, Root, Site, Symbol};
use crate::domain::symbolic_value::SymbolicValue;
use crate::program::induction::Term;
use crate::program::induction::counters;
use crate::program::subject::Subject;
use deadheat_ir::{Function, FunctionId, Operation, Value};
use rustc_hash::FxHashMap;

/// Operations that two addresses are compared through.
const NESTED: u32 = 6;

/// Why the thread of a creation that owns the accessed memory does not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Idle {
    /// It is not created yet.
    Unborn(Site),
    /// It was joined.
    Joined(Site),
}

/// An instruction before or after which an owner is idle.
#[derive(Debug)]
enum Turn {
    /// A creation in a loop with one counter, and in no other loop.
    Creates { at: usize, counter: Site },
    /// A join of a handle that was read in the object which its thread was given.
    Joins { at: usize, object: Value, creation: Site },
}

/// Those of each function, in order.
#[derive(Debug, Default)]
pub(crate) struct Turns(FxHashMap<u32, Vec<Turn>>);

impl Turns {
    /// Of a program.
    pub(crate) fn of(subject: &Subject<'_>) -> Turns {
        let mut turns = Turns::default();
        for (id, function) in subject.module.functions() {
            for at in 0..function.instructions.len() {
                if let Some(turn) = creates(subject, id, at).or_else(|| joins(subject, id, at)) {
                    turns.0.entry(id.number()).or_default().push(turn);
                }
            }
        }
        turns
    }

    /// Why the owner of what is accessed does not run, if that is known. `once`: the function is executed once at most.
    pub(crate) fn idle(
        &self,
        subject: &Subject<'_>,
        (access_site, address, operand): (Site, &SymbolicValue, Value),
        once: bool,
    ) -> Option<Idle> {
        let turns = self.0.get(&access_site.function)?;
        let id = FunctionId::new(access_site.function);
        let (body, shape) = (&subject.module[id], &subject.shapes[id.index()]);
        let access = access_site.instruction as usize;
        let place = |at: usize| (shape.position[block_of(body, at)], at);
        turns.iter().find_map(|turn| match *turn {
            Turn::Creates { at, counter } => {
                let round = &shape.loops[shape.innermost[block_of(body, at)]?];
                let before = round.blocks.binary_search(&block_of(body, access)).is_ok() && place(access) < place(at);
                let [path] = address.paths() else { return None };
                let counted = chooser(path)? == Root::Opaque(counter);
                (once && before && counted).then_some(Idle::Unborn(site(id, at)))
            }
            Turn::Joins { at, object, creation } => {
                let after = shape.dominates(block_of(body, at), block_of(body, access)) && place(at) < place(access);
                let accessed = Term::of(subject.module, body, operand).variable?;
                (after && is_same(subject, id, object, accessed, NESTED)).then_some(Idle::Joined(creation))
            }
        })
    }
}

/// The value that chooses the element at the end of a path, if it is a root itself.
pub(crate) fn chooser(path: &Path) -> Option<Root> {
    match &path.last().index.as_ref()?.symbol {
        Symbol::Value(value) if !value.loads() => Some(value.root),
        _ => None,
    }
}

fn site(function: FunctionId, at: usize) -> Site {
    Site {
        function: function.number(),
        instruction: at as u32,
    }
}

fn block_of(body: &Function, at: usize) -> usize {
    body.blocks.partition_point(|b| b.end as usize <= at)
}

fn creates(subject: &Subject<'_>, function: FunctionId, at: usize) -> Option<Turn> {
    let (model, _) = subject.modelled_call(site(function, at))?;
    model.creates.as_ref().filter(|creation| !creation.many)?;
    let block = block_of(&subject.module[function], at);
    let loops = subject.shapes[function.index()].loops.iter();
    let around = loops.filter(|l| l.blocks.binary_search(&block).is_ok()).count();
    let counters = counters(subject, site(function, at));
    let counter = *counters.first()?;
    (around == 1 && counters.len() == 1).then_some(Turn::Creates { at, counter })
}

fn joins(subject: &Subject<'_>, function: FunctionId, at: usize) -> Option<Turn> {
    let (model, arguments) = subject.modelled_call(site(function, at))?;
    model.joins.as_ref().filter(|handle| handle.argument == Some(0))?;
    let creation = subject.only_creation(subject.handle_read(function, at)?)?;
    let (creating, given) = subject.modelled_call(creation)?;
    let creating = creating.creates.as_ref()?;
    let creator = FunctionId::new(creation.function);
    let base =
        |n: Option<u16>| Term::of(subject.module, &subject.module[creator], *given.get(usize::from(n?))?).variable;
    if !is_same(
        subject,
        creator,
        base(creating.handle_at)?,
        base(creating.argument)?,
        NESTED,
    ) {
        return None;
    }
    let body = &subject.module[function];
    let Operation::Load { address, .. } = body.definition(arguments.first()?.local()?)?.operation else {
        return None;
    };
    let object = Term::of(subject.module, body, address).variable?;
    Some(Turn::Joins { at, object, creation })
}

/// Whether two values are computed alike, from the same values and from memory that is not written between.
fn is_same(subject: &Subject<'_>, function: FunctionId, a: Value, b: Value, depth: u32) -> bool {
    let body = &subject.module[function];
    let defined = |value: Value| body.instruction_of(value.local()?);
    let (Some(p), Some(q), true) = (defined(a), defined(b), a != b && depth > 0) else {
        return a == b;
    };
    let same = |a: &Value, b: &Value| is_same(subject, function, *a, *b, depth - 1);
    match (&body.instructions[p].operation, &body.instructions[q].operation) {
        (Operation::Cast { kind, value }, Operation::Cast { kind: k, value: v }) => kind == k && same(value, v),
        (
            Operation::Offset {
                base,
                constant,
                indices,
                ..
            },
            Operation::Offset {
                base: b,
                constant: c,
                indices: i,
                ..
            },
        ) => {
            let alike = indices.len() == i.len() && indices.iter().zip(i).all(|(x, y)| x.1 == y.1 && same(&x.0, &y.0));
            constant == c && alike && same(base, b)
        }
        (Operation::Load { address, access }, Operation::Load { address: other, .. }) => {
            let still = !access.volatile && !access.is_atomic() && block_of(body, p) == block_of(body, q);
            let writes = |at: usize| may_write(subject, function, at, *address);
            still && same(address, other) && !(p.min(q)..p.max(q)).any(writes)
        }
        _ => false,
    }
}

/// Whether an instruction may change what stands at an address.
fn may_write(subject: &Subject<'_>, function: FunctionId, at: usize, place: Value) -> bool {
    let class = |address: Value| subject.aliasing.pointee(function, address).map(|cell| cell.class);
    let may_be = |address: &Value| class(*address).zip(class(place)).is_none_or(|(a, b)| a == b);
    match &subject.module[function].instructions[at].operation {
        Operation::Store { address, .. } => may_be(address),
        Operation::Call { .. } => {
            let call = subject.modelled_call(site(function, at));
            call.is_none_or(|(model, _)| model.joins.is_none() && model.frees.is_none())
        }
        Operation::Assembly { .. }
        | Operation::MemoryCopy { .. }
        | Operation::MemoryFill { .. }
        | Operation::ReadModifyWrite { .. }
        | Operation::CompareExchange { .. } => true,
        _ => false,
    }
}
