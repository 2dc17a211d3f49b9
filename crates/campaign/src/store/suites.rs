//! What a suite needs of the store: a connection for each of its parallel hunts, and a place for its test results.

use super::{FILE, Store, StoreError};
use deadheat_report::test_result::TestResult;
use rusqlite::{Connection, OpenFlags};
use serde::{Deserialize, Serialize};
use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

/// The test results, as JSON beside the database.
const TESTS: &str = "tests.json";
/// How long a hunt waits for another one's transaction.
const BUSY_TIMEOUT: Duration = Duration::from_secs(120);

/// The latest result of a test.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredTest {
    /// As it was reported.
    pub result: TestResult,
    /// Hash of its executable.
    pub program: u64,
    /// Hash of its input, if it was hunted.
    pub input: Option<u64>,
    /// Fingerprints of stored findings that its report left out.
    pub left_out: Vec<String>,
}

impl Store {
    /// Another connection to a store that this process has opened for writing. If that store is in memory, so is this.
    pub fn join(directory: &Path) -> Result<Store, StoreError> {
        let connection = Connection::open_with_flags(directory.join(FILE), OpenFlags::SQLITE_OPEN_READ_WRITE);
        let Some(connection) = connection
            .ok()
            .filter(|c| !c.is_readonly(rusqlite::MAIN_DB).unwrap_or(true))
        else {
            return Store::memory(Vec::new());
        };
        connection.busy_timeout(BUSY_TIMEOUT)?;
        Ok(Store {
            connection,
            directory: Some(directory.into()),
            _lock: None,
            warnings: Vec::new(),
        })
    }

    /// The stored test results.
    pub fn tests(&self) -> Result<Vec<StoredTest>, StoreError> {
        let Some(directory) = self.directory() else {
            return Ok(Vec::new());
        };
        let unreadable = |why: String| StoreError::Unreadable(directory.into(), format!("{TESTS}: {why}; delete it"));
        match std::fs::read(directory.join(TESTS)) {
            Ok(json) => serde_json::from_slice(&json).map_err(|error| unreadable(error.to_string())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            Err(error) => Err(unreadable(error.to_string())),
        }
    }

    /// Replaces the stored test results.
    pub fn save_tests(&self, tests: &[StoredTest]) -> Result<(), StoreError> {
        let Some(directory) = self.directory() else {
            return Ok(());
        };
        let (temporary, json) = (
            directory.join("tests.new"),
            serde_json::to_vec(tests).unwrap_or_default(),
        );
        let written =
            std::fs::write(&temporary, json).and_then(|()| std::fs::rename(&temporary, directory.join(TESTS)));
        written.map_err(StoreError::Tests)
    }
}
