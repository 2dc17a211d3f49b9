//! Thread roots, and which of them may run at the same time.

pub(crate) mod lent_lock;
pub mod parallelism;
pub mod thread_root;
