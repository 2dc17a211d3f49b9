//! The lock of the process that writes to a store.

use std::fs::File;

/// A locked file that is unlocked when this is dropped. Closing it is not enough: a child that another thread has just forked
/// shares the lock until its `exec`, so the store would seem busy to the next command or hunt.
#[derive(Debug)]
pub(super) struct Lock(pub File);

impl Drop for Lock {
    fn drop(&mut self) {
        let _ = self.0.unlock();
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Store, StoreError};

    #[test]
    fn a_closed_store_is_free_although_a_child_has_its_descriptor() {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(directory.path()).unwrap();
        let _inherited = store._lock.as_ref().unwrap().0.try_clone().unwrap();
        assert!(matches!(Store::open(directory.path()), Err(StoreError::Busy(..))));
        drop(store);
        Store::open(directory.path()).unwrap();
    }
}
