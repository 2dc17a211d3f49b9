//! Code that runs only when the process is about to fail: assertions, crash reports, `exit(1)`.

use super::calls::{CallSyncEffects, site_of_instruction};
use deadheat_ir::{Callee, FunctionId, Operation, Terminator};

/// How deep wrappers of `abort` and `exit` may be nested.
const MAX_EXIT_WRAPPER_DEPTH: usize = 3;
/// Functions that do not return but are no failure: the process continues, or ends normally.
const BENIGN_NORETURN_FUNCTIONS: [&str; 8] = [
    "pthread_exit",
    "thrd_exit",
    "longjmp",
    "_longjmp",
    "siglongjmp",
    "__longjmp_chk",
    "__cxa_throw",
    "__cxa_rethrow",
];

/// For each basic block, whether all paths from it end in a failure of the process, such as `abort` or `exit(1)`. A loop on the way counts
/// as a path that does not.
pub(super) fn failing_blocks(calls: &CallSyncEffects<'_>, function: FunctionId) -> Vec<bool> {
    failing_blocks_to_depth(calls, function, MAX_EXIT_WRAPPER_DEPTH)
}

fn failing_blocks_to_depth(calls: &CallSyncEffects<'_>, function: FunctionId, depth: usize) -> Vec<bool> {
    let body = &calls.subject.module[function];
    let mut failing = vec![false; body.blocks.len()];
    for number in calls.subject.shapes[function.index()].order.iter().rev() {
        let block = &body.blocks[*number];
        failing[*number] = match block.terminator {
            Terminator::Unreachable => block
                .range()
                .last()
                .is_none_or(|at| is_failure_instruction(calls, function, at, depth)),
            Terminator::Return(_) | Terminator::Resume => false,
            _ => block.terminator.successors().all(|next| failing[next.index()]),
        };
    }
    failing
}

/// Whether the instruction at index `at`, which is the last before an `unreachable`, makes the process fail. A normal exit, a `longjmp` or
/// a C++ throw does not.
fn is_failure_instruction(calls: &CallSyncEffects<'_>, function: FunctionId, at: usize, depth: usize) -> bool {
    let module = calls.subject.module;
    let Operation::Call {
        callee: Callee::Direct(symbol),
        arguments,
        ..
    } = calls.operation_at(site_of_instruction(function, at))
    else {
        return true;
    };
    match (module.name(*symbol), module[*symbol].body()) {
        ("exit" | "_exit" | "_Exit" | "quick_exit", _) => {
            let status = arguments.first().and_then(|status| module.integer(*status));
            status.is_some_and(|status| status != 0)
        }
        (name, None) => !BENIGN_NORETURN_FUNCTIONS.contains(&name),
        (_, Some(callee)) => {
            // `unreachable` after a function that returns is how a program says that the function has crashed it.
            let returns = |block: &deadheat_ir::Block| matches!(block.terminator, Terminator::Return(_));
            let waits = calls.sync_effects_at(site_of_instruction(function, at)).blocks;
            module[callee].blocks.iter().any(returns)
                || depth > 0 && (!waits || failing_blocks_to_depth(calls, callee, depth - 1)[0])
        }
    }
}
