//! Small loops without calls get an uninstrumented copy. The copy runs until the first byte of memory gets a symbolic expression, provided
//! that none of the loop's operands is symbolic. That is always so in a run with a mutated input. The copy counts its branch edges in
//! registers, so it can be vectorised.
//!
//! `cpp/plain_loops.cc` makes the copies, and leaves two kinds of placeholder calls that are replaced here.

use super::builder::Concolic;
use crate::ir::{self, Ir, Value, llvm};
use llvm_sys::LLVMIntPredicate::{LLVMIntEQ, LLVMIntULT};
use llvm_sys::LLVMOpcode::LLVMCall;
use llvm_sys::core::*;
use std::collections::HashMap;

/// The placeholder function `i1 (operands of the loop…)`, which says whether the uninstrumented copy of a loop may run.
const LOOP_GUARD_PLACEHOLDER: &str = "dh.plain.guard";
/// The placeholder function `void (i64 branch, i64 taken, i64 times)`, which reports branch counts at the exits of an uninstrumented loop.
const BRANCH_COUNT_PLACEHOLDER: &str = "dh.plain.count";

fn named_metadata_node(instruction: Value, name: &str) -> Option<Value> {
    llvm!({
        let context = LLVMGetTypeContext(LLVMTypeOf(instruction));
        let kind = LLVMGetMDKindIDInContext(context, name.as_ptr().cast(), name.len() as u32);
        Some(LLVMGetMetadata(instruction, kind)).filter(|node| !node.is_null())
    })
}

/// Whether a basic block belongs to the uninstrumented copy of a loop.
pub fn is_copy(block: llvm_sys::prelude::LLVMBasicBlockRef) -> bool {
    named_metadata_node(llvm!(LLVMGetBasicBlockTerminator(block)), "dh.plain").is_some()
}

/// Whether a branch chooses between the uninstrumented copy of a loop (if taken) and the instrumented loop.
pub fn is_choice(branch: Value) -> bool {
    named_metadata_node(branch, "dh.plain.choice").is_some()
}

/// The number by which the counts of a loop's uninstrumented copy refer to this branch of the original loop.
pub fn number(branch: Value) -> Option<u64> {
    ir::constant(ir::operand(named_metadata_node(branch, "dh.plain.branch")?, 0))
}

fn is_call_to(instruction: Value, name: &str) -> bool {
    ir::opcode(instruction) == LLVMCall && ir::name(llvm!(LLVMGetCalledValue(instruction))) == name
}

impl Concolic<'_> {
    /// If `call` is the placeholder that guards a loop's uninstrumented copy, replaces it by a test that nothing is symbolic, and returns
    /// true.
    pub fn guard_copy(&self, call: Value) -> bool {
        if !is_call_to(call, LOOP_GUARD_PLACEHOLDER) {
            return false;
        }
        let flag = llvm!({
            let known = LLVMGetNamedGlobal(self.ir.module, c"dh_sym_tagged".as_ptr());
            match known.is_null() {
                true => LLVMAddGlobal(self.ir.module, self.ir.i32, c"dh_sym_tagged".as_ptr()),
                false => known,
            }
        });
        let ids = (0..ir::argument_count(call)).filter_map(|n| self.id(ir::operand(call, n)));
        let any = ids.fold(self.ir.load(self.ir.i32, flag, 4), |all, id| self.ir.or(all, id));
        llvm!(LLVMReplaceAllUsesWith(
            call,
            self.ir.compare(LLVMIntEQ, any, self.c32(0))
        ));
        llvm!(LLVMInstructionEraseFromParent(call));
        true
    }
}

/// Emits code that adds the branch counts of a function's uninstrumented loop copies to the hit counters of the original branches. `hits`
/// has those counters by branch number.
pub fn add_counts(ir: &Ir, function: Value, hits: &HashMap<u64, Value>) {
    let copies = ir::blocks(function).into_iter().filter(|block| is_copy(*block));
    for call in copies
        .flat_map(ir::instructions)
        .filter(|i| is_call_to(*i, BRANCH_COUNT_PLACEHOLDER))
    {
        if let Some(hits) = ir::constant(ir::operand(call, 0)).and_then(|n| hits.get(&n)) {
            ir.position(call, call);
            let at = ir.offset(*hits, ir::operand(call, 1));
            let sum = ir.add(ir.widen(ir.load(ir.i8, at, 1)), ir::operand(call, 2));
            let most = ir.int(u8::MAX.into());
            let sum = ir.select(ir.compare(LLVMIntULT, sum, most), sum, most);
            ir.store(llvm!(LLVMBuildTrunc(ir.builder, sum, ir.i8, c"".as_ptr())), at);
        }
        llvm!(LLVMInstructionEraseFromParent(call));
    }
}
