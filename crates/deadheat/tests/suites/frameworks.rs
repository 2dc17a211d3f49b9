//! Test executables are split into their test cases, whatever characters the names have.

use super::project::{BUDGET, Project};
use crate::programs::dist;

fn assert_split(test: &str, flags: &[&str], selection: &str) {
    let project = Project::copy("frameworks", test);
    let compile = [&["-pthread", "-w", "cases.cpp", "-o", "cases"], flags].concat();
    project.must(dist().join("bin/deadheat-c++"), &compile);
    let report = project.test(&["cases", BUDGET]);
    assert_eq!(report.with("findings"), "counts, in parallel [1]", "{report:#?}");
    assert_eq!(
        report.with("single-threaded"),
        "#1 a\\b|*parallel [1]|- \"café\"|counts|counts? in parallel [1]|exclude:counts|~Queue()"
    );
    assert_eq!(report.with("failed-by-itself"), "-1 fails");
    assert!(project.0.join(".deadheat").is_dir());
    let selected = project.test(&["cases", BUDGET, "--", selection]);
    assert_eq!((selected.status, selected.tests().count()), (0, 1), "{selected:#?}");
    assert_eq!(selected.with("single-threaded"), "~Queue()");
}

#[test]
fn doctest() {
    assert_split("doctest", &[], "--test-case=*Queue*");
}

#[test]
#[ignore = "compiling Catch2 takes half a minute"]
fn catch2() {
    assert_split("catch2", &["-DCATCH=<catch2/catch.hpp>"], "*Queue*");
}

#[test]
fn utest() {
    let project = Project::copy("frameworks", "utest");
    project.must(dist().join("bin/deadheat-cc"), &["-pthread", "utest.c", "-o", "cases"]);
    let report = project.test(&["cases", BUDGET]);
    let names = ["findings", "single-threaded", "skipped"].map(|status| report.with(status));
    assert_eq!(names, ["Count.racing", "Count.alone", "Other.skipped"], "{report:#?}");
    let selected = project.test(&["cases", BUDGET, "--", "--filter=*.alone"]);
    assert_eq!((selected.status, selected.tests().count()), (0, 1), "{selected:#?}");
    let mistyped = project.test(&["cases", BUDGET, "--", "--filter=Count.missing"]);
    assert_eq!(mistyped.with("incomplete"), "cases", "{mistyped:#?}");
}

/// Builds `boost.cpp` with these arguments, and checks how it is split.
fn split_boost(test: &str, flags: &[&str]) -> Project {
    let project = Project::copy("frameworks", test);
    let compile = [&["-pthread", "-w", "boost.cpp", "-o", "cases"], flags].concat();
    project.must(dist().join("bin/deadheat-c++"), &compile);
    let report = project.test(&["cases", "--effort=quick"]);
    let names = ["findings", "single-threaded", "skipped", "failed-by-itself"].map(|status| report.with(status));
    let passing = "dependent|outer/prepares|rows/_0|typed<int>|typed<std__pair<char_ long>>";
    assert_eq!(
        names,
        ["outer/inner/racing", passing, "outer/off|unmet", "rows/_1"],
        "{report:#?}"
    );
    project
}

#[test]
fn boost_as_a_shared_library() {
    let project = split_boost("boost", &["-DBOOST_TEST_DYN_LINK", "-lboost_unit_test_framework"]);
    let selected = project.test(&["cases", BUDGET, "--", "--run_test=@late", "-t", "rows:!rows/_1"]);
    assert_eq!((selected.status, selected.tests().count()), (0, 3), "{selected:#?}");
    assert_eq!(selected.with("single-threaded"), "dependent|outer/prepares|rows/_0");
    let mistyped = project.test(&["cases", BUDGET, "--", "--run_test=racing"]);
    assert_eq!(mistyped.status, 3, "{mistyped:#?}");
    assert_eq!(mistyped.test("cases")["reason"], "its command selects no test case");
}

#[test]
#[ignore = "it compiles the test with Boost's headers once more"]
fn boost_as_a_static_library() {
    split_boost("boost-static", &["-l:libboost_unit_test_framework.a"]);
}

#[test]
#[ignore = "compiling all of Boost.Test takes half a minute"]
fn boost_as_headers() {
    split_boost("boost-headers", &["-DHEADER_ONLY"]);
}
