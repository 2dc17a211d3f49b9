//! What each call may do, itself or through its callees: take or release a lock, wait, block.

use super::function_tables::{FieldCallTargets, is_among_selected_constants};
use crate::domain::access_path::Site;
use crate::program::models::Model;
use crate::program::subject::Subject;
use deadheat_ir::{Callee, Function, FunctionId, Operation, Value};

/// An indirect call with more targets than this is treated as having no effects.
const MAX_INDIRECT_CALL_TARGETS: usize = 4;
/// How deep wrappers of lock functions may be nested.
const MAX_LOCK_WRAPPER_DEPTH: usize = 5;

/// The synchronisation effects of a call or function: whether it locks, unlocks, waits or blocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct SyncEffects {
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
pub(super) struct CallSyncEffects<'a> {
    pub subject: &'a Subject<'a>,
    tables: FieldCallTargets,
    functions: Vec<SyncEffects>,
}

impl<'a> CallSyncEffects<'a> {
    pub fn compute(subject: &'a Subject<'a>) -> CallSyncEffects<'a> {
        let is_call = |(_, operation): &(Site, &Operation)| matches!(operation, Operation::Call { .. });
        let sites = |(id, body)| {
            operations_with_sites(id, body)
                .filter(is_call)
                .map(|(site, _)| site)
                .collect()
        };
        let sites: Vec<Vec<Site>> = subject.module.functions().map(sites).collect();
        let mut calls = CallSyncEffects {
            subject,
            tables: FieldCallTargets::from_module(subject.module),
            functions: vec![SyncEffects::default(); sites.len()],
        };
        for round in 0.. {
            let mut changed = false;
            for (function, sites) in sites.iter().enumerate() {
                let mut effects = combine_effects(sites.iter().map(|site| calls.sync_effects_at(*site)));
                // Only this effect can flip back and forth.
                if round >= MAX_LOCK_WRAPPER_DEPTH {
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

    /// Whether the instruction at `site` locks, unlocks, waits or blocks. An instruction that is not a call has no such effects.
    pub fn sync_effects_at(&self, site: Site) -> SyncEffects {
        let Operation::Call { callee, .. } = self.operation_at(site) else {
            return SyncEffects::default();
        };
        match *callee {
            Callee::Direct(symbol) => match (self.subject.model(symbol), self.subject.module[symbol].body()) {
                (Some(model), _) => effects_of_library_model(model),
                (None, Some(body)) => self.functions[body.index()],
                (None, None) => SyncEffects::default(),
            },
            Callee::Indirect(_) => {
                let function = FunctionId::new(site.function);
                let targets = match self.targets_stored_in_field(site) {
                    [] => self.subject.aliasing.targets(function, site.instruction as usize),
                    stored => stored,
                };
                let targets = if targets.len() <= MAX_INDIRECT_CALL_TARGETS {
                    targets
                } else {
                    &[]
                };
                combine_effects(targets.iter().map(|target| self.functions[target.index()]))
            }
        }
    }

    /// The functions that the program stores in the field that an indirect call goes through.
    pub fn targets_stored_in_field(&self, site: Site) -> &[FunctionId] {
        self.called_pointer(site).map_or(&[], |value| {
            self.tables.targets_of_pointer(self.enclosing_function(site), value)
        })
    }

    /// Whether the caller itself chooses this target of an indirect call, as in `run = fast ? quick : slow; run();`.
    pub fn is_chosen_by_caller(&self, site: Site, target: FunctionId) -> bool {
        self.called_pointer(site).is_some_and(|value| {
            is_among_selected_constants(self.subject.module, self.enclosing_function(site), value, target)
        })
    }

    /// Whether the program stores `target` only in other struct fields than the one that this call goes through. If the true targets are in
    /// code that was not scanned, points-to analysis may offer such a function as the only target.
    pub fn is_target_only_in_other_fields(&self, site: Site, target: FunctionId) -> bool {
        self.called_pointer(site).is_some_and(|value| {
            self.tables
                .is_target_stored_only_elsewhere(self.enclosing_function(site), value, target)
        })
    }

    /// The function pointer that an indirect call goes through; `None` for any other instruction.
    fn called_pointer(&self, site: Site) -> Option<Value> {
        match self.operation_at(site) {
            Operation::Call {
                callee: Callee::Indirect(value),
                ..
            } => Some(*value),
            _ => None,
        }
    }

    pub fn operation_at(&self, site: Site) -> &'a Operation {
        &self.enclosing_function(site).instructions[site.instruction as usize].operation
    }

    pub fn enclosing_function(&self, site: Site) -> &'a Function {
        &self.subject.module.functions[site.function as usize]
    }

    pub fn library_model_at(&self, site: Site) -> Option<&'a Model> {
        self.subject.modelled_call(site).map(|(model, _)| model)
    }

    /// The number of the block that contains an instruction.
    pub fn block_index_of(&self, site: Site) -> usize {
        self.enclosing_function(site)
            .blocks
            .partition_point(|block| block.end <= site.instruction)
    }
}

fn effects_of_library_model(model: &Model) -> SyncEffects {
    let is_lock = model.semaphore.is_none();
    let waits = model.waits.is_some()
        || model.barrier.is_some()
        || model.joins.is_some()
        || !is_lock && model.acquires.is_some();
    SyncEffects {
        locks: i8::from(is_lock && model.acquires.is_some()) - i8::from(is_lock && model.releases.is_some()),
        synchronises: model.acquires.is_some(),
        waits,
        blocks: waits || model.sleeps || model.runs_registered,
    }
}

fn combine_effects(all: impl Iterator<Item = SyncEffects>) -> SyncEffects {
    let (mut sum, mut acquires, mut releases) = (SyncEffects::default(), false, false);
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

/// Iterates over the operations of a function's instructions, each with its site (the function's number and the instruction's index).
pub(super) fn operations_with_sites(function: FunctionId, body: &Function) -> impl Iterator<Item = (Site, &Operation)> {
    let numbered = body.instructions.iter().enumerate();
    numbered.map(move |(at, instruction)| (site_of_instruction(function, at), &instruction.operation))
}

pub(super) fn site_of_instruction(function: FunctionId, instruction: usize) -> Site {
    Site {
        function: function.number(),
        instruction: instruction as u32,
    }
}
