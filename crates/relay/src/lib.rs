//! Static race detection by relative locksets: RELAY (Voung, Jhala, Lerner, FSE 2007), and answers to what it left
//! open.
//!
//! The layers, top to bottom. A layer imports only those below it; a test in `xtask` reads this list.
//!
//! - [`scan`]: the whole analysis, which runs `bottom_up`, `contexts`, `warnings` and `confidence` in that order;
//! - [`confidence`]: the few warnings that have evidence for them;
//! - [`warnings`]: pairs of accesses that no lock and no order keeps apart, their rank, and lock cycles;
//! - [`options`]: the options of a scan;
//! - [`contexts`]: from each thread root down, the contexts of each function and the accesses made in them;
//! - [`threads`]: thread roots, and which of them may run at the same time;
//! - [`bottom_up`]: the summaries of all functions, callees first;
//! - [`cache`]: results of an earlier scan;
//! - [`exec`]: symbolic execution of one function;
//! - [`program`]: library models, points-to results, control flow and the call graph;
//! - [`domain`]: access paths, symbolic values, locksets and states.
//!
//! RELAY's six families of false alarms are met by analyses: *initialisation* by objects that are private until they are
//! published; *unlikely aliasing* by access paths first, points-to last; *unsharing* is left to ranking; *re-entrant locks*
//! by levels; *non-parallel threads* by creation, join, once and barriers; *conditional locking* by states and summaries
//! that are split by what decides.
//!
//! Architecture invariant: no I/O, no clock, no LLVM, no unsafe; results do not depend on the number of threads.
#![forbid(unsafe_code)]

pub mod bottom_up;
pub mod cache;
pub mod confidence;
pub mod contexts;
pub mod domain;
pub mod exec;
pub mod options;
pub mod program;
pub mod scan;
pub mod threads;
pub mod warnings;

pub use options::Options;
pub use program::models::Models;
pub use scan::{Remembered, Scan, ScanError, scan, scan_again};
