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
/// The prefix of the last argument of a pytest run, which selects the test. The tool moves its value into the run's plan (the settings that
/// the runtime reads), so that all tests can share one start-up of the interpreter.
pub const TEST_OPTION: &str = "--deadheat-test=";
/// The name by which messages to the user refer to the interpreter.
pub const INTERPRETER_DISPLAY_NAME: &str = "the Python interpreter";

/// The bit that marks an entry of a stack as a label for a Python line or type. No code address has this bit.
pub const PYTHON_STACK_ENTRY_BIT: u64 = 1 << 62;

/// The meaning of a label: an entry of a stack that stands for something in Python, and not for a code address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Label {
    /// A Python frame.
    Frame {
        /// The qualified name of the frame's function.
        function: String,
        /// The source file of the frame's function.
        file: String,
        /// The line that the frame is executing.
        line: u32,
    },
    /// The type of a Python object. This label is the whole stack of that object's allocation.
    Type {
        /// The qualified name of the type.
        name: String,
        /// The size of the type's C structure.
        size: u64,
    },
    /// Names the global interpreter lock. The key under which this label is recorded is the lock's address.
    Gil,
    /// Identifies the interpreter's memory layout. The key under which this label is recorded is a hash of the addresses of the objects
    /// that were created before the first thread.
    Layout,
}

/// The entry for a plan's input values that selects the pytest test with this node id.
pub fn selection(node: &[u8]) -> (u32, Vec<Option<u8>>) {
    (
        source::number(source::PYTHON_TEST, 0),
        node.iter().copied().map(Some).collect(),
    )
}

/// The node id of the pytest test that the input values of a run's plan select, if any.
pub fn selected(values: &Values) -> Option<Vec<u8>> {
    let (_, bytes) = values
        .iter()
        .find(|(number, _)| source::split(*number).0 == source::PYTHON_TEST)?;
    Some(bytes.iter().copied().flatten().collect())
}
