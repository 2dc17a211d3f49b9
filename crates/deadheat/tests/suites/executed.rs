//! A test counts as checked only if it ran, and whatever part of it runs is hunted.

use super::project::{BUDGET, Project};

#[test]
fn googletest_cases_run_alone_whatever_their_names() {
    let project = Project::copy("gtest-names", "gtest-names").cmake();
    let report = project.test(&["build", BUDGET]);
    assert_eq!(
        (report.status, &*report.with("findings")),
        (1, "Route.host:8080|Route.keep-alive|Route.two words"),
        "{:#}",
        report.json["tests"]
    );
    for variable in ["with_colon", "with_dash", "with_space"] {
        assert!(report.real_text().contains(variable), "{variable}");
    }
    assert_eq!(
        report.with("clean"),
        "Route.café|Route.caf\u{fffd}|Route.host*8080|Route.keep:alive|Route.keep_alive|Route.two\nlines"
    );
    assert_eq!(report.with("incomplete"), "renamed|selects_nothing");
}

#[test]
fn the_help_that_googletest_prints_for_a_mistyped_option_is_no_list_of_tests() {
    let project = Project::copy("partial-skip", "gtest-mistyped").cmake();
    let (status, output) = project
        .0
        .run(&["test", "build/backends", "--", "--gtest_fliter=Storage.*"]);
    assert_eq!(status, 3, "{output}");
    assert!(output.contains("1 test: 1 could not be checked"), "{output}");
    assert!(output.contains("no test case ran"), "{output}");
}

#[test]
fn a_command_that_selects_no_case_is_incomplete() {
    let project = Project::copy("doctest-commas", "doctest-commas").cmake();
    let report = project.test(&["build", BUDGET]);
    assert_eq!(report.with("incomplete"), "push, then pop|quiet_typo", "{report:#?}");
    assert_eq!(report.with("single-threaded"), "empty|quiet");
    assert_eq!(report.json["stats"]["remaining"][0]["reason"], "tests-not-executed");
    let (status, output) = project.0.run(&["test", "build", "--require-complete"]);
    assert_eq!(status, 3, "{output}");
    assert!(
        output.contains("] push, then pop (its command selects no test case)"),
        "{output}"
    );
}

#[test]
fn a_test_that_skips_in_part_is_hunted() {
    let project = Project::copy("partial-skip", "partial-skip").cmake();
    let report = project.test(&["build", BUDGET]);
    assert_eq!(
        (report.status, &*report.with("findings")),
        (1, "Storage.EveryBackend"),
        "{report:#?}"
    );
    assert!(report.real_text().contains("writes"));
    assert_eq!(report.with("skipped"), "Storage.NeedsHardware");
}

#[test]
fn junit_escapes_a_noncharacter_in_a_tests_output() {
    let project = Project::copy("noncharacter", "noncharacter");
    project.0.run(&["cc", "noncharacter.c", "-o", "t"]);
    for command in ["test", "hunt"] {
        let junit = project.0.tool(&[command, "--format=junit", "./t"]).output().unwrap();
        let junit = String::from_utf8(junit.stdout).unwrap();
        assert!(
            junit.contains("decoded \\u{ffff} wrongly") && !junit.contains('\u{ffff}'),
            "{junit}"
        );
    }
}
