//! Builds the IR operands for accesses whose length is only known at run time, which the runtime [measures](deadheat_wire::measure) by a
//! rule such as "up to the terminator". The IR builder must already be positioned.

use crate::ir::{Ir, Value};
use crate::statement::Extent;
use deadheat_wire::measure::{
    BYTE_SEARCH_LIMIT_SHIFT, COUNT_ABOVE_ADDRESS_SHIFT, MAX_BYTE_SEARCH_LENGTH, Measure, UNLIMITED_COMPARE_LENGTH,
};
use llvm_sys::LLVMIntPredicate::LLVMIntULT;

/// Emits the minimum of two unsigned 64-bit numbers.
pub fn minimum(ir: &Ir, a: Value, b: Value) -> Value {
    ir.select(ir.compare(LLVMIntULT, a, b), a, b)
}

/// Emits `high << shift | low` as a 64-bit word.
pub fn packed(ir: &Ir, high: Value, shift: u32, low: Value) -> Value {
    ir.or(ir.multiply(ir.widen(high), ir.int(1 << shift)), ir.widen(low))
}

/// Describes a memory range whose length the runtime computes by the rule `measure`. The rule's operand is `pointer` and `count`, packed
/// into one word.
pub fn extent_from_pointer_and_count(ir: &Ir, measure: Measure, pointer: Value, count: Value) -> Extent {
    Extent::Measured(
        measure,
        packed(ir, count, COUNT_ABOVE_ADDRESS_SHIFT, ir.address(pointer)),
    )
}

/// Describes the bytes that a comparison with the string `other` reads, at most `limit` of them. The runtime computes the length.
pub fn compared(ir: &Ir, measure: Measure, other: Value, limit: Option<Value>) -> Extent {
    let count = limit.map_or(ir.int(UNLIMITED_COMPARE_LENGTH), |limit| {
        minimum(ir, limit, ir.int(UNLIMITED_COMPARE_LENGTH - 1))
    });
    extent_from_pointer_and_count(ir, measure, other, count)
}

/// Describes the bytes that a search for `byte` reads, at most `limit` of them. The runtime computes the length.
pub fn until(ir: &Ir, measure: Measure, byte: Value, limit: Option<Value>) -> Extent {
    let limit = limit.map_or(ir.int(MAX_BYTE_SEARCH_LENGTH), |limit| {
        minimum(ir, limit, ir.int(MAX_BYTE_SEARCH_LENGTH))
    });
    let byte = ir.and(ir.widen(byte), ir.int(u8::MAX.into()));
    Extent::Measured(measure, packed(ir, limit, BYTE_SEARCH_LIMIT_SHIFT, byte))
}

/// The extent of a C string with its terminator, or of its first `limit` bytes. For a null pointer it is empty.
pub fn string(ir: &Ir, limit: Option<Value>) -> Extent {
    until(ir, Measure::UntilByte, ir.int(0), limit)
}
