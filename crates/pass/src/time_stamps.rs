//! Lets the runtime replace what the program reads from the time-stamp counter, so that it agrees with the virtual clock and runs repeat.
//!
//! The instruction stays, and a program without the runtime keeps its value.

use crate::assembly_syntax::{self, AsmInstructionArgument, AsmStatement};
use crate::ir::{self, Ir, Type, Value, llvm};
use crate::runtime_calls::WeakRuntimeFunction;
use crate::{assembly_operands, inline_assembly};
use llvm_sys::core::*;
use llvm_sys::{LLVMOpcode, LLVMTypeKind};
use std::collections::HashMap;

/// The register in which `rdtsc` returns the low half of the time-stamp counter. `RDX_REGISTER_NUMBER` has the high half.
const RAX_REGISTER_NUMBER: u8 = 0;
const RDX_REGISTER_NUMBER: u8 = 2;

/// The part of the time-stamp counter's value that a register holds.
#[derive(Clone, Copy, PartialEq)]
enum TscValuePart {
    Low,
    High,
    /// The high 32 bits of the time-stamp counter, shifted left by 32.
    Shifted,
    Whole,
}

/// Where inline assembly holds a value: in a named register, or in an operand for which the compiler chooses the register.
#[derive(PartialEq, Eq, Hash)]
enum AsmRegisterOrOperand {
    Register(u8),
    Operand(usize),
}

/// The parts of the time-stamp counter's value in a call's result, each with the index of its field.
struct TscResultLayout(Vec<(u32, TscValuePart)>);

impl TscResultLayout {
    fn from_tsc_reading_call(ir: &Ir, call: Value) -> Option<TscResultLayout> {
        if ir::opcode(call) != LLVMOpcode::LLVMCall {
            return None;
        }
        let Some((text, constraints)) = inline_assembly::source(call) else {
            let name = ir::name(llvm!(LLVMGetCalledValue(call)));
            let reads = ["llvm.x86.rdtsc", "llvm.x86.rdtscp", "llvm.readcyclecounter"].contains(&name.as_str());
            return reads.then(|| TscResultLayout(vec![(0, TscValuePart::Whole)]));
        };
        let (operands, _) = assembly_operands::of_call(ir, call, &constraints);
        let place = |number: usize| match operands.get(number).and_then(|operand| operand.register) {
            Some(register) => AsmRegisterOrOperand::Register(register),
            None => AsmRegisterOrOperand::Operand(number),
        };
        let held = track_tsc_through_asm(&assembly_syntax::parse(&text, inline_assembly::is_intel(call)), place)?;
        let results = (0..operands.len()).filter(|&n| operands[n].is_output && operands[n].memory.is_none());
        let types = field_types_or_self(ir::type_of(call));
        let parts = results.zip(types).zip(0..).filter_map(|((number, ty), at)| {
            let is_integer = llvm!(LLVMGetTypeKind(ty)) == LLVMTypeKind::LLVMIntegerTypeKind;
            Some((at, *held.get(&place(number)).filter(|_| is_integer)?))
        });
        Some(TscResultLayout(parts.collect())).filter(|count| !count.0.is_empty())
    }

    /// Emits a copy of the call's `result` in which the time-stamp counter's value has been passed through `replace`.
    fn emit_result_with_new_tsc(&self, ir: &Ir, result: Value, replace: impl Fn(Value) -> Value) -> Value {
        let (name, types) = (c"".as_ptr(), field_types_or_self(ir::type_of(result)));
        let is_tuple = llvm!(LLVMGetTypeKind(ir::type_of(result))) == LLVMTypeKind::LLVMStructTypeKind;
        let real = self.0.iter().fold(ir.int(0), |sum, &(at, part)| {
            let field = match is_tuple {
                true => llvm!(LLVMBuildExtractValue(ir.builder, result, at, name)),
                false => result,
            };
            let scale = if part == TscValuePart::High { 1 << 32 } else { 1 };
            ir.or(sum, ir.multiply(ir.widen(field), ir.int(scale)))
        });
        let count = replace(real);
        self.0.iter().fold(result, |result, &(at, part)| {
            let value = match part {
                TscValuePart::Low => ir.and(count, ir.int(u32::MAX.into())),
                TscValuePart::High => llvm!(LLVMBuildLShr(ir.builder, count, ir.int(32), name)),
                TscValuePart::Shifted => ir.and(count, ir.int(u64::MAX << 32)),
                TscValuePart::Whole => count,
            };
            let value = llvm!(LLVMBuildIntCast2(ir.builder, value, types[at as usize], 0, name));
            match is_tuple {
                true => llvm!(LLVMBuildInsertValue(ir.builder, result, value, at, name)),
                false => value,
            }
        })
    }
}

/// The types of a structure's fields, or the type itself.
fn field_types_or_self(ty: Type) -> Vec<Type> {
    if llvm!(LLVMGetTypeKind(ty)) != LLVMTypeKind::LLVMStructTypeKind {
        return vec![ty];
    }
    let positions = 0..llvm!(LLVMCountStructElementTypes(ty));
    positions.map(|at| llvm!(LLVMStructGetTypeAtIndex(ty, at))).collect()
}

/// The registers and operands that hold the parts of the time-stamp counter after these assembly statements. Returns `None` if the
/// statements after `rdtsc` do more than move and join the halves.
fn track_tsc_through_asm(
    statements: &[AsmStatement],
    operand: impl Fn(usize) -> AsmRegisterOrOperand,
) -> Option<HashMap<AsmRegisterOrOperand, TscValuePart>> {
    let reads = |statement: &AsmStatement| matches!(statement, AsmStatement::Instruction(one) if one.mnemonic.starts_with("rdtsc"));
    let mut held = HashMap::from([
        (AsmRegisterOrOperand::Register(RAX_REGISTER_NUMBER), TscValuePart::Low),
        (AsmRegisterOrOperand::Register(RDX_REGISTER_NUMBER), TscValuePart::High),
    ]);
    let place = |argument: &AsmInstructionArgument| match argument {
        AsmInstructionArgument::Register(register) => register.number.map(AsmRegisterOrOperand::Register),
        AsmInstructionArgument::Operand(number, _) => Some(operand(*number)),
        _ => None,
    };
    for statement in &statements[statements.iter().position(reads)? + 1..] {
        let AsmStatement::Instruction(instruction) = statement else {
            return None;
        };
        let part = |argument: &AsmInstructionArgument| held.get(&place(argument)?).copied();
        let is = |names: &[&str]| {
            let mut suffixes = names.iter().filter_map(|name| instruction.mnemonic.strip_prefix(name));
            suffixes.any(|suffix| ["", "l", "q"].contains(&suffix))
        };
        let (to, new) = match &instruction.arguments[..] {
            [] if is(&["lfence", "mfence", "nop"]) => continue,
            [] if is(&["cpuid"]) => {
                held.retain(|place, _| !matches!(place, AsmRegisterOrOperand::Register(0..4)));
                continue;
            }
            [to, from] if is(&["mov"]) => (to, part(from)),
            [to, from] if is(&["xor"]) && to == from => (to, None),
            [to, AsmInstructionArgument::Immediate(Some(32))]
                if is(&["shl", "sal"]) && part(to)? == TscValuePart::High =>
            {
                (to, Some(TscValuePart::Shifted))
            }
            [to, from] if is(&["or", "add", "xor"]) => match (part(to)?, part(from)?) {
                (TscValuePart::Low, TscValuePart::Shifted) | (TscValuePart::Shifted, TscValuePart::Low) => {
                    (to, Some(TscValuePart::Whole))
                }
                _ => return None,
            },
            _ => return None,
        };
        match new {
            Some(new) => held.insert(place(to)?, new),
            None => held.remove(&place(to)?),
        };
    }
    Some(held)
}

/// Passes each value that the function reads from the time-stamp counter through the runtime.
pub fn route(ir: &Ir, function: Value) {
    for call in ir::blocks(function).into_iter().flat_map(ir::instructions) {
        let Some(count) = TscResultLayout::from_tsc_reading_call(ir, call) else {
            continue;
        };
        let function = WeakRuntimeFunction::declare_in_module(ir, "dh_time_stamp");
        ir.position(call, call);
        // The new value is made from a copy, so that all uses of the original can be replaced.
        let copy = llvm!(LLVMInstructionClone(call));
        llvm!(LLVMInsertIntoBuilder(ir.builder, copy));
        let result = count.emit_result_with_new_tsc(ir, copy, |real| function.emit_call(ir, real));
        llvm!(LLVMReplaceAllUsesWith(call, result));
        llvm!(LLVMInstructionEraseFromParent(call));
    }
}
