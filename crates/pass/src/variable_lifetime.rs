//! The end of a local variable's life frees its memory, so it races with the accesses of other threads.

use crate::ir::{Ir, Value, llvm};
use crate::watched_statements::{Extent, Statement};
use deadheat_model::SiteKind;
use std::ffi::c_void;

/// Only the first bytes of a large buffer count, since every call of its function would pay for all.
const WATCHED_BYTES: u64 = 256;

unsafe extern "C" {
    fn dh_ending_variables(at: Value, found: unsafe extern "C" fn(*mut c_void, Value, u64), context: *mut c_void);
}

/// Adds a statement for each variable whose life ends at this instruction.
pub fn of_instruction(ir: &Ir, instruction: Value, found: &mut Vec<Statement>) {
    unsafe extern "C" fn collect(context: *mut c_void, variable: Value, size: u64) {
        // SAFETY: the context is the vector below, borrowed for the call.
        unsafe { (*context.cast::<Vec<(Value, u64)>>()).push((variable, size)) }
    }
    let mut variables: Vec<(Value, u64)> = Vec::new();
    llvm!(dh_ending_variables(instruction, collect, (&raw mut variables).cast()));
    for (variable, size) in variables.into_iter().filter(|(_, size)| *size > 0) {
        let extent = Extent::Dynamic(ir.int(size.min(WATCHED_BYTES)));
        found.push(Statement::access(instruction, SiteKind::Free, variable, extent));
    }
}
