//! The integration tests of the plugin, as clang loads it.

mod accesses;
mod bodies;
mod locations;
mod operations;
mod support;
mod symbolic;
