//! The results of suites in a store, and one report of everything that a store holds.

use super::examination::Examination;
use super::{as_input, name_tests};
use crate::findings::{bad_end, merge};
use crate::program::input::{Input, hash_file};
use crate::store::{Store, StoreError, StoredTest};
use deadheat_report::finding::{self, Finding, Report, Stats};
use deadheat_report::test_result::{Reason, TestResult, TestStatus};
use deadheat_report::{Notice, Remaining};
use std::collections::{BTreeMap, HashSet};
use std::path::Path;

fn file_of(result: &TestResult) -> &str {
    result.command.first().map_or("", String::as_str)
}

/// Adds the results of a suite to those in the store. They replace those of the same tests and of earlier builds.
pub(super) fn save(store: &Store, examinations: &[Examination]) -> Result<(), StoreError> {
    let mut builds: BTreeMap<&str, u64> = BTreeMap::new();
    let mut new = Vec::new();
    for Examination { result, hunt, .. } in examinations {
        let file = file_of(result);
        let program = *builds
            .entry(file)
            .or_insert_with(|| hash_file(Path::new(file)).unwrap_or_default());
        let input = hunt.as_ref().map(|hunt| hunt.handed_on.input);
        let stored = input.map(|input| store.findings(program, input)).transpose()?;
        let reported = || hunt.iter().flat_map(|hunt| &hunt.report.findings);
        let fingerprints = stored.into_iter().flatten().map(|finding| finding.fingerprint);
        new.push(StoredTest {
            result: result.clone(),
            program,
            input,
            left_out: fingerprints
                .filter(|print| !reported().any(|f| f.fingerprint == *print))
                .collect(),
        });
    }
    let mut all = store.tests()?;
    // A test that never started says nothing new about the same build.
    let known: HashSet<_> = all.iter().map(|old| (old.program, &old.result.name)).collect();
    new.retain(|test| {
        test.result.reason != Some(Reason::NotStarted) || !known.contains(&(test.program, &test.result.name))
    });
    let names: HashSet<_> = new.iter().map(|test| (&test.result.group, &test.result.name)).collect();
    all.retain(|old| {
        let is_current = builds
            .get(file_of(&old.result))
            .is_none_or(|build| *build == old.program);
        is_current
            && !names.contains(&(&old.result.group, &old.result.name))
            && Path::new(file_of(&old.result)).exists()
    });
    all.append(&mut new);
    store.save_tests(&all)
}

/// One report of all tests and programs in a store. Of each executable, one build counts: the one on disk if the store
/// knows it, or else the latest. A suite's test without a result for that build keeps its earlier result.
pub fn report(store: &Store, directory: &Path) -> Result<Report, StoreError> {
    let mut tests = store.tests()?;
    let of_suites = tests.len();
    let known: HashSet<_> = tests.iter().map(|test| (test.program, test.input)).collect();
    let inputs = store.inputs()?.into_iter();
    tests.extend(
        inputs
            .filter(|input| !known.contains(&(input.program, Some(input.hash()))))
            .map(outside_a_suite),
    );
    if tests.is_empty() {
        return Err(StoreError::Empty(directory.into()));
    }
    let (mut builds, mut notices) = (BTreeMap::new(), Vec::new());
    for test in &tests {
        let file = file_of(&test.result);
        builds.entry(file.to_owned()).or_insert_with(|| {
            let is_known = |build: &u64| tests.iter().any(|test| test.program == *build);
            let on_disk = hash_file(Path::new(file)).ok().filter(is_known);
            if on_disk.is_none() && test.input.is_some() {
                notices.push(Notice::Outdated(file.into()));
            }
            on_disk.unwrap_or(test.program)
        });
    }
    let is_current = |test: &StoredTest| builds[file_of(&test.result)] == test.program;
    let mut others = tests.split_off(of_suites);
    others.retain(is_current);
    for test in tests.iter_mut().filter(|test| !is_current(test)) {
        let outdated = Notice::Outdated(file_of(&test.result).into());
        match others.iter().position(|new| new.result.command == test.result.command) {
            Some(at) => {
                let mut new = others.remove(at);
                new.result.name.clone_from(&test.result.name);
                new.result.group.clone_from(&test.result.group);
                *test = new;
            }
            None if !notices.contains(&outdated) => notices.push(outdated),
            None => {}
        }
    }
    tests.append(&mut others);
    let (mut findings, mut stats, mut remaining) = (Vec::new(), Stats::default(), Vec::new());
    for test in &mut tests {
        findings.extend(findings_of(store, test)?);
        stats.runs += test.result.runs;
        stats.seconds += test.result.seconds;
        test.result
            .remaining
            .iter()
            .for_each(|reason: &Remaining| reason.add_to(&mut remaining));
    }
    stats.conclude(remaining);
    let was_tested = |test: &StoredTest| test.result.status != TestStatus::Skipped;
    stats.complete &= tests.iter().any(was_tested);
    stats.complete &= tests
        .iter()
        .all(|test| test.result.reason != Some(Reason::VerdictNotStored));
    let mut findings = merge::united(findings);
    findings.iter_mut().for_each(name_tests);
    let mut report = Report {
        version: finding::VERSION,
        program: finding::Program {
            file: directory.to_string_lossy().into_owned(),
            ..finding::Program::default()
        },
        findings,
        stats,
        notices,
        tests: tests.into_iter().map(|test| test.result).collect(),
    };
    report.sort();
    report.link_tests();
    Ok(report)
}

/// A program and input that `hunt` stored, as a test that is named by its command line.
fn outside_a_suite(input: Input) -> StoredTest {
    let text = |bytes: &Vec<u8>| String::from_utf8_lossy(bytes).into_owned();
    let result = TestResult {
        name: format!("{} ({})", input.command(), input.id()),
        group: crate::suite::test_case::file_name(&input.program()),
        command: [&input.file].into_iter().chain(&input.args).map(text).collect(),
        reason: Some(Reason::VerdictNotStored),
        ..TestResult::default()
    };
    StoredTest {
        result,
        program: input.program,
        input: Some(input.hash()),
        left_out: Vec::new(),
    }
}

/// The findings of a test. A hunt outside the suite may have added some.
fn findings_of(store: &Store, test: &mut StoredTest) -> Result<Vec<Finding>, StoreError> {
    let Some(input) = test.input else { return Ok(Vec::new()) };
    let mut findings = store.findings(test.program, input)?;
    findings.retain(|finding| !test.left_out.contains(&finding.fingerprint));
    bad_end::leave_out_laid(&mut findings, |finding| finding);
    let result = &mut test.result;
    (result.runs, result.seconds) = match result.runs {
        0 => store.spent(test.program, input)?,
        runs => (runs, result.seconds),
    };
    for finding in &mut findings {
        (finding.input, finding.inputs) = (Some(as_input(&result.name)), Vec::new());
    }
    Ok(findings)
}
