//! The sites of inline assembly. Its accesses are sequentially consistent atomic operations, since on x86-64 even a plain
//! `mov` can release or acquire. What cannot be decoded gets a site of the kind `UnseenCode`.

use crate::assembly_effects::{self, Access, Action, Effects, Term};
use crate::ir::{self, Ir, Value, llvm};
use crate::statement::{Extent, Statement, Watched};
use crate::weak_memory::{self, place_after};
use crate::{assembly_operands, assembly_syntax, shim};
use deadheat_model::{MemoryOrder, SiteKind};
use deadheat_wire::object::{FLAG_ASSEMBLY, FLAG_INEXACT};
use llvm_sys::core::*;
use llvm_sys::{LLVMInlineAsmDialect, LLVMIntPredicate, LLVMOpcode};

/// The text of inline assembly.
pub fn text(callee: Value) -> String {
    string(callee, LLVMGetInlineAsmAsmString)
}

/// The assembly that an instruction calls.
fn callee(instruction: Value) -> Option<Value> {
    use LLVMOpcode::{LLVMCall, LLVMCallBr, LLVMInvoke};
    let is_call = matches!(ir::opcode(instruction), LLVMCall | LLVMInvoke | LLVMCallBr);
    let callee = is_call.then(|| llvm!(LLVMIsAInlineAsm(LLVMGetCalledValue(instruction))));
    callee.filter(|callee| !callee.is_null())
}

/// The text and the constraints of the assembly that an instruction calls.
pub fn source(instruction: Value) -> Option<(String, String)> {
    callee(instruction).map(|callee| (text(callee), string(callee, LLVMGetInlineAsmConstraintString)))
}

/// Whether the instruction calls assembly in Intel syntax.
pub fn is_intel(instruction: Value) -> bool {
    let dialect = callee(instruction).map(|callee| llvm!(LLVMGetInlineAsmDialect(callee)));
    dialect == Some(LLVMInlineAsmDialect::LLVMInlineAsmDialectIntel)
}

/// Whether the instruction is assembly across which the compiler moves no access.
pub fn clobbers_memory(instruction: Value) -> bool {
    callee(instruction).is_some_and(|callee| string(callee, LLVMGetInlineAsmConstraintString).contains("~{memory}"))
}

/// Whether some assembly statement of the module has a modelled access.
pub fn has_accesses(ir: &Ir) -> bool {
    let blocks = ir::functions(ir.module).into_iter().flat_map(ir::blocks);
    let mut decoded = blocks.flat_map(ir::instructions).filter_map(|i| decode(ir, i));
    decoded.any(|(effects, _)| !effects.accesses.is_empty())
}

/// The effects of a call of assembly, and the values of its operands.
fn decode(ir: &Ir, call: Value) -> Option<(Effects, Vec<Value>)> {
    let callee = callee(call)?;
    let statements = assembly_syntax::parse(&text(callee), is_intel(call));
    let (operands, values) = assembly_operands::of_call(ir, call, &string(callee, LLVMGetInlineAsmConstraintString));
    let file_level = string(ir.module, LLVMGetModuleInlineAsm).to_ascii_lowercase();
    let is_macro = |name: &str| {
        let mut definitions = file_level.split(".macro").skip(1);
        definitions.any(|rest| rest.trim_start().starts_with(name))
    };
    Some((assembly_effects::decode(&statements, &operands, is_macro), values))
}

/// Takes a call of inline assembly; false if the call is none.
pub fn of_call(ir: &Ir, call: Value, found: &mut Watched) -> bool {
    let Some((effects, values)) = decode(ir, call) else {
        return false;
    };
    // A site behind the statement follows the scheduling points of its accesses, whatever the order of insertion.
    let behind = |kind| Statement {
        before: place_after(ir, call),
        ..Statement::new(call, kind)
    };
    for access in &effects.accesses {
        let is_alone = effects.accesses.len() == 1;
        if let Some(pointer) = address(ir, call, access, &values) {
            add_access(ir, call, access, pointer, is_alone, &mut found.statements);
        }
    }
    found.assembly += u32::from(!effects.accesses.is_empty());
    if effects.is_unseen {
        found.unseen_assembly = true;
        // It may call instrumented code, or never come back.
        let sites = [Statement::new(call, SiteKind::UnseenCode), behind(SiteKind::UnseenCode)];
        found.statements.extend(sites);
    }
    if let Some(order) = effects.fence {
        let fence = behind(SiteKind::Fence);
        found.statements.push(Statement { order, ..fence });
    } else if callee(call).is_some_and(|callee| text(callee).trim().is_empty()) {
        let fence = weak_memory::compiler_barrier(call, &found.statements);
        found.statements.extend(fence);
    }
    true
}

/// Computes the address of an access before the call. Memory in another address space has none.
fn address(ir: &Ir, call: Value, access: &Access, values: &[Value]) -> Option<Value> {
    ir.position(call, call);
    let name = c"".as_ptr();
    let (mut base, mut offset) = (None, ir.int(access.displacement as u64));
    for term in &access.terms {
        let (Term::Scaled(operand, _) | Term::WordOfBit(operand, _)) = *term;
        let value = values[operand];
        if !ir::is_plain_pointer(value) && !ir::is_any_integer(value) {
            return None;
        }
        let (number, scale) = match *term {
            Term::Scaled(_, 1) if base.is_none() && ir::is_plain_pointer(value) => {
                base = Some(value);
                continue;
            }
            Term::Scaled(_, scale) => (ir.widen(ir.address(value)), scale as u64),
            Term::WordOfBit(_, size) => llvm!({
                let word = LLVMIntTypeInContext(ir.context, size * 8);
                let bit = ir.ours(LLVMBuildIntCast2(ir.builder, ir.address(value), word, 1, name));
                let bit = ir.ours(LLVMBuildIntCast2(ir.builder, bit, ir.i64, 1, name));
                let shift = ir.int((size * 8).ilog2().into());
                (ir.ours(LLVMBuildAShr(ir.builder, bit, shift, name)), size.into())
            }),
        };
        offset = ir.add(offset, ir.multiply(number, ir.int(scale)));
    }
    Some(match base {
        Some(base) if ir::constant(offset) == Some(0) => base,
        Some(base) => ir.offset(base, offset),
        None => ir.pointer(offset, 0),
    })
}

fn add_access(ir: &Ir, call: Value, access: &Access, pointer: Value, is_alone: bool, found: &mut Vec<Statement>) {
    let kind = match access.action {
        Action::Load => SiteKind::AtomicLoad,
        Action::Store => SiteKind::AtomicStore,
        Action::Update | Action::CompareExchange => SiteKind::Assembly,
    };
    let statement = Statement {
        order: MemoryOrder::SequentiallyConsistent,
        flags: FLAG_ASSEMBLY,
        ..Statement::access(call, kind, pointer, Extent::Bytes(access.size))
    };
    let is_exchange = access.action == Action::CompareExchange;
    let has_result = is_alone && access.is_certain && access.size.is_power_of_two();
    if is_exchange && has_result && !llvm!(shim::dh_result_point(call)).is_null() {
        return found.extend(exchange(ir, statement, access.size));
    }
    // A compare-exchange whose result is not known may not have written.
    let inexact = if access.is_certain && !is_exchange { 0 } else { FLAG_INEXACT };
    found.push(Statement {
        flags: statement.flags | inexact,
        ..statement
    });
}

/// A compare-exchange, which does not write if it fails: whether the memory changed is found by reading it before and
/// after. (One that wrote what was there counts as failed.)
fn exchange(ir: &Ir, access: Statement, size: u32) -> [Statement; 2] {
    let call = access.owner;
    let read = |at: Value| {
        ir.position(at, call);
        let value = ir.load(llvm!(LLVMIntTypeInContext(ir.context, size * 8)), access.pointer, 1);
        llvm!(LLVMSetVolatile(value, 1));
        value
    };
    let (before, behind) = (read(call), read(llvm!(shim::dh_result_point(call))));
    let changed = ir.compare(LLVMIntPredicate::LLVMIntNE, before, behind);
    // A place of its own for the result's site: more may come before the instruction that follows.
    let place = ir.ours(llvm!(LLVMBuildFreeze(ir.builder, changed, c"".as_ptr())));
    let attempt = Statement {
        // Other threads may run at the site, so it stands before the first reading.
        before,
        kind: SiteKind::AtomicCompareExchange,
        failure_order: access.order,
        ..access
    };
    let result = Statement {
        before: place,
        success: changed,
        order: attempt.order,
        failure_order: attempt.failure_order,
        ..Statement::new(call, SiteKind::CompareExchangeResult)
    };
    [attempt, result]
}

fn string<T>(value: T, of: unsafe extern "C" fn(T, *mut usize) -> *const std::ffi::c_char) -> String {
    let mut length = 0;
    let bytes = llvm!({
        let start = of(value, &mut length);
        if start.is_null() {
            &[][..]
        } else {
            std::slice::from_raw_parts(start.cast::<u8>(), length)
        }
    });
    String::from_utf8_lossy(bytes).into_owned()
}
