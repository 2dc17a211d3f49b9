//! The integration tests of the checker and of native runs.

mod check;
mod native;
