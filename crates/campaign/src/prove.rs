//! Confirmation of candidates, and minimisation of what was proven.

pub mod allocation;
pub mod minimisation;
