//! The integration tests of the points-to analysis.

mod andersen;
mod programs;
