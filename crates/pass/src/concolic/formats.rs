//! Redirects calls of `snprintf` and `sprintf` that only copy text to a symbolic model. Other calls still go to the C library, which has no
//! bitcode, so they are counted as losing symbolic input.

use crate::ir::{self, Ir, Value, c_string, llvm};
use llvm_sys::core::*;

/// The functions that may be redirected to a model, each with the index of its format argument.
const SPRINTF_FORMAT_ARG_INDICES: [(&str, u32); 4] = [
    ("snprintf", 2),
    ("sprintf", 1),
    ("__snprintf_chk", 4),
    ("__sprintf_chk", 3),
];

pub fn redirect(ir: &Ir) {
    for (name, position) in SPRINTF_FORMAT_ARG_INDICES {
        let function = llvm!(LLVMGetNamedFunction(ir.module, c_string(name).as_ptr()));
        if function.is_null() || llvm!(LLVMIsDeclaration(function)) == 0 {
            continue;
        }
        let blocks = ir::functions(ir.module).into_iter().flat_map(ir::blocks);
        for call in blocks.flat_map(ir::instructions) {
            if constant_format_string(call, function, position).is_some_and(|format| has_only_text_conversions(&format))
            {
                let signature = llvm!(LLVMGetCalledFunctionType(call));
                let model = super::builder::runtime_function(ir, &format!("dh_model_{name}"), signature);
                // The callee is the last operand.
                llvm!(LLVMSetOperand(call, LLVMGetNumOperands(call) as u32 - 1, model));
            }
        }
    }
}

fn constant_format_string(call: Value, function: Value, position: u32) -> Option<Vec<u8>> {
    let calls_it = llvm!(!LLVMIsACallInst(call).is_null() && LLVMGetCalledValue(call) == function);
    if !calls_it || llvm!(LLVMGetNumArgOperands(call)) <= position {
        return None;
    }
    let format = llvm!(LLVMIsAGlobalVariable(LLVMGetOperand(call, position)));
    let is_constant = !format.is_null() && llvm!(LLVMIsGlobalConstant(format)) != 0;
    is_constant.then(|| ir::initial_string(format))?
}

/// Whether every conversion in a `printf` format is `%%`, `%c`, or `%s` with at most a precision, so that the call only copies text.
fn has_only_text_conversions(mut format: &[u8]) -> bool {
    loop {
        format = match format {
            [] => return true,
            [b'%', b'%' | b'c' | b's', rest @ ..] | [b'%', b'.', b'*', b's', rest @ ..] => rest,
            [b'%', b'.', rest @ ..] => match &rest[rest.iter().take_while(|byte| byte.is_ascii_digit()).count()..] {
                [b's', rest @ ..] => rest,
                _ => return false,
            },
            [b'%', ..] => return false,
            [_, rest @ ..] => rest,
        };
    }
}
