//! Instruments the allocation of a heap block as a write to its memory, and the end of a local variable's lifetime as a free, so that both
//! can race with the accesses of other threads.

use crate::ir::{self, Ir, Value, llvm};
use crate::shim;
use crate::statement::{Extent, Statement};
use deadheat_model::SiteKind;
use deadheat_wire::object::FLAG_ALLOCATION;
use llvm_sys::LLVMIntPredicate::{LLVMIntEQ, LLVMIntULT};
use llvm_sys::core::{LLVMBuildFreeze, LLVMConstNull};
use std::ffi::c_void;

/// The maximum number of bytes that are checked when a block is allocated or a local variable's life ends. Checking all of a large buffer
/// would slow down every call of its function.
const MAX_LIFETIME_CHECK_BYTES: u64 = 256;
/// The maximum number of bytes that are checked as written by `calloc`. It is higher than for `malloc`, since the zeros can be read without
/// any other write. The check costs memory for each byte.
const MAX_CALLOC_CHECK_BYTES: u64 = 64 << 10;

unsafe extern "C" {
    fn dh_ending_variables(at: Value, found: unsafe extern "C" fn(*mut c_void, Value, u64), context: *mut c_void);
}

/// Adds to `found` a free to be instrumented for each local variable whose lifetime ends at this instruction.
pub fn of_instruction(ir: &Ir, instruction: Value, found: &mut Vec<Statement>) {
    unsafe extern "C" fn push_ending_variable(context: *mut c_void, variable: Value, size: u64) {
        // SAFETY: the context is the vector below, borrowed for the call.
        unsafe { (*context.cast::<Vec<(Value, u64)>>()).push((variable, size)) }
    }
    let mut variables: Vec<(Value, u64)> = Vec::new();
    llvm!(dh_ending_variables(
        instruction,
        push_ending_variable,
        (&raw mut variables).cast()
    ));
    for (variable, size) in variables.into_iter().filter(|(_, size)| *size > 0) {
        let extent = Extent::Dynamic(ir.int(size.min(MAX_LIFETIME_CHECK_BYTES)));
        found.push(Statement::access(instruction, SiteKind::Free, variable, extent));
    }
}

/// If this is a call of an allocator, adds a statement that writes the new block.
pub fn of_call(ir: &Ir, call: Value, name: &str, found: &mut Vec<Statement>) {
    let (factors, most): (&[u32], _) = match name {
        "malloc" | "_Znwm" | "_Znam" => (&[0], ir.int(MAX_LIFETIME_CHECK_BYTES)),
        "calloc" => (&[0, 1], ir.int(MAX_CALLOC_CHECK_BYTES)),
        _ => return,
    };
    let after = llvm!(shim::dh_result_point(call));
    let is_size = |n: &u32| *n < ir::argument_count(call) && ir::is_integer(ir::operand(call, *n), 64);
    if after.is_null() || !ir::is_plain_pointer(call) || !factors.iter().all(is_size) {
        return;
    }
    ir.position(after, call);
    let size = factors
        .iter()
        .fold(ir.int(1), |size, n| ir.multiply(size, ir::operand(call, *n)));
    let watched = ir.select(ir.compare(LLVMIntULT, size, most), size, most);
    let length = ir.select(
        ir.compare(LLVMIntEQ, call, llvm!(LLVMConstNull(ir.ptr))),
        ir.int(0),
        watched,
    );
    // An instruction of its own keeps the site ahead of that of the next statement.
    let before = ir.ours(llvm!(LLVMBuildFreeze(ir.builder, call, c"".as_ptr())));
    found.push(Statement {
        before,
        flags: FLAG_ALLOCATION,
        ..Statement::access(call, SiteKind::Write, call, Extent::Dynamic(length))
    });
}
