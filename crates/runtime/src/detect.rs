//! Detection: shadow memory, happens-before, lock order and misuse.

pub mod annotations;
pub mod check;
pub mod coverage;
pub mod dead_frame;
pub mod double_free;
pub mod functions;
pub mod granules;
pub mod hand_offs;
pub mod hazards;
pub mod journal;
pub mod lock_order;
pub mod machine_access;
pub mod memo;
pub mod misuse;
pub mod observe;
pub mod outside;
pub mod range;
pub mod reads_from;
pub mod shadow;
pub mod spin;
pub mod statements;
pub mod successions;
pub mod suspicions;
pub mod thunks;
pub mod unseen;
pub mod weak;
