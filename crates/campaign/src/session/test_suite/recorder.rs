//! Writes the results of a suite to its store, as each test ends.
//!
//! All selected tests are stored as unfinished before the first one starts. So whenever the process ends, or writes begin
//! to fail, the store names every test and has no result that this run should have replaced.

use super::examination::TestState;
use super::{TestSuite, lock_ignoring_poison};
use crate::program::input::hash_file;
use crate::store::{Notes, Store, StoreError, StoredTest, Subject, supersede_tests};
use deadheat_model::Verdict;
use deadheat_report::Notice;
use deadheat_report::test_result::TestStatusReason;
use std::collections::{HashMap, HashSet};
use std::path::Path;
use std::sync::{Mutex, MutexGuard};

/// Writes the results of a running suite to its store.
pub(super) struct TestResultRecorder<'a> {
    suite: &'a TestSuite,
    store: Mutex<Store>,
    /// The stored results of tests that are not selected.
    unselected_results: Vec<StoredTest>,
    /// The results that earlier sessions stored for the selected tests, by group and name.
    earlier_results: HashMap<(String, String), StoredTest>,
    /// The hash of each executable when the suite began.
    executable_hashes: HashMap<&'a Path, u64>,
    /// For each executable, the test whose concurrency coverage is stored with all its lines.
    line_coverage_owners: Mutex<HashMap<u64, (String, String)>>,
}

impl<'a> TestResultRecorder<'a> {
    /// Stores the selected tests as unfinished.
    pub fn start_recording(suite: &'a TestSuite, store: Store, selected: &[&TestState]) -> TestResultRecorder<'a> {
        let files: HashSet<&Path> = suite.tests.iter().map(|test| &*test.program.file).collect();
        let keys = selected.iter().map(|test| (&test.result.group, &test.result.name));
        let keys: HashSet<_> = keys.collect();
        let stored = store.tests().unwrap_or_default().into_iter();
        let (earlier, others): (Vec<_>, Vec<_>) =
            stored.partition(|test| keys.contains(&(&test.result.group, &test.result.name)));
        let hashed = |file| (file, hash_file(file).unwrap_or_default());
        let mut recorder = TestResultRecorder {
            suite,
            store: store.into(),
            unselected_results: others,
            earlier_results: earlier.into_iter().map(|test| (test.group_and_name(), test)).collect(),
            executable_hashes: files.into_iter().map(hashed).collect(),
            line_coverage_owners: Mutex::default(),
        };
        recorder.forget_removed_tests();
        let unfinished = selected.iter().map(|test| StoredTest {
            unfinished: true,
            ..recorder.earlier_or_empty_result(test)
        });
        if recorder.lock_store().directory().is_none() {
            supersede_tests(&suite.store, unfinished.clone().collect());
        }
        // `save_final_results` tries again, and reports the error.
        let _ = recorder.save_all_tests(unfinished, suite.notices.clone());
        recorder
    }

    /// Drops the results of tests whose executable is gone, or was rebuilt without them.
    fn forget_removed_tests(&mut self) {
        let listed: HashSet<_> = self.suite.tests.iter().map(|test| (&test.group, &test.name)).collect();
        self.unselected_results.retain(|test| {
            let is_rebuilt = self
                .executable_hashes
                .get(test.executable_path())
                .is_some_and(|build| *build != test.program);
            listed.contains(&(&test.result.group, &test.result.name))
                || test.executable_path().exists() && (self.suite.may_omit_tests || !is_rebuilt)
        });
    }

    /// Locks and returns the store. No test can be recorded while the guard is held.
    pub fn lock_store(&self) -> MutexGuard<'_, Store> {
        lock_ignoring_poison(&self.store)
    }

    /// Stores what is known about a test. If that fails, the test stays unfinished until [`TestResultRecorder::save_final_results`].
    pub fn record_test(&self, test: &TestState) {
        if test.result.reason == Some(TestStatusReason::NotStarted) {
            return;
        }
        let stored = self.stored_form_of(test);
        let store = self.lock_store();
        let _ = store.together(|| {
            if let Some((hunt, input)) = test.hunt.as_ref().zip(stored.input) {
                let notes = Notes {
                    of_test: test.result.notices.clone(),
                    ..Notes::from_hunt_report(&hunt.report)
                };
                store.save_notes(Subject::Hunt(stored.program, input), &notes)?;
            }
            store.save_test(&stored)
        });
    }

    /// The result of a test in the form that the store keeps. A test that never started keeps its earlier result for the same build.
    pub fn stored_form_of(&self, test: &TestState) -> StoredTest {
        let TestState { result, hunt, .. } = test;
        let program = self.executable_hash_of_test(test);
        if result.reason == Some(TestStatusReason::NotStarted) && hunt.is_none() {
            let mut earlier = self.earlier_or_empty_result(test);
            if earlier.input.is_some() || !earlier.unfinished {
                earlier.unfinished |= earlier.program != program;
                return earlier;
            }
        }
        let input = hunt.as_ref().map(|hunt| hunt.handed_on.input);
        let reported = || hunt.iter().flat_map(|hunt| &hunt.report.findings);
        let stored = input.and_then(|input| self.lock_store().findings(program, input).ok());
        let fingerprints = stored.into_iter().flatten().map(|finding| finding.fingerprint);
        let files = test.modules.iter().map(|module| &module.path);
        let hashed = files.filter_map(|file| Some((file.clone(), hash_file(Path::new(file)).ok()?)));
        StoredTest {
            result: result.clone(),
            program,
            input,
            left_out: fingerprints
                .filter(|print| !reported().any(|finding| finding.fingerprint == *print))
                .collect(),
            libraries: hashed.filter(|(_, hash)| *hash != program).collect(),
            proven: reported()
                .filter(|finding| finding.counts_as() > Verdict::Suspected)
                .count(),
            unfinished: false,
            concurrency: test.concurrency.clone().map(|mut coverage| {
                let key = (result.group.clone(), result.name.clone());
                if *lock_ignoring_poison(&self.line_coverage_owners)
                    .entry(program)
                    .or_insert_with(|| key.clone())
                    != key
                {
                    coverage.programs.clear();
                }
                coverage
            }),
        }
    }

    /// Stores the suite's own notices, and all test results again, since a recorded test can still fail later as a fixture of another.
    pub fn save_final_results(&self, selected: Vec<StoredTest>, mut notices: Vec<Notice>) -> Result<(), StoreError> {
        let mut of_hunts = HashSet::new();
        for test in &selected {
            let notes = test
                .input
                .map(|input| self.lock_store().notes(Subject::Hunt(test.program, input)));
            let notes = notes.transpose()?.unwrap_or_default();
            of_hunts.extend(notes.notices.iter().map(Notice::to_string));
        }
        notices.retain(|notice| !of_hunts.contains(&notice.to_string()));
        self.save_all_tests(selected.into_iter(), notices)
    }

    fn save_all_tests(
        &self,
        selected: impl Iterator<Item = StoredTest>,
        notices: Vec<Notice>,
    ) -> Result<(), StoreError> {
        let all: Vec<StoredTest> = self.unselected_results.iter().cloned().chain(selected).collect();
        self.lock_store()
            .replace_all_tests(&all, &Notes::from_command_notices(notices))
    }

    /// The stored result of this test if its command is unchanged, or else an entry without a result.
    fn earlier_or_empty_result(&self, test: &TestState) -> StoredTest {
        let new = StoredTest::without_result(&test.result, self.executable_hash_of_test(test));
        let earlier = self.earlier_results.get(&new.group_and_name());
        let earlier = earlier.filter(|earlier| earlier.result.command == new.result.command);
        earlier.cloned().unwrap_or(new)
    }

    fn executable_hash_of_test(&self, test: &TestState) -> u64 {
        let file = Path::new(test.result.command.first().map_or("", String::as_str));
        self.executable_hash(file)
    }

    /// The hash of an executable when the suite began.
    pub fn executable_hash(&self, file: &Path) -> u64 {
        self.executable_hashes.get(file).copied().unwrap_or_default()
    }
}
