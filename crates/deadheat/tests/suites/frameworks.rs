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
