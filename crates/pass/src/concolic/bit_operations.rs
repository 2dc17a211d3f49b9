//! Intrinsics that optimised Rust code is full of, rewritten as plain operations before a function is instrumented.

use crate::ir::{self, Ir, Value, llvm};
use llvm_sys::LLVMIntPredicate::*;
use llvm_sys::LLVMOpcode::LLVMCall;
use llvm_sys::core::*;

/// Expands three-way comparisons, unsigned saturating arithmetic and funnel shifts by a constant.
pub fn expand(ir: &Ir, function: Value) {
    let all = ir::blocks(function).into_iter().flat_map(ir::instructions);
    for call in all.filter(|i| ir::opcode(*i) == LLVMCall && ir::is_any_integer(*i)) {
        let name = ir::name(llvm!(LLVMGetCalledValue(call)));
        let Some((family, _)) = name.strip_prefix("llvm.").and_then(|rest| rest.split_once(".i")) else {
            continue;
        };
        ir.position(call, call);
        if let Some(value) = build_intrinsic_expansion(ir, call, family) {
            llvm!(LLVMReplaceAllUsesWith(call, value));
            llvm!(LLVMInstructionEraseFromParent(call));
        }
    }
}

fn build_intrinsic_expansion(ir: &Ir, call: Value, family: &str) -> Option<Value> {
    let (builder, name, ty) = (ir.builder, c"".as_ptr(), ir::type_of(call));
    let operands = || (ir::operand(call, 0), ir::operand(call, 1));
    let number = |n: u64| llvm!(LLVMConstInt(ty, n, 0));
    llvm!(Some(match family {
        "ucmp" | "scmp" => {
            let (a, b) = operands();
            let less = if family == "ucmp" { LLVMIntULT } else { LLVMIntSLT };
            let bit = |x, y| LLVMBuildZExt(builder, LLVMBuildICmp(builder, less, x, y, name), ty, name);
            LLVMBuildSub(builder, bit(b, a), bit(a, b), name)
        }
        "usub.sat" => {
            let (a, b) = operands();
            let fits = LLVMBuildICmp(builder, LLVMIntUGE, a, b, name);
            LLVMBuildSelect(builder, fits, LLVMBuildSub(builder, a, b, name), number(0), name)
        }
        "uadd.sat" => {
            let (a, b) = operands();
            let sum = LLVMBuildAdd(builder, a, b, name);
            let fits = LLVMBuildICmp(builder, LLVMIntUGE, sum, a, name);
            LLVMBuildSelect(builder, fits, sum, LLVMConstAllOnes(ty), name)
        }
        "fshl" | "fshr" => {
            let width = u64::from(LLVMGetIntTypeWidth(ty));
            let by = (width <= 64).then(|| ir::constant(ir::operand(call, 2)))?? % width;
            let left = (by != 0).then_some(if family == "fshl" { by } else { width - by })?;
            let (high, low) = operands();
            let high = LLVMBuildShl(builder, high, number(left), name);
            LLVMBuildOr(
                builder,
                high,
                LLVMBuildLShr(builder, low, number(width - left), name),
                name,
            )
        }
        _ => return None,
    }))
}
