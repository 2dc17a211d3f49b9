//! Builds one report from all results that a store holds.

use super::{convert_inputs_to_test_names, test_as_input};
use crate::findings::{bad_end, merge};
use crate::program::input::{Input, hash_file};
use crate::store::{Store, StoreError, StoredTest, Subject, named_tests};
use crate::suite::discovery::TEST_NAME;
use deadheat_model::Verdict;
use deadheat_report::document;
use deadheat_report::document::Report;
use deadheat_report::finding::Finding;
use deadheat_report::notice::StoreNotice;
use deadheat_report::stats::Stats;
use deadheat_report::test_result::{TestResult, TestStatus, TestStatusReason};
use deadheat_report::{Notice, Remaining};
use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};

/// One report of all tests and programs in a store. Of each executable, one build counts: the one on disk if the store
/// knows it, or else the latest. A suite's test without a result for that build keeps its earlier result.
pub fn report(store: &Store, directory: &Path) -> Result<Report, StoreError> {
    let mut tests = stored_tests_and_hunts(store)?;
    if tests.is_empty() {
        return Err(StoreError::Empty(directory.into()));
    }
    let (mut findings, mut coverage, mut outdated) = (Vec::new(), Stats::default(), Vec::new());
    let mut notices = store.notes(Subject::Suite)?.notices;
    let mut programs = HashSet::new();
    for test in &mut tests {
        findings.extend(load_test_findings(store, test)?);
        if let Some(input) = test.input {
            let notes = store.notes(Subject::Hunt(test.program, input))?;
            notices.extend(notes.notices);
            coverage.take_in(notes.stats);
            test.concurrency = test.concurrency.take().or(notes.concurrency);
        }
        if test.result.reason == Some(TestStatusReason::VerdictNotStored) && programs.insert(test.program) {
            notices.extend(store.notes(Subject::Program(test.program))?.notices);
        }
        let is_gone = test.input.is_some() && !test.executable_path().exists();
        let changed = rebuilt_file(test).or(is_gone.then(|| test.executable_path()));
        outdated.extend(changed.map(|file| Notice::Outdated(file.display().to_string())));
    }
    let mut report = report_without_findings(tests, directory, coverage);
    add_notices(&mut report, outdated.into_iter().chain(notices));
    store.put_reported_first(&mut findings)?;
    report.findings = merge::united(findings);
    report.findings.iter_mut().for_each(convert_inputs_to_test_names);
    report.sort();
    report.assign_findings_to_tests();
    Ok(report)
}

/// A report that names the tests of a store whose database is lost or cannot be read. None if it had no tests.
pub fn without_database(directory: &Path, error: &StoreError) -> Option<Report> {
    let why = match error {
        StoreError::Unreadable(_, why) => why.clone(),
        StoreError::Missing(_) => "its database is empty or missing".into(),
        _ => return None,
    };
    let tests = Some(named_tests(directory)).filter(|tests| !tests.is_empty())?;
    let mut report = report_without_findings(tests, directory, Stats::default());
    report.notices.push(StoreNotice::Unreadable(why).into());
    report.stats.mark_incomplete(Remaining::Error);
    Some(report)
}

/// Adds to a report of single hunts what the store knows about its suite as a whole.
pub fn note_suite(store: &Store, report: &mut Report) -> Result<(), StoreError> {
    add_notices(report, store.notes(Subject::Suite)?.notices);
    let mut tests = store.tests()?;
    for test in &mut tests {
        test.result.earlier_build = test.concurrency.is_some() && rebuilt_file(test).is_some();
    }
    report.stats.concurrency = crate::store::concurrency_of(&tests).or(report.stats.concurrency.take());
    let open = tests
        .iter()
        .filter(|test| test.unfinished || rebuilt_file(test).is_some());
    let count = open.count() as u32;
    if count > 0 {
        report.notices.push(StoreNotice::TestsWithoutResult(count).into());
        report.stats.mark_incomplete(Remaining::UnfinishedTests { count });
    }
    Ok(())
}

/// The program and input hashes of the tests that have used up their share of the default budget. Such a test counts as checked, although
/// its hunt alone would be reported as incomplete.
pub fn checked_inputs(store: &Store) -> Result<HashSet<(u64, u64)>, StoreError> {
    let tests = store.tests()?.into_iter();
    let checked = tests.filter(|test| !test.unfinished && matches!(test.result.status, TestStatus::Checked { .. }));
    Ok(checked.filter_map(|test| Some((test.program, test.input?))).collect())
}

/// Adds the notices that a report does not have yet.
pub fn add_notices(report: &mut Report, notices: impl IntoIterator<Item = Notice>) {
    let mut known: HashSet<String> = report.notices.iter().map(Notice::to_string).collect();
    let new = notices.into_iter().filter(|notice| known.insert(notice.to_string()));
    report.notices.extend(new);
}

/// A report of these tests, without findings and notices.
fn report_without_findings(tests: Vec<StoredTest>, directory: &Path, mut stats: Stats) -> Report {
    stats.concurrency = crate::store::concurrency_of(&tests);
    let tests: Vec<TestResult> = tests.into_iter().map(|test| test.result).collect();
    for test in &tests {
        stats.runs += test.runs;
        stats.seconds += test.seconds;
    }
    stats.decide_suite_completeness(&tests);
    if tests.iter().all(|test| test.status == TestStatus::Skipped) {
        stats.complete = Default::default();
    }
    Report {
        version: document::VERSION,
        program: document::Program {
            file: directory.to_string_lossy().into_owned(),
            ..document::Program::default()
        },
        findings: Vec::new(),
        stats,
        notices: Vec::new(),
        tests,
    }
}

/// The executable or library of a test that was rebuilt since its result.
fn rebuilt_file(test: &StoredTest) -> Option<&Path> {
    let libraries = test.libraries.iter().map(|(file, hash)| (Path::new(file), *hash));
    let mut files = [(test.executable_path(), test.program)].into_iter().chain(libraries);
    let changed = files.find(|(file, hash)| hash_file(file).is_ok_and(|now| now != *hash));
    changed.map(|(file, _)| file)
}

/// The stored tests of suites, followed by the hunts made outside a suite in the current build of each executable.
fn stored_tests_and_hunts(store: &Store) -> Result<Vec<StoredTest>, StoreError> {
    let mut tests = store.tests()?;
    let known: HashSet<_> = tests.iter().map(|test| (test.program, test.input)).collect();
    let mut inputs = store.inputs()?;
    inputs.retain(|input| !known.contains(&(input.program, Some(input.hash()))));
    let mut hunts: Vec<(StoredTest, Input)> = inputs.into_iter().map(|i| (standalone_hunt_as_test(&i), i)).collect();

    let latest_first = || tests.iter().rev().chain(hunts.iter().map(|(hunt, _)| hunt));
    let programs: HashSet<u64> = latest_first().map(|test| test.program).collect();
    let mut builds: HashMap<PathBuf, u64> = HashMap::new();
    for test in latest_first() {
        let on_disk = || {
            hash_file(test.executable_path())
                .ok()
                .filter(|build| programs.contains(build))
        };
        let build = builds.entry(test.executable_path().into());
        build.or_insert_with(|| on_disk().unwrap_or(test.program));
    }
    let is_current = |test: &StoredTest| builds[test.executable_path()] == test.program;
    hunts.retain(|(hunt, _)| is_current(hunt));

    // A test's hunt has stored its findings before the test ended, or `verify` has hunted in the new build.
    for test in tests.iter_mut().filter(|test| test.unfinished || !is_current(test)) {
        let is_its = |(hunt, input): &(StoredTest, Input)| {
            hunt.result.command == test.result.command && !is_input_of_another_test(input, &test.result)
        };
        if let Some(at) = hunts.iter().position(is_its) {
            let (mut hunt, _) = hunts.remove(at);
            hunt.result.name.clone_from(&test.result.name);
            hunt.result.group.clone_from(&test.result.group);
            hunt.result.labels.clone_from(&test.result.labels);
            hunt.unfinished = test.unfinished;
            *test = hunt;
        }
    }
    for (hunt, input) in hunts {
        // The beginning of a stopped test was hunted. If that found nothing, the test's own result says all.
        let is_its = |test: &StoredTest| test.input.is_none() && test.result.command == hunt.result.command;
        if !tests.iter().any(is_its) || !store.findings(input.program, input.hash())?.is_empty() {
            tests.push(hunt);
        }
    }
    for test in &mut tests {
        test.result.earlier_build = !is_current(test) || rebuilt_file(test).is_some();
    }
    Ok(tests)
}

/// Whether `input` belongs to another test than `test`. Tests with the same command are distinguished by an environment variable with their
/// name.
fn is_input_of_another_test(input: &Input, test: &TestResult) -> bool {
    let mut variables = input.chosen.variables.iter();
    variables.any(|(name, value)| name == TEST_NAME.as_bytes() && value.as_deref() != Some(test.name.as_bytes()))
}

/// Represents a program and input that `deadheat hunt` stored outside a suite as a test, which is named by its command line.
fn standalone_hunt_as_test(input: &Input) -> StoredTest {
    let text = |bytes: &Vec<u8>| String::from_utf8_lossy(bytes).into_owned();
    let result = TestResult {
        name: format!("{} ({})", input.command(), input.id()),
        group: crate::suite::test_case::executable_file_name(&input.program()),
        command: [&input.file].into_iter().chain(&input.args).map(text).collect(),
        reason: Some(TestStatusReason::VerdictNotStored),
        ..TestResult::default()
    };
    StoredTest {
        result,
        program: input.program,
        input: Some(input.hash()),
        ..StoredTest::default()
    }
}

/// Reads the stored findings of a test, including any that a hunt outside the suite added. If some are lost, marks the test as unfinished.
fn load_test_findings(store: &Store, test: &mut StoredTest) -> Result<Vec<Finding>, StoreError> {
    let mut findings = match test.input {
        Some(input) => store.checked_findings(test.program, input).or_else(|_| {
            test.unfinished = true;
            store.findings(test.program, input)
        })?,
        None => Vec::new(),
    };
    findings.retain(|finding| !test.left_out.contains(&finding.fingerprint));
    let proven = findings.iter().filter(|f| f.counts_as() > Verdict::Suspected).count();
    // Version 8 of the store has no count.
    let expected = test.proven.max((test.result.status == TestStatus::Findings).into());
    if test.unfinished || proven < expected {
        test.mark_unfinished();
    }
    let Some(input) = test.input else { return Ok(findings) };
    bad_end::leave_out_laid(&mut findings, |finding| finding);
    let result = &mut test.result;
    (result.runs, result.seconds) = match result.runs {
        0 => store.spent(test.program, input)?,
        runs => (runs, result.seconds),
    };
    for finding in &mut findings {
        (finding.input, finding.inputs) = (Some(test_as_input(&result.name)), Vec::new());
    }
    Ok(findings)
}
