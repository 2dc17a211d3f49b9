//! Lets the runtime replace what the program reads from the time-stamp counter, so that it agrees with the virtual clock and runs repeat.
//!
//! The instruction stays, and a program without the runtime keeps its value.

use crate::ir::{self, C_CONVENTION, Ir, Type, Value, llvm};
use crate::{assembly_operands, inline_assembly};
use llvm_sys::core::*;
use llvm_sys::{LLVMIntPredicate, LLVMLinkage, LLVMOpcode};

/// The registers with the low and the high half of the count.
const RAX: u8 = 0;
const RDX: u8 = 2;

/// Where a call's result has the count.
#[derive(Clone, Copy)]
enum Count {
    Whole,
    FirstField,
    /// The positions of the low and the high half.
    Halves(u32, u32),
}

impl Count {
    fn of(ir: &Ir, call: Value) -> Option<Count> {
        if ir::opcode(call) != LLVMOpcode::LLVMCall {
            return None;
        }
        let Some((text, constraints)) = inline_assembly::source(call) else {
            return match ir::name(llvm!(LLVMGetCalledValue(call))).as_str() {
                "llvm.x86.rdtsc" | "llvm.readcyclecounter" => Some(Count::Whole),
                "llvm.x86.rdtscp" => Some(Count::FirstField),
                _ => None,
            };
        };
        let mut statements = text.split([';', '\n']).map(str::trim);
        let last = statements.rfind(|statement| !["", "lfence", "mfence"].contains(statement))?;
        if !["rdtsc", "rdtscp"].contains(&last) {
            return None;
        }
        let (operands, _) = assembly_operands::of_call(ir, call, &constraints);
        let position = |register: u8| {
            let mut results = operands.iter().filter(|one| one.is_output && one.memory.is_none());
            let at = results.position(|result| result.register == Some(register))? as u32;
            Some(at)
        };
        let (low, high) = (position(RAX)?, position(RDX)?);
        let is_integer = |at: u32| {
            let kind = llvm!(LLVMGetTypeKind(LLVMStructGetTypeAtIndex(ir::type_of(call), at)));
            kind == llvm_sys::LLVMTypeKind::LLVMIntegerTypeKind
        };
        (is_integer(low) && is_integer(high)).then_some(Count::Halves(low, high))
    }

    /// The result with its count passed through `replace`.
    fn replaced(self, ir: &Ir, result: Value, replace: impl Fn(Value) -> Value) -> Value {
        let name = c"".as_ptr();
        let field = |at: u32| llvm!(LLVMBuildExtractValue(ir.builder, result, at, name));
        let with = |result: Value, at: u32, value: Value| {
            let ty = llvm!(LLVMStructGetTypeAtIndex(ir::type_of(result), at));
            let value = llvm!(LLVMBuildIntCast2(ir.builder, value, ty, 0, name));
            llvm!(LLVMBuildInsertValue(ir.builder, result, value, at, name))
        };
        match self {
            Count::Whole => replace(result),
            Count::FirstField => with(result, 0, replace(field(0))),
            Count::Halves(low, high) => {
                let upper = ir.multiply(ir.widen(field(high)), ir.int(1 << 32));
                let count = replace(ir.or(upper, ir.widen(field(low))));
                let upper = llvm!(LLVMBuildLShr(ir.builder, count, ir.int(32), name));
                with(with(result, low, ir.and(count, ir.int(u32::MAX.into()))), high, upper)
            }
        }
    }
}

/// Passes each count that the function reads through the runtime.
pub fn route(ir: &Ir, function: Value) {
    for call in ir::blocks(function).into_iter().flat_map(ir::instructions) {
        let Some(count) = Count::of(ir, call) else {
            continue;
        };
        let ty = ir.function_type(ir.i64, &[ir.i64]);
        let (routed, direct) = (ir.weak_function("dh_time_stamp", ty, C_CONVENTION), identity(ir, ty));
        ir.position(call, call);
        // The new value is made from a copy, so that all uses of the original can be replaced.
        let copy = llvm!(LLVMInstructionClone(call));
        llvm!(LLVMInsertIntoBuilder(ir.builder, copy));
        let is_linked = ir.compare(LLVMIntPredicate::LLVMIntNE, routed, llvm!(LLVMConstNull(ir.ptr)));
        let callee = ir.select(is_linked, routed, direct);
        let result = count.replaced(ir, copy, |real| ir.call(ty, callee, &[real]));
        llvm!(LLVMReplaceAllUsesWith(call, result));
        llvm!(LLVMInstructionEraseFromParent(call));
    }
}

/// The module's function that returns its argument.
fn identity(ir: &Ir, ty: Type) -> Value {
    let name = c"dh_real_time_stamp".as_ptr();
    let known = llvm!(LLVMGetNamedFunction(ir.module, name));
    if !known.is_null() {
        return known;
    }
    llvm!({
        let function = LLVMAddFunction(ir.module, name, ty);
        LLVMSetLinkage(function, LLVMLinkage::LLVMInternalLinkage);
        let block = LLVMAppendBasicBlockInContext(ir.context, function, c"".as_ptr());
        LLVMPositionBuilderAtEnd(ir.builder, block);
        LLVMSetCurrentDebugLocation2(ir.builder, std::ptr::null_mut());
        LLVMBuildRet(ir.builder, LLVMGetParam(function, 0));
        function
    })
}
