//! Builds the symbolic instrumentation of one function.

use super::{origin, slots};
use crate::ir::{Ir, Type, Value, c_string, llvm};
use crate::{ir, shim};
use llvm_sys::core::*;
use llvm_sys::prelude::*;
use llvm_sys::transforms::pass_builder::*;
use llvm_sys::{LLVMIntPredicate, LLVMTypeKind};
use std::collections::HashMap;

pub(super) fn run_passes(module: LLVMModuleRef, passes: &std::ffi::CStr) {
    llvm!({
        let options = LLVMCreatePassBuilderOptions();
        let error = LLVMRunPasses(module, passes.as_ptr(), std::ptr::null_mut(), options);
        if !error.is_null() {
            llvm_sys::error::LLVMConsumeError(error);
        }
        LLVMDisposePassBuilderOptions(options);
    });
}

/// The state of the symbolic instrumentation of one function: its IR builder, and the symbolic expressions of its values.
pub struct Concolic<'a> {
    pub ir: &'a Ir,
    pub slots: &'a slots::Slots,
    /// For each IR value that may be symbolic, the IR value that holds the id of its expression at run time.
    pub ids: HashMap<Value, Value>,
    /// For each structure value with integer fields, the expression ids of its fields.
    pub fields: HashMap<Value, Vec<Option<Value>>>,
    /// The instruction being instrumented.
    pub at: Value,
    /// The IR value that identifies the next branch or address site to the runtime.
    pub site: Value,
    /// The hash of the calls that led to the function, if memory accesses are reported to the runtime.
    pub stack: Option<Value>,
    /// Whether the function belongs to the program, a dependency or a standard library.
    pub origin: origin::Origin,
}

impl Concolic<'_> {
    pub fn c32(&self, n: u32) -> Value {
        llvm!(LLVMConstInt(self.ir.i32, n.into(), 0))
    }

    /// The width in bits of an integer or pointer type that can have symbolic expressions; 0 for all other types.
    pub fn width(&self, ty: Type) -> u32 {
        llvm!({
            match LLVMGetTypeKind(ty) {
                LLVMTypeKind::LLVMIntegerTypeKind => Some(LLVMGetIntTypeWidth(ty)).filter(|w| *w <= 64).unwrap_or(0),
                LLVMTypeKind::LLVMPointerTypeKind if LLVMGetPointerAddressSpace(ty) == 0 => 64,
                _ => 0,
            }
        })
    }

    pub fn width_of(&self, value: Value) -> u32 {
        self.width(ir::type_of(value))
    }

    pub fn id(&self, value: Value) -> Option<Value> {
        self.ids.get(&value).copied()
    }

    /// The id of the value's symbolic expression, or the constant 0 if the value is always concrete.
    pub fn id_or_zero(&self, value: Value) -> Value {
        self.id(value).unwrap_or_else(|| self.c32(0))
    }

    /// Converts an integer or pointer to 64 bits. Values of other types, and wider integers, give 0.
    pub fn wide(&self, value: Value) -> Value {
        match self.width_of(value) {
            0 => self.ir.int(0),
            _ if ir::is_any_integer(value) => self.ir.widen(value),
            _ => self.ir.address(value),
        }
    }

    /// Emits a call of the runtime function with this name.
    pub fn call(&self, name: &str, result: Type, arguments: &[Value]) -> Value {
        let types: Vec<Type> = arguments.iter().map(|a| ir::type_of(*a)).collect();
        let ty = self.ir.function_type(result, &types);
        let callee = runtime_function(self.ir, name, ty);
        self.ir.call(ty, callee, arguments)
    }

    /// Emits a test of whether any of the expression ids is not 0, that is, whether any of their values is symbolic.
    pub fn any(&self, ids: &[Value]) -> Value {
        let mut all = ids[0];
        for id in &ids[1..] {
            if *id != all {
                all = self.ir.or(all, *id);
            }
        }
        self.ir.compare(LLVMIntPredicate::LLVMIntNE, all, self.c32(0))
    }

    /// Positions the builder so that new instructions are inserted before `before`.
    pub fn position(&self, before: Value) {
        self.ir.position(before, self.at);
    }

    /// Emits `if condition { body }` before the instruction `before`, with the body in a cold block.
    pub fn guarded(&self, condition: Value, before: Value, body: impl FnOnce()) {
        let end = llvm!(shim::dh_split_cold(condition, before));
        self.position(end);
        body();
        self.position(before);
    }

    /// Emits `if condition { body } else { 0 }` before the instruction `before`, and returns the resulting expression id.
    pub fn guarded_id(&self, condition: Value, before: Value, body: impl FnOnce() -> Value) -> Value {
        let head = llvm!(LLVMGetInstructionParent(before));
        let end = llvm!(shim::dh_split_cold(condition, before));
        self.position(end);
        let made = body();
        let from = llvm!(LLVMGetInsertBlock(self.ir.builder));
        self.position(before);
        self.merge(
            before,
            ir::type_of(made),
            &[(llvm!(LLVMConstNull(ir::type_of(made))), head), (made, from)],
        )
    }

    /// Emits a φ-node at the start of `before`'s block.
    pub fn merge(&self, before: Value, ty: Type, incoming: &[(Value, LLVMBasicBlockRef)]) -> Value {
        llvm!({
            let block = LLVMGetInstructionParent(before);
            LLVMPositionBuilderBefore(self.ir.builder, LLVMGetFirstInstruction(block));
            let phi = LLVMBuildPhi(self.ir.builder, ty, c"".as_ptr());
            for (value, block) in incoming {
                let (mut value, mut block) = (*value, *block);
                LLVMAddIncoming(phi, &mut value, &mut block, 1);
            }
            self.position(before);
            phi
        })
    }

    /// Emits a call that constrains a symbolic address, length or jump target to its concrete value.
    pub fn pin(&self, value: Value, before: Value) {
        if let Some(id) = self.id(value) {
            let some = self.any(&[id]);
            self.guarded(some, before, || {
                let wide = self.wide(value);
                let width = self.c32(self.width_of(value));
                self.call("dh_sym_pin", self.ir.void, &[id, wide, width, self.site]);
            });
        }
    }

    /// Emits a call that constrains the symbolic address of a memory access to its concrete value.
    pub fn pin_access(&self, pointer: Value, size: u64, writes: bool, before: Value) {
        if let Some(id) = self.id(pointer) {
            self.guarded(self.any(&[id]), before, || {
                let words = [
                    id,
                    self.wide(pointer),
                    self.ir.int(size),
                    self.c32(writes.into()),
                    self.site,
                ];
                self.call("dh_sym_pin_access", self.ir.void, &words);
            });
        }
    }

    /// Emits a call that tells the runtime when a symbolic value becomes concrete, in an operation that has no symbolic model.
    pub fn lost(&self, value: Value, before: Value) {
        if let Some(id) = self.id(value) {
            let some = self.any(&[id]);
            self.guarded(some, before, || {
                self.call("dh_sym_lost", self.ir.void, &[]);
            });
        }
    }
}

pub(super) fn runtime_function(ir: &Ir, name: &str, ty: Type) -> Value {
    let terminated = c_string(name);
    llvm!({
        let known = LLVMGetNamedFunction(ir.module, terminated.as_ptr());
        if !known.is_null() {
            return known;
        }
        let function = LLVMAddFunction(ir.module, terminated.as_ptr(), ty);
        let kind = LLVMGetEnumAttributeKindForName(c"nounwind".as_ptr(), 8);
        let attribute = LLVMCreateEnumAttribute(ir.context, kind, 0);
        LLVMAddAttributeAtIndex(function, llvm_sys::LLVMAttributeFunctionIndex, attribute);
        function
    })
}
