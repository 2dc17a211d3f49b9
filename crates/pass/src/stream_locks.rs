//! A stdio function accesses its caller's buffers while it holds the lock of its stream.
//!
//! The sites of those accesses lie outside the call, so the pass tells the runtime which stream they belong to.

use crate::ir::{self, Ir, Value, is_plain_pointer, llvm, operand};
use crate::runtime_calls::WeakRuntimeFunction;
use crate::shim;
use crate::statement::Statement;
use deadheat_wire::object::{FLAG_STREAM, STANDARD_INPUT, STANDARD_OUTPUT};
use llvm_sys::core::LLVMBuildFreeze;

enum LockedStdioStream {
    Argument(u32),
    /// A standard stream, by the number that stands for it in the runtime.
    Standard(u64),
}

/// The stream that the stdio function `name` locks. `is_checked` marks its `_FORTIFY_SOURCE` variant.
fn stream_locked_by_function(name: &str, is_checked: bool) -> Option<LockedStdioStream> {
    let name = name.trim_start_matches("__isoc99_").trim_start_matches("__isoc23_");
    Some(match name {
        "gets" | "scanf" => LockedStdioStream::Standard(STANDARD_INPUT),
        "puts" | "printf" | "vprintf" => LockedStdioStream::Standard(STANDARD_OUTPUT),
        "fscanf" | "fprintf" | "vfprintf" => LockedStdioStream::Argument(0),
        "fputs" => LockedStdioStream::Argument(1),
        "getline" => LockedStdioStream::Argument(2),
        "fgets" => LockedStdioStream::Argument(2 + u32::from(is_checked)),
        "getdelim" | "__getdelim" | "fwrite" => LockedStdioStream::Argument(3),
        "fread" => LockedStdioStream::Argument(3 + u32::from(is_checked)),
        _ => return None,
    })
}

/// If a call locks a stdio stream, flags its accesses, and emits a call before their sites that tells the runtime which stream it is.
pub fn of_call(ir: &Ir, call: Value, name: &str, is_checked: bool, accesses: &mut [Statement]) {
    let Some(stream) = stream_locked_by_function(name, is_checked) else {
        return;
    };
    if let LockedStdioStream::Argument(number) = stream
        && (number >= ir::argument_count(call) || !is_plain_pointer(operand(call, number)))
    {
        return;
    }
    let name_stream = |before: Value| {
        let function = WeakRuntimeFunction::declare_in_module(ir, "dh_uses_stream");
        ir.position(before, call);
        let word = match stream {
            LockedStdioStream::Argument(number) => ir.address(operand(call, number)),
            LockedStdioStream::Standard(number) => ir.int(number),
        };
        function.emit_call(ir, word)
    };
    let shared = accesses
        .iter_mut()
        .filter(|access| llvm!(shim::dh_is_constant_data(access.pointer)) == 0);
    let (mut ahead, mut behind) = (None, None);
    for access in shared {
        access.flags |= FLAG_STREAM;
        if access.before == call {
            ahead.get_or_insert_with(|| name_stream(call));
            continue;
        }
        // The callbacks of a stream may use other streams, so it is named again after the call.
        // An instruction of their own keeps these sites ahead of the naming of the next call's stream.
        access.before = *behind.get_or_insert_with(|| {
            let named = name_stream(access.before);
            ir.ours(llvm!(LLVMBuildFreeze(ir.builder, named, c"".as_ptr())))
        });
    }
}
