//! Counted loops: values that each round moves by a constant, and how many rounds there are.
//!
//! Read off the instructions, so the same in every context. Two loops can be compared where their first values and bounds
//! differ by constants alone; a variable that both read is taken to be the same in both.

use crate::domain::access_path::Site;
use crate::domain::fact;
use crate::program::shape::{Loop, Shape};
use crate::program::subject::Subject;
use deadheat_ir::{BinaryOperator, CastKind, Function, LocalId, Module, Operation, Predicate, Terminator, Value};
use std::collections::BTreeSet;

/// Operations that a term is looked through.
const NESTED: usize = 8;

/// A value as a variable part and a constant one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Term {
    /// None: the value is a constant.
    pub(crate) variable: Option<Value>,
    pub(crate) constant: i64,
}

impl Term {
    /// Of a value, through casts and what adds a constant.
    pub(crate) fn of(module: &Module, function: &Function, mut value: Value) -> Term {
        let mut constant = 0_i64;
        for _ in 0..NESTED {
            let definition = value.local().and_then(|l| function.definition(l));
            let Some((from, by)) = definition.and_then(|d| moved(module, &d.operation)) else {
                break;
            };
            (value, constant) = (from, constant.wrapping_add(by));
        }
        let integer = module.integer(value);
        Term {
            variable: integer.is_none().then_some(value),
            constant: constant.wrapping_add(integer.unwrap_or(0)),
        }
    }

    /// The constant that it is.
    pub(crate) fn integer(self) -> Option<i64> {
        self.variable.is_none().then_some(self.constant)
    }

    /// With a global's address for what is read there, so that two readings are one variable.
    fn by_place(self, function: &Function) -> Term {
        let definition = self.variable.and_then(|v| function.definition(v.local()?));
        match definition.map(|d| &d.operation) {
            Some(Operation::Load { address, .. }) if address.local().is_none() => Term {
                variable: Some(*address),
                ..self
            },
            _ => self,
        }
    }
}

/// The value that an operation adds a constant to, and that constant.
fn moved(module: &Module, operation: &Operation) -> Option<(Value, i64)> {
    match operation {
        Operation::Cast { kind, value } if *kind != CastKind::Convert => Some((*value, 0)),
        Operation::Binary { operator, left, right } => match operator {
            BinaryOperator::Add => Some((*left, module.integer(*right)?)),
            BinaryOperator::Sub => Some((*left, module.integer(*right)?.wrapping_neg())),
            _ => None,
        },
        Operation::Offset {
            base,
            constant,
            indices,
            ..
        } if indices.is_empty() => Some((*base, *constant)),
        _ => None,
    }
}

/// A value that each round of a loop moves by a constant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Induction {
    /// Its first value, if there is one way into the loop.
    pub(crate) start: Option<Term>,
    /// What each round adds, if all add the same.
    pub(crate) step: Option<i64>,
    /// The first value with which no round is made.
    pub(crate) bound: Option<Term>,
}

impl Induction {
    /// The phi as a counter of its loop: it takes another value in each round.
    pub(crate) fn of(module: &Module, function: &Function, shape: &Shape, phi: LocalId) -> Option<Induction> {
        let Operation::Phi { incoming } = &function.definition(phi)?.operation else {
            return None;
        };
        let at = function.instruction_of(phi)?;
        let header = function.blocks.iter().position(|b| b.range().contains(&at))?;
        let each = shape.loops.iter().find(|l| l.header == header)?;
        let (mut starts, mut steps) = (Vec::new(), Vec::new());
        for (from, value) in incoming {
            if each.blocks.binary_search(&from.index()).is_err() {
                starts.push(Term::of(module, function, *value).by_place(function));
                continue;
            }
            match moved(module, &function.definition(value.local()?)?.operation)? {
                (from, step) if from == Value::Local(phi) && step != 0 => steps.push(step),
                _ => return None,
            }
        }
        let step = only(steps);
        let bound = |block: &usize| bound(module, function, each, *block, phi, step?);
        Some(Induction {
            start: only(starts),
            step,
            bound: each.blocks.iter().find_map(bound),
        })
    }

    /// Whether it is known that its loop may make fewer rounds than the other's.
    pub(crate) fn falls_short_of(&self, other: &Induction) -> bool {
        let (Some((variables, length, step)), Some((same, other_length, other_step))) = (self.way(), other.way())
        else {
            return false;
        };
        let rounds = |length: i64, step: u64| (length.max(0) as u64).div_ceil(step);
        match variables {
            _ if variables != same => false,
            [None, None] => rounds(length, step) < rounds(other_length, other_step),
            _ => step > other_step || step == other_step && length < other_length,
        }
    }

    /// How far it goes, as two variables of which the second is taken from the first and a constant, and in what steps.
    fn way(&self) -> Option<([Option<Value>; 2], i64, u64)> {
        let (start, step, bound) = (self.start?, self.step?, self.bound?);
        let (low, high) = if step > 0 { (start, bound) } else { (bound, start) };
        let length = high.constant.checked_sub(low.constant)?;
        Some(([high.variable, low.variable], length, step.unsigned_abs()))
    }
}

/// What all are.
fn only<T: Copy + PartialEq>(all: Vec<T>) -> Option<T> {
    all.first().copied().filter(|first| all.iter().all(|x| x == first))
}

/// The first value of the phi with which no round is made, if this block leaves the loop by it: at the head of a round,
/// or at its end by the next round's value.
fn bound(module: &Module, function: &Function, each: &Loop, block: usize, phi: LocalId, step: i64) -> Option<Term> {
    let Terminator::Branch { condition, yes, no } = &function.blocks[block].terminator else {
        return None;
    };
    let Operation::Compare { predicate, left, right } = &function.definition(condition.local()?)?.operation else {
        return None;
    };
    let (goes_on, to) = match [yes, no].map(|to| each.blocks.binary_search(&to.index()).is_ok()) {
        [true, false] => (*predicate, yes),
        [false, true] => (fact::negated(*predicate), no),
        _ => return None,
    };
    let tested = Term {
        variable: Some(Value::Local(phi)),
        constant: if to.index() == each.header { step } else { 0 },
    };
    let (goes_on, limit) = match [left, right].map(|side| Term::of(module, function, *side)) {
        [counter, limit] if counter == tested => (goes_on, limit),
        [limit, counter] if counter == tested => (fact::exchanged(goes_on), limit),
        _ => return None,
    };
    let beyond = match goes_on {
        Predicate::Slt | Predicate::Ult | Predicate::Sgt | Predicate::Ugt | Predicate::Ne => 0,
        Predicate::Sle | Predicate::Ule => 1,
        Predicate::Sge | Predicate::Uge => -1,
        Predicate::Eq | Predicate::Float => return None,
    };
    let constant = limit.constant.checked_add(beyond)?;
    Some(Term { constant, ..limit }.by_place(function))
}

/// Phis of the loops around an instruction, here or in a caller, that have another value in each round.
pub(crate) fn counters(subject: &Subject<'_>, name: Site) -> BTreeSet<Site> {
    let function = name.function as usize;
    let (shape, body) = (&subject.shapes[function], &subject.module.functions[function]);
    let block = body.blocks.partition_point(|b| b.end <= name.instruction);
    let around = shape.loops.iter().filter(|l| l.blocks.binary_search(&block).is_ok());
    let mut counters = BTreeSet::new();
    for each in around {
        for n in body.blocks[each.header].range() {
            let is_phi = matches!(body.instructions[n].operation, Operation::Phi { .. });
            let counts = |l: LocalId| Induction::of(subject.module, body, shape, l).is_some();
            if is_phi && counts(body.local_of(n)) {
                let instruction = n as u32;
                counters.insert(Site { instruction, ..name });
            }
        }
    }
    counters
}
