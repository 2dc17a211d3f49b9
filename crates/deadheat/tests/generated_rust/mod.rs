//! Generated tests that use `deadheat-api`.

use crate::programs::{Place, dist, text};
use serde_json::Value;
use std::process::{Command, Stdio};

const SOURCE: &str = include_str!("inputs/structures.rs");

/// Each faulty test, and parts of its report.
const FAULTS: [(&str, &[&str]); 11] = [
    (
        "lost_update",
        &[
            "bug: linearizability violation",
            "increment() | increment()\n    after   get() -> 1\n  serial runs allow:\n    after: get() -> 2\n",
            "            .scenario(\"increment() | increment() [get()]\")\n            .run();",
        ],
    ),
    ("contended", &["`.may_fail(\"try_increment\", \"false\")`"]),
    ("lost_wake_up", &["bug: lost wakeup", "does not return"]),
    ("leak", &["bug: leak", "fill(1)  | fill(2)", "`.may_leak()`"]),
    ("two_permits", &["bug: lost wakeup", "acquire(), does not return"]),
    (
        "forgotten_waiter",
        &["bug: lost wakeup", "lock.await(), does not return"],
    ),
    ("one_of_many_lookups", &["get_27() -> Some(0)"]),
    (
        "lost_before_a_drop",
        &["tx.drop()", "rx.try_recv() -> Err(\"Disconnected\")"],
    ),
    ("end_of_a_block", &["more calls)", "-> 44"]),
    ("crashes_beside_a_waiter", &[" bug: ", "std::process::abort()"]),
    ("wakes_one_waiter", &["should have woken", "`.may_block(\"wait\")`"]),
];

fn cargo(place: &Place, arguments: &[&str]) -> (i32, String) {
    let mut command = Command::new(dist().join("bin/cargo-deadheat"));
    command
        .arg("deadheat")
        .args(arguments)
        .current_dir(place.join(""))
        .stdin(Stdio::null());
    let output = command
        .env_remove("RUSTFLAGS")
        .env_remove("CARGO_TARGET_DIR")
        .output()
        .unwrap();
    (output.status.code().unwrap_or(-1), text(&output))
}

/// They share one package, because compiling takes longer than the searches.
#[test]
#[ignore = "builds a cargo project several times"]
fn from_a_new_test_to_a_verified_fix() {
    let place = Place::new("generated-rust");
    place.write(
        "Cargo.toml",
        "[package]\nname = \"ticket\"\nversion = \"0.1.0\"\nedition = \"2024\"\n[workspace]\n",
    );
    std::fs::create_dir_all(place.join("src")).unwrap();
    place.write("src/lib.rs", include_str!("inputs/ticket.rs"));
    let (status, output) = cargo(&place, &["new-test", "Tickets", "--offline"]);
    assert_eq!(status, 0, "{output}");
    let (status, report) = cargo(&place, &["test", "--test", "tickets_concurrent", "--budget", "10m"]);
    assert!(status == 1 && report.contains("take() -> 0 | take() -> 0"), "{report}");
    // That budget implies a thorough search, which must not spend it on the threads of the harness.
    let runs = report
        .split(" runs,")
        .next()
        .and_then(|before| before.rsplit(' ').next());
    assert!(runs.unwrap().parse::<u32>().unwrap() < 20_000, "{report}");
    assert!(
        report.contains("--> src/lib.rs:"),
        "the trace is inside the library: {report}"
    );
    a_finding_can_be_repeated_and_accepted(&place);
    place.write(
        "src/lib.rs",
        &include_str!("inputs/ticket.rs").replace(
            "self.0.store(next + 1, SeqCst);\n        next",
            "_ = next;\n        self.0.fetch_add(1, SeqCst)",
        ),
    );
    assert_eq!(cargo(&place, &["build", "--tests"]).0, 0);
    let (status, report) = cargo(&place, &["verify", "F1", "--runs", "20"]);
    assert!(status != 1 && report.contains("not reproduced"), "{report}");

    place.write("tests/structures.rs", SOURCE);
    correct_structures_are_clean(&place);
    each_bug_is_found(&place);
}

fn a_finding_can_be_repeated_and_accepted(place: &Place) {
    let (status, replay) = cargo(place, &["replay", "F1"]);
    assert!(status == 0 && replay.contains("no serial order"), "{replay}");
    assert!(cargo(place, &["report"]).1.contains("take() -> 0 | take() -> 0"));
    assert_eq!(cargo(place, &["verify", "F1"]).0, 1);
    let (status, test) = cargo(place, &["reproduce", "F1", "--no-trial"]);
    assert!(
        status == 0 && test.contains(".take()") && !test.contains("deadheat_api"),
        "{test}"
    );
    assert_eq!(cargo(place, &["bundle", "F1", "-o", "f1.bundle"]).0, 0);
    let (status, replay) = place.run(&["replay", "f1.bundle"]);
    assert!(status == 0 && replay.contains("no serial order"), "{replay}");

    cargo(place, &["report", "--format", "json", "-o", "accepted.json"]);
    let options = [
        "--baseline",
        "accepted.json",
        "--effort",
        "quick",
        "--seed",
        "7",
        "--store",
        "other",
    ];
    let (status, report) = cargo(
        place,
        &[&["test", "--test", "tickets_concurrent"], &options[..]].concat(),
    );
    assert!(status == 0 && report.contains("in the baseline"), "{report}");
}

fn correct_structures_are_clean(place: &Place) {
    let report = |jobs: &str| {
        let options = [
            "--effort",
            "quick",
            "-j",
            jobs,
            "--format",
            "json",
            "-o",
            "correct.json",
            "--",
            "correct",
        ];
        let (status, output) = cargo(place, &[&["test", "--test", "structures"], &options[..]].concat());
        assert_eq!(status, 0, "{output}");
        serde_json::from_slice::<Value>(&std::fs::read(place.join("correct.json")).unwrap()).unwrap()
    };
    let (alone, together) = (report("1"), report("8"));
    let tests = alone["tests"].as_array().unwrap();
    assert_eq!(tests.len(), 10);
    assert!(alone["stats"]["scenarios"]["exhaustive"].as_u64() > Some(50), "{alone}");
    for (test, again) in tests.iter().zip(together["tests"].as_array().unwrap()) {
        assert!(
            test["status"] == "clean" && test["scenarios"]["tried"].as_u64() > Some(0),
            "{test}"
        );
        assert_eq!(test["scenarios"], again["scenarios"]);
    }
}

fn each_bug_is_found(place: &Place) {
    let test = |name, effort| {
        cargo(
            place,
            &[
                "test",
                "--test",
                "structures",
                "--effort",
                effort,
                "--fail-fast",
                "--budget",
                "10m",
                "--",
                "--exact",
                name,
            ],
        )
    };
    for (name, parts) in FAULTS {
        let (status, report) = test(name, "normal");
        assert_eq!(status, 1, "{name}: {report}");
        for part in parts {
            assert!(report.contains(part), "{name}: no {part:?} in {report}");
        }
    }
    let (_, report) = cargo(
        place,
        &[
            "test",
            "--test",
            "structures",
            "--store",
            "two",
            "--effort",
            "normal",
            "--budget",
            "10m",
            "--",
            "two_lost",
        ],
    );
    // The third finding is that `get` is not atomic.
    for part in ["increment() | increment()", "add_two() | add_two()", "3 bugs"] {
        assert!(report.contains(part), "{report}");
    }
    assert!(
        !report.contains("calls `Test::run`"),
        "a step of the harness is shown: {report}"
    );
    // Of the results that are only not atomic, the report shows one that no order gives.
    let (_, report) = test("overtaken_push", "quick");
    assert!(report.contains("\"push(1) | push(2), pop()\""), "{report}");
    let (status, report) = test("forbids_nesting", "quick");
    assert!(
        status == 0 && report.contains("while its thread holds a guard"),
        "{report}"
    );
    for name in ["never_returns", "named_never_returns"] {
        let (_, report) = test(name, "quick");
        assert!(
            report.contains("1 could not be checked") && report.contains("no call of `push` returned"),
            "{report}"
        );
    }
    for name in ["hangs_in_some_states", "named_hangs_in_some_states"] {
        let (_, report) = test(name, "quick");
        assert!(
            report.contains("1 could not be checked") && report.contains("`trim` blocks in a serial run of"),
            "{report}"
        );
    }
    for name in ["may_never_return", "waits_with_a_lock"] {
        let (_, report) = test(name, "quick");
        assert!(report.contains("1 passed"), "{report}");
    }
    let (_, report) = test("serial_panic", "quick");
    assert!(
        report.contains("1 failed (1 without a change of schedule)") && report.contains("`pop()` panics: it is empty"),
        "{report}"
    );
}
