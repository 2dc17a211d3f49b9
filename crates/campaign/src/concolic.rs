//! Inputs found by concolic execution, and their branch coverage.

pub mod coverage;
pub mod explore;
pub mod export;
