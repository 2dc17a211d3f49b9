//! The symbolic flavour: beside each integer that may come from input, the number of its expression.
//!
//! Instrumented at the start of the pipeline, after promotion of memory to values and lowering of
//! switches: late enough that temporaries are gone, early enough that the source's decisions are there (at
//! the end of optimisation most are folded into arithmetic). The normal pipeline follows, so that where
//! nothing is symbolic the cost is one test for a group of operations.
//!
//! An expression's number (a `u32`, 0: concrete) is a value like any other: φ-nodes merge it, tests of "any
//! of these not 0" guard the calls into the runtime, which lie in cold blocks. Memory has byte tags in a
//! shadow at a fixed distance, tested inline. Arguments and results go through a thread-local block of slots
//! ([`slots`]): the caller writes it only if something is symbolic, and names the callee in it; the callee
//! takes it only if it is named. So code that is not instrumented, callbacks, `longjmp` and unwinding
//! cannot mix expressions up. What still goes astray is caught by the runtime, where each expression knows
//! the value that it has in this run.
//!
//! Integers up to 64 bits and pointers have expressions. Floating point, vectors, wider integers and inline
//! assembly are concrete; what gets lost there is counted at run time.
//!
//! A flavour for the pruning of paths also tells of accesses ([`touches`]).
//!
//! Sites of branches are numbered by module, function and order on the front end's bitcode.

mod arithmetic;
mod bit_operations;
mod branches;
mod builder;
mod calls;
mod flow;
mod foreign;
mod formats;
mod function;
mod hashes;
mod memory;
mod origin;
mod pairs;
mod plain_loops;
mod slots;
mod touches;
mod words;

use builder::run_passes;
use crate::ir::{self, Ir, Value, llvm};
use crate::shim;
use llvm_sys::core::*;
use llvm_sys::prelude::*;
use llvm_sys::LLVMLinkage;

/// Instruments a module.
///
/// # Safety
/// `module` is a live module, owned by this thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dh_concolic(module: LLVMModuleRef) {
    llvm!(shim::dh_allow_optimisation(module));
    let ir = Ir::new(module);
    let is_models = ir::functions(module)
        .into_iter()
        .any(|f| calls::is_model(&ir::name(f)) && llvm!(LLVMIsDeclaration(f)) == 0);
    if !is_models {
        words::list(&ir);
        calls::redirect_to_models(&ir);
    }
    if touches::wanted() {
        touches::prepare(module);
    } else {
        run_passes(module, c"function(sroa,early-cse,lower-switch)");
    }
    let functions: Vec<Value> = ir::functions(module)
        .into_iter()
        .filter(|f| llvm!(LLVMIsDeclaration(*f)) == 0 && !is_model_of_available_body(*f))
        .filter(|f| !origin::prints_backtraces(*f))
        .collect();
    for function in &functions {
        // A definition that only shows the optimiser an inline function of a library becomes this module's own.
        if llvm!(LLVMGetLinkage(*function)) == LLVMLinkage::LLVMAvailableExternallyLinkage {
            llvm!(LLVMSetLinkage(*function, LLVMLinkage::LLVMLinkOnceODRLinkage));
        }
    }
    let mut branches = branches::Branches::new(&ir);
    let slots = slots::Slots::new(&ir);
    let mut flow = flow::Flow::default();
    for function in functions {
        function::instrument(&ir, &slots, &mut branches, &mut flow, function);
    }
    flow.write(&ir);
    // Reports come from the program itself, and debug information is much of the time that compiling takes.
    llvm!(llvm_sys::debuginfo::LLVMStripModuleDebugInfo(module));
    run_passes(module, c"function(sccp,adce,simplifycfg)");
}

/// A header's inline body of a function that has a model: calls shall reach the model.
fn is_model_of_available_body(function: Value) -> bool {
    llvm!(LLVMGetLinkage(function)) == LLVMLinkage::LLVMAvailableExternallyLinkage
        && calls::has_model(&ir::name(function))
}
