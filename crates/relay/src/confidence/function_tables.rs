//! The functions that a program stores in each field of its structs: method tables, callbacks, allocators.
//!
//! After multi-layer type analysis (Lu and Hu, CCS 2019), a call through a field goes to the functions that flow into that
//! field: from initialisers, stores, the arguments of setters, and other fields that it is copied from. Points-to analysis
//! must include every possible target. This finds the plausible ones, and may miss some.

use deadheat_ir::{Callee, Constant, Function, FunctionId, Module, Operation, SymbolKind, TagId, Value};
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::BTreeSet;

/// The maximum number of values that are traced back to find the functions stored in one field.
const MAX_VALUES: usize = 4096;

pub(super) struct FunctionTables {
    fields: FxHashMap<TagId, Vec<FunctionId>>,
    /// The functions that the program stores in any struct field.
    stored: FxHashSet<FunctionId>,
}

/// The sources of function pointers: initialisers and stores for each field, and call arguments for each function.
#[derive(Default)]
struct Flows<'a> {
    initial: FxHashMap<TagId, Vec<FunctionId>>,
    stored: FxHashMap<TagId, Vec<(FunctionId, Value)>>,
    arguments: FxHashMap<FunctionId, Vec<(FunctionId, &'a [Value])>>,
}

impl FunctionTables {
    pub fn of(module: &Module) -> FunctionTables {
        let (mut flows, mut called) = (Flows::default(), FxHashSet::default());
        for symbol in &module.symbols {
            let SymbolKind::Variable { initialisers, .. } = &symbol.kind else {
                continue;
            };
            for item in initialisers {
                if let (Some(tag), Some(function)) = (item.tag, function(module, Value::Constant(item.value))) {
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
                    } => called.extend(field(body, *value)),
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
            .map(|tag| (tag, flows.functions(module, tag)))
            .collect();
        let stored = fields
            .values()
            .chain(flows.initial.values())
            .flatten()
            .copied()
            .collect();
        FunctionTables { fields, stored }
    }

    /// Whether a called value was read from a field, and the program stores this function only in other fields.
    pub fn is_misplaced(&self, body: &Function, called: Value, target: FunctionId) -> bool {
        field(body, called).is_some() && self.stored.contains(&target) && !self.targets(body, called).contains(&target)
    }

    /// The functions in the field that a called value was read from, in order.
    pub fn targets(&self, body: &Function, called: Value) -> &[FunctionId] {
        field(body, called)
            .and_then(|tag| self.fields.get(&tag))
            .map_or(&[], Vec::as_slice)
    }
}

impl Flows<'_> {
    fn functions(&self, module: &Module, tag: TagId) -> Vec<FunctionId> {
        let (mut found, mut fields, mut values) = (BTreeSet::new(), vec![tag], Vec::new());
        let (mut seen_fields, mut seen_values) = (FxHashSet::default(), FxHashSet::default());
        while seen_values.len() < MAX_VALUES {
            for tag in fields.drain(..).filter(|tag| seen_fields.insert(*tag)) {
                found.extend(self.initial.get(&tag).into_iter().flatten());
                values.extend(self.stored.get(&tag).into_iter().flatten());
            }
            let Some((id, value)) = values.pop() else { break };
            found.extend(function(module, value));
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

/// Whether a function is among the constants that a value is selected from.
pub(super) fn is_alternative(module: &Module, body: &Function, value: Value, target: FunctionId) -> bool {
    let (mut due, mut seen) = (vec![value], FxHashSet::default());
    while let Some(value) = due.pop() {
        let local = value.local().filter(|local| seen.insert(*local));
        match local.and_then(|local| Some(&body.definition(local)?.operation)) {
            Some(Operation::Select { yes, no, .. }) => due.extend([*yes, *no]),
            Some(Operation::Phi { incoming }) => due.extend(incoming.iter().map(|(_, value)| *value)),
            _ if function(module, value) == Some(target) => return true,
            _ => {}
        }
    }
    false
}

fn function(module: &Module, value: Value) -> Option<FunctionId> {
    match module.constant(value)? {
        Constant::Address { symbol, offset: 0, .. } => module[*symbol].body(),
        _ => None,
    }
}

fn field(body: &Function, value: Value) -> Option<TagId> {
    match body.definition(value.local()?)?.operation {
        Operation::Load { access, .. } => access.tag,
        _ => None,
    }
}
