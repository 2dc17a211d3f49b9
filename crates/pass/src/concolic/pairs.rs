//! Loads and stores of a structure with one or two fields, rewritten as those of the fields.
//!
//! Calls and arithmetic with an overflow flag return such structures, and each field has its own expression. Memory keeps
//! expressions only for integers and pointers, so the fields would become concrete there.

use crate::ir::{self, Ir, Type, Value, llvm};
use llvm_sys::LLVMOpcode::{LLVMLoad, LLVMStore};
use llvm_sys::LLVMTypeKind::{LLVMIntegerTypeKind, LLVMPointerTypeKind, LLVMStructTypeKind};
use llvm_sys::core::*;

/// Splits each load or store of a structure with one or two scalar fields in `function` into one access for each field.
pub fn split(ir: &Ir, function: Value) {
    for access in ir::blocks(function).into_iter().flat_map(ir::instructions) {
        let (stored, pointer) = match ir::opcode(access) {
            LLVMLoad => (None, ir::operand(access, 0)),
            LLVMStore => (Some(ir::operand(access, 0)), ir::operand(access, 1)),
            _ => continue,
        };
        let ty = ir::type_of(stored.unwrap_or(access));
        let Some(fields) = scalar_pair_field_types(ty).filter(|_| llvm!(LLVMGetVolatile(access)) == 0) else {
            continue;
        };
        ir.position(access, access);
        let (builder, name) = (ir.builder, c"".as_ptr());
        let mut loaded = llvm!(LLVMGetPoison(ty));
        for (index, field) in (0..).zip(fields) {
            let address = llvm!(LLVMBuildStructGEP2(builder, ty, pointer, index, name));
            if let Some(value) = stored {
                let part = llvm!(LLVMBuildExtractValue(builder, value, index, name));
                llvm!(LLVMSetAlignment(LLVMBuildStore(builder, part, address), 1));
            } else {
                let part = ir.load(field, address, 1);
                loaded = llvm!(LLVMBuildInsertValue(builder, loaded, part, index, name));
            }
        }
        if stored.is_none() {
            llvm!(LLVMReplaceAllUsesWith(access, loaded));
        }
        llvm!(LLVMInstructionEraseFromParent(access));
    }
}

/// The types of the fields, if this is a structure of one or two integers or pointers.
fn scalar_pair_field_types(ty: Type) -> Option<Vec<Type>> {
    let kind = |ty: Type| llvm!(LLVMGetTypeKind(ty));
    let count = (kind(ty) == LLVMStructTypeKind).then(|| llvm!(LLVMCountStructElementTypes(ty)))?;
    let fields = Vec::from_iter((0..count).map(|index| llvm!(LLVMStructGetTypeAtIndex(ty, index))));
    let is_scalar = |field: &Type| matches!(kind(*field), LLVMIntegerTypeKind | LLVMPointerTypeKind);
    ((1..=2).contains(&count) && fields.iter().all(is_scalar)).then_some(fields)
}
