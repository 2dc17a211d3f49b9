//! The messages between a generated test and the tool. The runtime only passes them on; `deadheat_api::protocol` defines their meaning.
//!
//! The generated tests of a process are numbered in the order in which they run. The request for one is among [`Plan::values`].
//!
//! [`Plan::values`]: crate::plan::Plan::values

use crate::trace::source;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// The program inputs in a run's plan that come from no file: the number of each input source, and its bytes (`None` leaves a byte
/// unchanged).
pub type Values = Vec<(u32, Vec<Option<u8>>)>;

/// A message from a generated test to the tool.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// The generated test has begun, and this is its description. If the run's plan has a request for one test, only that test sends this
    /// message.
    Description(String),
    /// One event in the execution of a generated test, such as the return of a call.
    Note {
        /// The kind of event, as `deadheat_api::protocol` defines it.
        kind: u8,
        /// The event's numeric argument, usually the number of a call.
        number: u64,
        /// The event's text, usually the result of a call.
        text: String,
        /// The number of scheduling points that the thread has passed.
        points: u64,
    },
}

/// The input values for a run's plan that pass the text `request` to the generated test with the number `test`.
pub fn encode_test_request(test: u32, request: &str) -> Values {
    vec![(
        source::number(source::SCENARIO, test),
        request.bytes().map(Some).collect(),
    )]
}

/// Extracts the request for a generated test from the input values of a run's plan. Returns the number of that test and the request's text.
pub fn decode_test_request(values: &[(u32, Vec<Option<u8>>)]) -> Option<(u32, String)> {
    let (number, bytes) = values
        .iter()
        .find(|(number, _)| source::split(*number).0 == source::SCENARIO)?;
    let text = String::from_utf8(bytes.iter().copied().flatten().collect()).ok()?;
    Some((source::split(*number).1, text))
}

/// Adds to a plan's values that the runtime refuses to create the first thread. Rust's test harness then runs the test on the main thread,
/// so runs can be forked where the test begins, which saves most of their cost.
pub fn without_harness_thread(mut values: Values) -> Values {
    values.push((source::number(source::NO_HARNESS_THREAD, 0), Vec::new()));
    values
}

/// Whether the input values of a run's plan tell the runtime to refuse to create the first thread, as set by [`without_harness_thread`].
pub fn is_harness_thread_disabled(values: &[(u32, Vec<Option<u8>>)]) -> bool {
    values
        .iter()
        .any(|(number, _)| source::split(*number).0 == source::NO_HARNESS_THREAD)
}
