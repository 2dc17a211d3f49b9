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
    /// The maximum number of warnings listed for one object. `None` means 24, plus the best pair of any two functions that no other warning
    /// names.
    pub per_object: Option<usize>,
    /// Execute each function symbolically only once and translate the result into each calling context, as is done for a large program.
    pub views: bool,
    /// The locks that annotations in the source name.
    pub declared_locks: DeclaredLocks,
    /// Facts from earlier dynamic testing (hunts) of the program, such as proven races and the targets of indirect calls.
    pub observed: DynamicObservations,
}

/// The locks that `guarded_by` annotations name, as the source spells them.
#[derive(Clone, Debug, Default)]
pub struct DeclaredLocks {
    /// The declared lock of each annotated global variable.
    pub variables: BTreeMap<SymbolId, String>,
    /// The declared lock of each annotated struct field.
    pub fields: BTreeMap<TagId, String>,
}

/// What real runs of the program have shown. These facts change which static warnings are marked as probably real, and remove no warning.
#[derive(Clone, Debug, Default)]
pub struct DynamicObservations {
    /// The indirect call sites seen in real runs, each with a function that it has called.
    pub calls: BTreeSet<(Site, FunctionId)>,
    /// The thread start functions seen in real runs, each with the largest number of its threads that appear in one finding.
    pub threads: BTreeMap<FunctionId, usize>,
    /// The races that real runs have proven. Each has the instructions of its two accesses.
    pub proven: Vec<[Vec<Site>; 2]>,
    /// The pairs of accesses that stayed ordered when real runs tried to reverse the synchronisation between them. Each has the
    /// instructions of its two accesses.
    pub ordered: Vec<[Vec<Site>; 2]>,
}
