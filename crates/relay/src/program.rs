//! The program under analysis: library models, points-to results, control flow and the call graph.

pub(crate) mod call_graph;
pub mod idle_owner;
pub(crate) mod induction;
pub mod models;
pub mod points_to;
pub(crate) mod semaphore;
pub mod shape;
pub mod start_only;
pub mod subject;
