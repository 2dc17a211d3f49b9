//! The abstract domain: access paths, symbolic values, locksets and states.

pub mod access_path;
pub(crate) mod digest;
pub mod fact;
pub mod guard;
pub(crate) mod interned;
pub mod path_map;
pub mod relative_lockset;
pub(crate) mod stable_names;
pub mod state;
pub mod symbolic_value;
pub mod waited;
