//! Symbolic execution of one function, and its summary.

pub(crate) mod calls;
pub(crate) mod deciding;
pub mod evaluation;
pub mod execution;
pub(crate) mod joining;
pub(crate) mod library_calls;
pub(crate) mod relative_view;
pub mod summary;
pub(crate) mod thread_specific;
pub(crate) mod transfer;
