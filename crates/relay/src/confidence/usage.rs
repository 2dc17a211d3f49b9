//! Facts about an instruction that follow from the code around it. They are computed for one function at a time, on demand.

use super::calls::{CallSyncEffects, site_of_instruction};
use super::{critical_sections, failure_paths};
use crate::domain::access_path::Site;
use crate::program::models::Returned;
use crate::warnings::naming;
use deadheat_ir::{BinaryOperator, Function, FunctionId, Operation, StringId, Terminator, Value};
use rustc_hash::FxHashMap;
use std::cell::{OnceCell, RefCell};

/// How many instructions a value is followed back through.
const MAX_VALUE_TRACE_STEPS: usize = 8;
/// Words in the names of functions that set up or tear down an object, which no other thread uses at that time.
const SETUP_TEARDOWN_WORDS: [&str; 29] = [
    "alloc",
    "allocate",
    "cleanup",
    "clone",
    "copy",
    "create",
    "ctor",
    "dealloc",
    "deinit",
    "delete",
    "destroy",
    "destruct",
    "dtor",
    "dup",
    "evict",
    "exit",
    "fini",
    "fork",
    "free",
    "init",
    "initialise",
    "initialize",
    "kill",
    "new",
    "prepare",
    "reinit",
    "release",
    "setup",
    "teardown",
];

struct FunctionFacts {
    /// For each instruction, the number of locks that the function may hold there.
    locks: Vec<u8>,
    is_marked: Vec<bool>,
    /// For each basic block, whether every path from it ends in a failure of the process.
    is_failing: Vec<bool>,
    is_in_blocking_loop: Vec<bool>,
    is_after_wait: Vec<bool>,
}

/// Where the pointer of an access comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PointerOrigin {
    /// The pointer is the function's parameter with this index.
    Parameter(usize),
    /// The pointer comes from an allocation, the stack or a per-thread register, so the object is the thread's own.
    Own,
    /// The pointer comes from a critical section, or a call that has one: the thread may have taken the object out of a queue or pool.
    Taken,
    /// The pointer was read from memory without a lock, or its origin is unknown.
    Other,
}

pub(super) struct InstructionFacts<'a> {
    pub calls: CallSyncEffects<'a>,
    facts: Vec<OnceCell<FunctionFacts>>,
    lifecycle_names: RefCell<FxHashMap<StringId, bool>>,
}

impl<'a> InstructionFacts<'a> {
    pub fn new(calls: CallSyncEffects<'a>) -> InstructionFacts<'a> {
        InstructionFacts {
            facts: calls.subject.module.functions.iter().map(|_| OnceCell::new()).collect(),
            calls,
            lifecycle_names: RefCell::default(),
        }
    }

    fn function_facts(&self, site: Site) -> &FunctionFacts {
        self.facts[site.function as usize]
            .get_or_init(|| FunctionFacts::compute(&self.calls, FunctionId::new(site.function)))
    }

    /// The number of locks that the function may hold at this instruction.
    pub fn max_locks_held_at(&self, site: Site) -> u8 {
        self.function_facts(site).locks[site.instruction as usize]
    }

    /// Whether the source marks the access as an intended race, as Linux's `data_race()` does, or makes it in assembly.
    pub fn is_intended_race(&self, site: Site) -> bool {
        self.function_facts(site).is_marked[site.instruction as usize]
            || matches!(self.calls.operation_at(site), Operation::Assembly { atomic: false, .. })
    }

    /// Whether the process fails on every path after this instruction. In a thread's start function, `serve(); exit(1);` is not a failure
    /// path.
    pub fn is_on_failure_path(&self, site: Site, is_start: bool) -> bool {
        self.function_facts(site).is_failing[self.calls.block_index_of(site)]
            && !(is_start && self.calls.sync_effects_at(site).blocks)
    }

    /// Whether a function runs only while Linux boots or a module is loaded or unloaded: `__init` and `__exit`.
    pub fn is_kernel_init_or_exit_code(&self, function: FunctionId) -> bool {
        let module = self.calls.subject.module;
        let section = module[module[function].symbol].section;
        section.is_some_and(|section| matches!(&module[section], ".init.text" | ".exit.text"))
    }

    /// Whether the instruction is in a loop that waits for work, input or time.
    pub fn is_in_blocking_loop(&self, site: Site) -> bool {
        self.function_facts(site).is_in_blocking_loop[self.calls.block_index_of(site)]
    }

    /// Whether the function may have waited for another thread before it reaches this instruction.
    pub fn is_after_wait(&self, at: Site) -> bool {
        let (function, block) = (FunctionId::new(at.function), self.calls.block_index_of(at));
        let mut before = self.calls.enclosing_function(at).blocks[block].start as usize..at.instruction as usize;
        self.function_facts(at).is_after_wait[block]
            || before.any(|n| self.calls.sync_effects_at(site_of_instruction(function, n)).waits)
    }

    /// Whether the instruction is in a function, inlined or not, whose name says that it sets up or tears down an object.
    /// The name of a thread's start function does not count: what `setup_thread` works on is shared with its creator.
    pub fn is_setup_or_teardown(&self, site: Site, is_start: bool) -> bool {
        let (module, body) = (self.calls.subject.module, self.calls.enclosing_function(site));
        let inlined = naming::chain(module, body.instructions[site.instruction as usize].location);
        let inlined = inlined.filter(|at| !is_start || module[*at].inlined_at.is_some());
        let own = (!is_start).then_some(module[body.symbol].name);
        let mut names = inlined.map(|at| module[at].function).chain(own);
        let mut known = self.lifecycle_names.borrow_mut();
        names.any(|name| {
            *known
                .entry(name)
                .or_insert_with(|| is_setup_or_teardown_name(&module[name]))
        })
    }

    /// Whether the instruction is the store of `x += n`, `x |= n` or the like.
    pub fn is_compound_assignment(&self, site: Site) -> bool {
        let body = self.calls.enclosing_function(site);
        let Operation::Store { address, value, .. } = *self.calls.operation_at(site) else {
            return false;
        };
        let is_old = |at: usize| matches!(body.instructions[at].operation, Operation::Load { address: from, .. } if is_same_address(body, from, address));
        instructions_feeding_value(body, value, true).into_iter().any(is_old)
    }

    /// Whether the instruction loads a flag that decides whether its loop goes on.
    pub fn is_polling_load(&self, load: Site) -> bool {
        let (body, shape) = (
            self.calls.enclosing_function(load),
            &self.calls.subject.shapes[load.function as usize],
        );
        let Some(own) = shape.innermost[self.calls.block_index_of(load)] else {
            return false;
        };
        let blocks = &shape.loops[own].blocks;
        blocks.iter().any(|block| {
            let terminator = &body.blocks[*block].terminator;
            let leaves = terminator
                .successors()
                .any(|next| blocks.binary_search(&next.index()).is_err());
            leaves && instructions_tested_by(body, terminator).contains(&(load.instruction as usize))
        })
    }

    /// Whether the instruction loads a value that an assertion tests.
    pub fn is_load_for_assertion(&self, load: Site) -> bool {
        let body = self.calls.enclosing_function(load);
        let terminator = &body.blocks[self.calls.block_index_of(load)].terminator;
        terminator
            .successors()
            .any(|next| self.function_facts(load).is_failing[next.index()])
            && instructions_tested_by(body, terminator).contains(&(load.instruction as usize))
    }

    /// Whether a load or store names its variable, and does not reach it through a pointer that may lead elsewhere.
    pub fn is_direct_variable_access(&self, site: Site) -> bool {
        matches!(
            self.calls.operation_at(site),
            Operation::Load {
                address: Value::Constant(_),
                ..
            } | Operation::Store {
                address: Value::Constant(_),
                ..
            }
        )
    }

    /// Whether the instruction stores a constant.
    pub fn is_constant_store(&self, site: Site) -> bool {
        matches!(
            self.calls.operation_at(site),
            Operation::Store {
                value: Value::Constant(_),
                ..
            }
        )
    }

    /// Whether a store comes only after a test of the same variable, as in `if (!table) table = make();`.
    pub fn is_lazy_initialisation(&self, store: Site) -> bool {
        let (body, shape) = (
            self.calls.enclosing_function(store),
            &self.calls.subject.shapes[store.function as usize],
        );
        let Operation::Store { address, .. } = *self.calls.operation_at(store) else {
            return false;
        };
        let is_old = |at: usize| matches!(body.instructions[at].operation, Operation::Load { address: from, .. } if is_same_address(body, from, address));
        let dominators = std::iter::successors(shape.dominators[self.calls.block_index_of(store)], |b| {
            shape.dominators[*b]
        });
        let mut tests = dominators.flat_map(|block| instructions_tested_by(body, &body.blocks[block].terminator));
        !self.is_compound_assignment(store) && tests.any(is_old)
    }

    /// Where the pointer of a load or store comes from, such as an allocation or a parameter. Parameters are traced back through `calls`,
    /// the call chain that leads to the access.
    pub fn accessed_pointer_origin(&self, access: Site, calls: &[Site]) -> PointerOrigin {
        let (Operation::Load { address, .. } | Operation::Store { address, .. }) = *self.calls.operation_at(access)
        else {
            return PointerOrigin::Other;
        };
        let mut origin = self.trace_pointer_origin(FunctionId::new(access.function), address, MAX_VALUE_TRACE_STEPS);
        for call in calls {
            let (PointerOrigin::Parameter(number), Operation::Call { arguments, .. }) =
                (origin, self.calls.operation_at(*call))
            else {
                break;
            };
            let Some(argument) = arguments.get(number) else { break };
            origin = self.trace_pointer_origin(FunctionId::new(call.function), *argument, MAX_VALUE_TRACE_STEPS);
        }
        origin
    }

    fn trace_pointer_origin(&self, function: FunctionId, value: Value, steps: usize) -> PointerOrigin {
        let body = &self.calls.subject.module[function];
        let Some(local) = value.local().filter(|_| steps > 0) else {
            return PointerOrigin::Other;
        };
        let Some(at) = body.instruction_of(local) else {
            return PointerOrigin::Parameter(local.index());
        };
        let (at, operation) = (site_of_instruction(function, at), &body.instructions[at].operation);
        let of_any = |values: &mut dyn Iterator<Item = Value>| {
            let origins = values.map(|value| self.trace_pointer_origin(function, value, steps / 2));
            origins.min_by_key(|origin| match origin {
                PointerOrigin::Own => 0,
                PointerOrigin::Taken => 1,
                PointerOrigin::Parameter(_) => 2,
                PointerOrigin::Other => 3,
            })
        };
        match operation {
            Operation::Offset { base: from, .. } | Operation::Cast { value: from, .. } => {
                self.trace_pointer_origin(function, *from, steps - 1)
            }
            Operation::Phi { incoming } => {
                of_any(&mut incoming.iter().map(|(_, value)| *value)).unwrap_or(PointerOrigin::Other)
            }
            Operation::Select { yes, no, .. } => of_any(&mut [*yes, *no].into_iter()).unwrap_or(PointerOrigin::Other),
            Operation::Alloca { .. } | Operation::Assembly { .. } => PointerOrigin::Own,
            Operation::Load { .. } if self.max_locks_held_at(at) > 0 => PointerOrigin::Taken,
            Operation::Call { callee, .. } => {
                let symbol = self.calls.subject.callee(*callee);
                let makes =
                    symbol.is_some_and(|symbol| is_setup_or_teardown_name(self.calls.subject.module.name(symbol)));
                match self.calls.library_model_at(at).map(|model| model.returns) {
                    Some(Returned::Fresh | Returned::Kept(_)) => PointerOrigin::Own,
                    _ if makes => PointerOrigin::Own,
                    _ if self.calls.sync_effects_at(at).synchronises => PointerOrigin::Taken,
                    _ => PointerOrigin::Other,
                }
            }
            _ => PointerOrigin::Other,
        }
    }
}

impl FunctionFacts {
    fn compute(calls: &CallSyncEffects<'_>, function: FunctionId) -> FunctionFacts {
        let (body, shape) = (&calls.subject.module[function], &calls.subject.shapes[function.index()]);
        let any = |block: usize, has: fn(super::calls::SyncEffects) -> bool| {
            body.blocks[block]
                .range()
                .any(|at| has(calls.sync_effects_at(site_of_instruction(function, at))))
        };
        let blocks: Vec<bool> = (0..body.blocks.len()).map(|block| any(block, |e| e.blocks)).collect();
        let is_service: Vec<bool> = shape
            .loops
            .iter()
            .map(|l| l.blocks.iter().any(|b| blocks[*b]))
            .collect();
        let mut is_in_service_loop = vec![false; body.blocks.len()];
        for (each, _) in shape
            .loops
            .iter()
            .zip(&is_service)
            .filter(|(_, is_service)| **is_service)
        {
            each.blocks.iter().for_each(|block| is_in_service_loop[*block] = true);
        }
        let mut is_after_wait = vec![false; body.blocks.len()];
        for block in &shape.order {
            let has_waited = is_after_wait[*block] || blocks[*block] && any(*block, |e| e.waits);
            for next in body.blocks[*block].terminator.successors().map(|next| next.index()) {
                let has_polled = shape.left(*block, next).any(|left| is_service[left]);
                is_after_wait[next] |= !shape.is_back_edge(*block, next) && (has_waited || has_polled);
            }
        }
        let mut is_marked = false;
        let mark = |at: usize| {
            is_marked = calls
                .library_model_at(site_of_instruction(function, at))
                .and_then(|model| model.intended_race)
                .unwrap_or(is_marked);
            is_marked
        };
        FunctionFacts {
            locks: critical_sections::max_locks_held(calls, function),
            is_marked: (0..body.instructions.len()).map(mark).collect(),
            is_failing: failure_paths::failing_blocks(calls, function),
            is_in_blocking_loop: is_in_service_loop,
            is_after_wait,
        }
    }
}

/// The instructions whose results a branch compares with constants.
fn instructions_tested_by(body: &Function, terminator: &Terminator) -> Vec<usize> {
    match terminator {
        Terminator::Branch { condition, .. } => instructions_feeding_value(body, *condition, false),
        _ => Vec::new(),
    }
}

/// The instructions that a value is computed from. Unless `arithmetic` is set, the value is traced only through tests against constants.
fn instructions_feeding_value(body: &Function, value: Value, arithmetic: bool) -> Vec<usize> {
    let (mut found, mut due) = (Vec::new(), vec![value]);
    for _ in 0..2 * MAX_VALUE_TRACE_STEPS {
        let Some(value) = due.pop() else { break };
        let Some(at) = value.local().and_then(|local| body.instruction_of(local)) else {
            continue;
        };
        match &body.instructions[at].operation {
            Operation::Cast { value, .. } => due.push(*value),
            Operation::Compare {
                left,
                right: Value::Constant(_),
                ..
            } => due.push(*left),
            Operation::Binary { operator, left, right }
                if arithmetic || matches!(operator, BinaryOperator::And | BinaryOperator::Or | BinaryOperator::Xor) =>
            {
                due.extend([*left, *right]);
            }
            Operation::Select { condition, yes, no } if !arithmetic => due.extend([*condition, *yes, *no]),
            Operation::Phi { incoming } if !arithmetic => due.extend(incoming.iter().map(|(_, value)| *value)),
            Operation::Mix { operands } if arithmetic => due.extend(operands),
            Operation::Offset { base, .. } if arithmetic => due.push(*base),
            _ => found.push(at),
        }
    }
    found
}

/// Whether two addresses are equal, or the same field of one pointer.
fn is_same_address(body: &Function, a: Value, b: Value) -> bool {
    let operation = |value: Value| Some(&body.definition(value.local()?)?.operation);
    a == b || matches!((operation(a), operation(b)), (Some(x @ Operation::Offset { .. }), Some(y)) if x == y)
}

/// Whether a function name, in snake case or camel case, contains a word for set-up or teardown, such as `init` or `free`. C++ constructors
/// and destructors count too.
fn is_setup_or_teardown_name(name: &str) -> bool {
    let is_mangled = name.starts_with("_Z");
    if is_mangled
        && ["C1E", "C2E", "D0Ev", "D1Ev", "D2Ev"]
            .iter()
            .any(|code| name.contains(code))
    {
        return true;
    }
    let (mut words, mut previous) = (String::new(), ' ');
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && previous.is_ascii_lowercase() || !letter.is_ascii_alphabetic() {
            words.push(' ');
        }
        words.extend(letter.is_ascii_alphabetic().then(|| letter.to_ascii_lowercase()));
        previous = letter;
    }
    words.split(' ').any(|word| SETUP_TEARDOWN_WORDS.contains(&word))
}

#[cfg(test)]
mod tests {
    use super::is_setup_or_teardown_name;

    #[test]
    fn lifecycle_words_are_whole_words() {
        for name in [
            "conn_new",
            "ZSTD_freeCCtx",
            "__init_rwsem",
            "_ZN4PoolC2Ev",
            "_ZN4Pool7DestroyEv",
        ] {
            assert!(is_setup_or_teardown_name(name), "{name}");
        }
        for name in ["renew_lease", "freeze", "finish", "_ZN4Pool4pushEi"] {
            assert!(!is_setup_or_teardown_name(name), "{name}");
        }
    }
}
