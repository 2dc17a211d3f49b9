//! The module's source name under `-ffile-prefix-map`, which clang leaves unmapped.

use crate::ir::llvm;
use crate::ir::source_name;
use crate::kept_bitcode::append_unloaded;
use deadheat_wire::object::{MAPPED_NAMES_VARIABLE, MAPPED_SECTION};
use llvm_sys::core::LLVMSetSourceFileName;
use llvm_sys::prelude::LLVMModuleRef;

/// Replaces the module's source file name by the one that the compiler driver has computed for it under `-ffile-prefix-map`.
pub fn apply(module: LLVMModuleRef) {
    let names = std::env::var(MAPPED_NAMES_VARIABLE).unwrap_or_default();
    let own = source_name(module);
    let mut pairs = names.lines().filter_map(|line| line.split_once('\t'));
    if let Some((_, mapped)) = pairs.find(|(name, _)| *name == own) {
        llvm!(LLVMSetSourceFileName(module, mapped.as_ptr().cast(), mapped.len()));
    }
}

/// Marks the object as compiled with a prefix map.
pub fn mark(module: LLVMModuleRef) {
    if std::env::var_os(MAPPED_NAMES_VARIABLE).is_some() {
        append_unloaded(module, MAPPED_SECTION, &[1]);
    }
}
