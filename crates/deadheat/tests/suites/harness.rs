//! Every run is judged as CTest or Meson would judge it.

use super::project::{BUDGET, Project, Report};
use serde_json::Value;

fn finding<'a>(report: &'a Report, test: &str) -> &'a Value {
    let id = &report.test(test)["findings"][0];
    let mut findings = report.json["findings"].as_array().unwrap().iter();
    let found = findings.find(|finding| finding["id"] == *id);
    found.unwrap_or_else(|| panic!("{test}: {report:#?}"))
}

fn assert_harmful(finding: &Value, variable: &str, failure: &str) {
    assert!(
        finding["verdict"] == "harmful" && finding["kind"] == "atomicity-violation",
        "{finding:#}"
    );
    assert!(
        finding["harm"]["detail"].as_str().unwrap().contains(failure),
        "{finding:#}"
    );
    assert!(finding.to_string().contains(variable), "{finding:#}");
}

#[test]
fn output_patterns_judge_the_hunt_and_later_commands() {
    let project = Project::copy("ctest-output", "ctest-output").cmake();
    let report = project.test(&["build", BUDGET]);
    assert_eq!(report.status, 1);
    assert_harmful(finding(&report, "must_not_say_error"), "sold", "`ERROR`");
    let missing = finding(&report, "must_say_all_good");
    assert_harmful(missing, "returned", "`all good`");
    assert_eq!(project.test(&["build", BUDGET]).causes(), report.causes());

    let (id, store) = (missing["id"].as_str().unwrap(), "--store=build/.deadheat");
    assert_eq!(project.0.run(&["bundle", store, id, "-o", "bug.dhb"]).0, 0);
    for arguments in [&["replay", store, id][..], &["replay", "./bug.dhb"]] {
        let (status, output) = project.0.run(arguments);
        assert!(
            status == 0 && output.contains("does not match PASS_REGULAR"),
            "{output}"
        );
    }
    let token = missing["replay"].as_str().unwrap();
    let (status, output) = project.0.run(&["replay", token, "--", "build/stock", "return"]);
    assert!(status == 0 && output.contains("an update was lost"), "{output}");

    let verify_after = |old: &str, new: &str| {
        project.edit("stock.c", |text| text.replace(old, new));
        project.rebuild();
        project.0.run(&["verify", store, BUDGET, id])
    };
    let (status, output) = verify_after("an update was lost", "one update is missing");
    assert_eq!(status, 1, "{output}");
    let (status, output) = verify_after("atomic_store(&returned, atomic_load(&returned) + 1)", "returned++");
    assert_eq!(status, 0, "{output}");
}

#[test]
fn a_failed_tap_result_is_a_failure() {
    let report = Project::copy("meson-tap", "meson-tap").meson().test(&["build", BUDGET]);
    assert_eq!(report.status, 1);
    assert_harmful(finding(&report, "leader"), "taken", "not ok 2");
}

/// Tests that are named `bad_*` have findings, and those named `good_*` are clean.
fn assert_as_named(report: &Report, variables: &str) {
    for test in report.tests() {
        match test["name"].as_str().unwrap().split('_').next().unwrap() {
            "bad" => assert_eq!(test["status"], "findings", "{test:#}"),
            "good" => assert_eq!(test["status"], "clean", "{test:#}"),
            _ => {}
        }
    }
    let printed = report.test("environment")["output"].as_str().unwrap();
    assert_eq!(printed.replace("ok - ", "").replace('\n', " "), variables);
}

#[test]
fn ctests_rules_hold_under_every_schedule() {
    let report = Project::copy("harness", "harness-ctest")
        .cmake()
        .test(&["build", BUDGET]);
    assert_eq!(report.tests().count(), 9);
    assert_as_named(&report, "CTEST_INTERACTIVE_DEBUG_MODE=1 A=own");
}

#[test]
fn mesons_rules_hold_under_every_schedule() {
    let report = Project::copy("harness", "harness-meson")
        .meson()
        .test(&["build", BUDGET]);
    assert_eq!((report.tests().count(), &*report.with("skipped")), (9, "excluded"));
    assert_as_named(&report, "MALLOC_PERTURB_=165 MESON_TEST_ITERATION=1 A=setup");
}
