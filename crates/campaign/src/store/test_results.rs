//! The latest result of each test of a suite.
//!
//! The results are rows of the database. `tests.json` beside it names the same tests without their results, so that a
//! damaged database cannot make a test disappear. In version 8 of the store, that file held the results themselves.

use super::notes::{Notes, Subject};
use super::{Store, StoreError};
use crate::atomic_file;
use deadheat_report::Remaining;
use deadheat_report::concurrency::Concurrency;
use deadheat_report::notice::StoreNotice;
use deadheat_report::test_result::{Reason, TestResult, TestStatus};
use rusqlite::{Connection, params};
use serde::{Deserialize, Serialize};
use std::collections::HashSet;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

const NAMES: &str = "tests.json";
/// An empty file, which a full disk still takes. It exists if a later suite could not replace the stored results.
const SUPERSEDED: &str = "tests.superseded";

/// The latest result of a test.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct StoredTest {
    /// As it was reported.
    pub result: TestResult,
    /// Hash of its executable.
    pub program: u64,
    /// Hash of its input, if it was hunted.
    pub input: Option<u64>,
    /// Fingerprints of stored findings that its report left out.
    pub left_out: Vec<String>,
    /// The instrumented libraries that it loaded, with their hashes.
    #[serde(default)]
    pub libraries: Vec<(String, u64)>,
    /// The number of proven findings that it reported.
    #[serde(default)]
    pub proven: usize,
    /// The test was selected after `result` was stored, and has not ended since.
    #[serde(default)]
    pub unfinished: bool,
    /// Its concurrency coverage, if that was measured. Only one test of an executable has the lines that were not reached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub concurrency: Option<Concurrency>,
}

/// The concurrency coverage of these tests together; none if no test was measured.
pub fn concurrency_of(tests: &[StoredTest]) -> Option<Concurrency> {
    tests.iter().find(|test| test.concurrency.is_some())?;
    let mut sum = Concurrency::default();
    for test in tests.iter().filter(|test| test.result.status != TestStatus::Skipped) {
        let own = test.concurrency.clone().filter(|_| !test.result.earlier_build);
        sum.take_in(own.unwrap_or_else(Concurrency::unmeasured));
    }
    Some(sum)
}

impl StoredTest {
    /// The same test without any result.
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
        stored.invalidate();
        stored
    }

    /// Makes the result incomplete. The stored findings of its input still count.
    pub fn invalidate(&mut self) {
        self.unfinished = true;
        self.result.status = TestStatus::Incomplete;
        self.result.remaining = vec![Remaining::UnfinishedTests { count: 1 }];
        self.result.reason = Some(Reason::Text(StoreNotice::NoResult.to_string()));
        self.result.output.clear();
    }

    /// What identifies it in a store: its group and its name.
    pub fn key(&self) -> (String, String) {
        (self.result.group.clone(), self.result.name.clone())
    }

    /// Its executable.
    pub fn file(&self) -> &Path {
        Path::new(self.result.command.first().map_or("", String::as_str))
    }
}

/// The migration that adds the tables of tests and notes, and moves the results of `tests.json` into the database.
pub(super) fn add_tables(connection: &Connection, directory: Option<&Path>) -> rusqlite::Result<()> {
    connection.execute_batch(
        "CREATE TABLE tests (
             position INTEGER PRIMARY KEY, test_group TEXT NOT NULL, name TEXT NOT NULL, body TEXT NOT NULL,
             UNIQUE (test_group, name));
         CREATE TABLE notes (
             program INTEGER NOT NULL, input INTEGER NOT NULL, body TEXT NOT NULL, PRIMARY KEY (program, input))",
    )?;
    match directory.map_or(Ok(Vec::new()), read_names) {
        Ok(tests) => tests.iter().try_for_each(|test| write_row(connection, test)),
        Err(error) => {
            let notes = Notes::of_command(vec![StoreNotice::TestListDamaged(error.to_string()).into()]);
            notes.write(connection, Subject::Suite)
        }
    }
}

fn read_names(directory: &Path) -> io::Result<Vec<StoredTest>> {
    match std::fs::read(directory.join(NAMES)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        json => Ok(serde_json::from_slice(&json?)?),
    }
}

/// A test that has a row keeps its position.
fn write_row(connection: &Connection, test: &StoredTest) -> rusqlite::Result<()> {
    let sql = "INSERT INTO tests (test_group, name, body) VALUES (?1, ?2, ?3) ON CONFLICT DO UPDATE SET body = ?3";
    let body = serde_json::to_string(test).unwrap_or_default();
    let values = params![test.result.group, test.result.name, body];
    connection.prepare_cached(sql)?.execute(values).map(drop)
}

/// The tests that a store's directory names, without results. A damaged list names none.
pub fn named_tests(directory: &Path) -> Vec<StoredTest> {
    let tests = read_names(directory).unwrap_or_default();
    let without_result = |test: &StoredTest| StoredTest::without_result(&test.result, test.program);
    tests.iter().map(without_result).collect()
}

/// For a suite that cannot use a store's database: the results in it count as unfinished until [`Store::save_tests`]
/// succeeds, and these tests are named.
pub fn supersede_tests(directory: &Path, selected: Vec<StoredTest>) {
    mark_superseded(directory);
    let keys: HashSet<_> = selected.iter().map(StoredTest::key).collect();
    let mut tests = named_tests(directory);
    tests.retain(|test| !keys.contains(&test.key()));
    tests.extend(selected);
    // The suite's report says already that its results are not stored.
    let _ = write_names(&directory.join(NAMES), &tests);
}

fn mark_superseded(directory: &Path) {
    // If not even this can be written, the store keeps the results of its last run.
    let _ = std::fs::File::create(directory.join(SUPERSEDED));
}

impl Store {
    /// The stored tests, those of the latest suite last. One whose result is lost is unfinished.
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
                let with_command = named.iter().find(|test| test.key() == lost.key());
                with_command.cloned().unwrap_or(lost)
            }))
        })?;
        let mut tests = rows.collect::<Result<Vec<StoredTest>, _>>()?;
        let known: HashSet<_> = tests.iter().map(StoredTest::key).collect();
        tests.extend(named.into_iter().filter(|test| !known.contains(&test.key())));
        if self.file(SUPERSEDED).is_some_and(|file| file.exists()) {
            tests.iter_mut().for_each(|test| test.unfinished = true);
        }
        Ok(tests)
    }

    /// Stores the result of one test.
    pub fn save_test(&self, test: &StoredTest) -> Result<(), StoreError> {
        Ok(write_row(&self.connection, test)?)
    }

    /// Replaces all stored tests, and the notes of their suite. If that fails, the earlier results count as unfinished.
    /// This puts all earlier writes on the disk. While tests are unfinished, later ones do not wait for that.
    pub fn save_tests(&self, tests: &[StoredTest], notes: &Notes) -> Result<(), StoreError> {
        let named = self.file(NAMES).map_or(Ok(()), |file| write_names(&file, tests));
        self.wait_for_disk(true);
        let saved = self.together(|| {
            self.connection.execute("DELETE FROM tests", [])?;
            tests.iter().try_for_each(|test| self.save_test(test))?;
            self.save_notes(Subject::Suite, notes)
        });
        self.wait_for_disk(!tests.iter().any(|test| test.unfinished));
        match (self.directory(), &saved) {
            (Some(directory), Err(_)) => mark_superseded(directory),
            // The file exists only after a failure.
            (Some(directory), Ok(())) => drop(std::fs::remove_file(directory.join(SUPERSEDED))),
            (None, _) => {}
        }
        saved.and(named.map_err(StoreError::Tests))
    }

    fn file(&self, name: &str) -> Option<PathBuf> {
        Some(self.directory()?.join(name))
    }
}

fn write_names(file: &Path, tests: &[StoredTest]) -> io::Result<()> {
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
        std::fs::write(directory.path().join(NAMES), json).unwrap();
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
        std::fs::remove_file(directory.path().join(NAMES)).unwrap();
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
        assert!(notices[0].to_string().contains(NAMES), "{notices:?}");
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
