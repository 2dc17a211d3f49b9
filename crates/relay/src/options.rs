//! The options of a scan, and what is known of the program from outside its bitcode.

use crate::domain::access_path::Site;
use deadheat_ir::{FunctionId, SymbolId, TagId};
use std::collections::{BTreeMap, BTreeSet};

/// What is asked for.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Functions that any thread may call at any time; a name that ends in `*` stands for all that begin so.
    pub entries: Vec<String>,
    /// All threads run beside each other: creation, join and barriers are not looked at.
    pub always_parallel: bool,
    /// Drop what RELAY's filters drop.
    pub relay_filters: bool,
    /// Warnings about one object that are listed; none: two dozen, and one for any two functions.
    pub per_object: Option<usize>,
    /// Execute each function once and put what is seen in each context's terms, as in a large program.
    pub views: bool,
    /// The locks that annotations in the source name.
    pub declared_locks: DeclaredLocks,
    /// What hunts have seen.
    pub observed: Observed,
}

/// The locks that `guarded_by` annotations name, as the source spells them.
#[derive(Clone, Debug, Default)]
pub struct DeclaredLocks {
    /// Of global variables.
    pub variables: BTreeMap<SymbolId, String>,
    /// Of fields.
    pub fields: BTreeMap<TagId, String>,
}

/// What runs of the program have shown. It changes which warnings are confident, and removes none.
#[derive(Clone, Debug, Default)]
pub struct Observed {
    /// Indirect calls, each with a function that it has called.
    pub calls: BTreeSet<(Site, FunctionId)>,
    /// Start functions of threads, each with the most threads that one finding shows.
    pub threads: BTreeMap<FunctionId, usize>,
    /// Proven races: the instructions of each side.
    pub proven: Vec<[Vec<Site>; 2]>,
    /// Pairs that stayed ordered when their hand-off was tested.
    pub ordered: Vec<[Vec<Site>; 2]>,
}
