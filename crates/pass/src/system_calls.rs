//! Sends a `syscall` instruction in inline assembly through the runtime, as if it were a call of the C library's `syscall`.
//!
//! Otherwise a thread that blocks there keeps the scheduler token, and no other thread can wake it. Rust's `rustix` makes all its
//! system calls in this way. A program without the runtime executes the instruction as before.

use crate::assembly_operands;
use crate::inline_assembly;
use crate::ir::{self, C_CONVENTION, Ir, Type, Value, llvm};
use llvm_sys::core::*;
use llvm_sys::{LLVMInlineAsmDialect, LLVMIntPredicate, LLVMLinkage, LLVMOpcode, LLVMTypeKind};

/// The registers of the call's number and of its arguments: rax, rdi, rsi, rdx, r10, r8, r9.
const SYSCALL_INPUT_REGISTERS: [u8; 7] = [0, 7, 6, 2, 10, 8, 9];
/// The register that holds a system call's result: rax. `SYSCALL_CLOBBERED_REGISTERS` has the others that the instruction overwrites: rcx and r11.
const SYSCALL_RESULT_REGISTER: u8 = 0;
const SYSCALL_CLOBBERED_REGISTERS: [u8; 2] = [1, 11];
/// The system calls that cannot return through a function, and so are not sent through the runtime: `rt_sigreturn`, `clone`, `vfork`,
/// `exit`, `arch_prctl` and `clone3`.
const NON_INTERCEPTED_SYSCALLS: [u64; 6] = [15, 56, 58, 60, 158, 435];
const SYSCALL_ASM_CONSTRAINTS: &str = "={ax},{ax},{di},{si},{dx},{r10},{r8},{r9},~{rcx},~{r11},~{memory}";

/// An inline assembly statement that consists of one `syscall` instruction.
struct InlineAsmSyscall {
    /// The values of the system call's number and arguments, in the order of [`SYSCALL_INPUT_REGISTERS`].
    inputs: [Option<Value>; 7],
    /// The position of the result among the statement's outputs.
    result_output_index: Option<u32>,
}

impl InlineAsmSyscall {
    fn from_inline_asm_call(ir: &Ir, call: Value) -> Option<InlineAsmSyscall> {
        let (text, constraints) = inline_assembly::source(call)?;
        if ir::opcode(call) != LLVMOpcode::LLVMCall || text.trim().trim_end_matches(';') != "syscall" {
            return None;
        }
        let (operands, values) = assembly_operands::of_call(ir, call, &constraints);
        let (mut inputs, mut result, mut outputs) = ([None; 7], None, 0..);
        for (operand, value) in operands.iter().zip(values) {
            // An input that is tied to an output has given that output its value.
            let is_tied = operand.is_output && operand.is_input && operand.register.is_none();
            if is_tied && operand.memory.is_none() {
                continue;
            }
            let register = operand.register?;
            if operand.is_input {
                inputs[SYSCALL_INPUT_REGISTERS.iter().position(|input| *input == register)?] = Some(value);
            }
            match register {
                SYSCALL_RESULT_REGISTER if operand.is_output => result = outputs.next(),
                _ if operand.is_output && SYSCALL_CLOBBERED_REGISTERS.contains(&register) => _ = outputs.next(),
                _ if operand.is_output || !operand.is_input => return None,
                _ => {}
            }
        }
        let is_unrouted = ir::constant(inputs[0]?).is_some_and(|number| NON_INTERCEPTED_SYSCALLS.contains(&number));
        (!is_unrouted).then_some(InlineAsmSyscall {
            inputs,
            result_output_index: result,
        })
    }
}

/// Replaces each `syscall` instruction in the function's inline assembly by a call that goes through the runtime, if that is linked.
pub fn route(ir: &Ir, function: Value) {
    for call in ir::blocks(function).into_iter().flat_map(ir::instructions) {
        let Some(found) = InlineAsmSyscall::from_inline_asm_call(ir, call) else {
            continue;
        };
        let ty = ir.function_type(ir.i64, &[ir.i64; 7]);
        let (routed, direct) = (
            ir.weak_function("dh_system_call", ty, C_CONVENTION),
            direct_syscall_helper(ir, ty),
        );
        ir.position(call, call);
        let is_linked = ir.compare(LLVMIntPredicate::LLVMIntNE, routed, llvm!(LLVMConstNull(ir.ptr)));
        let argument = |input: Option<Value>| input.map_or(ir.int(0), |value| ir.widen(ir.address(value)));
        let result = ir.call(ty, ir.select(is_linked, routed, direct), &found.inputs.map(argument));
        if ir::type_of(call) != ir.void {
            let outputs = build_asm_output_value(ir, ir::type_of(call), found.result_output_index, result);
            llvm!(LLVMReplaceAllUsesWith(call, outputs));
        }
        llvm!(LLVMInstructionEraseFromParent(call));
    }
}

/// Builds the value, of type `ty`, that replaces the outputs of a `syscall` assembly statement: `result` at `position`, and zeroes
/// elsewhere.
fn build_asm_output_value(ir: &Ir, ty: Type, position: Option<u32>, result: Value) -> Value {
    let name = c"".as_ptr();
    let convert = |ty: Type| match llvm!(LLVMGetTypeKind(ty)) {
        LLVMTypeKind::LLVMPointerTypeKind => ir.pointer(result, 0),
        _ => llvm!(LLVMBuildIntCast2(ir.builder, result, ty, 1, name)),
    };
    let zeroes = llvm!(LLVMConstNull(ty));
    match (position, llvm!(LLVMGetTypeKind(ty))) {
        (None, _) => zeroes,
        (Some(at), LLVMTypeKind::LLVMStructTypeKind) => {
            let result = convert(llvm!(LLVMStructGetTypeAtIndex(ty, at)));
            llvm!(LLVMBuildInsertValue(ir.builder, zeroes, result, at, name))
        }
        (Some(_), _) => convert(ty),
    }
}

/// The module's helper function that executes the `syscall` instruction directly, for programs without the runtime. Created on first use.
fn direct_syscall_helper(ir: &Ir, ty: Type) -> Value {
    const SYSCALL_ASM_TEMPLATE: &str = "syscall";
    let name = c"dh_direct_system_call".as_ptr();
    let known = llvm!(LLVMGetNamedFunction(ir.module, name));
    if !known.is_null() {
        return known;
    }
    let function = llvm!(LLVMAddFunction(ir.module, name, ty));
    let arguments: Vec<Value> = (0..7).map(|number| llvm!(LLVMGetParam(function, number))).collect();
    let instruction = llvm!({
        LLVMSetLinkage(function, LLVMLinkage::LLVMInternalLinkage);
        let block = LLVMAppendBasicBlockInContext(ir.context, function, c"".as_ptr());
        LLVMPositionBuilderAtEnd(ir.builder, block);
        LLVMSetCurrentDebugLocation2(ir.builder, std::ptr::null_mut());
        let (text, constraints) = (
            SYSCALL_ASM_TEMPLATE.as_ptr().cast(),
            SYSCALL_ASM_CONSTRAINTS.as_ptr().cast(),
        );
        let dialect = LLVMInlineAsmDialect::LLVMInlineAsmDialectATT;
        LLVMGetInlineAsm(
            ty,
            text,
            SYSCALL_ASM_TEMPLATE.len(),
            constraints,
            SYSCALL_ASM_CONSTRAINTS.len(),
            1,
            0,
            dialect,
            0,
        )
    });
    let result = ir.call(ty, instruction, &arguments);
    llvm!(LLVMBuildRet(ir.builder, result));
    function
}
