//! SARIF as code hosts need it.

#[path = "../../../report/tests/json_schema/mod.rs"]
mod json_schema;

use super::expect;
use crate::programs::Place;
use serde_json::Value;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

/// OASIS's schema, from the sources of the serde-sarif crate. That crate is a dependency only for a target that we never
/// build, so cargo downloads it and does not compile it.
static SCHEMA: LazyLock<Value> = LazyLock::new(|| {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args([
        "metadata",
        "--locked",
        "--format-version=1",
        "--filter-platform=x86_64-unknown-none",
    ]);
    let output = cargo.current_dir(env!("CARGO_MANIFEST_DIR")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let metadata: Value = serde_json::from_slice(&output.stdout).unwrap();
    let packages = metadata["packages"].as_array().unwrap();
    let package = packages
        .iter()
        .find(|package| package["name"] == "serde-sarif")
        .unwrap();
    let file = Path::new(package["manifest_path"].as_str().unwrap()).with_file_name("src/schema.json");
    // The pattern for `language`, which we do not write, has a stray bracket that strict validators refuse.
    let schema = fs::read_to_string(file).unwrap().replace("{2}]?$", "{2}$");
    serde_json::from_str(&schema).unwrap()
});

/// Checks a log against the schema and GitHub's further requirements, and returns its run.
fn validated(text: &str) -> Value {
    let log: Value = serde_json::from_str(text).unwrap();
    assert_eq!(json_schema::errors(&SCHEMA, &log), "");
    let run = &log["runs"][0];
    for result in run["results"].as_array().unwrap() {
        let rule = &run["tool"]["driver"]["rules"][result["ruleIndex"].as_u64().unwrap() as usize];
        assert_eq!(rule["id"], result["ruleId"]);
        assert!(
            ["shortDescription", "fullDescription", "help"]
                .iter()
                .all(|key| rule[key]["text"].is_string())
        );
        assert!(
            result["locations"][0]["physicalLocation"]["region"]["startLine"].is_u64(),
            "{result}"
        );
        assert!(result["partialFingerprints"]["primaryLocationLineHash"].is_string());
    }
    run.clone()
}

const SWAP_RACE: &str = "#include <pthread.h>\n#include <utility>\nint left = 1, right;\n\
    static void *work(void *) {\n  std::swap(left, right);\n  return nullptr;\n}\n\
    int main() { pthread_t t; pthread_create(&t, 0, work, 0); work(0); pthread_join(t, 0); return left + right - 1; }\n";

#[test]
fn a_race_inside_a_library_is_placed_in_the_users_file() {
    let place = Place::new("sarif");
    for directory in [".git", "build", "my src"] {
        fs::create_dir(place.join(directory)).unwrap();
    }
    place.write("my src/größe #1.cc", SWAP_RACE);
    let in_build = |arguments: &[&str]| place.tool(arguments).current_dir(place.join("build")).output().unwrap();
    assert!(
        in_build(&["c++", "-g", "-pthread", "../my src/größe #1.cc", "-o", "swap"])
            .status
            .success()
    );
    let hunted = in_build(&["hunt", "--runs=4", "--format=sarif", "--", "./swap"]);
    let run = validated(&String::from_utf8(hunted.stdout).unwrap());
    assert_eq!(run["invocations"][0]["executionSuccessful"], true);
    let [result] = &run["results"].as_array().unwrap()[..] else {
        panic!("{run:#}");
    };
    let location = &result["locations"][0]["physicalLocation"];
    assert_eq!(
        location["artifactLocation"]["uri"],
        "my%20src/gr%C3%B6%C3%9Fe%20%231.cc"
    );
    assert_eq!(location["region"]["startLine"], 5);
    assert_eq!(
        result["codeFlows"][0]["threadFlows"].as_array().unwrap().len(),
        2,
        "{result:#}"
    );
}

#[test]
fn every_kind_of_released_finding_is_valid() {
    let reports = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compatibility/releases/3e1c777");
    for name in [
        "hunt-atomicity",
        "hunt-deadlock",
        "hunt-free",
        "hunt-misuse",
        "hunt-races",
        "report",
        "scan",
    ] {
        let json = fs::read_to_string(reports.join(name).with_extension("json")).unwrap();
        let mut report: deadheat_campaign::report::Report = serde_json::from_str(&json).unwrap();
        let run = validated(&deadheat_campaign::report::sarif::text(&report, None));
        assert!(run["results"][0]["codeFlows"][0]["threadFlows"].is_array(), "{name}");

        // Without debug information there is no line.
        let finding = &mut report.findings[0];
        (finding.accesses, finding.threads, finding.story) = Default::default();
        (finding.ended_at, finding.misuse, finding.freed) = Default::default();
        validated(&deadheat_campaign::report::sarif::text(&report, None));
    }
}

#[test]
fn a_failed_hunt_is_not_successful() {
    let place = Place::new("sarif-failed");
    place.build("idle", "int main(void) { return 0; }");
    place.write("inputs", "a\nb\n");
    expect(
        &place,
        3,
        "hunt --inputs inputs --no-select --setup false --format sarif -o out.sarif -- ./idle",
    );
    let run = validated(&fs::read_to_string(place.join("out.sarif")).unwrap());
    assert_eq!(run["invocations"][0]["executionSuccessful"], false);
    assert_eq!(run["invocations"][0]["toolExecutionNotifications"][0]["level"], "error");
}
