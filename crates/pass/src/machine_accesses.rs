//! Plain accesses that code for x86-64 may use as atomic ones.
//!
//! On x86-64 every store is a release and every load an acquire, unless the compiler reorders them. So a lock that assembly takes is often
//! released by a volatile store, or by a plain one behind a compiler barrier. Such an access gets a second instrumentation site, at which
//! the runtime orders it with assembly and with uninstrumented code.

use crate::ir::{self, Ir, Value, llvm};
use crate::statement::{Extent, Statement};
use crate::weak_memory::place_after;
use deadheat_model::{MemoryOrder, SiteKind};
use deadheat_wire::object::{FLAG_ASSEMBLY, FLAG_INEXACT, FLAG_VOLATILE};
use llvm_sys::LLVMOpcode;
use llvm_sys::core::*;

/// The maximum distance, in instructions, between an access and the compiler barrier that keeps it in place.
const MAX_INSTRUCTIONS_TO_BARRIER: usize = 8;

/// Adds a second instrumentation site after each non-atomic access in `statements` that may act as an atomic one on x86-64. `has_assembly`
/// says whether the module has atomic accesses in assembly.
pub fn add(ir: &Ir, statements: &mut Vec<Statement>, has_assembly: bool) {
    for mut access in std::mem::take(statements) {
        let Some(order) = implied_x86_memory_order(&access) else {
            statements.push(access);
            continue;
        };
        access.flags |= FLAG_VOLATILE;
        let site = Statement {
            kind: SiteKind::MachineAccess,
            before: place_after(ir, access.owner),
            flags: if has_assembly { FLAG_ASSEMBLY } else { 0 },
            order,
            ..access
        };
        statements.extend([access, site]);
    }
}

/// The memory ordering that a plain access has on x86-64, if it is volatile or near a barrier, so that the compiler cannot move it.
fn implied_x86_memory_order(access: &Statement) -> Option<MemoryOrder> {
    let is_word = matches!(access.extent, Extent::Bytes(1 | 2 | 4 | 8)) && access.flags & FLAG_INEXACT == 0;
    let is_instruction = matches!(ir::opcode(access.owner), LLVMOpcode::LLVMLoad | LLVMOpcode::LLVMStore);
    let (order, step): (_, unsafe extern "C" fn(Value) -> Value) = match access.kind {
        SiteKind::Read => (MemoryOrder::Acquire, LLVMGetNextInstruction),
        SiteKind::Write => (MemoryOrder::Release, LLVMGetPreviousInstruction),
        SiteKind::ReadWrite => (MemoryOrder::AcquireRelease, LLVMGetPreviousInstruction),
        _ => return None,
    };
    let next = |from: &Value| Some(llvm!(step(*from))).filter(|next| !next.is_null());
    let neighbours = std::iter::successors(next(&access.owner), next).take(MAX_INSTRUCTIONS_TO_BARRIER);
    let is_pinned = || access.flags & FLAG_VOLATILE != 0 || neighbours.into_iter().any(is_compiler_barrier);
    (is_word && is_instruction && is_pinned()).then_some(order)
}

fn is_compiler_barrier(instruction: Value) -> bool {
    ir::opcode(instruction) == LLVMOpcode::LLVMFence || crate::inline_assembly::clobbers_memory(instruction)
}
