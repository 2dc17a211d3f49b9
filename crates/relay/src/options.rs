//! The options of a scan, and what is known of the program from outside its bitcode.

use crate::domain::access_path::Site;
use deadheat_ir::{FunctionId, SymbolId, TagId};
use std::collections::{BTreeMap, BTreeSet};

/// The options of a static scan.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Functions that any thread may call at any time. A name that ends in `*` matches all names with that prefix.
    pub entries: Vec<String>,
    /// Assume that all threads run concurrently, ignoring thread creation, joins and barriers.
    pub always_parallel: bool,
    /// Drop the warnings that the filters of the RELAY race detector drop.
    pub relay_filters: bool,
    /// The maximum number of warnings listed for one object. `None` means two dozen, and one for any two functions.
    pub per_object: Option<usize>,
    /// Execute each function symbolically only once and translate the result into each calling context, as is done for a large program.
    pub views: bool,
    /// The locks that annotations in the source name.
    pub declared_locks: DeclaredLocks,
    /// Facts that hunts have observed in real runs of the program.
    pub observed: Observed,
}

/// The locks that `guarded_by` annotations name, as the source spells them.
#[derive(Clone, Debug, Default)]
pub struct DeclaredLocks {
    /// The declared lock of each annotated global variable.
    pub variables: BTreeMap<SymbolId, String>,
    /// The declared lock of each annotated struct field.
    pub fields: BTreeMap<TagId, String>,
}

/// What runs of the program have shown. It changes which warnings are confident, and removes none.
#[derive(Clone, Debug, Default)]
pub struct Observed {
    /// Indirect calls, each with a function that it has called.
    pub calls: BTreeSet<(Site, FunctionId)>,
    /// The start functions of threads, each with the largest number of its threads that one finding shows.
    pub threads: BTreeMap<FunctionId, usize>,
    /// Proven races: the instructions of each side.
    pub proven: Vec<[Vec<Site>; 2]>,
    /// The pairs of accesses that stayed ordered when a hunt tested the hand-off between them, as the instructions of each side.
    pub ordered: Vec<[Vec<Site>; 2]>,
}
