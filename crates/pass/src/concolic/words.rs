//! The words of a module: its short constant strings as they stand in the source, before calls with them are folded, and the
//! long options that its longer strings name. Mutation makes inputs of them.
//!
//! Each word ends in a zero byte. The section `dh_words` has those of the program's own code and tables, `dh_dependency_words`
//! those that only dependencies use. Words that only a standard library uses are left out.

use super::origin::{self, Origin};
use crate::ir::{self, Ir, Value, c_string, llvm};
use crate::shim;
use llvm_sys::LLVMLinkage;
use llvm_sys::core::*;
use std::collections::BTreeSet;

/// Bytes of a word without its end.
const LENGTHS: std::ops::RangeInclusive<usize> = 1..=40;
/// Constants and globals that are followed from a string to the function that uses it.
const DEPTH: u32 = 6;

/// Writes the sections.
pub fn list(ir: &Ir) {
    let defined = ir::functions(ir.module).into_iter();
    let defined = defined.filter(|f| llvm!(LLVMIsDeclaration(*f)) == 0);
    let module = defined.map(origin::of_function).max().unwrap_or(Origin::Program);
    let (mut own, mut others) = (BTreeSet::new(), BTreeSet::new());
    let mut global = llvm!(LLVMGetFirstGlobal(ir.module));
    while !global.is_null() {
        let words = words(global);
        match (!words.is_empty()).then(|| user(global, DEPTH).unwrap_or(module)) {
            Some(Origin::Program) => own.extend(words),
            Some(Origin::Dependency) => others.extend(words),
            _ => {}
        }
        global = llvm!(LLVMGetNextGlobal(global));
    }
    write(ir, "dh_words", own);
    write(ir, "dh_dependency_words", others);
}

fn write(ir: &Ir, section: &str, words: BTreeSet<Vec<u8>>) {
    if words.is_empty() {
        return;
    }
    let mut bytes = words.into_iter().collect::<Vec<_>>().join(&0);
    bytes.push(0);
    llvm!({
        let value = LLVMConstStringInContext2(ir.context, bytes.as_ptr().cast(), bytes.len(), 1);
        let global = LLVMAddGlobal(ir.module, LLVMTypeOf(value), c"dh.words".as_ptr());
        LLVMSetInitializer(global, value);
        LLVMSetLinkage(global, LLVMLinkage::LLVMPrivateLinkage);
        LLVMSetGlobalConstant(global, 1);
        LLVMSetSection(global, c_string(section).as_ptr());
        LLVMSetAlignment(global, 1);
        shim::dh_retain_global(ir.module, global);
    });
}

/// Of the functions that use a constant, directly or through tables, the origin that is closest to the program.
fn user(constant: Value, depth: u32) -> Option<Origin> {
    let some = |of: llvm_sys::prelude::LLVMUseRef| (!of.is_null()).then_some(of);
    let first = some(llvm!(LLVMGetFirstUse(constant)));
    let uses = std::iter::successors(first, |of| some(llvm!(LLVMGetNextUse(*of))));
    let origin = |by: Value| match llvm!(LLVMIsAInstruction(by)).is_null() {
        true => user(by, depth.checked_sub(1)?),
        false => {
            let function = llvm!(LLVMGetBasicBlockParent(LLVMGetInstructionParent(by)));
            Some(origin::of_instruction(by, origin::of_function(function)))
        }
    };
    uses.take(16).filter_map(|of| origin(llvm!(LLVMGetUser(of)))).max()
}

/// The words that a global holds. Rust's strings have no terminator.
fn words(global: Value) -> Vec<Vec<u8>> {
    let text = (llvm!(LLVMIsGlobalConstant(global)) != 0).then(|| ir::initial_string(global));
    let Some(text) = text.flatten() else {
        return Vec::new();
    };
    let text = match text.iter().rposition(|byte| *byte != 0) {
        Some(last) => &text[..=last],
        None => &[],
    };
    let is_word = |word: &&[u8]| LENGTHS.contains(&word.len()) && word.iter().all(u8::is_ascii_graphic);
    if let Some(word) = Some(text.trim_ascii()).filter(is_word) {
        return vec![word.to_vec()];
    }
    let parts = text.split(|byte| !byte.is_ascii_alphanumeric() && !b"-_".contains(byte));
    let is_option = |part: &&[u8]| matches!(part, [b'-', b'-', first, ..] if first.is_ascii_alphabetic());
    parts.filter(is_word).filter(is_option).map(<[u8]>::to_vec).collect()
}
