//! What a run used: functions, files and environment variables. A test's footprint is made of these.
//!
//! The pass adds three optional sections to an object. All numbers are little-endian, and a *key* is the first 8 bytes of
//! the BLAKE3 hash of a symbol's name. `pass/cpp/footprint.cc` writes them.
//!
//! | section | loaded | contents |
//! |---|---|---|
//! | [`MARKS`] | yes, writable | a byte for each function, set to 1 when the function is entered |
//! | [`FUNCTIONS`] | no | for each linked function: address of its mark `u64`, its key `u64`, a description |
//! | [`GLOBALS`] | no | for each unit: the sum `u128` of the hashes of its global variables, a description |
//!
//! A description is `hash u128, flags u32, count u32`, and then that many keys of the symbols that it refers to. A unit's
//! description is of what the link order matters for, such as constructors and weak variables. Its hash is 0 if there is none.

use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// The name of the section of marks: one byte for each function, which is set to 1 when the function is entered.
pub const MARKS: &str = "dh_marks";
/// Name of the section that describes functions.
pub const FUNCTIONS: &str = ".dh.functions";
/// The name of the section that describes the global variables of each compilation unit, and what depends on the link order.
pub const GLOBALS: &str = ".dh.globals";

/// Flag: the code gets the whole environment as an argument.
pub const FLAG_ENVIRONMENT: u32 = 1;
/// Flag: the code makes system calls that the runtime does not see.
pub const FLAG_SYSTEM_CALLS: u32 = 2;
/// Flag: any other definitions with the function's key are compiled from the same source, so their order has no effect.
pub const FLAG_COPY: u32 = 4;

/// Something that a process used. Paths are absolute, and may contain `..` and symbolic links.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Use {
    /// The functions that were entered in the module with this load bias, as a bit set.
    Marks {
        /// The load bias that identifies the module; see [`Module::bias`](crate::record::Module::bias).
        bias: u64,
        /// Bit `n % 8` of byte `n / 8` is set if function `n` was entered. `None` if the marks are incomplete.
        bits: Option<Vec<u8>>,
    },
    /// A path that the process used, whether or not a file exists there.
    File(FileUse, Vec<u8>),
    /// The name of an environment variable, whether or not it is set.
    Variable(Vec<u8>),
    /// A library that the loader found by a relative path.
    Loaded(Vec<u8>),
    /// The name, without a directory, of a library that the loader was to search for.
    Library(Vec<u8>),
    /// A program that was to be started: a path, or a name to search for.
    Program(Vec<u8>),
    /// The process used something that cannot be named, or more than can be recorded.
    Unknown,
    /// A file that the process has written, and the hash of its contents at the end.
    Written(Vec<u8>, u64),
}

/// How much a process can learn about a path. Each kind includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum FileUse {
    /// Whether the path exists, its type and permissions, and where it leads.
    Existence,
    /// The size of the file at the path.
    Status,
    /// The contents of a file, or the entries of a directory.
    Contents,
    /// The contents of everything below the path, because the process gave it another name.
    Tree,
}
