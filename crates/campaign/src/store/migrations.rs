//! Migrations from the store of the first release to the current one.
//!
//! Every store goes through the same steps: a new one is created as version [`OLDEST`] and then migrated. To change a
//! table or the encoding of a stored value, append a step to [`MIGRATIONS`]; that raises [`VERSION`]. A released step
//! never changes.
//!
//! A command that writes migrates the file, in one transaction. A command that only reads migrates a copy in memory, so
//! the release that wrote the store can still open it.

use super::{libraries, tables, test_results};
use rusqlite::{Connection, OpenFlags, Result};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

/// Converts a store to the next version. It runs inside a transaction, and may read the files in the store's directory.
pub(super) type Migration = fn(&Connection, Option<&Path>) -> Result<()>;

/// The store version of the first release, which is the oldest that can be migrated.
pub(super) const OLDEST: i64 = 7;

/// The store's migrations in order. Step `n` converts version `OLDEST + n` to the next.
pub(super) const MIGRATIONS: &[Migration] = &[
    |store, _| libraries::add_libraries_table(store),
    test_results::add_test_and_note_tables,
    // Inputs may have withheld values from now on. The old ones stay whole, since it is not known what their runs asked for.
    |_, _| Ok(()),
];

/// The first version of the store's format that omits the values of environment variables which the program did not read.
pub(super) const FIRST_WITHHOLDING: i64 = 10;

/// The current version of the store's format.
pub(super) const VERSION: i64 = latest(MIGRATIONS);

/// The version of a store after all these steps.
pub(super) const fn latest(steps: &[Migration]) -> i64 {
    OLDEST + steps.len() as i64
}

/// Applies the steps that a store has not had yet. If one fails, the store stays as it was.
pub(super) fn migrate(connection: &Connection, steps: &[Migration], directory: Option<&Path>) -> Result<()> {
    let version = tables::version(connection)?;
    if version == latest(steps) {
        return Ok(());
    }
    let transaction = connection.unchecked_transaction()?;
    for (_, step) in (OLDEST..).zip(steps).filter(|(from, _)| *from >= version) {
        step(&transaction, directory)?;
    }
    transaction.pragma_update(None, "user_version", latest(steps))?;
    transaction.commit()
}

/// Returns a migrated copy, in memory, of a store that was opened with [`READ_ONLY`].
pub(super) fn migrated_copy(original: &Connection, steps: &[Migration], directory: &Path) -> Result<Connection> {
    static IN_MEMORY_COPY_COUNT: AtomicU64 = AtomicU64::new(0);
    // Connections of one process share an in-memory database whose name starts with a slash.
    let name = format!(
        "file:/store-{}?vfs=memdb",
        IN_MEMORY_COPY_COUNT.fetch_add(1, Ordering::Relaxed)
    );
    let copy = Connection::open(&name)?;
    original.execute("VACUUM INTO ?1", [&name])?;
    migrate(&copy, steps, Some(directory))?;
    Ok(copy)
}

/// Flags for reading a store. [`migrated_copy`] names its target by a URI.
pub(super) const READ_ONLY: OpenFlags = OpenFlags::SQLITE_OPEN_READ_ONLY.union(OpenFlags::SQLITE_OPEN_URI);

#[cfg(test)]
mod tests {
    use super::super::{FILE, Store, StoreError};
    use super::*;

    const ADD_COLUMN: Migration = |store, _| store.execute_batch("ALTER TABLE labels ADD COLUMN note TEXT DEFAULT 'a'");
    const EXTEND_NOTES: Migration = |store, _| store.execute_batch("UPDATE labels SET note = note || 'b'");
    const FAIL: Migration = |store, _| store.execute_batch("DELETE FROM labels; SELECT * FROM no_such_table");

    /// Creates a store in the format of the first release, with one label.
    fn released() -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        Store::open_with(directory.path(), &[]).unwrap().label("race").unwrap();
        directory
    }

    fn note(store: &Store) -> String {
        let query = "SELECT note FROM labels WHERE fingerprint = 'race'";
        store.connection.query_row(query, [], |row| row.get(0)).unwrap()
    }

    fn bytes(directory: &Path) -> Vec<u8> {
        std::fs::read(directory.join(FILE)).unwrap()
    }

    fn assert_not_set_aside(directory: &Path) {
        let names = std::fs::read_dir(directory).unwrap().map(|e| e.unwrap().file_name());
        let stores: Vec<_> = names.filter(|n| n.to_string_lossy().starts_with("store.")).collect();
        assert_eq!(stores, [FILE]);
    }

    #[test]
    fn each_step_runs_once_and_in_order() {
        let directory = released();
        let open = |steps| Store::open_with(directory.path(), steps).unwrap();
        assert_eq!(note(&open(&[ADD_COLUMN, EXTEND_NOTES])), "ab");
        assert_eq!(note(&open(&[ADD_COLUMN, EXTEND_NOTES])), "ab");
        let store = open(&[ADD_COLUMN, EXTEND_NOTES, EXTEND_NOTES]);
        assert_eq!(note(&store), "abb");
        assert_eq!(store.known_label("race").unwrap().as_deref(), Some("F1"));
        assert_eq!(tables::version(&store.connection).unwrap(), OLDEST + 3);
        assert_not_set_aside(directory.path());
    }

    #[test]
    fn a_new_store_goes_through_the_steps_too() {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open_with(directory.path(), &[ADD_COLUMN]).unwrap();
        store.label("race").unwrap();
        assert_eq!(note(&store), "a");
    }

    #[test]
    fn reading_migrates_a_copy() {
        let directory = released();
        let before = bytes(directory.path());
        let store = Store::read_with(directory.path(), &[ADD_COLUMN, EXTEND_NOTES]).unwrap();
        assert_eq!(note(&store), "ab");
        assert_eq!(bytes(directory.path()), before);
    }

    #[test]
    fn a_failed_migration_changes_nothing() {
        let directory = released();
        let before = bytes(directory.path());
        for open in [Store::open_with, Store::read_with] {
            let error = open(directory.path(), &[ADD_COLUMN, FAIL]).unwrap_err();
            assert!(matches!(error, StoreError::Migration(..)), "{error}");
        }
        assert_eq!(bytes(directory.path()), before);
        assert_not_set_aside(directory.path());
    }

    #[test]
    fn a_store_of_an_unsupported_version_is_refused_and_left_alone() {
        for (version, message) in [
            (VERSION + 1, "a newer deadheat"),
            (OLDEST - 1, "before the first release"),
        ] {
            let directory = released();
            // A newer store may use SQL that this SQLite cannot parse. That must not count as damage.
            let stamp = format!(
                "PRAGMA user_version = {version}; PRAGMA writable_schema = ON;
                 UPDATE sqlite_schema SET sql = sql || ' FUTURE SYNTAX' WHERE name = 'hunts'"
            );
            let connection = Connection::open(directory.path().join(FILE)).unwrap();
            connection.execute_batch(&stamp).unwrap();
            drop(connection);
            let before = bytes(directory.path());
            for open in [Store::open, Store::read] {
                let error = open(directory.path()).unwrap_err().to_string();
                assert!(error.contains(message) && error.contains("--store DIR"), "{error}");
            }
            assert_eq!(bytes(directory.path()), before);
            assert_not_set_aside(directory.path());
        }
    }
}
