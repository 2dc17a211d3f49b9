//! The statements of a function that are instrumented.

use crate::ir::{Value, llvm};
use crate::shim;
use deadheat_model::{MemoryOrder, SiteKind};
use deadheat_wire::measure::Measure;

/// How far a statement reaches from its operand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// Nothing: no operand, or a freed block.
    None,
    /// So many bytes.
    Bytes(u32),
    /// So many bytes as the value says.
    Dynamic(Value),
    /// The C string at the operand with its terminator.
    CString,
    /// As many bytes as the C string there has, with its terminator.
    CopyOf(Value),
    /// The same, behind the C string at the operand (over its terminator).
    Appended(Value),
    /// As many of so many bytes as a descriptor takes.
    Sent { descriptor: Value, length: Value },
    /// The bytes that the runtime finds by this rule, with this operand of 64 bits.
    Measured(Measure, Value),
}

/// One watched statement.
#[derive(Clone, Copy, Debug)]
pub struct Statement {
    /// The instruction that it is.
    pub owner: Value,
    /// The instruction before which its site stands (the owner, but for results).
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
    /// For a compare-exchange's result: whether it succeeded (an integer). For its expected value: that value.
    pub success: Value,
    /// Its row in the table of descriptors.
    pub desc: u32,
}

impl Statement {
    /// A statement before `owner` with nothing else known.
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

    /// The same, touching memory.
    pub fn access(owner: Value, kind: SiteKind, pointer: Value, extent: Extent) -> Statement {
        Statement {
            pointer,
            extent,
            ..Statement::new(owner, kind)
        }
    }

    /// Whether it is an ordinary (not atomic) access of fixed size.
    pub fn fixed_access(&self) -> Option<u32> {
        match (self.kind, self.extent) {
            (SiteKind::Read | SiteKind::Write | SiteKind::ReadWrite, Extent::Bytes(n)) => Some(n),
            _ => None,
        }
    }
}

/// What was found in a function.
#[derive(Default)]
pub struct Watched {
    /// In the order of the code.
    pub statements: Vec<Statement>,
    /// Inline assembly with memory operands.
    pub assembly: u32,
    /// Some inline assembly could not be decoded.
    pub unseen_assembly: bool,
}

impl Watched {
    /// Whether the function needs sites at all: exits alone are no reason.
    pub fn is_empty(&self) -> bool {
        self.statements.iter().all(|s| s.kind == SiteKind::Exit)
    }
}

/// The site after a compare-exchange (instruction or call) that tells whether it succeeded.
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
