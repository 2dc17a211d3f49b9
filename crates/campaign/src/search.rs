//! Summarises runs for the planner, and stores the progress of a search so that a later one can continue it.

pub mod cache;
pub mod edge_codes;
pub mod journal;
pub mod roles;
pub mod scripted;
pub mod summary;
pub mod watched;
pub mod weak;
