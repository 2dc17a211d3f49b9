//! Builds the operands of the rules by which the runtime [measures](deadheat_wire::measure) an access. The builder must be positioned.

use crate::ir::{Ir, Value};
use crate::statement::Extent;
use deadheat_wire::measure::{COUNT_SHIFT, LIMIT_SHIFT, MAX_LIMIT, Measure, NO_LIMIT};
use llvm_sys::LLVMIntPredicate::LLVMIntULT;

/// Emits the minimum of two unsigned 64-bit numbers.
pub fn minimum(ir: &Ir, a: Value, b: Value) -> Value {
    ir.select(ir.compare(LLVMIntULT, a, b), a, b)
}

/// Emits `high << shift | low` as a 64-bit word.
pub fn packed(ir: &Ir, high: Value, shift: u32, low: Value) -> Value {
    ir.or(ir.multiply(ir.widen(high), ir.int(1 << shift)), ir.widen(low))
}

/// An extent that the runtime computes by the rule `measure`, from an address and a count that are packed into one operand.
pub fn with_count(ir: &Ir, measure: Measure, pointer: Value, count: Value) -> Extent {
    Extent::Measured(measure, packed(ir, count, COUNT_SHIFT, ir.address(pointer)))
}

/// The extent that a comparison with the `other` string reads, of at most `limit` bytes.
pub fn compared(ir: &Ir, measure: Measure, other: Value, limit: Option<Value>) -> Extent {
    let count = limit.map_or(ir.int(NO_LIMIT), |limit| minimum(ir, limit, ir.int(NO_LIMIT - 1)));
    with_count(ir, measure, other, count)
}

/// The extent that a search for `byte` reads, of at most `limit` bytes.
pub fn until(ir: &Ir, measure: Measure, byte: Value, limit: Option<Value>) -> Extent {
    let limit = limit.map_or(ir.int(MAX_LIMIT), |limit| minimum(ir, limit, ir.int(MAX_LIMIT)));
    let byte = ir.and(ir.widen(byte), ir.int(u8::MAX.into()));
    Extent::Measured(measure, packed(ir, limit, LIMIT_SHIFT, byte))
}

/// The extent of a C string with its terminator, or of its first `limit` bytes. For a null pointer it is empty.
pub fn string(ir: &Ir, limit: Option<Value>) -> Extent {
    until(ir, Measure::UntilByte, ir.int(0), limit)
}
