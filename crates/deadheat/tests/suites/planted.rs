//! Each kind of bug, in the first, a middle and the last test of each kind of harness, with and without a cache.

use super::project::{BUDGET, Project, Report};
use crate::programs::dist;
use serde_json::Value;

/// The bugs of `planted.c`.
const BUGS: [&str; 4] = ["RACE", "LOST_UPDATE", "DEADLOCK", "OUTPUT"];
/// The ways in which a test of `planted.c` does not pass under any schedule.
const FAULTS: [&str; 3] = ["FAILS", "CRASHES", "NEVER_ENDS"];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Harness {
    /// A command that compares each output with the expected one.
    Command,
    /// A command that reads TAP through a pipe, which hides the exit status.
    Pipe,
    /// `deadheat launch`, as Automake's TAP driver starts it, and a merge.
    Launch,
    CTest,
    CTestScript,
    GoogleTest,
    Meson,
    Doctest,
    Catch2,
    Pytest,
    Cargo,
}

const HARNESSES: [Harness; 7] = {
    use Harness::*;
    [Command, Pipe, Launch, CTest, CTestScript, GoogleTest, Meson]
};

/// These take long to build or to start.
const SLOW_HARNESSES: [Harness; 4] = [Harness::Doctest, Harness::Catch2, Harness::Pytest, Harness::Cargo];

const MANIFEST: &str =
    "[package]\nname = 'cases'\nedition = '2024'\n[[test]]\nname = 'cases'\npath = 'cases.rs'\n[workspace]\n";
/// Links `libplanted.a` again whenever it has changed.
const BUILD_SCRIPT: &str = r#"fn main() {
    println!("cargo::rustc-link-search={}\ncargo::rerun-if-changed=libplanted.a", env!("CARGO_MANIFEST_DIR"));
}"#;

fn build(project: &Project, harness: Harness, bug: &str, at: usize) {
    let cases = |flags: &str, libraries: &str| {
        format!(
            "{{ test -e cases.o || $CXX {flags} -c cases.cpp; }} && $CXX -pthread cases.o planted.o {libraries} -o cases"
        )
    };
    let link = match harness {
        Harness::GoogleTest => cases("", "-lgtest_main -lgtest"),
        Harness::Doctest => cases("-DDOCTEST", ""),
        Harness::Catch2 => cases("-DCATCH2", ""),
        Harness::Pytest => "$CC -shared -pthread planted.o -o libplanted.so".into(),
        Harness::Cargo => "ar crs libplanted.a planted.o".into(),
        _ => "$CC -g -pthread main.c planted.o -o t".into(),
    };
    let script = format!("$CC -g -O1 -fPIC -c -DBUG={bug} -DAT={at} planted.c && {link}");
    project.must("sh", &["-c", &script]);
}

fn run(project: &Project, harness: Harness) -> Report {
    let each = |check: &str| project.test(&[BUDGET, "--command", &format!("for n in 1 2 3; do {check}; done")]);
    match harness {
        Harness::Command => each("timeout 20 ./t $n > $n.log; grep -q 'total 2' $n.log || true"),
        Harness::Pipe => each("TAP=1 timeout 20 ./t $n | cat"),
        Harness::Launch => {
            for number in ["1", "2", "3"] {
                let mut launch = project.0.tool(&["launch", BUDGET, "timeout", "20", "./t", number]);
                launch.env("TAP", "1").output().unwrap();
            }
            project.json("merge", &[".deadheat/launched", "--store=merged"])
        }
        Harness::CTest => project.test(&["build", BUDGET, "--filter=^direct"]),
        Harness::CTestScript => project.test(&["build", BUDGET, "--filter=^script"]),
        Harness::GoogleTest | Harness::Doctest | Harness::Catch2 => {
            project.test(&["build", BUDGET, "--filter=Planted"])
        }
        Harness::Pytest => project.test(&["--pytest", "--python=/usr/bin/python3", BUDGET, "test_planted.py"]),
        Harness::Cargo => {
            let arguments = ["deadheat", "test", "--format=json", "--store=.deadheat", BUDGET];
            Report::of(project.command(dist().join("bin/cargo-deadheat"), &arguments))
        }
        Harness::Meson => project.test(&["build", BUDGET]),
    }
}

fn check(project: &Project, harness: Harness, bug: &str, at: usize, has_cache: bool) {
    let clean = |report: &Report| report.tests().filter(|test| test["status"] == "clean").count();
    project.must("rm", &["-rf", ".deadheat", "build/.deadheat", "merged"]);
    if has_cache {
        build(project, harness, "NONE", at);
        let report = run(project, harness);
        assert_eq!(
            (clean(&report), report.is_complete()),
            (3, true),
            "{harness:?}: {report:#?}"
        );
    }
    build(project, harness, bug, at);
    let report = run(project, harness);
    let is_buggy = |test: &&Value| test["name"].as_str().unwrap().ends_with(&at.to_string());
    let test = report.tests().find(is_buggy);
    let context = format!("{bug} in test {at} of {harness:?}: {report:#?}");
    let test = test.expect(&context);
    // Nothing tells deadheat which output these scripts accept.
    if bug == "OUTPUT" && matches!(harness, Harness::Command | Harness::CTestScript) {
        assert_eq!(test["remaining"][0]["reason"], "unchecked-output", "{context}");
        assert!(
            test["notices"].to_string().contains("`total 1` instead of `total 2`"),
            "{context}"
        );
    } else {
        assert_eq!((report.status, &test["status"]), (1, &"findings".into()), "{context}");
    }
    assert_eq!(clean(&report), 2, "{context}");
}

/// A test that does not pass gives exit status 3.
fn check_fault(project: &Project, harness: Harness, fault: &str, at: usize) {
    project.must("rm", &["-rf", ".deadheat", "build/.deadheat", "merged"]);
    // On a slow machine this limit stops the other tests too, which changes nothing that is asserted.
    project.0.write(
        "deadheat.toml",
        if fault == "NEVER_ENDS" { "timeout = '1s'" } else { "" },
    );
    build(project, harness, fault, at);
    let report = match harness {
        // The usual command accepts every exit status, and so would deadheat.
        Harness::Command => project.test(&[
            BUDGET,
            "--command",
            "for n in 1 2 3; do ./t $n || failed=1; done; test -z $failed",
        ]),
        _ => run(project, harness),
    };
    let context = format!("{fault} in test {at} of {harness:?}: {report:#?}");
    let mut own = report
        .tests()
        .filter(|test| test["name"].as_str().unwrap().contains(&at.to_string()));
    let is_red = |test: &Value| test["status"] == "failed-by-itself" || test["unchecked"] == true;
    assert!(report.status == 3 && own.any(is_red), "{context}");
    assert!(
        fault == "NEVER_ENDS" || report.with("clean").split('|').count() == 2,
        "{context}"
    );
}

/// Checks those of the three faults of each harness that `is_chosen` names by their numbers.
fn check_faults(harnesses: &[Harness], is_chosen: impl Fn(usize, usize) -> bool) {
    for (number, &harness) in harnesses.iter().enumerate() {
        let project = configured(harness);
        for fault in (0..FAULTS.len()).filter(|fault| is_chosen(number, *fault)) {
            check_fault(&project, harness, FAULTS[fault], (number + fault) % 3 + 1);
        }
    }
}

fn configured(harness: Harness) -> Project {
    let project = Project::copy("planted", "planted");
    build(&project, harness, "NONE", 0);
    match harness {
        Harness::CTest | Harness::CTestScript | Harness::GoogleTest | Harness::Doctest | Harness::Catch2 => {
            project.must("cmake", &["-G", "Ninja", "-B", "build"])
        }
        Harness::Meson => project.must("meson", &["setup", "build"]),
        Harness::Cargo => {
            project.0.write("Cargo.toml", MANIFEST);
            project.0.write("build.rs", BUILD_SCRIPT);
        }
        _ => {}
    }
    project
}

/// Checks those of the 24 combinations of each harness that `is_chosen` names by their numbers.
fn check_all(harnesses: &[Harness], is_chosen: impl Fn(usize, usize) -> bool) {
    for (number, &harness) in harnesses.iter().enumerate() {
        let project = configured(harness);
        // Nothing in `cargo test` judges a test's output.
        let applies = |combination: usize| (harness, BUGS[combination % 4]) != (Harness::Cargo, "OUTPUT");
        for combination in (0..24).filter(|combination| applies(*combination) && is_chosen(number, *combination)) {
            check(
                &project,
                harness,
                BUGS[combination % 4],
                combination % 3 + 1,
                combination >= 12,
            );
        }
    }
}

/// Each harness gets the bug in its output, and one more that `PROPTEST_RNG_SEED` chooses.
#[test]
fn no_harness_calls_a_planted_bug_clean() {
    let seed: usize = std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().unwrap());
    check_all(&HARNESSES, |harness, combination| {
        combination == harness % 3 * 4 + 3 || combination == (seed + harness * 7) % 24
    });
}

#[test]
#[ignore = "168 combinations"]
fn no_harness_calls_any_planted_bug_clean() {
    check_all(&HARNESSES, |_, _| true);
}

#[test]
#[ignore = "90 combinations"]
fn no_slow_harness_calls_any_planted_bug_clean() {
    check_all(&SLOW_HARNESSES, |_, _| true);
}

#[test]
fn no_harness_passes_a_test_that_fails_or_crashes() {
    check_faults(&HARNESSES, |harness, fault| fault == harness % 2);
}

#[test]
#[ignore = "33 combinations, a third of which wait for time limits"]
fn no_harness_passes_any_test_that_fails_crashes_or_never_ends() {
    check_faults(&[&HARNESSES[..], &SLOW_HARNESSES].concat(), |_, _| true);
}

#[test]
fn a_launched_shard_hunts_its_own_cases() {
    let project = Project::copy("planted", "planted-shards");
    build(&project, Harness::GoogleTest, "LOST_UPDATE", 2);
    let shard = |index: &str, count: &str| {
        let mut launch = project
            .0
            .tool(&["launch", BUDGET, "--format=json", "-o", "report.json", "./cases"]);
        launch
            .envs([("GTEST_SHARD_INDEX", index), ("GTEST_TOTAL_SHARDS", count)])
            .output()
            .unwrap();
        let report: Value = serde_json::from_slice(&std::fs::read(project.0.join("report.json")).unwrap()).unwrap();
        let result = |test: &Value| {
            format!(
                "{} {}",
                test["name"].as_str().unwrap(),
                test["status"].as_str().unwrap()
            )
        };
        Vec::from_iter(report["tests"].as_array().unwrap().iter().map(result))
    };
    assert_eq!(shard("0", "2"), ["Planted.Test1 clean", "Planted.Test3 clean"]);
    assert_eq!(shard("1", "2")[0], "Planted.Test2 findings");
    assert_eq!(shard("3", "4"), ["cases skipped"]);
}
