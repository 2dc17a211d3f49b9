//! The vocabulary of deadheat: threads, sites, accesses, locks, evidence, verdicts.
//!
//! Every other crate speaks in these words. Architecture invariant: no I/O, no clock, no unsafe,
//! no `std`; what is here is data and the rules that need nothing but the data.
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

mod access;
pub mod cost;
pub mod execution;
mod finding;
mod function_span;
mod libraries;
mod misuse;
mod object;
mod operation;
pub mod search;
mod site;
mod thread;
pub mod weak;
pub mod work;

pub use access::{Access, AccessKind, ByteRange};
pub use finding::{Evidence, FindingKind, Harm, HarmKind, Verdict};
pub use function_span::{FunctionSpan, FunctionSpans};
pub use libraries::{Known, RUST_DEPENDENCIES};
pub use misuse::MisuseKind;
pub use object::{LockMode, ObjectId, ObjectKind};
pub use operation::{CyclePart, Operation, WaitReason, Wanted};
pub use site::{MemoryOrder, SiteId, SiteKind};
pub use thread::ThreadId;
