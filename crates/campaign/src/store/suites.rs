//! Opens a separate database connection to the store for each of a suite's parallel hunts.

use super::{BUSY_TIMEOUT, FILE, Store, StoreError, migrations, tables};
use rusqlite::{Connection, OpenFlags};
use std::path::Path;

impl Store {
    /// Opens another connection to a store that this process has opened for writing. Falls back to an in-memory store if the file is
    /// unusable.
    pub fn open_extra_connection(directory: &Path) -> Result<Store, StoreError> {
        let is_usable = |connection: &Connection| {
            connection.busy_timeout(BUSY_TIMEOUT).is_ok()
                && connection.is_readonly(rusqlite::MAIN_DB) == Ok(false)
                && tables::version(connection) == Ok(migrations::VERSION)
                && super::overwrite_deleted(connection).is_ok()
        };
        let connection = Connection::open_with_flags(directory.join(FILE), OpenFlags::SQLITE_OPEN_READ_WRITE);
        let Some(connection) = connection.ok().filter(is_usable) else {
            return Store::memory(Vec::new());
        };
        let store = Store {
            new_labels: Default::default(),
            connection,
            directory: Some(directory.into()),
            _lock: None,
            warnings: Vec::new(),
        };
        store.set_synchronous_writes(false);
        Ok(store)
    }

    /// Sets whether each transaction waits until it is on the disk. Waiting takes longer than a small test, and holds up all other workers.
    /// A killed process loses nothing either way, but a crash of the machine can damage a store that does not wait.
    pub(super) fn set_synchronous_writes(&self, waits: bool) {
        // If this fails, the setting stays as it is.
        let _ = self
            .connection
            .pragma_update(None, "synchronous", if waits { "FULL" } else { "OFF" });
    }
}
