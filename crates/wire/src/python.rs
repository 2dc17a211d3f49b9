//! What the tool and the runtime share about Python programs.
//!
//! A stack may hold *labels* in the place of code addresses. A label stands for a line of Python code, or for the type of an object.

use crate::scenario::Values;
use crate::trace::source;
use alloc::string::String;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// The file name of the program that runs an interpreter under deadheat's control.
pub const LAUNCHER: &str = "deadheat-python";
/// How the last argument of a pytest run begins. The tool moves its value into the plan, so that all tests share a start-up.
pub const TEST_OPTION: &str = "--deadheat-test=";
/// What notices call the interpreter.
pub const INTERPRETER: &str = "the Python interpreter";

/// The bit that makes an entry of a stack a label. No address has it.
pub const LABEL: u64 = 1 << 62;

/// What a label stands for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Label {
    /// A Python frame.
    Frame {
        /// The qualified name of its function.
        function: String,
        /// Its source file.
        file: String,
        /// The line that it executes.
        line: u32,
    },
    /// The type of an object. It is the whole stack of that object's allocation.
    Type {
        /// Its qualified name.
        name: String,
        /// The size of its C structure.
        size: u64,
    },
    /// The GIL. The key of this label is its address.
    Gil,
    /// The key of this label is a hash of the addresses of the objects that were made before the first thread.
    Layout,
}

/// The entry of a plan's values that selects a test.
pub fn selection(node: &[u8]) -> (u32, Vec<Option<u8>>) {
    (
        source::number(source::PYTHON_TEST, 0),
        node.iter().copied().map(Some).collect(),
    )
}

/// The node id of the test that a plan's values select.
pub fn selected(values: &Values) -> Option<Vec<u8>> {
    let (_, bytes) = values
        .iter()
        .find(|(number, _)| source::split(*number).0 == source::PYTHON_TEST)?;
    Some(bytes.iter().copied().flatten().collect())
}
