//! The limits that all kinds of proof share.

pub use crate::run::plans::RUNAWAY_LENGTH_FACTOR;

/// The maximum number of items of one kind that a search for bugs examines one by one, such as different failures or suppressed races.
/// Without this limit, a program whose exit status varies freely would never let the search end.
pub const MAX_EXAMINED_ITEMS_PER_KIND: usize = 32;
/// The maximum number of different deadlocks that are reported as by-products of attempts to prove lock-order cycles, and of failures that
/// a report's notices list.
pub const MAX_LISTED_FAILING_RUNS: usize = 4;
/// The maximum number of runs that look for a shorter schedule of a failure, or for fewer stale reads.
pub const MINIMISING_RUNS: u32 = 64;
/// A repetition of a run may take this many times as long as the original to get equally far.
pub const SLOWDOWN: u32 = 3;
