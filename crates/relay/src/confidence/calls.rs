//! What each call may do, itself or through its callees: take or release a lock, wait, block.

use super::function_tables::{FunctionTables, is_alternative};
use crate::domain::access_path::Site;
use crate::program::models::Model;
use crate::program::subject::Subject;
use deadheat_ir::{Callee, Function, FunctionId, Operation, Value};

/// An indirect call with more targets than this is treated as having no effects.
const MAX_TARGETS: usize = 4;
/// How deep wrappers of lock functions may be nested.
const WRAPPER_DEPTH: usize = 5;

/// The synchronisation effects of a call or function: whether it locks, unlocks, waits or blocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Effects {
    /// The change in the number of locks held: a function that only acquires, or only releases, is a wrapper.
    pub locks: i8,
    /// The call acquires some lock, even if it releases it again.
    pub synchronises: bool,
    /// The call waits for another thread: on a condition variable, semaphore or barrier, or in a join.
    pub waits: bool,
    /// The call waits for another thread, for time to pass or for input.
    pub blocks: bool,
}

/// The synchronisation effects of all calls in the program.
pub(super) struct Calls<'a> {
    pub subject: &'a Subject<'a>,
    tables: FunctionTables,
    functions: Vec<Effects>,
}

impl<'a> Calls<'a> {
    pub fn of(subject: &'a Subject<'a>) -> Calls<'a> {
        let is_call = |(_, operation): &(Site, &Operation)| matches!(operation, Operation::Call { .. });
        let sites = |(id, body)| operations(id, body).filter(is_call).map(|(site, _)| site).collect();
        let sites: Vec<Vec<Site>> = subject.module.functions().map(sites).collect();
        let mut calls = Calls {
            subject,
            tables: FunctionTables::of(subject.module),
            functions: vec![Effects::default(); sites.len()],
        };
        for round in 0.. {
            let mut changed = false;
            for (function, sites) in sites.iter().enumerate() {
                let mut effects = together(sites.iter().map(|site| calls.effects(*site)));
                // Only this effect can flip back and forth.
                if round >= WRAPPER_DEPTH {
                    effects.locks = calls.functions[function].locks;
                }
                changed |= std::mem::replace(&mut calls.functions[function], effects) != effects;
            }
            if !changed {
                break;
            }
        }
        calls
    }

    /// The effects of an instruction; none unless it is a call.
    pub fn effects(&self, site: Site) -> Effects {
        let Operation::Call { callee, .. } = self.operation(site) else {
            return Effects::default();
        };
        match *callee {
            Callee::Direct(symbol) => match (self.subject.model(symbol), self.subject.module[symbol].body()) {
                (Some(model), _) => modelled(model),
                (None, Some(body)) => self.functions[body.index()],
                (None, None) => Effects::default(),
            },
            Callee::Indirect(_) => {
                let function = FunctionId::new(site.function);
                let targets = match self.in_field(site) {
                    [] => self.subject.aliasing.targets(function, site.instruction as usize),
                    stored => stored,
                };
                let targets = if targets.len() <= MAX_TARGETS { targets } else { &[] };
                together(targets.iter().map(|target| self.functions[target.index()]))
            }
        }
    }

    /// The functions that the program stores in the field that an indirect call goes through.
    pub fn in_field(&self, site: Site) -> &[FunctionId] {
        self.called(site)
            .map_or(&[], |value| self.tables.targets(self.body(site), value))
    }

    /// Whether the caller itself chooses this target of an indirect call, as in `run = fast ? quick : slow; run();`.
    pub fn chooses(&self, site: Site, target: FunctionId) -> bool {
        self.called(site)
            .is_some_and(|value| is_alternative(self.subject.module, self.body(site), value, target))
    }

    /// Whether the program stores `target` only in other struct fields than the one that this call goes through. If the true targets are in
    /// code that was not scanned, points-to analysis may offer such a function as the only target.
    pub fn is_misplaced(&self, site: Site, target: FunctionId) -> bool {
        self.called(site)
            .is_some_and(|value| self.tables.is_misplaced(self.body(site), value, target))
    }

    /// The function pointer that an indirect call goes through; `None` for any other instruction.
    fn called(&self, site: Site) -> Option<Value> {
        match self.operation(site) {
            Operation::Call {
                callee: Callee::Indirect(value),
                ..
            } => Some(*value),
            _ => None,
        }
    }

    pub fn operation(&self, site: Site) -> &'a Operation {
        &self.body(site).instructions[site.instruction as usize].operation
    }

    pub fn body(&self, site: Site) -> &'a Function {
        &self.subject.module.functions[site.function as usize]
    }

    pub fn model(&self, site: Site) -> Option<&'a Model> {
        self.subject.modelled_call(site).map(|(model, _)| model)
    }

    /// The number of the block that contains an instruction.
    pub fn block(&self, site: Site) -> usize {
        self.body(site)
            .blocks
            .partition_point(|block| block.end <= site.instruction)
    }
}

fn modelled(model: &Model) -> Effects {
    let is_lock = model.semaphore.is_none();
    let waits = model.waits.is_some()
        || model.barrier.is_some()
        || model.joins.is_some()
        || !is_lock && model.acquires.is_some();
    Effects {
        locks: i8::from(is_lock && model.acquires.is_some()) - i8::from(is_lock && model.releases.is_some()),
        synchronises: model.acquires.is_some(),
        waits,
        blocks: waits || model.sleeps || model.runs_registered,
    }
}

fn together(all: impl Iterator<Item = Effects>) -> Effects {
    let (mut sum, mut acquires, mut releases) = (Effects::default(), false, false);
    for effects in all {
        acquires |= effects.locks > 0;
        releases |= effects.locks < 0;
        sum.synchronises |= effects.synchronises;
        sum.waits |= effects.waits;
        sum.blocks |= effects.blocks;
    }
    sum.locks = i8::from(acquires) - i8::from(releases);
    sum
}

/// The instructions of a function.
pub(super) fn operations(function: FunctionId, body: &Function) -> impl Iterator<Item = (Site, &Operation)> {
    let numbered = body.instructions.iter().enumerate();
    numbered.map(move |(at, instruction)| (site(function, at), &instruction.operation))
}

pub(super) fn site(function: FunctionId, instruction: usize) -> Site {
    Site {
        function: function.number(),
        instruction: instruction as u32,
    }
}
