//! Nothing that a run has shown is passed, and nothing that the user accepts hides another bug.

use crate::programs::Place;
use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};
use serde_json::Value;

/// The faulty parts of `parts.c`, each with the rule that suppresses its finding.
const BUGS: [(&str, &str); 5] = [
    ("race", "race:^race$"),
    ("lost_update", "race:lost_update"),
    ("stale_read", "race:stale_read"),
    ("directory", "race:directory"),
    ("lock_order", "deadlock:lock_order"),
];

#[derive(Clone, Copy, Debug)]
enum Acceptance {
    Suppression,
    Baseline,
    Note,
}

fn hunt(place: &Place, options: &[&str], program: &[&str]) -> (i32, Value) {
    let _ = std::fs::remove_dir_all(place.join(".deadheat"));
    let output = ["hunt", "--quiet", "--format", "json", "--output", "report.json"];
    let (status, text) = place.run(&[&output, options, &["--"], program].concat());
    let report = std::fs::read_to_string(place.join("report.json")).unwrap_or_else(|_| panic!("{text}"));
    (status, serde_json::from_str(&report).unwrap())
}

/// The functions on the stacks at which the harmful and real findings of a report happen.
fn functions(report: &Value) -> String {
    let findings = report["findings"].as_array().unwrap().iter();
    let proven = findings.filter(|finding| finding["verdict"] == "harmful" || finding["verdict"] == "real");
    let stacks = |finding: &Value| format!("{}{}{}", finding["accesses"], finding["ended_at"], finding["threads"]);
    proven.map(stacks).collect()
}

#[test]
fn what_is_accepted_hides_no_other_bug() {
    let place = Place::new("ledger-accepted");
    place.build("parts", include_str!("ledger/parts.c"));
    let ways = prop::sample::select(vec![Acceptance::Suppression, Acceptance::Baseline, Acceptance::Note]);
    let strategy = (Just(BUGS.to_vec()).prop_shuffle(), ways, any::<bool>());
    let cases = std::env::var("PROGRAMS").map_or(8, |count| count.parse().unwrap());
    let config = Config {
        cases,
        max_shrink_iters: 0,
        failure_persistence: None,
        ..Config::default()
    };
    let result = TestRunner::new(config).run(&strategy, |(bugs, way, comes_first)| {
        let ((mut accepted, rule), (other, _)) = (bugs[0], bugs[1]);
        let options = match way {
            Acceptance::Suppression => {
                place.write("known.supp", rule);
                vec!["--suppressions", "known.supp"]
            }
            Acceptance::Baseline => {
                place.write("known.json", &hunt(&place, &[], &["./parts", accepted]).1.to_string());
                vec!["--baseline", "known.json"]
            }
            Acceptance::Note => {
                accepted = "unjoined";
                Vec::new()
            }
        };
        let (status, alone) = hunt(&place, &options, &["./parts", accepted]);
        prop_assert_eq!(
            (status, &alone["stats"]["complete"]),
            (0, &Value::Bool(true)),
            "{}",
            alone
        );

        let parts = if comes_first {
            [accepted, other]
        } else {
            [other, accepted]
        };
        let (status, both) = hunt(&place, &options, &["./parts", parts[0], parts[1]]);
        prop_assert!(
            status == 1 && functions(&both).contains(&format!("{other}\"")),
            "{}",
            both
        );
        Ok(())
    });
    result.unwrap();
}

#[test]
fn a_failure_that_does_not_repeat_is_reported_with_status_3() {
    let place = Place::new("ledger-unrepeatable");
    place.build("test", include_str!("ledger/unrepeatable.c"));
    let [first, second] = ["first", "second"].map(|name| place.join(name).display().to_string());
    place.write("CTestTestfile.cmake", &format!("add_test(once ./test {second})\n"));
    for (command, subject) in [("hunt", &["--", "./test", &first][..]), ("test", &["."])] {
        let (status, text) = place.run(&[&[command, "--quiet", "-j", "1", "--no-isolation"], subject].concat());
        assert_eq!(status, 3, "{text}");
        for wanted in ["SIGSEGV", "test.c:10", "deadheat replay"] {
            assert!(text.contains(wanted), "{wanted}: {text}");
        }
    }
}

#[test]
fn a_suppressed_failure_does_not_explain_one_that_does_not_repeat() {
    let place = Place::new("ledger-suppressed-beside-unrepeatable");
    let aborts = "static void give_up(void) { __builtin_abort(); }\n\
        static void *work(void *mark) {\n    if (phase == 2) give_up();";
    let source = include_str!("ledger/unrepeatable.c").replace("static void *work(void *mark) {", aborts);
    place.build("test", &source.replace("phase = 2;", "phase = 2;\n    phase = 3;"));
    place.write("known.supp", "race:^work$");
    let options = ["-j", "1", "--no-isolation", "--suppressions", "known.supp"];
    let (status, report) = hunt(&place, &options, &["./test", place.join("mark").to_str().unwrap()]);
    let stats = &report["stats"];
    assert!(status == 3 && stats["suppressed"] == 1, "{report}");
    assert!(stats["remaining"].to_string().contains("unproven-failures"), "{report}");
}

#[test]
fn a_run_that_is_killed_under_one_schedule_is_not_passed() {
    let place = Place::new("ledger-killed");
    place.build("killed", include_str!("ledger/killed.c"));
    let (status, text) = place.run(&["hunt", "--quiet", "./killed"]);
    assert!(status == 3 && text.contains("a run was killed"), "{text}");
}

#[test]
fn flaky_and_explore_do_not_pass_a_failure_that_does_not_repeat() {
    let place = Place::new("ledger-other-commands");
    place.build("test", include_str!("ledger/unrepeatable.c"));
    let mark = place.join("flaky").display().to_string();
    let (status, text) = place.run(&["flaky", "-j", "1", "--no-isolation", "--", "./test", &mark]);
    assert!(status == 3 && text.contains("not reproduced"), "{text}");

    // The symbolic build crashes in the first run with the input, and the program itself in the second.
    let source = "#include <fcntl.h>\n#include <unistd.h>\n\
        int main(void) { char key = 0; read(0, &key, 1); if (key != 'x') return 0;\n\
        int marks = open(MARKS, O_CREAT | O_WRONLY | O_APPEND, 0600); write(marks, &key, 1);\n\
        if (lseek(marks, 0, SEEK_END) <= 2) __builtin_trap(); }\n";
    place.build("twice", &source.replace("MARKS", &format!("{:?}", place.join("marks"))));
    let (status, text) = place.run(&["explore", "--no-isolation", "--no-mutation", "--", "./twice"]);
    assert!(status == 3 && text.contains("deadheat replay"), "{text}");
}

#[test]
fn an_exploration_that_loses_an_expression_is_incomplete() {
    let place = Place::new("ledger-lost-expression");
    let source = "#include <unistd.h>\n\
        int main(void) { char key = 0; read(0, &key, 1); volatile double half = key * 0.5; return half > 1000; }\n";
    place.build("halves", source);
    let (status, report) = hunt(&place, &["--explore", "--require-complete"], &["./halves"]);
    assert!(status == 3 && report.to_string().contains("paths-lost"), "{report}");
}

#[test]
fn the_hang_of_a_test_is_a_finding_beside_a_wait_for_a_signal() {
    let place = Place::new("ledger-signal-wait");
    place.build("stages", include_str!("ledger/stages.c"));
    let (status, text) = place.run(&["test", "--quiet", "./stages"]);
    assert!(
        status == 1 && text.contains("waits for condition variable `handed_over`"),
        "{text}"
    );
}

#[test]
fn a_baseline_of_timing_assumptions_accepts_those_that_are_bugs() {
    let place = Place::new("ledger-former-assumptions");
    let programs = [
        (
            include_str!("../../../cases/c/timing/tick_falls_into_gap.c"),
            include_str!("ledger/tick.json"),
        ),
        (
            include_str!("../../../cases/c/timing/deadlock_behind_timed_join.c"),
            include_str!("ledger/timed_join.json"),
        ),
    ];
    for (source, baseline) in programs {
        place.build("test", source);
        place.write("known.json", baseline);
        assert_eq!(hunt(&place, &[], &["./test"]).0, 1);
        let (status, report) = hunt(&place, &["--baseline", "known.json"], &["./test"]);
        assert_eq!(status, 0, "{report}");
    }
}

#[test]
fn what_is_accepted_hides_no_bug_that_fails_the_same_check() {
    let place = Place::new("ledger-one-check");
    place.build("parts", include_str!("ledger/one_check.c"));
    for (part, rule) in [("h", "race:count_hit"), ("v", "atomicity:count_visit")] {
        place.write("known.supp", rule);
        place.write("known.json", &hunt(&place, &[], &["./parts", part]).1.to_string());
        for options in [["--suppressions", "known.supp"], ["--baseline", "known.json"]] {
            let (status, report) = hunt(&place, &options, &["./parts", part]);
            assert_eq!(status, 0, "{part} {options:?}: {report}");
            let (status, report) = hunt(&place, &options, &["./parts", &format!("{part}d")]);
            assert!(
                status == 1 && report["findings"].to_string().contains("deposit"),
                "{part} {options:?}: {report}"
            );
        }
    }
}

#[test]
fn a_harmless_gap_in_a_run_with_an_accepted_failure_is_no_new_finding() {
    let place = Place::new("ledger-harmless-gap");
    place.build("test", include_str!("../../../cases/c/mutex/busy_after_rounds.c"));
    place.write("known.json", &hunt(&place, &[], &["./test"]).1.to_string());
    let (status, report) = hunt(&place, &["--baseline", "known.json"], &["./test"]);
    assert_eq!(status, 0, "{report}");
}
