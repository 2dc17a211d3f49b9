//! Exploration of a program's inputs: expressions, path constraints, solvers, and the search for the next
//! input. A pure engine: traces in, inputs out; no I/O, no clock.
//!
//! - [`expression`], [`simplify`](Store), [`evaluate`]: bit-vector expressions, hash-consed; [`symbols`]: what they depend on;
//! - [`solver`], [`bit_blast`], [`sat_solver`]: satisfiability under assumptions, with cores;
//! - [`path`]: the constraints of one run, imported from its trace and held against its concrete values; `accesses`:
//!   what it read and wrote between them; `aliases`: whether two threads' addresses are equal;
//! - [`query`]: slicing by shared symbols, the model cache, and the re-check of every model;
//! - [`mutation`]: inputs by chance; [`corpus`]: which input they are made of;
//! - [`edits`]: the program's words, tried one by one in arguments and short texts;
//! - [`Flow`]: how far the sides of branches are from lines that are to be reached;
//! - [`search`]: which branch to turn next; `novelty`: what is new about a path, and when others only repeat it;
//!   `search/pruning`: which turns of a path another one stands for.
//!
//! Source: A. Ibing, *Efficient Data-Race Detection with Dynamic Symbolic Execution* (2016), for exploring
//! inputs under one FIFO schedule; P. Godefroid and others, *Automated Whitebox Fuzz Testing* (NDSS 2008),
//! for the generational search.
#![forbid(unsafe_code)]

mod accesses;
mod aliases;
pub mod bit_blast;
pub mod corpus;
mod distance;
pub mod edits;
pub mod evaluate;
pub mod expression;
pub mod mutation;
mod novelty;
pub mod path;
pub mod query;
pub mod sat_solver;
pub mod search;
mod simplify;
pub mod solver;
pub mod symbols;

pub use corpus::Corpus;
pub use distance::Flow;
pub use evaluate::Assignment;
pub use expression::{Expr, Store, Symbol};
pub use mutation::Mutator;
pub use path::Path;
pub use query::Prover;
pub use search::{Bounds, Next, Order, Own, Prune, Search, Side};
