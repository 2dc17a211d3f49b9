//! Records what a run used: functions, files and environment variables. Together they are a test's footprint, everything that its result
//! depends on.
//!
//! The pass adds three optional sections to an object. All numbers are little-endian, and a *key* is the first 8 bytes of
//! the BLAKE3 hash of a symbol's name. `pass/cpp/footprint.cc` writes them.
//!
//! | section | loaded | contents |
//! |---|---|---|
//! | [`FUNCTION_ENTERED_SECTION`] | yes, writable | a byte for each function, set to 1 when the function is entered |
//! | [`FUNCTION_HASHES_SECTION`] | no | for each linked function: address of its mark `u64`, its key `u64`, a description |
//! | [`GLOBAL_HASHES_SECTION`] | no | for each unit: the sum `u128` of the hashes of its global variables, a description |
//!
//! A description is `hash u128, flags u32, count u32`, and then that many keys of the symbols that it refers to. A unit's
//! description is of what the link order matters for, such as constructors and weak variables. Its hash is 0 if there is none.

use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// The name of the section of marks: one byte for each function, which is set to 1 when the function is entered.
pub const FUNCTION_ENTERED_SECTION: &str = "dh_marks";
/// The name of the ELF section that holds, for each linked function, a hash of its code and the symbols that it refers to.
pub const FUNCTION_HASHES_SECTION: &str = ".dh.functions";
/// The name of the section that describes the global variables of each compilation unit, and what depends on the link order.
pub const GLOBAL_HASHES_SECTION: &str = ".dh.globals";

/// A flag in a function's description: its code gets all environment variables as an argument.
pub const FLAG_RECEIVES_ENVIRONMENT: u32 = 1;
/// A flag in a function's description: its code makes system calls that the runtime does not see.
pub const FLAG_MAKES_RAW_SYSCALLS: u32 = 2;
/// A flag in a function's description: any other definitions of the same symbol are compiled from the same source, so their link order has
/// no effect.
pub const FLAG_IDENTICAL_DEFINITIONS: u32 = 4;

/// Something that a process used, and on which a test's result may therefore depend, such as a function, a file or an environment variable.
/// Paths are absolute, and may contain `..` and symbolic links.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Use {
    /// The functions that were entered in the module with this load bias, as a bit set.
    Marks {
        /// The load bias that identifies the module; see [`Module::bias`](crate::record::Module::bias).
        bias: u64,
        /// Bit `n % 8` of byte `n / 8` is set if function `n` was entered. `None` if it is not fully known which functions were entered.
        bits: Option<Vec<u8>>,
    },
    /// A path that the process used, whether or not a file exists there.
    File(FileUse, Vec<u8>),
    /// The name of an environment variable that the process looked up, whether or not it is set.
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
    /// The process can also learn the size of the file at the path.
    Status,
    /// The contents of a file, or the entries of a directory.
    Contents,
    /// The process can learn the contents of everything below the path, because it gave the path another name.
    Tree,
}
