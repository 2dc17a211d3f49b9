//! What a generated test and the tool say to each other. The runtime only passes it on; `deadheat_api::protocol` gives it a meaning.
//!
//! The generated tests of a process are numbered in the order in which they run. The request for one is among [`Plan::values`].
//!
//! [`Plan::values`]: crate::plan::Plan::values

use crate::trace::source;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// The values of a plan.
pub type Values = Vec<(u32, Vec<Option<u8>>)>;

/// A record of a generated test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// The test has begun, and this is its description. If the plan has a request, only the test that it is for says so.
    Description(String),
    /// A step of an execution.
    Note {
        /// What has happened.
        kind: u8,
        /// Usually the number of a call.
        number: u64,
        /// Usually a result.
        text: String,
        /// The scheduling points that the thread has passed.
        points: u64,
    },
}

/// The values that give this request to the test with this number.
pub fn values(test: u32, request: &str) -> Values {
    vec![(
        source::number(source::SCENARIO, test),
        request.bytes().map(Some).collect(),
    )]
}

/// The number of the test for which the values have a request, and that request.
pub fn request(values: &[(u32, Vec<Option<u8>>)]) -> Option<(u32, String)> {
    let (number, bytes) = values
        .iter()
        .find(|(number, _)| source::split(*number).0 == source::SCENARIO)?;
    let text = String::from_utf8(bytes.iter().copied().flatten().collect()).ok()?;
    Some((source::split(*number).1, text))
}

/// The same values for a test of Rust's harness. That runs a test on the main thread if it cannot create another, so the runtime refuses
/// the first thread. Runs can then be forked where the test begins, which saves most of their cost.
pub fn without_harness_thread(mut values: Values) -> Values {
    values.push((source::number(source::NO_HARNESS_THREAD, 0), Vec::new()));
    values
}

/// Whether the values are from [`without_harness_thread`].
pub fn refuses_first_thread(values: &[(u32, Vec<Option<u8>>)]) -> bool {
    values
        .iter()
        .any(|(number, _)| source::split(*number).0 == source::NO_HARNESS_THREAD)
}
