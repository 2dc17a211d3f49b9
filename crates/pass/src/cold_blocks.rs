//! Finds the basic blocks that hardly ever run: error paths, and the code that only unwinding reaches.
//!
//! Such blocks are a large part of most programs. An inlined check adds two blocks to a function, and the code generator's time grows with
//! the number of blocks, so a check in a cold block is a call instead.

use crate::ir::{self, Value, llvm};
use crate::shim;
use llvm_sys::core::*;
use llvm_sys::prelude::LLVMBasicBlockRef;
use std::collections::HashSet;

/// The cold blocks of a function.
pub fn find(function: Value) -> HashSet<LLVMBasicBlockRef> {
    let blocks = ir::blocks(function);
    let mut normal: HashSet<LLVMBasicBlockRef> = blocks.iter().take(1).copied().collect();
    let mut open = Vec::from_iter(normal.iter().copied());
    while let Some(block) = open.pop() {
        open.extend(
            non_unwinding_successors(block)
                .into_iter()
                .filter(|next| normal.insert(*next)),
        );
    }
    let has_cold_instruction = |block| {
        let mut instructions = ir::instructions(block).into_iter();
        instructions.any(|instruction| llvm!(shim::dh_is_cold(instruction)) != 0)
    };
    let is_cold = |block: &LLVMBasicBlockRef| !normal.contains(block) || has_cold_instruction(*block);
    blocks.into_iter().filter(is_cold).collect()
}

/// The successors that are reached without unwinding.
fn non_unwinding_successors(block: LLVMBasicBlockRef) -> Vec<LLVMBasicBlockRef> {
    llvm!({
        let end = LLVMGetBasicBlockTerminator(block);
        match LLVMIsAInvokeInst(end).is_null() {
            true => (0..LLVMGetNumSuccessors(end))
                .map(|n| LLVMGetSuccessor(end, n))
                .collect(),
            false => vec![LLVMGetNormalDest(end)],
        }
    })
}
