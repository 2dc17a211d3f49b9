//! A project that is set up for ThreadSanitizer works with only its compiler changed.

mod annotated_locks;
mod exemptions;
mod flags;
mod options;

use crate::programs::{Place, dist, text};
use serde_json::Value;
use std::collections::BTreeSet;
use std::process::Command;

/// A directory with a copy of `inputs/NAME`.
fn copy_of(name: &str, test: &str) -> Place {
    let place = Place::new(&format!("tsan-{test}"));
    let inputs = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/thread_sanitizer/inputs");
    shell(&place, &format!("cp -r '{inputs}/{name}/.' ."));
    place
}

/// Runs a script with deadheat as `$CC` and `$CXX`, and returns its output.
fn shell(place: &Place, script: &str) -> String {
    let mut command = Command::new("sh");
    command.args(["-ec", script]).current_dir(place.join(""));
    command.env("CC", dist().join("bin/deadheat-cc"));
    command.env("CXX", dist().join("bin/deadheat-c++"));
    command.env("DEADHEAT_CACHE", place.join("cache"));
    let output = command.output().unwrap();
    assert!(output.status.success(), "{script}: {}", text(&output));
    text(&output)
}

struct Report {
    status: i32,
    json: Value,
}

/// Runs `hunt` or `test` from scratch, with this value of `TSAN_OPTIONS`.
fn run(place: &Place, command: &str, tsan_options: &str, arguments: &[&str]) -> Report {
    let _ = std::fs::remove_dir_all(place.join("store"));
    let mut tool = place.tool(&[
        command,
        "-j1",
        "--effort=normal",
        "--budget=20m",
        "--timeout=10m",
        "--store=store",
        "--format=json",
    ]);
    let output = tool.args(arguments).env("TSAN_OPTIONS", tsan_options).output().unwrap();
    Report {
        status: output.status.code().unwrap(),
        json: serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output))),
    }
}

impl Report {
    /// The values at this JSON pointer in the proven findings, sorted and joined by spaces.
    fn proven(&self, pointer: &str) -> String {
        let findings = self.json["findings"].as_array().unwrap().iter();
        let proven = findings.filter(|finding| finding["verdict"] != "suspected");
        let values = proven.map(|finding| finding.pointer(pointer).and_then(Value::as_str).unwrap_or("?"));
        Vec::from_iter(values.collect::<BTreeSet<_>>()).join(" ")
    }

    /// The variables with a proven race.
    fn races(&self) -> String {
        self.proven("/object/name")
    }

    /// The tests with this status, sorted and joined by spaces.
    fn tests(&self, status: &str) -> String {
        let tests = self.json["tests"].as_array().unwrap().iter();
        let names = tests.filter(|test| test["status"] == status);
        let names: BTreeSet<&str> = names.map(|test| test["name"].as_str().unwrap()).collect();
        Vec::from_iter(names).join(" ")
    }

    #[track_caller]
    fn must_note(&self, text: &str) {
        let notices = self.json["notices"].to_string();
        assert!(notices.contains(text), "{notices}");
    }
}
