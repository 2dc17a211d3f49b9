//! The top-down pass: the calling contexts of each function, and the accesses made in them.

pub(crate) mod entering;
pub mod field_route;
pub mod guarded_access;
pub(crate) mod joined_entry;
pub(crate) mod observation;
pub(crate) mod own_terms;
pub mod top_down;
