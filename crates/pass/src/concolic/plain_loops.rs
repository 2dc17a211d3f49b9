//! Loops without calls get an uninstrumented copy, which runs while no memory and none of the loop's operands has an
//! expression. That is always so in a mutant's run. The copy counts its branch edges in registers, so it can be vectorised.
//!
//! `cpp/plain_loops.cc` makes the copies, and leaves two kinds of placeholder calls that are replaced here.

use super::builder::Concolic;
use crate::ir::{self, Ir, Value, llvm};
use llvm_sys::LLVMIntPredicate::{LLVMIntEQ, LLVMIntULT};
use llvm_sys::LLVMOpcode::LLVMCall;
use llvm_sys::core::*;
use std::collections::HashMap;

/// `i1 (operands of the loop…)`: whether the copy may run.
const GUARD: &str = "dh.plain.guard";
/// `void (i64 branch, i64 taken, i64 times)`, at the exits of a copy.
const COUNT: &str = "dh.plain.count";

fn metadata(instruction: Value, name: &str) -> Option<Value> {
    llvm!({
        let context = LLVMGetTypeContext(LLVMTypeOf(instruction));
        let kind = LLVMGetMDKindIDInContext(context, name.as_ptr().cast(), name.len() as u32);
        Some(LLVMGetMetadata(instruction, kind)).filter(|node| !node.is_null())
    })
}

/// Whether a block belongs to a copy.
pub fn is_copy(block: llvm_sys::prelude::LLVMBasicBlockRef) -> bool {
    metadata(llvm!(LLVMGetBasicBlockTerminator(block)), "dh.plain").is_some()
}

/// Whether a branch chooses between a copy (taken) and the instrumented loop.
pub fn is_choice(branch: Value) -> bool {
    metadata(branch, "dh.plain.choice").is_some()
}

/// The number by which a copy's counts name this branch of the original.
pub fn number(branch: Value) -> Option<u64> {
    ir::constant(ir::operand(metadata(branch, "dh.plain.branch")?, 0))
}

fn calls(instruction: Value, name: &str) -> bool {
    ir::opcode(instruction) == LLVMCall && ir::name(llvm!(LLVMGetCalledValue(instruction))) == name
}

impl Concolic<'_> {
    /// Replaces a guard; whether the instruction was one.
    pub fn guard_copy(&self, call: Value) -> bool {
        if !calls(call, GUARD) {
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

/// Adds the counts of a function's copies to the hits of the original branches, which `hits` has by their numbers.
pub fn add_counts(ir: &Ir, function: Value, hits: &HashMap<u64, Value>) {
    let copies = ir::blocks(function).into_iter().filter(|block| is_copy(*block));
    for call in copies.flat_map(ir::instructions).filter(|i| calls(*i, COUNT)) {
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
