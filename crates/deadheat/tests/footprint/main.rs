//! The footprint of a test changes with everything that its runs used, and with little else.

mod cache;
mod code;
mod inputs;
#[path = "../programs/mod.rs"]
mod programs;
mod project;
