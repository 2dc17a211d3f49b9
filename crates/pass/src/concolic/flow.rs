//! The module's part of the graph by which a search is directed at lines ([`deadheat_wire::flow`]).
//!
//! A block is two nodes: its start, from which control goes on, and what it does: its lines that access memory, and the functions that
//! it calls or names (to start a thread, say). A side leads to the start of the next block, and to what its own has done.

use super::branches::is_conditional;
use crate::debug_location;
use crate::ir::{self, Ir, Value, llvm};
use crate::kept_bitcode::append_unloaded;
use deadheat_wire::flow::{Edge, Node, SECTION};
use llvm_sys::LLVMOpcode::*;
use llvm_sys::core::*;
use llvm_sys::prelude::LLVMBasicBlockRef;
use std::collections::{BTreeSet, HashMap};

/// Cost of a call through a pointer, which may go to any function of its type whose address is taken.
const INDIRECT: u8 = 2;
/// Cost of a return, which may go to any caller.
const RETURN: u8 = 4;
/// Parts of a node.
const DOES: u64 = u64::MAX;
const RETURNS: u64 = u64::MAX - 1;

/// The edges so far.
#[derive(Default)]
pub struct Flow {
    edges: BTreeSet<Edge>,
    /// Conditional branches whose sites are not known yet: their blocks, and the next ones where not taken and taken.
    branches: HashMap<Value, (Node, [Node; 2])>,
}

impl Flow {
    fn edge(&mut self, from: Node, to: Node, cost: u8) {
        self.edges.insert(Edge { from, to, cost });
    }

    /// Takes in a function before it is instrumented; `blocks` begin with its entry. `own` is a number of this function in this
    /// module.
    pub fn function(&mut self, function: Value, blocks: &[LLVMBasicBlockRef], own: u64) {
        let entry = Node::function(&ir::name(function));
        let start = |n: usize| entry.part(own).part(n as u64);
        let nodes: HashMap<_, _> = blocks.iter().enumerate().map(|(n, b)| (*b, start(n))).collect();
        self.edge(entry, start(0), 0);
        if is_taken(function) {
            self.edge(of_type(llvm!(LLVMGlobalGetValueType(function))), entry, 0);
        }
        for block in blocks {
            let here = nodes[block];
            self.edge(here, here.part(DOES), 0);
            for instruction in ir::instructions(*block) {
                self.instruction(instruction, here);
            }
            let end = llvm!(LLVMGetBasicBlockTerminator(*block));
            let next = |n| nodes[&llvm!(LLVMGetSuccessor(end, n))];
            if super::plain_loops::is_choice(end) {
                self.edge(here, next(1), 0);
            } else if is_conditional(end) {
                self.branches.insert(end, (here, [next(1), next(0)]));
            } else if ir::opcode(end) == LLVMRet {
                self.edge(here, entry.part(RETURNS), RETURN);
            } else {
                // Beside the first there are the ways of exceptions.
                (0..llvm!(LLVMGetNumSuccessors(end))).for_each(|n| self.edge(here, next(n), u8::from(n > 0)));
            }
        }
    }

    fn instruction(&mut self, instruction: Value, block: Node) {
        let does = block.part(DOES);
        match ir::opcode(instruction) {
            LLVMCall | LLVMInvoke => {
                let callee = llvm!(LLVMGetCalledValue(instruction));
                if is_function(callee) {
                    if starts_thread(&ir::name(callee)) {
                        self.edge(does, Node::THREAD, 0);
                    }
                    self.edge(Node::function(&ir::name(callee)).part(RETURNS), block, 0);
                } else {
                    self.edge(does, of_type(llvm!(LLVMGetCalledFunctionType(instruction))), INDIRECT);
                }
                for n in 0..llvm!(LLVMGetNumOperands(instruction)) as u32 {
                    let named = ir::operand(instruction, n);
                    if is_function(named) {
                        self.edge(does, Node::function(&ir::name(named)), 0);
                    }
                }
            }
            LLVMLoad | LLVMStore | LLVMAtomicRMW | LLVMAtomicCmpXchg => {}
            _ => return,
        }
        if let Some(at) = debug_location::read(debug_location::node(instruction)) {
            self.edge(does, Node::line(at.file, at.line), 0);
        }
    }

    /// A conditional branch has this site.
    pub fn branch(&mut self, branch: Value, site: u64) {
        let Some((block, next)) = self.branches.remove(&branch) else {
            return;
        };
        for taken in [false, true] {
            let side = Node::side(site, taken);
            self.edge(block, side, 1);
            self.edge(side, next[usize::from(taken)], 0);
            self.edge(side, block.part(DOES), 0);
        }
    }

    /// Writes the section.
    pub fn write(self, ir: &Ir) {
        let bytes: Vec<u8> = self.edges.into_iter().flat_map(Edge::encode).collect();
        append_unloaded(ir.module, SECTION, &bytes);
    }
}

fn starts_thread(name: &str) -> bool {
    let ends = ["pthread_create", "thrd_create"];
    ends.iter().any(|end| name.ends_with(end)) || name.contains("6thread15_M_start_thread")
}

fn is_function(value: Value) -> bool {
    !llvm!(LLVMIsAFunction(value)).is_null()
}

/// Whether a function is used otherwise than by calls of it.
fn is_taken(function: Value) -> bool {
    let some = |of: llvm_sys::prelude::LLVMUseRef| (!of.is_null()).then_some(of);
    let uses = std::iter::successors(some(llvm!(LLVMGetFirstUse(function))), |of| {
        some(llvm!(LLVMGetNextUse(*of)))
    });
    uses.map(|of| llvm!(LLVMGetUser(of))).any(|user| {
        let calls = llvm!(!LLVMIsACallInst(user).is_null() || !LLVMIsAInvokeInst(user).is_null());
        !calls || llvm!(LLVMGetCalledValue(user)) != function
    })
}

/// The node of all functions with so many parameters and such a result.
fn of_type(ty: ir::Type) -> Node {
    let (parameters, result) = llvm!((LLVMCountParamTypes(ty), LLVMGetTypeKind(LLVMGetReturnType(ty))));
    Node::function("").part(parameters.into()).part(result as u64)
}
