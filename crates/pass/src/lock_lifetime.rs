//! Locks, condition variables, barriers and semaphores as memory: the call that initialises or destroys one writes its first
//! byte, a call that uses it reads that byte, as in ThreadSanitizer. So a use races with the beginning and the end of the
//! object's life, `free` included, and with no other use.
//!
//! The read stands before the call, hence before all that the call releases: whoever is let go by it may destroy the
//! object at once, as POSIX says. An unlock reads too, since its thread may have let another one go from inside the critical section.

use crate::ir::{self, Value, is_plain_pointer, llvm, operand};
use crate::statement::{Extent, Statement};
use deadheat_model::SiteKind;
use deadheat_wire::object::FLAG_SYNC_OBJECT;
use llvm_sys::core::{LLVMGetTailCallKind, LLVMSetTailCallKind};
use llvm_sys::{LLVMOpcode, LLVMTailCallKind};

/// Beginnings of the names of functions whose first argument is such an object.
const FAMILIES: [&str; 8] = [
    "pthread_mutex_",
    "pthread_rwlock_",
    "pthread_spin_",
    "pthread_cond_",
    "pthread_barrier_",
    "sem_",
    "mtx_",
    "cnd_",
];

/// Adds the access that a call of this function is.
pub fn of_call(call: Value, name: &str, found: &mut Vec<Statement>) {
    let of_posix = FAMILIES.iter().find_map(|family| name.strip_prefix(family));
    let Some(operation) = of_posix.or_else(|| crate::cxx_locks::operation(name)) else {
        return;
    };
    keep_caller(call);
    let plain = ["try", "timed", "clock"]
        .iter()
        .find_map(|how| operation.strip_prefix(how));
    let kind = match plain.unwrap_or(operation) {
        "init" | "destroy" => SiteKind::Write,
        "lock" | "unlock" | "rdlock" | "wrlock" | "wait" | "signal" | "broadcast" | "post" => SiteKind::Read,
        _ => return,
    };
    if ir::argument_count(call) > 0 && is_plain_pointer(operand(call, 0)) {
        found.push(Statement {
            flags: FLAG_SYNC_OBJECT,
            ..Statement::access(call, kind, operand(call, 0), Extent::Bytes(1))
        });
    }
}

/// A call that may be a misuse is not made a jump: reports and suppressions need the frame of the function that makes it.
fn keep_caller(call: Value) {
    if ir::opcode(call) == LLVMOpcode::LLVMCall
        && llvm!(LLVMGetTailCallKind(call)) == LLVMTailCallKind::LLVMTailCallKindTail
    {
        llvm!(LLVMSetTailCallKind(call, LLVMTailCallKind::LLVMTailCallKindNone));
    }
}
