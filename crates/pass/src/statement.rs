//! The statements of a function that are instrumented.

use crate::ir::{Value, llvm};
use crate::shim;
use deadheat_model::{MemoryOrder, SiteKind};
use deadheat_wire::measure::Measure;

/// The range of memory that an instrumented statement accesses, starting at its address operand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// No range: the statement has no address operand, or frees a whole block.
    None,
    /// A constant number of bytes.
    Bytes(u32),
    /// A number of bytes that this IR value gives at run time.
    Dynamic(Value),
    /// The C string at the operand with its terminator.
    CString,
    /// As many bytes as the C string at this other address has, with its terminator.
    CopyOf(Value),
    /// As many bytes as the C string at this other address has, with its terminator, starting at the terminator of the string at the
    /// operand.
    Appended(Value),
    /// As many of `length` bytes as a write to the file descriptor accepts.
    Sent { descriptor: Value, length: Value },
    /// A range whose length the runtime computes by this rule (such as "up to a given byte"), from this 64-bit operand.
    Measured(Measure, Value),
}

/// One instrumented statement: a memory access or another operation that the runtime must see.
#[derive(Clone, Copy, Debug)]
pub struct Statement {
    /// The IR instruction that performs the statement.
    pub owner: Value,
    /// The instruction before which the instrumentation site is placed. That is `owner`, unless the site reports a result.
    pub before: Value,
    pub kind: SiteKind,
    /// The address; null for statements that touch no memory.
    pub pointer: Value,
    pub extent: Extent,
    /// Known alignment of the address in bytes.
    pub align: u32,
    pub flags: u8,
    pub order: MemoryOrder,
    pub failure_order: MemoryOrder,
    /// For the result site of a compare-exchange, an integer that says whether it succeeded. For the site of its expected value, that
    /// value.
    pub success: Value,
    /// The statement's row in the table of descriptors, which say what each statement does and where it is in the source.
    pub desc: u32,
}

impl Statement {
    /// A statement of this kind whose site is directly before `owner`, with no address and defaults for all other fields.
    pub fn new(owner: Value, kind: SiteKind) -> Statement {
        Statement {
            owner,
            before: owner,
            kind,
            pointer: std::ptr::null_mut(),
            extent: Extent::None,
            align: 1,
            flags: 0,
            order: MemoryOrder::Relaxed,
            failure_order: MemoryOrder::Relaxed,
            success: std::ptr::null_mut(),
            desc: 0,
        }
    }

    /// A statement whose site is directly before `owner`, and that accesses `extent` at `pointer`.
    pub fn access(owner: Value, kind: SiteKind, pointer: Value, extent: Extent) -> Statement {
        Statement {
            pointer,
            extent,
            ..Statement::new(owner, kind)
        }
    }

    /// The size in bytes, if the statement is a non-atomic access of constant size.
    pub fn fixed_access(&self) -> Option<u32> {
        match (self.kind, self.extent) {
            (SiteKind::Read | SiteKind::Write | SiteKind::ReadWrite, Extent::Bytes(n)) => Some(n),
            _ => None,
        }
    }
}

/// The statements to instrument in one function, and what is known of its inline assembly.
#[derive(Default)]
pub struct Watched {
    /// The statements to instrument, in the order of the code.
    pub statements: Vec<Statement>,
    /// The number of inline assembly statements with memory operands.
    pub assembly: u32,
    /// Some inline assembly could not be decoded.
    pub unseen_assembly: bool,
}

impl Watched {
    /// Whether the function needs no instrumentation sites. Function exits alone do not count as a reason for any.
    pub fn is_empty(&self) -> bool {
        self.statements.iter().all(|s| s.kind == SiteKind::Exit)
    }
}

/// Builds the statement that is instrumented after a compare-exchange (instruction or call), and reports to the runtime whether it
/// succeeded.
pub fn result_of(attempt: &Statement) -> Option<Statement> {
    let before = llvm!(shim::dh_result_point(attempt.owner));
    (!before.is_null()).then(|| Statement {
        before,
        success: attempt.owner,
        order: attempt.order,
        failure_order: attempt.failure_order,
        ..Statement::new(attempt.owner, SiteKind::CompareExchangeResult)
    })
}
