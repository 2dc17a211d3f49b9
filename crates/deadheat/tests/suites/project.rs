//! A copy of a project in `inputs`, and the reports of `deadheat test` on it.

use crate::programs::{Place, dist, text};
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, Stdio};

/// Hunts end by themselves, long before this. A longer budget would select the thorough effort.
pub const BUDGET: &str = "--budget=60s";

pub struct Project(pub Place);

impl Project {
    /// Copies `inputs/NAME` into a directory of this test.
    pub fn copy(name: &str, test: &str) -> Project {
        let project = Project(Place::new(&format!("suites-{test}")));
        let sources = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("tests/suites/inputs")
            .join(name);
        project.must("cp", &["-r", &format!("{}/.", sources.display()), "."]);
        project
    }

    /// A command in the project's directory, with deadheat as its compiler.
    pub fn command(&self, program: impl AsRef<Path>, arguments: &[&str]) -> Command {
        let mut command = Command::new(program.as_ref());
        command
            .args(arguments)
            .current_dir(self.0.join(""))
            .stdin(Stdio::null());
        command.env("CC", dist().join("bin/deadheat-cc"));
        command.env("CXX", dist().join("bin/deadheat-c++"));
        command
    }

    pub fn must(&self, program: impl AsRef<Path>, arguments: &[&str]) {
        let output = self.command(program, arguments).output();
        let output = output.expect("the program is installed; see `cargo xtask deps --tests`");
        assert!(output.status.success(), "{arguments:?}: {}", text(&output));
    }

    /// Configures and builds in `build`.
    pub fn cmake(self) -> Project {
        self.must("cmake", &["-G", "Ninja", "-B", "build"]);
        self.rebuild();
        self
    }

    /// Configures and builds in `build`.
    pub fn meson(self) -> Project {
        self.must("meson", &["setup", "build"]);
        self.rebuild();
        self
    }

    pub fn rebuild(&self) {
        self.must("ninja", &["-C", "build", "-j2"]);
    }

    pub fn edit(&self, file: &str, change: impl FnOnce(String) -> String) {
        self.0.write(file, &change(self.read(file)));
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.0.join(file)).unwrap()
    }

    /// Runs a command of the tool with `--format json`.
    pub fn json(&self, command: &str, arguments: &[&str]) -> Report {
        Report::of(self.0.tool(&[&[command, "--format=json"], arguments].concat()))
    }

    pub fn test(&self, arguments: &[&str]) -> Report {
        self.json("test", arguments)
    }
}

#[derive(Debug)]
pub struct Report {
    pub status: i32,
    pub json: Value,
    pub stderr: String,
}

impl Report {
    pub fn of(mut command: Command) -> Report {
        let output = command.output().unwrap();
        Report {
            status: output.status.code().unwrap(),
            json: serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output))),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }

    pub fn tests(&self) -> impl Iterator<Item = &Value> {
        self.json["tests"].as_array().into_iter().flatten()
    }

    pub fn test(&self, name: &str) -> &Value {
        let found = self.tests().find(|test| test["name"] == name);
        found.unwrap_or_else(|| panic!("no test {name} in {:#}", self.json["tests"]))
    }

    /// The names of the tests with this status, sorted and joined by `|`.
    pub fn with(&self, status: &str) -> String {
        let tests = self.tests().filter(|test| test["status"] == status);
        let names: BTreeSet<&str> = tests.filter_map(|test| test["name"].as_str()).collect();
        Vec::from_iter(names).join("|")
    }

    fn real(&self) -> impl Iterator<Item = &Value> {
        let findings = self.json["findings"].as_array().unwrap().iter();
        findings.filter(|finding| finding["verdict"] != "suspected")
    }

    /// Its real findings, as JSON text.
    pub fn real_text(&self) -> String {
        self.real().map(Value::to_string).collect()
    }

    pub fn causes(&self) -> BTreeSet<&str> {
        self.real().map(|finding| finding["cause"].as_str().unwrap()).collect()
    }

    /// The tests that real findings name, sorted and joined by `|`.
    pub fn named_by_findings(&self) -> String {
        let names = self.real().flat_map(|finding| finding["tests"].as_array().unwrap());
        let names: BTreeSet<&str> = names.filter_map(Value::as_str).collect();
        Vec::from_iter(names).join("|")
    }

    pub fn is_complete(&self) -> bool {
        self.json["stats"]["complete"] == true
    }
}
