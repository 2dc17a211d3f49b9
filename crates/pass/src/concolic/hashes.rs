//! Hash tables: the solver cannot invert a hash, so the hash functions of the standard containers pass their result through
//! `dh_sym_hash`, which makes the first keys collide. A look-up then compares its key with each stored one.

use super::origin::{crate_of_v0_symbol, is_rust_symbol};
use crate::ir::{self, Ir, Value, llvm};
use llvm_sys::LLVMOpcode::LLVMRet;
use llvm_sys::core::*;

fn is_std_container_hash_symbol(name: &str) -> bool {
    let has = |part| name.contains(part);
    if is_rust_symbol(name) {
        // The hasher has one name in the legacy mangling scheme and another in v0.
        let is_sip =
            has("core..hash..sip..Hasher") || crate_of_v0_symbol(name) == Some("core") && has("4core4hash3sip");
        return is_sip && has("6finish");
    }
    match name.strip_prefix("_ZNKSt3__1") {
        Some(libcxx) => ["4hashI", "13__string_hashI", "18__string_view_hashI", "11__hash_implI"]
            .iter()
            .any(|class| libcxx.starts_with(class) && has("Ecl")),
        None => name.starts_with("_ZNKSt8__detail15_Hash_code_base") && has("_M_hash_code"),
    }
}

/// If `function` is the hash function of a standard container, passes its result through `dh_sym_hash`, which makes keys collide.
pub fn make_collide(ir: &Ir, function: Value) {
    let result = llvm!(LLVMGetReturnType(LLVMGlobalGetValueType(function)));
    if result != ir.i64 || !is_std_container_hash_symbol(&ir::name(function)) {
        return;
    }
    let ty = ir.function_type(ir.i64, &[ir.i64]);
    let callee = super::builder::runtime_function(ir, "dh_sym_hash", ty);
    for block in ir::blocks(function) {
        let end = llvm!(LLVMGetBasicBlockTerminator(block));
        if ir::opcode(end) == LLVMRet && !super::calls::is_must_tail(llvm!(LLVMGetPreviousInstruction(end))) {
            ir.position(end, end);
            llvm!(LLVMSetOperand(end, 0, ir.call(ty, callee, &[ir::operand(end, 0)])));
        }
    }
}
