//! The functions that a program stores in each field of its structs: method tables, callbacks, allocators.
//!
//! After multi-layer type analysis (Lu and Hu, CCS 2019), a call through a field goes to the functions that flow into that
//! field: from initialisers, stores, the arguments of setters, and other fields that it is copied from. Points-to analysis
//! must include every possible target. This finds the plausible ones, and may miss some.

use deadheat_ir::{Callee, Constant, Function, FunctionId, Module, Operation, SymbolKind, TagId, Value};
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::BTreeSet;

/// The maximum number of values that are traced back to find the functions stored in one field.
const MAX_TRACED_VALUES: usize = 4096;

pub(super) struct FieldCallTargets {
    fields: FxHashMap<TagId, Vec<FunctionId>>,
    /// The functions that the program stores in any struct field.
    stored: FxHashSet<FunctionId>,
}

/// The sources of function pointers: initialisers and stores for each field, and call arguments for each function.
#[derive(Default)]
struct FunctionPointerFlows<'a> {
    initial: FxHashMap<TagId, Vec<FunctionId>>,
    stored: FxHashMap<TagId, Vec<(FunctionId, Value)>>,
    arguments: FxHashMap<FunctionId, Vec<(FunctionId, &'a [Value])>>,
}

impl FieldCallTargets {
    pub fn from_module(module: &Module) -> FieldCallTargets {
        let (mut flows, mut called) = (FunctionPointerFlows::default(), FxHashSet::default());
        for symbol in &module.symbols {
            let SymbolKind::Variable { initialisers, .. } = &symbol.kind else {
                continue;
            };
            for item in initialisers {
                if let (Some(tag), Some(function)) = (item.tag, constant_function(module, Value::Constant(item.value)))
                {
                    flows.initial.entry(tag).or_default().push(function);
                }
            }
        }
        for (id, body) in module.functions() {
            for instruction in &body.instructions {
                match &instruction.operation {
                    Operation::Store { value, access, .. } if access.class.holds_pointers() => {
                        if let Some(tag) = access.tag {
                            flows.stored.entry(tag).or_default().push((id, *value));
                        }
                    }
                    Operation::Call {
                        callee: Callee::Indirect(value),
                        ..
                    } => called.extend(field_loaded_from(body, *value)),
                    Operation::Call {
                        callee: Callee::Direct(symbol),
                        arguments,
                        ..
                    } => {
                        if let Some(callee) = module[*symbol].body() {
                            flows.arguments.entry(callee).or_default().push((id, arguments));
                        }
                    }
                    _ => {}
                }
            }
        }
        let fields: FxHashMap<_, _> = called
            .into_iter()
            .map(|tag| (tag, flows.functions_stored_in_field(module, tag)))
            .collect();
        let stored = fields
            .values()
            .chain(flows.initial.values())
            .flatten()
            .copied()
            .collect();
        FieldCallTargets { fields, stored }
    }

    /// Whether the called function pointer was read from a struct field, while the program stores `target` only in other fields.
    pub fn is_target_stored_only_elsewhere(&self, body: &Function, called: Value, target: FunctionId) -> bool {
        field_loaded_from(body, called).is_some()
            && self.stored.contains(&target)
            && !self.targets_of_pointer(body, called).contains(&target)
    }

    /// The functions that the program stores in the struct field from which the called function pointer was loaded, sorted.
    pub fn targets_of_pointer(&self, body: &Function, called: Value) -> &[FunctionId] {
        field_loaded_from(body, called)
            .and_then(|tag| self.fields.get(&tag))
            .map_or(&[], Vec::as_slice)
    }
}

impl FunctionPointerFlows<'_> {
    fn functions_stored_in_field(&self, module: &Module, tag: TagId) -> Vec<FunctionId> {
        let (mut found, mut fields, mut values) = (BTreeSet::new(), vec![tag], Vec::new());
        let (mut seen_fields, mut seen_values) = (FxHashSet::default(), FxHashSet::default());
        while seen_values.len() < MAX_TRACED_VALUES {
            for tag in fields.drain(..).filter(|tag| seen_fields.insert(*tag)) {
                found.extend(self.initial.get(&tag).into_iter().flatten());
                values.extend(self.stored.get(&tag).into_iter().flatten());
            }
            let Some((id, value)) = values.pop() else { break };
            found.extend(constant_function(module, value));
            let Some(local) = value.local().filter(|local| seen_values.insert((id, *local))) else {
                continue;
            };
            match module[id].definition(local).map(|instruction| &instruction.operation) {
                None => {
                    let calls = self.arguments.get(&id).into_iter().flatten();
                    values.extend(calls.filter_map(|(caller, all)| Some((*caller, *all.get(local.index())?))));
                }
                Some(Operation::Load { access, .. }) => fields.extend(access.tag),
                Some(Operation::Cast { value, .. }) => values.push((id, *value)),
                Some(Operation::Select { yes, no, .. }) => values.extend([(id, *yes), (id, *no)]),
                Some(Operation::Phi { incoming }) => values.extend(incoming.iter().map(|(_, value)| (id, *value))),
                Some(_) => {}
            }
        }
        found.into_iter().collect()
    }
}

/// Whether `value` may be the address of `target`, either directly or as one of the constants that select and phi instructions choose from.
pub(super) fn is_among_selected_constants(module: &Module, body: &Function, value: Value, target: FunctionId) -> bool {
    let (mut due, mut seen) = (vec![value], FxHashSet::default());
    while let Some(value) = due.pop() {
        let local = value.local().filter(|local| seen.insert(*local));
        match local.and_then(|local| Some(&body.definition(local)?.operation)) {
            Some(Operation::Select { yes, no, .. }) => due.extend([*yes, *no]),
            Some(Operation::Phi { incoming }) => due.extend(incoming.iter().map(|(_, value)| *value)),
            _ if constant_function(module, value) == Some(target) => return true,
            _ => {}
        }
    }
    false
}

fn constant_function(module: &Module, value: Value) -> Option<FunctionId> {
    match module.constant(value)? {
        Constant::Address { symbol, offset: 0, .. } => module[*symbol].body(),
        _ => None,
    }
}

fn field_loaded_from(body: &Function, value: Value) -> Option<TagId> {
    match body.definition(value.local()?)?.operation {
        Operation::Load { access, .. } => access.tag,
        _ => None,
    }
}
