//! What the planner needs to know about runs, and what is kept of a search for the next one.

pub mod cache;
pub mod edge_codes;
pub mod journal;
pub mod roles;
pub mod scripted;
pub mod summary;
pub mod watched;
pub mod weak;
