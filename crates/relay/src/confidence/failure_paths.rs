//! Code that runs only when the process is about to fail: assertions, crash reports, `exit(1)`.

use super::calls::{Calls, site};
use deadheat_ir::{Callee, FunctionId, Operation, Terminator};

/// How deep wrappers of `abort` and `exit` may be nested.
const WRAPPER_DEPTH: usize = 3;
/// Functions that do not return but are no failure: the process continues, or ends normally.
const ORDERLY: [&str; 8] = [
    "pthread_exit",
    "thrd_exit",
    "longjmp",
    "_longjmp",
    "siglongjmp",
    "__longjmp_chk",
    "__cxa_throw",
    "__cxa_rethrow",
];

/// For each block, whether all paths from it end in a failure. A loop on the way counts as a path that does not.
pub(super) fn failing_blocks(calls: &Calls<'_>, function: FunctionId) -> Vec<bool> {
    failing(calls, function, WRAPPER_DEPTH)
}

fn failing(calls: &Calls<'_>, function: FunctionId, depth: usize) -> Vec<bool> {
    let body = &calls.subject.module[function];
    let mut failing = vec![false; body.blocks.len()];
    for number in calls.subject.shapes[function.index()].order.iter().rev() {
        let block = &body.blocks[*number];
        failing[*number] = match block.terminator {
            Terminator::Unreachable => block.range().last().is_none_or(|at| fails(calls, function, at, depth)),
            Terminator::Return(_) | Terminator::Resume => false,
            _ => block.terminator.successors().all(|next| failing[next.index()]),
        };
    }
    failing
}

/// Whether the last instruction before an `unreachable` is a failure.
fn fails(calls: &Calls<'_>, function: FunctionId, at: usize, depth: usize) -> bool {
    let module = calls.subject.module;
    let Operation::Call {
        callee: Callee::Direct(symbol),
        arguments,
        ..
    } = calls.operation(site(function, at))
    else {
        return true;
    };
    match (module.name(*symbol), module[*symbol].body()) {
        ("exit" | "_exit" | "_Exit" | "quick_exit", _) => {
            let status = arguments.first().and_then(|status| module.integer(*status));
            status.is_some_and(|status| status != 0)
        }
        (name, None) => !ORDERLY.contains(&name),
        (_, Some(callee)) => {
            // `unreachable` after a function that returns is how a program says that the function has crashed it.
            let returns = |block: &deadheat_ir::Block| matches!(block.terminator, Terminator::Return(_));
            let waits = calls.effects(site(function, at)).blocks;
            module[callee].blocks.iter().any(returns) || depth > 0 && (!waits || failing(calls, callee, depth - 1)[0])
        }
    }
}
