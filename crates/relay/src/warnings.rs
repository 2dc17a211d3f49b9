//! Pairs of accesses that may race, their rank and their names; lock cycles.

pub(crate) mod bucket;
pub mod evidence;
pub(crate) mod hand_over;
pub(crate) mod likeness;
pub mod lock_names;
pub mod lock_order;
pub mod naming;
pub(crate) mod own_frame;
pub mod place;
pub mod rank;
pub(crate) mod unsharing;
pub mod warning;
