//! Calls of the runtime that are added after optimisation, and that also work in a program without the runtime.

use crate::ir::{C_CONVENTION, Ir, Type, Value, llvm};
use llvm_sys::core::*;
use llvm_sys::{LLVMIntPredicate, LLVMLinkage};

/// A function of the runtime that takes a 64-bit word and returns one. If it is not linked, a call returns its argument.
pub struct WeakRuntimeFunction {
    ty: Type,
    weak_symbol: Value,
    fallback: Value,
}

impl WeakRuntimeFunction {
    /// Declares the runtime function `name` as a weak symbol in the module. The IR builder must be positioned again afterwards.
    pub fn declare_in_module(ir: &Ir, name: &str) -> WeakRuntimeFunction {
        let ty = ir.function_type(ir.i64, &[ir.i64]);
        WeakRuntimeFunction {
            ty,
            weak_symbol: ir.weak_function(name, ty, C_CONVENTION),
            fallback: identity_fallback_function(ir, ty),
        }
    }

    /// Emits a call of this runtime function with the argument `word`, at the IR builder's position. If the runtime is not linked, the
    /// result is `word`.
    pub fn emit_call(&self, ir: &Ir, word: Value) -> Value {
        let is_linked = ir.compare(
            LLVMIntPredicate::LLVMIntNE,
            self.weak_symbol,
            llvm!(LLVMConstNull(ir.ptr)),
        );
        ir.call(self.ty, ir.select(is_linked, self.weak_symbol, self.fallback), &[word])
    }
}

/// The module's helper function that returns its argument, which stands in for a runtime function that is not linked. Created on first use.
fn identity_fallback_function(ir: &Ir, ty: Type) -> Value {
    let name = c"dh_identity".as_ptr();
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
