//! Functions that `no_sanitize("thread")` or an ignorelist exempts (`cpp/exemptions.cc` finds them).
//!
//! As in ThreadSanitizer, only the function's own plain accesses go unchecked. Its atomics and fences still order threads,
//! and the library functions that it calls are still checked. Its loops keep their scheduling points.

use crate::ir::{self, Value, llvm};
use crate::statement::{Extent, Statement, Watched};
use crate::{kept_bitcode, shim};
use deadheat_model::SiteKind;
use deadheat_wire::object::SANITIZE_THREAD;
use llvm_sys::LLVMOpcode;
use llvm_sys::core::{LLVMGetCalledValue, LLVMIsAFunction};
use llvm_sys::prelude::LLVMModuleRef;
use std::ffi::c_int;

unsafe extern "C" {
    fn dh_is_exempt(function: Value) -> c_int;
    fn dh_is_exempt_in_library(function: Value) -> c_int;
    fn dh_has_sanitize_thread() -> c_int;
}

/// Removes the accesses that a function's exemption from checking covers. Returns whether any were removed at the request of the program
/// itself, not of a library.
pub fn apply(function: Value, watched: &mut Watched) -> bool {
    let before = watched.statements.len();
    if llvm!(dh_is_exempt(function)) != 0 {
        watched
            .statements
            .retain(|statement| !is_direct_non_atomic_access(statement));
    }
    watched.statements.len() < before && llvm!(dh_is_exempt_in_library(function)) == 0
}

/// Marks a module that is compiled with `-fsanitize=thread`.
pub fn mark_module(module: LLVMModuleRef) {
    if llvm!(dh_has_sanitize_thread()) != 0 {
        kept_bitcode::append_unloaded(module, SANITIZE_THREAD, &[1]);
    }
}

fn is_direct_non_atomic_access(statement: &Statement) -> bool {
    // A copy of constant size, such as that of a structure, is expanded in place.
    let is_expanded = || {
        matches!(statement.extent, Extent::Bytes(_))
            && direct_callee_name(statement.owner).is_some_and(|name| name.starts_with("llvm."))
    };
    is_non_atomic_access(statement) && (library_function(statement).is_none() || is_expanded())
}

fn is_non_atomic_access(statement: &Statement) -> bool {
    use SiteKind::{Free, Read, ReadWrite, Write};
    matches!(statement.kind, Read | Write | ReadWrite | Free)
}

/// The library function that makes a statement's access, if the program's code does not make it itself.
pub fn library_function(statement: &Statement) -> Option<String> {
    let call = statement.owner;
    let name = direct_callee_name(call).filter(|_| is_non_atomic_access(statement))?;
    if let Some(intrinsic) = name.strip_prefix("llvm.") {
        let family = intrinsic.split('.').next()?;
        return matches!(family, "memcpy" | "memmove" | "memset").then(|| family.into());
    }
    let is_copied = |n| ir::operand(call, n) == statement.pointer && !llvm!(shim::dh_byval_type(call, n)).is_null();
    if (0..ir::argument_count(call)).any(is_copied) {
        return None;
    }
    let unchecked = name.strip_prefix("__").and_then(|rest| rest.strip_suffix("_chk"));
    match unchecked.unwrap_or(&name) {
        "dh_block_freed" => Some("free".into()),
        name => Some(name.into()),
    }
}

fn direct_callee_name(instruction: Value) -> Option<String> {
    if !matches!(ir::opcode(instruction), LLVMOpcode::LLVMCall | LLVMOpcode::LLVMInvoke) {
        return None;
    }
    let function = llvm!(LLVMIsAFunction(LLVMGetCalledValue(instruction)));
    (!function.is_null()).then(|| ir::name(function))
}
