//! The statements of a function that are watched.
//!
//! Watched: every load and store that may touch memory of others, read-modify-writes as one, memory
//! intrinsics and the C library's memory and string functions as ranges, atomics (also as calls of
//! libatomic), fences, calls that free, memory operands of inline assembly, exits, and back edges of
//! loops whose trip count is not known at entry. Not watched: own and constant memory (`own_memory.cc`).

use crate::statement::{Extent, Statement, Watched, result_of};
use crate::ir::{self, Ir, Value, llvm};
use crate::weak_memory::{self, fence};
use crate::{inline_assembly, library_calls, made_loads, read_modify_write, segment_register, shim, used_lanes};
use deadheat_model::{MemoryOrder, SiteKind};
use deadheat_wire::object::*;
use llvm_sys::core::*;
use llvm_sys::{LLVMAtomicOrdering, LLVMIntPredicate, LLVMOpcode};
use std::collections::HashMap;
use std::ffi::c_void;

/// Finds the watched statements of a function. `has_assembly` says whether the module has accesses in assembly.
pub fn find(ir: &Ir, function: Value, has_assembly: bool) -> Watched {
    let mut found = Watched::default();
    let back_edges = uncounted_back_edges(function);
    let mut own = HashMap::new();
    for block in ir::blocks(function) {
        let start = found.statements.len();
        for instruction in ir::instructions(block) {
            if !ir.is_ours(instruction) {
                crate::variable_lifetime::of_instruction(ir, instruction, &mut found.statements);
                of_instruction(ir, instruction, &mut found);
            }
            if back_edges.contains(&instruction) {
                found.statements.push(Statement::new(instruction, SiteKind::BackEdge));
            }
        }
        read_modify_write::join(&mut found.statements, start);
    }
    found.statements.retain_mut(|s| {
        let is_own = !s.pointer.is_null()
            && s.kind != SiteKind::WeakExchange
            && *own
                .entry(s.pointer)
                .or_insert_with(|| llvm!(shim::dh_is_own(s.pointer)) != 0);
        if is_own && weak_memory::is_sc_update(s) {
            *s = fence(s.owner, s.order);
            return true;
        }
        !is_own
    });
    // The result of a compare-exchange on own memory goes with it.
    let kept: std::collections::HashSet<Value> = found
        .statements
        .iter()
        .filter(|s| s.kind == SiteKind::AtomicCompareExchange)
        .map(|s| s.owner)
        .collect();
    found
        .statements
        .retain(|s| s.kind != SiteKind::CompareExchangeResult || kept.contains(&s.owner));
    weak_memory::around_updates(ir, &mut found.statements);
    crate::machine_accesses::add(ir, &mut found.statements, has_assembly);
    found
}

fn of_instruction(ir: &Ir, i: Value, found: &mut Watched) {
    match ir::opcode(i) {
        opcode @ (LLVMOpcode::LLVMLoad | LLVMOpcode::LLVMStore) => {
            let before = found.statements.len();
            match opcode {
                LLVMOpcode::LLVMLoad => load(ir, i, found),
                _ => store(ir, i, found),
            }
            if found.statements.len() == before + 1 {
                weak_memory::after_access(ir, &mut found.statements);
            }
        }
        LLVMOpcode::LLVMAtomicRMW => {
            let size = ir.store_size(ir::type_of(ir::operand(i, 1)));
            memory_instruction(
                i,
                ir::operand(i, 0),
                size,
                SiteKind::AtomicUpdate,
                SiteKind::AtomicUpdate,
                found,
            );
            weak_memory::flag_park(i, &mut found.statements);
        }
        LLVMOpcode::LLVMAtomicCmpXchg => {
            let size = ir.store_size(ir::type_of(ir::operand(i, 1)));
            if ir::is_plain_pointer(ir::operand(i, 0)) {
                compare_exchange(ir, i, size as u32, found);
            }
        }
        LLVMOpcode::LLVMFence if llvm!(shim::dh_single_thread_scope(i)) == 0 => {
            let order = order(llvm!(LLVMGetOrdering(i)));
            found.statements.push(Statement {
                order,
                ..Statement::new(i, SiteKind::Fence)
            });
        }
        LLVMOpcode::LLVMFence => found.statements.push(fence(i, MemoryOrder::Relaxed)),
        LLVMOpcode::LLVMRet => {
            // Nothing may come between a musttail call and its return.
            let block = llvm!(LLVMGetInstructionParent(i));
            let tail = ir::instructions(block).into_iter().rev().find(|c| {
                ir::opcode(*c) == LLVMOpcode::LLVMCall
                    && llvm!(LLVMGetTailCallKind(*c)) == llvm_sys::LLVMTailCallKind::LLVMTailCallKindMustTail
            });
            let before = tail.unwrap_or(i);
            found.statements.push(Statement {
                before,
                ..Statement::new(i, SiteKind::Exit)
            });
        }
        LLVMOpcode::LLVMCall | LLVMOpcode::LLVMInvoke | LLVMOpcode::LLVMCallBr => {
            segment_register::of_call(ir, i);
            if inline_assembly::of_call(ir, i, found) {
                return;
            }
            if ir::name(llvm!(LLVMGetCalledValue(i))) == "llvm.x86.sse2.mfence" {
                return found.statements.push(fence(i, MemoryOrder::SequentiallyConsistent));
            }
            library_calls::of_call(ir, i, &mut found.statements);
            copied_arguments(ir, i, &mut found.statements);
        }
        _ => {}
    }
}

fn load(ir: &Ir, i: Value, found: &mut Watched) {
    let from = found.statements.len();
    let pointer = ir::operand(i, 0);
    let parts = used_lanes::of_load(ir, i).unwrap_or_else(|| vec![(0, ir.store_size(ir::type_of(i)))]);
    for (at, size) in parts {
        let part = if at == 0 {
            pointer
        } else {
            ir.position(i, i);
            ir.offset(pointer, ir.int(at))
        };
        let first = found.statements.len();
        memory_instruction(i, part, size, SiteKind::Read, SiteKind::AtomicLoad, found);
        for statement in &mut found.statements[first..] {
            statement.align = 1 << (u64::from(statement.align) | at).trailing_zeros();
        }
    }
    let sure = made_loads::of_load(ir, i);
    for statement in &mut found.statements[from..] {
        if sure != made_loads::Sure::All {
            statement.flags |= FLAG_INEXACT;
        }
        if let (made_loads::Sure::FirstByte, Extent::Bytes(size)) = (sure, statement.extent) {
            statement.extent = Extent::Dynamic(ir.int(size.into()));
        }
    }
}

fn store(ir: &Ir, i: Value, found: &mut Watched) {
    let from = found.statements.len();
    let (value, pointer) = (ir::operand(i, 0), ir::operand(i, 1));
    let size = ir.store_size(ir::type_of(value));
    memory_instruction(i, pointer, size, SiteKind::Write, SiteKind::AtomicStore, found);
    // A destructor begins by storing the virtual-table pointer of its own class. Where that is there already the source
    // has no such write, and the destructor may go on to wait for a thread that still makes virtual calls.
    if let Some(statement) = found.statements.get_mut(from)
        && statement.flags & FLAG_VPTR != 0
        && ir::is_plain_pointer(value)
        && llvm!(shim::dh_is_own(pointer)) == 0
    {
        ir.position(i, i);
        let there = ir.load(ir.ptr, pointer, statement.align);
        // In a constructor nothing was stored there yet, of which nothing may be concluded.
        llvm!(LLVMSetVolatile(there, 1));
        let changes = ir.compare(LLVMIntPredicate::LLVMIntNE, there, value);
        statement.extent = Extent::Dynamic(ir.select(changes, ir.int(size), ir.int(0)));
    }
}

fn memory_instruction(i: Value, pointer: Value, size: u64, plain: SiteKind, atomic: SiteKind, found: &mut Watched) {
    if !ir::is_plain_pointer(pointer) || size == 0 || size > u32::MAX.into() {
        return;
    }
    let is_atomic = llvm!(LLVMIsAtomic(i)) != 0;
    let volatile = if llvm!(LLVMGetVolatile(i)) != 0 {
        FLAG_VOLATILE
    } else {
        0
    };
    let vtable = if !is_atomic && llvm!(shim::dh_is_vtable_access(i)) != 0 {
        FLAG_VPTR
    } else {
        0
    };
    let kind = if is_atomic { atomic } else { plain };
    found.statements.push(Statement {
        align: llvm!(LLVMGetAlignment(i)),
        flags: volatile | vtable,
        order: if is_atomic {
            order(llvm!(LLVMGetOrdering(i)))
        } else {
            MemoryOrder::Relaxed
        },
        ..Statement::access(i, kind, pointer, Extent::Bytes(size as u32))
    });
}

fn compare_exchange(ir: &Ir, i: Value, size: u32, found: &mut Watched) {
    let attempt = Statement {
        align: llvm!(LLVMGetAlignment(i)),
        flags: if llvm!(LLVMGetVolatile(i)) != 0 {
            FLAG_VOLATILE
        } else {
            0
        },
        order: order(llvm!(LLVMGetCmpXchgSuccessOrdering(i))),
        failure_order: order(llvm!(LLVMGetCmpXchgFailureOrdering(i))),
        ..Statement::access(
            i,
            SiteKind::AtomicCompareExchange,
            ir::operand(i, 0),
            Extent::Bytes(size),
        )
    };
    match weak_memory::split_weak_exchange(ir, &attempt) {
        Some([asks, tells]) => found.statements.extend([asks, attempt, tells]),
        None => found.statements.extend([attempt].into_iter().chain(result_of(&attempt))),
    }
}

/// By-value arguments in memory: the call copies them.
fn copied_arguments(ir: &Ir, call: Value, found: &mut Vec<Statement>) {
    for n in 0..ir::argument_count(call) {
        let ty = llvm!(shim::dh_byval_type(call, n));
        if !ty.is_null() {
            let size = ir.store_size(ty);
            if size > 0 && size <= u32::MAX.into() {
                let pointer = ir::operand(call, n);
                found.push(Statement {
                    align: llvm!(shim::dh_known_alignment(pointer, call)),
                    ..Statement::access(call, SiteKind::Read, pointer, Extent::Bytes(size as u32))
                });
            }
        }
    }
}

fn uncounted_back_edges(function: Value) -> Vec<Value> {
    unsafe extern "C" fn found(context: *mut c_void, terminator: Value) {
        // SAFETY: the context is the vector below, borrowed for the call.
        unsafe { (*context.cast::<Vec<Value>>()).push(terminator) }
    }
    let mut terminators: Vec<Value> = Vec::new();
    llvm!(shim::dh_uncounted_back_edges(
        function,
        found,
        (&raw mut terminators).cast()
    ));
    terminators
}

fn order(ordering: LLVMAtomicOrdering) -> MemoryOrder {
    match ordering {
        LLVMAtomicOrdering::LLVMAtomicOrderingAcquire => MemoryOrder::Acquire,
        LLVMAtomicOrdering::LLVMAtomicOrderingRelease => MemoryOrder::Release,
        LLVMAtomicOrdering::LLVMAtomicOrderingAcquireRelease => MemoryOrder::AcquireRelease,
        LLVMAtomicOrdering::LLVMAtomicOrderingSequentiallyConsistent => MemoryOrder::SequentiallyConsistent,
        _ => MemoryOrder::Relaxed,
    }
}
