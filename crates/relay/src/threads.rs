//! Thread roots (the kinds of thread in a program, by start function), and which of them may run at the same time.

pub(crate) mod lent_lock;
pub mod parallelism;
pub mod thread_root;
