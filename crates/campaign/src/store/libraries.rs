//! The instrumented libraries that a program's results belong to.
//!
//! Results are stored under the hash of the executable, which stays the same when only a shared library is rebuilt. They
//! then move to a key of their own, like those of an earlier build: `verify` still finds them, and a hunt does not.

use super::{Store, StoreError, key};
use crate::program::hash::Fnv;
use crate::program::input::{Input, hash_file};
use deadheat_wire::record::Module;
use rusqlite::{Connection, OptionalExtension, params};
use std::path::Path;

/// The store migration that adds the table `libraries`.
pub(super) fn add_libraries_table(connection: &Connection) -> rusqlite::Result<()> {
    connection.execute_batch(
        "CREATE TABLE libraries (
             program INTEGER NOT NULL, input INTEGER NOT NULL, hash INTEGER NOT NULL, PRIMARY KEY (program, input))",
    )
}

impl Store {
    /// Records the instrumented files of a run with this input. If they have changed, earlier results are set aside.
    pub fn record_loaded_libraries(&self, input: &Input, modules: &[Module]) -> Result<(), StoreError> {
        let files = modules
            .iter()
            .filter_map(|module| hash_file(Path::new(&module.path)).ok());
        let mut files: Vec<u64> = files.filter(|file| *file != input.program).collect();
        files.sort_unstable();
        files.dedup();
        let mut hash = Fnv::default();
        for file in &files {
            hash.bytes(&file.to_le_bytes());
        }
        let (program, input, hash) = (key(input.program), key(input.hash()), key(hash.number()));
        if files.is_empty() || self.stored_libraries_hash(program, input)? == Some(hash) {
            return Ok(());
        }
        self.together(|| self.set_libraries_hash(program, input, hash))
    }

    fn stored_libraries_hash(&self, program: i64, input: i64) -> Result<Option<i64>, StoreError> {
        let sql = "SELECT hash FROM libraries WHERE program = ?1 AND input = ?2";
        let known = self
            .connection
            .query_row(sql, params![program, input], |row| row.get(0));
        Ok(known.optional()?)
    }

    /// Records the combined hash of a program's instrumented libraries. If it has changed, the earlier results move to another program key.
    pub(super) fn set_libraries_hash(&self, program: i64, input: i64, hash: i64) -> Result<(), StoreError> {
        if let Some(old) = self.stored_libraries_hash(program, input)?.filter(|old| *old != hash) {
            for table in [
                "inputs",
                "findings",
                "candidates",
                "suspicions",
                "hunts",
                "measurements",
            ] {
                let sql = format!("UPDATE OR REPLACE {table} SET program = ?3 WHERE program = ?1 AND input = ?2");
                self.connection.execute(&sql, params![program, input, program ^ old])?;
            }
        }
        let sql = "INSERT OR REPLACE INTO libraries (program, input, hash) VALUES (?1, ?2, ?3)";
        self.connection.execute(sql, params![program, input, hash])?;
        Ok(())
    }
}
