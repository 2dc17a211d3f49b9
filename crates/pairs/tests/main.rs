//! The integration tests of the choice of inputs and functions.

mod log;
mod oracle;
mod programs;
mod selection;
mod unmeasured;
