//! The integration tests of the search for inputs and its solvers.

mod search;
mod solvers;
