//! `verify` passes a finding of a suite only if its test still runs.

use super::project::Project;

/// Writes the header that chooses a version of `count.c`.
fn choose(project: &Project, atomic: &str, rounds: u32, status: i32) {
    let header = format!("#define ATOMIC {atomic}\n#define ROUNDS {rounds}\n#define STATUS {status}\n");
    project.0.write("mode.h", &header);
}

#[track_caller]
fn expect(project: &Project, options: &[&str], status: i32, answer: &str, reason: &str) {
    let report = project.json("verify", &[&["F1", "-j1"], options].concat());
    let given = report.json["reason"].as_str().unwrap_or_default();
    assert!(
        report.status == status && report.json["answer"] == answer && given.contains(reason),
        "status {}, answer {}: {given}",
        report.status,
        report.json["answer"]
    );
}

#[test]
fn a_cargo_test_that_was_renamed_or_ignored_is_not_fixed() {
    let project = Project::copy("verified", "verified-cargo");
    let manifest = "[package]\nname = \"stack\"\nedition = \"2021\"\n[lib]\npath = \"stack.rs\"\n";
    project.0.write("Cargo.toml", manifest);
    assert_eq!(project.0.run(&["test", "-j1"]).0, 1);
    project.edit("stack.rs", |source| source.replace("fn pops()", "fn pops_once()"));
    expect(&project, &[], 3, "not-run", "renamed, removed or disabled");
    project.edit("stack.rs", |source| {
        source.replace("fn pops_once()", "#[ignore] fn pops()")
    });
    expect(&project, &[], 3, "not-run", "ignored");
}

#[test]
fn a_makefile_and_its_scripts_must_still_start_the_test() {
    let project = Project::copy("verified", "verified-make");
    std::fs::remove_file(project.0.join("CMakeLists.txt")).unwrap();
    project.0.write(
        "Makefile",
        "check: count\n\tsh run.sh\ncount: count.c\n\t$(CC) -pthread count.c -o count\n",
    );
    project.0.write("run.sh", "./count fast\n");
    choose(&project, "", 0, 0);
    assert_eq!(project.0.run(&["test", "-j1"]).0, 1);
    choose(&project, "_Atomic", 0, 0);
    for script in ["./count quick\n", "true\n"] {
        project.0.write("run.sh", script);
        expect(&project, &[], 3, "not-run", "no longer has a test `count fast`");
    }
    project.0.write("run.sh", "./count quick\n./count fast\n");
    expect(&project, &[], 0, "not-reproduced", "");
}

#[test]
fn ctest_and_the_configuration_file_must_still_run_the_test() {
    let project = Project::copy("verified", "verified-ctest");
    choose(&project, "", 0, 0);
    let project = project.cmake();
    assert_eq!(project.test(&["build", "--store=.deadheat"]).status, 1);
    choose(&project, "_Atomic", 0, 42);
    for (old, new, reason) in [
        ("LABELS", "SKIP_RETURN_CODE 42 LABELS", "skips itself"),
        ("SKIP_RETURN_CODE 42", "DISABLED ON", "`adds` is now disabled"),
        ("adds", "sums", "no longer has a test `adds`"),
    ] {
        project.edit("CMakeLists.txt", |text| text.replace(old, new));
        project.rebuild();
        expect(&project, &[], 3, "not-run", reason);
    }
    project.edit("CMakeLists.txt", |text| {
        text.replace("sums", "adds").replace("DISABLED ON", "")
    });
    choose(&project, "_Atomic", 0, 0);
    project.rebuild();
    project
        .0
        .write("deadheat.toml", "[[override]]\nlabel = 'small'\nskip = true\n");
    expect(&project, &[], 3, "not-run", "the configuration file skips");
    expect(&project, &["--no-config"], 0, "not-reproduced", "");
}

#[test]
#[ignore = "the test and its verification each spend the price of a suite"]
fn a_long_test_is_verified_for_the_price_of_a_suite() {
    let project = Project::copy("verified", "verified-long");
    choose(&project, "", 500_000, 0);
    let project = project.cmake();
    assert_eq!(project.test(&["build", "--store=.deadheat"]).status, 1);
    choose(&project, "\n#define HAND_OFF", 500_000, 0);
    project.rebuild();
    expect(&project, &[], 1, "still-there", "");
    choose(&project, "_Atomic", 500_000, 0);
    project.rebuild();
    expect(&project, &[], 0, "not-reproduced", "");
}
