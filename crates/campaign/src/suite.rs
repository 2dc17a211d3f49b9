//! Tests a program with many inputs: reads input lists and test suites, measures the inputs, and selects among them.

pub mod discovery;
pub mod guided;
pub mod inputs;
pub mod left_out;
pub mod linked_code;
pub mod measuring;
pub(crate) mod native;
pub(crate) mod parts;
pub mod recording;
pub mod selecting;
pub mod test_case;
pub mod test_framework;
