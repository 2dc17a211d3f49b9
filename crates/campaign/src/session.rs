//! The hunt: every command that hunts goes through this layer.

pub mod collector;
pub mod guided;
pub mod hunt;
