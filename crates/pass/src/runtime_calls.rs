//! Calls of the runtime that are added after optimisation, and that also work in a program without the runtime.

use crate::ir::{C_CONVENTION, Ir, Type, Value, llvm};
use llvm_sys::core::*;
use llvm_sys::{LLVMIntPredicate, LLVMLinkage};

/// A function of the runtime that takes a 64-bit word and returns one. If it is not linked, a call returns its argument.
pub struct WordFunction {
    ty: Type,
    linked: Value,
    fallback: Value,
}

impl WordFunction {
    /// Declares the function with this name. The builder must be positioned again afterwards.
    pub fn declare(ir: &Ir, name: &str) -> WordFunction {
        let ty = ir.function_type(ir.i64, &[ir.i64]);
        WordFunction {
            ty,
            linked: ir.weak_function(name, ty, C_CONVENTION),
            fallback: identity(ir, ty),
        }
    }

    /// Adds a call at the builder's position.
    pub fn call(&self, ir: &Ir, word: Value) -> Value {
        let is_linked = ir.compare(LLVMIntPredicate::LLVMIntNE, self.linked, llvm!(LLVMConstNull(ir.ptr)));
        ir.call(self.ty, ir.select(is_linked, self.linked, self.fallback), &[word])
    }
}

/// The module's function that returns its argument.
fn identity(ir: &Ir, ty: Type) -> Value {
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
