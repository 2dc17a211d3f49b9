//! Adds the instrumentation that lets the runtime simulate weak memory: stale loads, stores placed before newer ones in modification order,
//! and spurious failures of weak compare-exchanges. Also recognises idioms that act as fences.

use crate::ir::{self, Ir, Value, llvm};
use crate::statement::{Extent, Statement};
use crate::{debug_location, shim};
use deadheat_model::{MemoryOrder, SiteKind};
use deadheat_wire::object::{FLAG_HAS_RESULT, FLAG_MAY_BE_STALE, FLAG_PARKS};
use llvm_sys::core::*;
use llvm_sys::{LLVMIntPredicate, LLVMOpcode};

/// If the last statement in `found` is an atomic load or store, adds a site after it that lets the runtime apply weak memory effects.
pub fn after_access(ir: &Ir, found: &mut Vec<Statement>) {
    let Some(access) = found
        .last_mut()
        .filter(|last| matches!(last.kind, SiteKind::AtomicLoad | SiteKind::AtomicStore))
    else {
        return;
    };
    if !matches!(access.extent, Extent::Bytes(1..=8)) || llvm!(shim::dh_is_own(access.pointer)) != 0 {
        return;
    }
    access.flags |= FLAG_HAS_RESULT;
    let owner = access.owner;
    let value = match access.kind {
        SiteKind::AtomicLoad => owner,
        _ => ir::operand(owner, 0),
    };
    ir.position(llvm!(LLVMGetNextInstruction(owner)), owner);
    // An instruction of its own keeps the site ahead of that of the next statement.
    let before = ir.ours(llvm!(LLVMBuildFreeze(ir.builder, value, c"".as_ptr())));
    found.push(Statement {
        before,
        ..Statement::new(owner, SiteKind::LoadResult)
    });
}

/// Adds instrumentation around the atomic read-modify-writes among a function's statements, so that the runtime can make them operate on an
/// older value of their location.
pub fn around_updates(ir: &Ir, statements: &mut Vec<Statement>) {
    let all = std::mem::take(statements);
    for (at, mut statement) in all.iter().copied().enumerate() {
        let owner = statement.owner;
        let is_update = matches!(statement.kind, SiteKind::AtomicUpdate | SiteKind::AtomicCompareExchange)
            && matches!(
                ir::opcode(owner),
                LLVMOpcode::LLVMAtomicRMW | LLVMOpcode::LLVMAtomicCmpXchg
            )
            && matches!(statement.extent, Extent::Bytes(1..=8));
        if !is_update || statement.flags & FLAG_PARKS != 0 || is_full_barrier_rmw(&statement, &all[at + 1..]) {
            statements.push(statement);
            continue;
        }
        statement.flags |= FLAG_MAY_BE_STALE;
        if statement.kind == SiteKind::AtomicUpdate {
            let mut result = Statement::new(owner, SiteKind::LoadResult);
            (result.before, result.flags) = (place_after(ir, owner), FLAG_MAY_BE_STALE);
            statements.extend([statement, result]);
        } else {
            ir.position(owner, owner);
            let value = ir.widen(ir.address(ir::operand(owner, 1)));
            let mut expected = Statement::new(owner, SiteKind::ExpectedValue);
            expected.before = ir.ours(llvm!(LLVMBuildFreeze(ir.builder, ir.int(0), c"".as_ptr())));
            (expected.success, expected.flags) = (value, FLAG_MAY_BE_STALE);
            statements.extend([expected, statement]);
        }
    }
}

/// Whether a read-modify-write is a `__sync` builtin or a similar idiom, which is a fence on both of its sides.
fn is_full_barrier_rmw(update: &Statement, later: &[Statement]) -> bool {
    let is_fence = |statement: &Statement| statement.kind == SiteKind::Fence;
    let next = later.iter().find(|next| next.kind.is_atomic() || is_fence(next));
    is_sc_update(update) && next.is_some_and(|next| is_fence(next) && llvm!(shim::dh_is_thread_fence(next.owner)) == 0)
}

/// Rewrites a weak compare-exchange so that the runtime can make it fail spuriously by setting a flag on the stack: it then writes the
/// expected value back and reports failure. Returns the statements to instrument for the flag and for the result, or `None` for a strong
/// compare-exchange.
pub fn split_weak_exchange(ir: &Ir, attempt: &Statement) -> Option<[Statement; 2]> {
    let exchange = attempt.owner;
    if llvm!(LLVMGetWeak(exchange)) == 0 || llvm!(shim::dh_is_own(attempt.pointer)) != 0 {
        return None;
    }
    let (expected, new, name) = (ir::operand(exchange, 1), ir::operand(exchange, 2), c"".as_ptr());
    let function = llvm!(LLVMGetBasicBlockParent(LLVMGetInstructionParent(exchange)));
    ir.position(
        llvm!(LLVMGetFirstInstruction(LLVMGetEntryBasicBlock(function))),
        exchange,
    );
    let flag = ir.ours(llvm!(LLVMBuildAlloca(ir.builder, ir.i8, name)));
    ir.position(exchange, exchange);
    let zero = llvm!(LLVMConstNull(ir.i8));
    ir.store(zero, flag);
    let read = ir.load(ir.i8, flag, 1);
    llvm!(LLVMSetVolatile(read, 1));
    let may_succeed = ir.compare(LLVMIntPredicate::LLVMIntEQ, read, zero);
    llvm!(LLVMSetOperand(exchange, 2, ir.select(may_succeed, new, expected)));

    ir.position(llvm!(LLVMGetNextInstruction(exchange)), exchange);
    let wrote = ir.ours(llvm!(LLVMBuildExtractValue(ir.builder, exchange, 1, name)));
    let success = ir.and(wrote, may_succeed);
    let result = ir.ours(llvm!(LLVMBuildInsertValue(ir.builder, exchange, success, 1, name)));
    llvm!({
        LLVMReplaceAllUsesWith(exchange, result);
        LLVMSetOperand(wrote, 0, exchange);
        LLVMSetOperand(result, 0, exchange);
    });
    let asks = Statement {
        before: read,
        ..Statement::access(exchange, SiteKind::WeakExchange, flag, Extent::None)
    };
    let tells = Statement {
        before: result,
        success,
        order: attempt.order,
        failure_order: attempt.failure_order,
        ..Statement::new(exchange, SiteKind::CompareExchangeResult)
    };
    Some([asks, tells])
}

/// Flags the last statement in `found` if it is the atomic update with which Rust's standard library parks a thread.
pub fn flag_park(update: Value, found: &mut [Statement]) {
    let own = debug_location::read(debug_location::node(update));
    let mut frames = std::iter::successors(own, |frame| {
        (!frame.inlined_at.is_null()).then(|| debug_location::read(frame.inlined_at))?
    });
    let is_park = |name: &str| name == "park" || name.ends_with("6Parker4park") || name.contains("6Parker4park17h");
    if frames.any(|frame| frame.file.ends_with("std/src/sys/sync/thread_parking/futex.rs") && is_park(frame.function))
        && let Some(statement) = found.last_mut().filter(|last| last.owner == update)
    {
        statement.flags |= FLAG_PARKS;
    }
}

/// A fence statement at this instruction. `Relaxed` stands for a fence that only constrains the compiler.
pub fn fence(instruction: Value, order: MemoryOrder) -> Statement {
    Statement {
        order,
        ..Statement::new(instruction, SiteKind::Fence)
    }
}

/// The fence statement for empty inline assembly, if the last atomic statement in `earlier` is a `seq_cst` read-modify-write.
pub fn compiler_barrier(call: Value, earlier: &[Statement]) -> Option<Statement> {
    let last_atomic = earlier.iter().rfind(|statement| statement.kind.is_atomic());
    let follows_update = last_atomic.is_some_and(is_sc_update);
    follows_update.then(|| fence(call, MemoryOrder::Relaxed))
}

/// Inserts a placeholder instruction directly after this one, for a site to be placed before. A terminator is returned unchanged.
pub fn place_after(ir: &Ir, instruction: Value) -> Value {
    let next = llvm!(LLVMGetNextInstruction(instruction));
    if next.is_null() {
        return instruction;
    }
    ir.position(next, instruction);
    ir.ours(llvm!(LLVMBuildFreeze(ir.builder, ir.int(0), c"".as_ptr())))
}

/// Whether the statement is a `seq_cst` read-modify-write. On a variable that no other thread can reach, that is meant as a fence.
pub fn is_sc_update(statement: &Statement) -> bool {
    use SiteKind::{Assembly, AtomicCompareExchange, AtomicUpdate};
    matches!(statement.kind, AtomicUpdate | AtomicCompareExchange | Assembly)
        && statement.order == MemoryOrder::SequentiallyConsistent
}
