//! Functions that only the thread which starts the program executes, and variables that only they write: there such a
//! variable holds what was stored last, whatever other threads do meanwhile.
//!
//! Whatever has its address taken may be called by any thread, and so may what that calls. A variable counts whose
//! address is used for nothing but loads and stores. The same holds in every function of a thread-local variable
//! whose address is used for nothing else.

use crate::domain::access_path::{Path, Root};
use deadheat_ir::{Callee, Constant, FunctionId, Module, Operation, SymbolId, SymbolKind, Value};

/// What only the program's start does.
#[derive(Debug, Default)]
pub struct StartOnly {
    /// By function: only the program's start executes it.
    executes: Vec<bool>,
    /// By symbol: only such functions write it.
    writes: Vec<bool>,
    /// By symbol: each thread has its own, which no other one can write.
    own: Vec<bool>,
}

impl StartOnly {
    /// Of a program in which any thread may call these functions, too.
    pub fn of(module: &Module, entries: &[FunctionId]) -> StartOnly {
        let mut executes = vec![module.find("main").is_some(); module.functions.len()];
        let taken = module
            .functions()
            .filter(|(_, f)| module[f.symbol].address_taken)
            .map(|(id, _)| id);
        let mut due: Vec<FunctionId> = taken.chain(entries.iter().copied()).collect();
        while let Some(function) = due.pop() {
            if std::mem::replace(&mut executes[function.index()], false) {
                let called = module[function].instructions.iter().filter_map(|i| match i.operation {
                    Operation::Call {
                        callee: Callee::Direct(symbol),
                        ..
                    } => module[symbol].body(),
                    _ => None,
                });
                due.extend(called);
            }
        }
        let variables = |local: bool| {
            let is_such =
                |kind: &SymbolKind| matches!(kind, SymbolKind::Variable { thread_local, .. } if *thread_local == local);
            let symbols = module.symbols();
            symbols.map(|(_, s)| is_such(&s.kind) && !s.address_taken).collect()
        };
        let (mut writes, own): (Vec<bool>, Vec<bool>) = (variables(false), variables(true));
        for (_, function) in module.functions().filter(|(id, _)| !executes[id.index()]) {
            for instruction in &function.instructions {
                let (Operation::Store { address, .. }
                | Operation::ReadModifyWrite { address, .. }
                | Operation::CompareExchange { address, .. }) = &instruction.operation
                else {
                    continue;
                };
                if let Value::Constant(constant) = address
                    && let Constant::Address { symbol, .. } = module[*constant]
                {
                    writes[symbol.index()] = false;
                }
            }
        }
        StartOnly { executes, writes, own }
    }

    /// Whether only the program's start executes the function.
    pub fn executes(&self, function: FunctionId) -> bool {
        self.executes.get(function.index()).copied().unwrap_or(false)
    }

    /// Whether only functions that only the program's start executes write the variable, or only its own thread.
    pub fn may_write(&self, variable: SymbolId) -> bool {
        let is = |all: &[bool]| all.get(variable.index()).copied().unwrap_or(false);
        is(&self.writes) || is(&self.own)
    }

    /// Whether nobody else than who executes the function writes the variable with this root.
    pub fn writes(&self, function: FunctionId, root: Root) -> bool {
        let Root::Global(number) = root else { return false };
        let is = |all: &[bool]| all.get(number as usize).copied().unwrap_or(false);
        self.executes(function) && is(&self.writes) || is(&self.own)
    }

    /// Whether the path is the value of such a variable.
    pub fn is_value(&self, function: FunctionId, path: &Path) -> bool {
        path.steps.len() == 2 && self.writes(function, path.root)
    }
}
