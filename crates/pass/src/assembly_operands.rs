//! The operands of inline assembly, from its constraints and the arguments of its call.

use crate::assembly_effects::Operand;
use crate::assembly_syntax;
use crate::ir::{self, Ir, Value, llvm};
use crate::shim;
use llvm_sys::LLVMTypeKind;
use llvm_sys::core::*;

/// The operands by number, and the initial value or address of each (null if it has none).
pub fn of_call(ir: &Ir, call: Value, constraints: &str) -> (Vec<Operand>, Vec<Value>) {
    let (mut operands, mut values): (Vec<Operand>, Vec<Value>) = Default::default();
    let mut arguments = 0..ir::argument_count(call);
    let mut results = 0..;
    for constraint in constraints.split(',').filter(|c| !c.is_empty() && !c.starts_with('~')) {
        let is_output = constraint.starts_with('=');
        let is_indirect = constraint.contains('*');
        let has_argument = !constraint.starts_with('!') && (is_indirect || !is_output);
        let argument = has_argument.then(|| arguments.next()).flatten();
        let value = argument.map_or(std::ptr::null_mut(), |n| ir::operand(call, n));
        let name = constraint.trim_start_matches(['=', '&', '%']).strip_prefix('{');
        let register = name.and_then(|name| assembly_syntax::register(name.strip_suffix('}')?)?.number);
        let mut operand = Operand {
            is_output,
            register,
            ..Operand::default()
        };
        match argument {
            Some(n) if !llvm!(shim::dh_element_type(call, n)).is_null() => {
                let same = |(o, known): (&Operand, &Value)| o.memory.is_some() && *known == value;
                let first = operands.iter().zip(&values).position(same);
                (operand.memory, operand.is_input) = (first.or(Some(operands.len())), !is_output);
                if let Some(first) = first {
                    operands[first].is_input |= !is_output;
                    operands[first].is_output |= is_output;
                }
            }
            Some(_) => {
                operand.is_input = ir::is_plain_pointer(value) || ir::is_any_integer(value);
                operand.size = ir.store_size(ir::type_of(value)) as u32;
                operand.constant = ir::constant(value).map(|_| llvm!(LLVMConstIntGetSExtValue(value)));
                let tied = constraint.parse().ok().filter(|n: &usize| *n < operands.len());
                if let Some(output) = tied {
                    operand.is_output = true;
                    operand.constant = None;
                    if operands[output].memory.is_none() {
                        (operands[output].is_input, values[output]) = (operand.is_input, value);
                    }
                }
            }
            None if is_output => operand.size = result_size(ir, call, results.next().unwrap_or_default()),
            None => {}
        }
        operands.push(operand);
        values.push(value);
    }
    (operands, values)
}

/// The size of the n-th output in a register.
fn result_size(ir: &Ir, call: Value, n: u32) -> u32 {
    let result = ir::type_of(call);
    let is_tuple = llvm!(LLVMGetTypeKind(result)) == LLVMTypeKind::LLVMStructTypeKind;
    ir.store_size(if is_tuple { llvm!(LLVMStructGetTypeAtIndex(result, n)) } else { result }) as u32
}
