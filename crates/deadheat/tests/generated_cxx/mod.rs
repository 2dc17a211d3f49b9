//! Generated tests that use `deadheat_api.hpp`.

use crate::programs::{Place, dist, text};
use std::process::Command;

const STRICT: [&str; 5] = ["-std=c++17", "-Wall", "-Wextra", "-Wpedantic", "-Werror"];

/// Each test of the suite `Faulty`, and parts of its report.
const FAULTS: [(&str, &[&str]); 9] = [
    (
        "WrongResult",
        &[
            "bug: linearizability violation",
            "increment() | increment()",
            "`.ignore_result(\"get\")`",
            // The test to paste begins at the constructor's line, and ends at that of `run`.
            "    deadheat::Test([] { return std::atomic<int>(0); })\n        .op(\"increment\"",
            ".scenario(\"increment() | increment() [get()]\")\n        .run();",
        ],
    ),
    ("LostWakeUp", &["bug: lost wakeup", "wait(), does not return"]),
    ("Leak", &["bug: leak", "`.may_leak()`"]),
    ("DoubleDestruction", &["a payload is destroyed twice"]),
    ("WrongModel", &["bug: linearizability violation"]),
    ("BrokenInvariant", &["the invariant `small` does not hold"]),
    ("WakesOneWaiter", &["should have woken", "`.may_block(\"take\")`"]),
    ("TwoPermits", &["bug: lost wakeup", "acquire(), does not return"]),
    (
        "TwoCauses",
        &[
            "made by unlimited",
            "2 bugs",
            "need not be atomic, add `.ignore_result(\"is_busy\")`",
        ],
    ),
];

/// They share one program, because compiling takes longer than the searches.
#[test]
fn correct_structures_are_clean_and_each_bug_is_found() {
    let place = Place::new("generated-cxx");
    let flags = [&STRICT[..], &["-lgtest_main", "-lgtest"]].concat();
    place.build_with("c++", "structures.cpp", include_str!("inputs/structures.cpp"), &flags);
    let test = |filter: &str, effort: &str| {
        let store = format!("store-{filter}");
        let options = [
            "--filter", filter, "--effort", effort, "--store", &store, "--budget", "10m",
        ];
        let end = if filter == "TwoCauses" {
            &[][..]
        } else {
            &["--fail-fast"]
        };
        place.run(&[&["test", "./structures"], &options[..], end].concat())
    };

    let (status, report) = test("Correct", "quick");
    assert!(status == 0 && report.contains("6 tests:"), "{report}");
    assert!(report.contains("scenarios of up to 4 threads"), "{report}");

    // Results that depend on thread numbers are not compared, so the search of their scenario is not exhaustive.
    let named = ["test", "./structures", "--filter", "Uncompared", "--budget", "10m"];
    let (status, report) = place.run(&[&named[..], &["--require-exhaustive"]].concat());
    assert!(status == 3 && report.contains("depend on thread numbers"), "{report}");
    assert!(
        !report.contains("1 in every schedule") && !report.contains("1 of them"),
        "{report}"
    );

    for (name, parts) in FAULTS {
        let (status, report) = test(name, "normal");
        assert_eq!(status, 1, "{name}: {report}");
        for part in parts {
            assert!(report.contains(part), "{name}: no {part:?} in {report}");
        }
    }

    let (_, report) = test("MissingSample", "normal");
    assert!(
        report.contains("take() -> 0") && !report.contains("like ARM"),
        "{report}"
    );

    // A race is found behind one that is reported, and behind one that is suppressed.
    place.write("known.supp", "race:TwoRaces::count\n");
    for (options, count) in [(&[][..], "2 bugs"), (&["--suppressions", "known.supp"], "1 bug")] {
        let common = [
            "test",
            "./structures",
            "--filter",
            "Hidden",
            "--budget",
            "10m",
            "--store",
            count,
        ];
        let (_, report) = place.run(&[&common, options].concat());
        assert!(report.contains(count) && report.contains("TwoRaces::add"), "{report}");
    }
}

#[test]
fn without_deadheat_it_is_a_stress_test() {
    let place = Place::new("generated-cxx-native");
    let source = place.write("native.cpp", include_str!("inputs/native.cpp"));
    let program = place.join("native");
    let mut compiler = Command::new("g++");
    compiler
        .args(STRICT)
        .args(["-pthread", "-I"])
        .arg(dist().join("include"));
    let built = compiler.arg(source).arg("-o").arg(&program).output().unwrap();
    assert!(built.status.success(), "{}", text(&built));

    let passed = Command::new(&program).output().unwrap();
    assert!(passed.status.success() && text(&passed).is_empty(), "{}", text(&passed));

    let failed = Command::new(&program).arg("queue").output().unwrap();
    let report = text(&failed);
    assert_eq!(failed.status.code(), Some(1), "{report}");
    assert!(report.contains("no serial order of the calls gives"), "{report}");
    assert!(report.contains("add: .scenario(\""), "{report}");
}
