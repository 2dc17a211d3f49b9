//! What each thread has for itself: thread-local variables, and values that it keeps under keys (`pthread_setspecific`).
//!
//! The name of a thread-local variable stands for the executing thread's own, so its address has no name where another thread
//! may get it, and is met there by points-to. Values under keys are an array of the thread's whose elements the keys choose.

use crate::domain::access_path::{Path, Root, add_value_index};
use crate::domain::state::{Disjunct, Stored};
use crate::domain::symbolic_value::SymbolicValue::{self, Top};
use crate::program::subject::{KEPT_UNDER_KEYS, Subject};

/// The array of values under keys.
pub(crate) const KEPT: Root = Root::Global(KEPT_UNDER_KEYS);
/// Bytes of a value.
const VALUE: u64 = 8;

fn place(key: &SymbolicValue) -> Path {
    let mut place = Path::of(KEPT);
    add_value_index(place.last_mut(), key.key().cloned(), VALUE);
    place
}

/// Keeps a value under a key.
pub(crate) fn keep(way: &mut Disjunct, key: &SymbolicValue, value: SymbolicValue) {
    way.store(&place(key), VALUE, value);
}

/// What is kept under a key.
pub(crate) fn kept(way: &Disjunct, key: &SymbolicValue) -> SymbolicValue {
    let place = place(key);
    match way.stored(&place, VALUE) {
        Stored::Value(value) if place.is_definite() => value,
        _ => Top,
    }
}

/// Whether a path is an address in a thread-local variable.
pub(crate) fn is_own(subject: &Subject<'_>, path: &Path) -> bool {
    !path.loads() && matches!(path.root, Root::Global(number) if subject.is_thread_local(number))
}

/// A value as other threads know it.
pub(crate) fn for_others(subject: &Subject<'_>, value: SymbolicValue) -> SymbolicValue {
    let own = value.paths().iter().any(|path| is_own(subject, path));
    if own { Top } else { value }
}
