//! The latest result of each test of a suite.
//!
//! The results are rows of the database. `tests.json` beside it names the same tests without their results, so that a
//! damaged database cannot make a test disappear. In version 8 of the store, that file held the results themselves.

use super::notes::{Notes, Subject};
use super::{Store, StoreError};
use crate::atomic_file;
use deadheat_report::Remaining;
use deadheat_report::concurrency::ConcurrencyCoverage;
use deadheat_report::notice::StoreNotice;
use deadheat_report::test_result::{TestResult, TestStatus, TestStatusReason};
use rusqlite::{Connection, params};
use serde::{Deserialize, Serialize};
use std::collections::HashSet;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

const TEST_NAMES_FILE: &str = "tests.json";
/// The name of a marker file that exists if a later run of the suite could not replace the stored results. The file is empty, so that it
/// can be created even on a full disk.
const SUPERSEDED_MARKER_FILE: &str = "tests.superseded";

/// The latest result of a test.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct StoredTest {
    /// The test's result, as it was reported.
    pub result: TestResult,
    /// The hash of the test's executable.
    pub program: u64,
    /// The hash of the test's input, if the test was searched for bugs.
    pub input: Option<u64>,
    /// The fingerprints of stored findings that the test's report left out.
    pub left_out: Vec<String>,
    /// The instrumented libraries that the test loaded, with their hashes.
    #[serde(default)]
    pub libraries: Vec<(String, u64)>,
    /// The number of proven findings that the test reported.
    #[serde(default)]
    pub proven: usize,
    /// The test was selected after `result` was stored, and has not ended since.
    #[serde(default)]
    pub unfinished: bool,
    /// The test's concurrency coverage, if that was measured. Only one test of each executable stores the source lines that were not
    /// reached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub concurrency: Option<ConcurrencyCoverage>,
}

/// The concurrency coverage of these tests together; none if no test was measured.
pub fn concurrency_of(tests: &[StoredTest]) -> Option<ConcurrencyCoverage> {
    tests.iter().find(|test| test.concurrency.is_some())?;
    let mut sum = ConcurrencyCoverage::default();
    for test in tests.iter().filter(|test| test.result.status != TestStatus::Skipped) {
        let own = test.concurrency.clone().filter(|_| !test.result.earlier_build);
        sum.merge(own.unwrap_or_else(ConcurrencyCoverage::unmeasured));
    }
    Some(sum)
}

impl StoredTest {
    /// Creates an unfinished entry that names `test` and its command, but has no result.
    pub fn without_result(test: &TestResult, program: u64) -> StoredTest {
        let mut stored = StoredTest {
            result: TestResult {
                name: test.name.clone(),
                group: test.group.clone(),
                command: test.command.clone(),
                labels: test.labels.clone(),
                ..TestResult::default()
            },
            program,
            ..StoredTest::default()
        };
        stored.mark_unfinished();
        stored
    }

    /// Marks the test as unfinished and its result as incomplete. The stored findings of its input still count.
    pub fn mark_unfinished(&mut self) {
        self.unfinished = true;
        self.result.status = TestStatus::Incomplete;
        self.result.remaining = vec![Remaining::UnfinishedTests { count: 1 }];
        self.result.reason = Some(TestStatusReason::Text(StoreNotice::NoResult.to_string()));
        self.result.output.clear();
    }

    /// The key that identifies the test in a store: its group and its name.
    pub fn group_and_name(&self) -> (String, String) {
        (self.result.group.clone(), self.result.name.clone())
    }

    /// The path of the test's executable.
    pub fn executable_path(&self) -> &Path {
        Path::new(self.result.command.first().map_or("", String::as_str))
    }
}

/// The migration that adds the tables of tests and notes, and moves the results of `tests.json` into the database.
pub(super) fn add_test_and_note_tables(connection: &Connection, directory: Option<&Path>) -> rusqlite::Result<()> {
    connection.execute_batch(
        "CREATE TABLE tests (
             position INTEGER PRIMARY KEY, test_group TEXT NOT NULL, name TEXT NOT NULL, body TEXT NOT NULL,
             UNIQUE (test_group, name));
         CREATE TABLE notes (
             program INTEGER NOT NULL, input INTEGER NOT NULL, body TEXT NOT NULL, PRIMARY KEY (program, input))",
    )?;
    match directory.map_or(Ok(Vec::new()), read_test_names_file) {
        Ok(tests) => tests.iter().try_for_each(|test| upsert_test_row(connection, test)),
        Err(error) => {
            let notes = Notes::from_command_notices(vec![StoreNotice::TestListDamaged(error.to_string()).into()]);
            notes.write_to_database(connection, Subject::Suite)
        }
    }
}

fn read_test_names_file(directory: &Path) -> io::Result<Vec<StoredTest>> {
    match std::fs::read(directory.join(TEST_NAMES_FILE)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        json => Ok(serde_json::from_slice(&json?)?),
    }
}

/// Inserts or updates a test's row in the table `tests`. A test that already has a row keeps its position.
fn upsert_test_row(connection: &Connection, test: &StoredTest) -> rusqlite::Result<()> {
    let sql = "INSERT INTO tests (test_group, name, body) VALUES (?1, ?2, ?3) ON CONFLICT DO UPDATE SET body = ?3";
    let body = serde_json::to_string(test).unwrap_or_default();
    let values = params![test.result.group, test.result.name, body];
    connection.prepare_cached(sql)?.execute(values).map(drop)
}

/// The tests that the file `tests.json` in a store's directory lists, without results. Empty if that file is damaged.
pub fn named_tests(directory: &Path) -> Vec<StoredTest> {
    let tests = read_test_names_file(directory).unwrap_or_default();
    let without_result = |test: &StoredTest| StoredTest::without_result(&test.result, test.program);
    tests.iter().map(without_result).collect()
}

/// Marks the stored test results as outdated, and adds the `selected` tests to `tests.json`. Used by a suite that cannot use the store's
/// database. The results there count as unfinished until [`Store::replace_all_tests`] succeeds.
pub fn supersede_tests(directory: &Path, selected: Vec<StoredTest>) {
    mark_results_superseded(directory);
    let keys: HashSet<_> = selected.iter().map(StoredTest::group_and_name).collect();
    let mut tests = named_tests(directory);
    tests.retain(|test| !keys.contains(&test.group_and_name()));
    tests.extend(selected);
    // The suite's report says already that its results are not stored.
    let _ = write_test_names_file(&directory.join(TEST_NAMES_FILE), &tests);
}

fn mark_results_superseded(directory: &Path) {
    // If not even this can be written, the store keeps the results of its last run.
    let _ = std::fs::File::create(directory.join(SUPERSEDED_MARKER_FILE));
}

impl Store {
    /// The stored tests, with those of the latest suite last. A test whose result is lost is marked as unfinished.
    pub fn tests(&self) -> Result<Vec<StoredTest>, StoreError> {
        let sql =
            "SELECT CAST(test_group AS BLOB), CAST(name AS BLOB), CAST(body AS BLOB) FROM tests ORDER BY position";
        let named = self.directory().map(named_tests).unwrap_or_default();
        let mut statement = self.connection.prepare(sql)?;
        let rows = statement.query_map([], |row| {
            let bytes = |column| row.get::<_, Vec<u8>>(column);
            let text = |column| bytes(column).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
            let key = TestResult {
                group: text(0)?,
                name: text(1)?,
                ..TestResult::default()
            };
            Ok(serde_json::from_slice(&bytes(2)?).unwrap_or_else(|_| {
                let lost = StoredTest::without_result(&key, 0);
                let with_command = named.iter().find(|test| test.group_and_name() == lost.group_and_name());
                with_command.cloned().unwrap_or(lost)
            }))
        })?;
        let mut tests = rows.collect::<Result<Vec<StoredTest>, _>>()?;
        let known: HashSet<_> = tests.iter().map(StoredTest::group_and_name).collect();
        tests.extend(named.into_iter().filter(|test| !known.contains(&test.group_and_name())));
        if self
            .path_in_store(SUPERSEDED_MARKER_FILE)
            .is_some_and(|file| file.exists())
        {
            tests.iter_mut().for_each(|test| test.unfinished = true);
        }
        Ok(tests)
    }

    /// Stores the result of one test.
    pub fn save_test(&self, test: &StoredTest) -> Result<(), StoreError> {
        Ok(upsert_test_row(&self.connection, test)?)
    }

    /// Replaces all stored tests, and the notices of their suite. If that fails, the earlier results count as unfinished. This also flushes
    /// all earlier writes to the disk. While any test is unfinished, later writes do not wait for the disk.
    pub fn replace_all_tests(&self, tests: &[StoredTest], notes: &Notes) -> Result<(), StoreError> {
        let named = self
            .path_in_store(TEST_NAMES_FILE)
            .map_or(Ok(()), |file| write_test_names_file(&file, tests));
        self.set_synchronous_writes(true);
        let saved = self.together(|| {
            self.connection.execute("DELETE FROM tests", [])?;
            tests.iter().try_for_each(|test| self.save_test(test))?;
            self.save_notes(Subject::Suite, notes)
        });
        self.set_synchronous_writes(!tests.iter().any(|test| test.unfinished));
        match (self.directory(), &saved) {
            (Some(directory), Err(_)) => mark_results_superseded(directory),
            // The file exists only after a failure.
            (Some(directory), Ok(())) => drop(std::fs::remove_file(directory.join(SUPERSEDED_MARKER_FILE))),
            (None, _) => {}
        }
        saved.and(named.map_err(StoreError::Tests))
    }

    fn path_in_store(&self, name: &str) -> Option<PathBuf> {
        Some(self.directory()?.join(name))
    }
}

fn write_test_names_file(file: &Path, tests: &[StoredTest]) -> io::Result<()> {
    let without_result = |test: &StoredTest| StoredTest::without_result(&test.result, test.program);
    let json = serde_json::to_vec(&tests.iter().map(without_result).collect::<Vec<_>>())?;
    atomic_file::write(file, |mut file| file.write_all(&json))
}

#[cfg(test)]
mod tests {
    use super::super::migrations::MIGRATIONS;
    use super::*;

    /// A store of version 8 with this `tests.json`.
    fn released(json: &str) -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        drop(Store::open_with(directory.path(), &MIGRATIONS[..1]).unwrap());
        std::fs::write(directory.path().join(TEST_NAMES_FILE), json).unwrap();
        directory
    }

    const CLEAN: &str = r#"[{"result": {"name": "a", "group": "g", "command": ["/t"], "labels": [], "status": "clean",
        "threaded": true, "remaining": [], "reason": null, "findings": [], "runs": 9, "seconds": 0.5, "notices": []},
        "program": 1, "input": 2, "left_out": ["x"]}]"#;

    #[test]
    fn the_results_of_version_8_move_into_the_database() {
        let directory = released(CLEAN);
        let read = Store::read(directory.path()).unwrap().tests().unwrap();
        let store = Store::open(directory.path()).unwrap();
        std::fs::remove_file(directory.path().join(TEST_NAMES_FILE)).unwrap();
        for tests in [read, store.tests().unwrap()] {
            let [test] = &tests[..] else { panic!("{tests:?}") };
            assert_eq!((test.result.status.published_name(), test.unfinished), ("clean", false));
            assert_eq!((test.program, test.input, &*test.left_out[0]), (1, Some(2), "x"));
        }
    }

    #[test]
    fn a_damaged_list_of_version_8_is_reported_and_the_rest_is_migrated() {
        let directory = released(&CLEAN[..40]);
        let store = Store::open(directory.path()).unwrap();
        let notices = store.notes(Subject::Suite).unwrap().notices;
        assert!(notices[0].to_string().contains(TEST_NAMES_FILE), "{notices:?}");
    }

    #[test]
    fn a_damaged_or_missing_row_leaves_an_unfinished_test() {
        for damage in ["UPDATE tests SET body = x'7bff'", "DELETE FROM tests"] {
            let directory = released(CLEAN);
            let store = Store::open(directory.path()).unwrap();
            store.connection.execute(damage, []).unwrap();
            let tests = store.tests().unwrap();
            let [test] = &tests[..] else { panic!("{tests:?}") };
            assert_eq!((&*test.result.name, test.result.status), ("a", TestStatus::Incomplete));
        }
    }
}
