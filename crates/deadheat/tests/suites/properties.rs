//! The test properties of CTest and Meson, and suites in which nothing can be tested.

use super::project::{BUDGET, Project};

#[test]
fn a_fixture_is_set_up_for_its_test_and_its_replay() {
    let project = Project::copy("fixtures", "fixtures").cmake();
    for selection in ["--filter=.", "--filter=^uses$"] {
        let report = project.test(&["build", BUDGET, selection, "--require-complete"]);
        assert_eq!((report.status, report.causes().len()), (1, 1), "{report:#?}");
        assert!(
            report.is_complete() && report.named_by_findings() == "uses",
            "{report:#?}"
        );
        assert!(!project.0.join("build/data.txt").exists());
    }
    let (status, output) = project.0.run(&["replay", "--store=build/.deadheat", "F1"]);
    assert_eq!(status, 0, "{output}");

    let report = project.test(&["build", "--total-budget=5m", BUDGET, "--store=total"]);
    assert_eq!((&*report.with("findings"), &*report.with("clean")), ("uses", "plain"));
    assert!(!project.0.join("build/data.txt").exists());
    let report = project.test(&["build", "--total-budget=1ms", "--store=none"]);
    assert!(
        report.status == 3 && !report.is_complete() && report.with("clean").is_empty(),
        "{report:#?}"
    );
}

#[test]
fn ctest_properties_are_honoured() {
    let project = Project::copy("properties", "ctest").cmake();
    let report = project.test(&["build", BUDGET]);
    assert_eq!((report.status, report.causes().len()), (1, 1), "{report:#?}");
    assert_eq!(report.with("findings"), "with_variable");
    assert_eq!(report.with("clean"), "threaded|will_fail|without_variable");
    assert_eq!(report.with("single-threaded"), "in_directory|passes|reads|writes");
    assert_eq!(report.with("skipped"), "disabled|skips");
    assert_eq!(report.with("incomplete"), "missing|needs_broken|script");
    assert_eq!(
        report.with("failed-by-itself"),
        "broken_setup|crashes|fails|threaded_crashes|threaded_fails|times_out|will_fail_passes|wrong_output"
    );
    let stored = project.json("report", &["--all", "--store=build/.deadheat"]);
    // A duration may change in its last bit when it is read back.
    let without_times = |report: &serde_json::Value| {
        let mut tests = report["tests"].as_array().unwrap().clone();
        for key in ["seconds", "first_finding_seconds"] {
            tests.iter_mut().for_each(|test| test[key] = 0.into());
        }
        tests
    };
    assert_eq!(without_times(&stored.json), without_times(&report.json));
    let id = report.test("with_variable")["findings"][0].as_str().unwrap();
    let (status, output) = project.0.run(&["replay", "--store=build/.deadheat", id]);
    assert_eq!(status, 0, "{output}");

    let status = |arguments: &[&str]| project.test(&[&["build", BUDGET], arguments].concat()).status;
    for red in ["fails", "missing", "needs_broken", "times_out"] {
        assert_eq!(status(&[&format!("--filter=^({red}|passes)$")]), 3, "{red}");
    }
    assert_eq!(status(&["--filter=^(script|skips|passes)$"]), 0);
    assert_eq!(status(&["--filter=^(script|passes)$", "--require-complete"]), 3);
    assert_eq!(status(&["--filter=^passes$", "--require-complete"]), 0);
    assert_eq!(project.test(&["build", BUDGET, "--label=racy"]).tests().count(), 1);
    assert_eq!(
        status(&["--filter=^(with_variable|passes)$", "--exclude-label=racy"]),
        0
    );
    for (filter, message) in [
        ("--filter=no such test", "no test matches"),
        ("--filter=disabled", "was skipped"),
        ("--filter=script|missing", "1 test could not be checked"),
    ] {
        let report = project.test(&["build", filter]);
        assert!(
            report.status == 3 && !report.is_complete() && report.stderr.contains(message),
            "{report:#?}"
        );
    }
    let (_, junit) = project
        .0
        .run(&["test", "build", "--filter=no such test", "--format=junit"]);
    assert!(junit.contains("<error message=\"no test matches"), "{junit}");
}

#[test]
fn meson_properties_are_honoured() {
    let project = Project::copy("properties", "meson").meson();
    let report = project.test(&["build", BUDGET]);
    assert_eq!(report.with("findings"), "with_variable", "{report:#?}");
    assert_eq!(report.with("clean"), "without_variable");
    assert_eq!(report.with("single-threaded"), "in_directory|should_fail");
    assert_eq!(report.with("skipped"), "skips");
    assert_eq!(report.with("failed-by-itself"), "should_fail_passes|times_out");
    assert_eq!(project.test(&["build", BUDGET, "--label=^racy$"]).tests().count(), 1);
}

#[test]
fn an_empty_or_uninstrumented_suite_is_an_error() {
    let project = Project::copy("fixtures", "nothing");
    let (status, output) = project.0.run(&["test", "."]);
    assert!(status == 2 && output.contains("source directory"), "{output}");
    project.must("cmake", &["-G", "Ninja", "-B", "build", "-DCMAKE_C_COMPILER=cc"]);
    project.rebuild();
    for path in ["build", "build/t"] {
        let report = project.test(&[path]);
        assert!(
            report.status == 3 && report.stderr.contains("not built with deadheat"),
            "{report:#?}"
        );
    }
    project.0.write("build/CTestTestfile.cmake", "");
    let report = project.test(&["build"]);
    assert!(
        report.status == 3 && !report.is_complete() && report.stderr.contains("no tests"),
        "{report:#?}"
    );
    let (_, printed) = project.0.run(&["test", "build"]);
    assert!(
        printed.contains("not fully checked: deadheat tested nothing."),
        "{printed}"
    );
}

#[test]
fn a_test_does_not_fail_for_what_another_test_has_proven_in_the_same_code() {
    let project = Project::copy("shared_code", "shared-code").cmake();
    let report = project.test(&["build", BUDGET]);
    assert_eq!(report.with("findings"), "hand_off_careless|transfer_careless");
    assert_eq!(report.named_by_findings(), "hand_off_careless|transfer_careless");
    assert_eq!(report.with("clean"), "hand_off_careful|transfer_careful");
}
