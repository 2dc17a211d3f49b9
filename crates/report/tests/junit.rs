//! JUnit is valid XML, and passes only what was checked completely.

#[allow(dead_code)]
use crate::sample;
use deadheat_model::Verdict;
use deadheat_report::exit::Threshold;
use deadheat_report::format::{Options, write};
use deadheat_report::stats::Stats;
use deadheat_report::test_result::{TestResult, TestStatus, TestStatusReason};
use deadheat_report::{Format, Notice, Remaining, Report, RunRecord};

const PASSED: RunRecord = RunRecord {
    has_ended: true,
    has_passed: true,
    has_all_threads: true,
    has_same_libraries: true,
    has_checked_output: true,
    has_spent_default_budget: false,
};

fn clean() -> TestResult {
    let mut test = TestResult {
        threaded: true,
        ..TestResult::default()
    };
    test.set_status_from_runs(PASSED, Vec::new());
    test
}

fn junit(report: &Report) -> String {
    write(report, Format::Junit, &Options::default())
}

fn hunt(remaining: Vec<Remaining>) -> Report {
    let mut stats = Stats {
        runs: 9,
        schedules: 3,
        ..Stats::default()
    };
    stats.decide_completeness(PASSED, remaining);
    Report {
        findings: Vec::new(),
        stats,
        ..sample::report()
    }
}

fn suite(test: TestResult) -> Report {
    Report {
        tests: vec![test.clone()],
        ..hunt(test.remaining)
    }
}

#[test]
fn only_a_complete_hunt_passes() {
    assert!(!junit(&hunt(Vec::new())).contains("<skipped"));
    let incomplete = junit(&hunt(vec![Remaining::UntestedEdges { count: 2 }]));
    assert!(incomplete.contains("<skipped message=\"incomplete: 2 edges not tested\""));
    assert_eq!(incomplete.matches("<testcase ").count(), 1);
    let mut stored = hunt(Vec::new());
    (stored.stats.complete, stored.stats.schedules) = Default::default();
    assert!(junit(&stored).contains("<skipped"));
}

#[test]
fn a_result_of_an_earlier_build_is_no_pass() {
    let text = junit(&suite(TestResult {
        earlier_build: true,
        ..clean()
    }));
    assert!(text.contains("<skipped message=\"clean: result of an earlier build\""));
}

#[test]
fn a_reason_does_not_hide_why_a_test_is_incomplete() {
    let test = TestResult {
        reason: Some(TestStatusReason::FailsUnderControl),
        remaining: vec![
            Remaining::UnprovenRaces { count: 1 },
            Remaining::FailingTests { count: 1 },
        ],
        ..TestResult::default()
    };
    let why = "no cause was found; not checked: 1 possible race not proven";
    assert!(
        test.report_line().ends_with(&format!("{why})")),
        "{}",
        test.report_line()
    );
    assert!(junit(&suite(test)).contains(why));
}

#[test]
fn no_field_holds_a_character_that_xml_forbids() {
    let forbidden = |c: &char| *c < ' ' && !"\t\n\r".contains(*c) || matches!(c, '\u{fffe}' | '\u{ffff}');
    let text: String = ('\0'..='\u{ffff}').rev().filter(forbidden).collect();
    let mut report = suite(TestResult {
        name: text.clone(),
        group: text.clone(),
        status: TestStatus::FailedByItself,
        reason: Some(TestStatusReason::Text(text.clone())),
        output: text.clone(),
        ..TestResult::default()
    });
    report.notices.push(Notice::Text(text));
    let xml = junit(&report);
    assert_eq!(xml.chars().find(forbidden), None);
    assert!(xml.contains("name=\"\\u{ffff}\\u{fffe}"), "{xml}");
}

#[test]
fn a_timing_finding_fails_its_test_only_on_request() {
    let mut report = suite(TestResult {
        name: "sleeps".into(),
        ..clean()
    });
    let mut finding = sample::report().findings.remove(0);
    (finding.verdict, finding.tests) = (Verdict::Timing, vec!["sleeps".into()]);
    let id = finding.id.clone();
    report.findings.push(finding);
    report.assign_findings_to_tests();
    let test = &report.tests[0];
    assert!(test.status.has_passed() && test.report_line().ends_with(&format!("(timing assumption: {id})")));
    for (least, fails) in [
        (Verdict::Real, false),
        (Verdict::Timing, true),
        (Verdict::Suspected, true),
    ] {
        let options = Options {
            fail_on: Some(Threshold(least, false)),
            ..Options::default()
        };
        assert_eq!(write(&report, Format::Junit, &options).contains("<failure"), fails);
        assert_eq!(test.clone().failing_on(least).status == TestStatus::Findings, fails);
    }
}
