//! Fresh hunts of bugs whose symptom is far from their cause.

use super::assert_snapshot;
use crate::programs::{Place, dist, text};
use regex_lite::Regex;
use std::process::Command;

const GOOGLETEST: [&str; 3] = ["-O1", "-lgtest_main", "-lgtest"];

/// The text without what depends on the machine and on the length of the search.
fn stable(text: &str, place: &Place) -> String {
    without_varying(text.replace(place.join("").to_str().unwrap(), ""))
}

/// Compares the only finding of a report on one of the programs in `advice` with its snapshot.
pub fn assert_advice(program: &str, report: &str) {
    assert_eq!(report.matches("\n  replay: ").count(), 1, "{report}");
    let finding = report.split("  replay: ").next().unwrap();
    assert_snapshot(&format!("advice/{program}.txt"), &without_varying(finding.into()));
}

fn without_varying(text: String) -> String {
    let varying = [
        (r"0x[0-9a-f]{6,}", "ADDRESS"),
        (r"(?m)^  reproduced .*\n", ""),
        (r"dh1\S+", "TOKEN"),
    ];
    let replace = |text: String, (pattern, by)| Regex::new(pattern).unwrap().replace_all(&text, by).into_owned();
    varying.into_iter().fold(text, replace)
}

/// Hunts, and compares the only finding with its snapshot.
fn assert_finding(place: &Place, program: &str) -> String {
    assert_finding_with(place, program, "1")
}

fn assert_finding_with(place: &Place, program: &str, seed: &str) -> String {
    let report = report_of_one_finding(place, program, seed);
    let finding = report.split("  replay: ").next().unwrap();
    assert_snapshot(&format!("causes/{program}.txt"), &stable(finding, place));
    report
}

fn report_of_one_finding(place: &Place, program: &str, seed: &str) -> String {
    let options = [
        "--seed",
        seed,
        "--budget",
        "10m",
        "--effort",
        "normal",
        "--fail-fast",
        "--fail-on",
        "harmful",
    ];
    let (status, report) = place.run(&[&["hunt", "-j1"], &options[..], &["--", &format!("./{program}")]].concat());
    assert_eq!((status, report.matches("\n  replay: ").count()), (1, 1), "{report}");
    report
}

#[test]
fn a_flaky_test_leads_with_the_check_that_passes_too_early() {
    let place = Place::new("cause-flaky");
    place.build_with(
        "c++",
        "flaky_test.cpp",
        include_str!("causes/flaky_test.cpp"),
        &GOOGLETEST,
    );
    let report = report_of_one_finding(&place, "flaky_test", "1");
    // The trace, and whether main's lock or its unlock is marked, depend on which schedule fails first.
    let lead = report.split("  trace, with ").next().unwrap();
    let lead = Regex::new(r"(?m)(cpp:36):\d+| +(\^ second)")
        .unwrap()
        .replace_all(lead, "$1$2");
    assert_snapshot("causes/flaky_test.txt", &stable(&lead, &place));
    assert!(report.contains(" s: a failing run ("), "{report}");
}

#[test]
fn a_failure_by_random_numbers_is_not_attributed_to_the_schedule() {
    let place = Place::new("cause-random");
    place.build_with(
        "c++",
        "backoff.cpp",
        include_str!("causes/flaky_random_test.cpp"),
        &GOOGLETEST,
    );
    let (status, hunted) = place.run(&["hunt", "--effort", "quick", "./backoff"]);
    assert_eq!(status, 0, "{hunted}");
    let (status, answer) = place.run(&["flaky", "--native-runs", "1", "--budget", "10m", "--", "./backoff"]);
    assert_eq!(status, 1, "{answer}");
    let lines = hunted.lines().chain(answer.lines());
    let is_answer = |line: &&str| line.contains("reads random numbers") || line.starts_with("reproduced:");
    let lines = String::from_iter(lines.filter(is_answer).map(|line| format!("{line}\n")));
    assert_snapshot("causes/backoff.txt", &stable(&lines, &place));
}

#[test]
fn a_constrained_template_has_its_source_name() {
    let place = Place::new("cause-requires");
    let source = include_str!("../causes/subjects/requires_clause_name.cpp");
    place.build_with("c++", "sum.cpp", source, &["-std=c++20"]);
    let (status, report) = place.run(&["hunt", "-j1", "--runs", "2", "--walks", "0", "./sum"]);
    assert_eq!(status, 1, "{report}");
    assert_snapshot(
        "causes/sum.txt",
        &stable(report.split("  replay: ").next().unwrap(), &place),
    );
}

#[test]
fn a_bug_in_a_dependency_is_shown_there_under_its_first_panic() {
    let place = Place::new("cause-dependency");
    std::fs::create_dir(place.join("vendor")).unwrap();
    place.write("vendor/seatpool.rs", include_str!("causes/vendor/seatpool.rs"));
    place.write("booking.rs", include_str!("causes/booking.rs"));
    for words in [
        "--crate-type=lib vendor/seatpool.rs",
        "--test booking.rs --extern seatpool=libseatpool.rlib",
    ] {
        let mut rustc = Command::new(dist().join("bin/deadheat"));
        rustc.args(["rustc", "--edition", "2021", "-g"]).args(words.split(' '));
        let output = rustc.current_dir(place.join(".")).output().unwrap();
        assert!(output.status.success(), "{}", text(&output));
    }
    // About a third of all seeds give a trace whose decisive preemption is the one in `Pool::take`.
    assert!(assert_finding_with(&place, "booking", "3").contains("preempted before this, in `seatpool::Pool::take`"));
}

#[test]
fn a_lost_update_is_not_told_to_make_its_accesses_atomic() {
    let place = Place::new("cause-update");
    place.build("lost_update", include_str!("causes/lost_update.c"));
    assert!(!assert_finding(&place, "lost_update").contains("make the variable atomic"));
}

#[test]
fn two_steps_are_not_to_be_joined_if_the_run_still_fails_then() {
    let place = Place::new("cause-steps");
    place.build("three_steps", include_str!("causes/three_steps.c"));
    assert!(!assert_finding(&place, "three_steps").contains("three_steps.c:10:11; make them one"));
}

#[test]
fn coroutines_say_where_they_were_spawned_and_who_holds_their_locks() {
    let place = Place::new("cause-coroutines");
    place.build_with(
        "c++",
        "locks.cpp",
        include_str!("causes/coroutine_locks.cpp"),
        &["-std=c++20", "-O1", "-fno-optimize-sibling-calls"],
    );
    let report = assert_finding(&place, "locks");
    assert!(
        report.contains("task 1 (transfer) is suspended, and waits for a lock that task 2 holds"),
        "{report}"
    );
}
