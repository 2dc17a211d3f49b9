//! A small CTest suite whose code is in a shared library, and its reports.

use crate::programs::{Place, text};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

/// `Beans` and `Locked` have the same command, and differ in their environment.
const TESTS: &str = "
add_test(Apples ../tests apples)
add_test(Single ../tests single)
add_test(Locked ../tests)
add_test(Beans ../tests)
set_tests_properties(Locked PROPERTIES ENVIRONMENT KIND=locked)
set_tests_properties(Beans PROPERTIES ENVIRONMENT KIND=beans)
";

/// The statuses of a whole run.
pub const STATUSES: [(&str, &str); 4] = [
    ("Apples", "findings"),
    ("Beans", "findings"),
    ("Locked", "clean"),
    ("Single", "single-threaded"),
];

pub const STORE: &str = "build/.deadheat";

pub struct Project(pub Place);

impl Project {
    pub fn new(name: &str) -> Project {
        let project = Project(Place::new(&format!("durability-{name}")));
        std::fs::create_dir(project.0.join("build")).unwrap();
        project.0.write("build/CTestTestfile.cmake", TESTS);
        project.build_library(&[]);
        project.build_program("");
        project
    }

    pub fn build_library(&self, flags: &[&str]) {
        let flags = [&["-O1", "-shared", "-fPIC"], flags].concat();
        self.0.build_with("cc", "library.c", include_str!("subject.c"), &flags);
    }

    /// `extra` is further source text, which makes it another build.
    pub fn build_program(&self, extra: &str) {
        let source =
            format!("{extra} int run(const char *); int main(int n, char **words) {{ return run(words[1]); }}");
        let library = self.0.join("library");
        self.0
            .build_with("cc", "tests.c", &source, &[library.to_str().unwrap()]);
    }

    /// `deadheat test`, without any time limit.
    pub fn test(&self, options: &[&str]) -> Command {
        self.0
            .tool(&[&["test", "build", "--runs=1", "--walks=0"], options].concat())
    }

    pub fn run_tests(&self, options: &[&str]) -> Report {
        Report::of(self.test(options).arg("--format=json"))
    }

    /// `deadheat report --all`.
    pub fn stored(&self) -> Report {
        Report::of(&mut self.0.tool(&["report", "--all", "--store", STORE, "--format=json"]))
    }

    /// Runs each replay command of a text report in a shell, and asserts that it repeats its finding.
    pub fn assert_replays(&self, report: &str) {
        let tool = self.0.tool(&[]);
        let directory = std::path::Path::new(tool.get_program()).parent().unwrap();
        let path = format!("{}:{}", directory.display(), std::env::var("PATH").unwrap());
        let headings = report
            .lines()
            .filter(|line| line.starts_with('F') && line.contains("data race on"));
        let commands: Vec<&str> = report.lines().filter_map(|l| l.strip_prefix("  replay: ")).collect();
        let ids: BTreeSet<_> = headings.clone().map(|line| line.split(' ').next()).collect();
        assert_eq!(ids.len(), commands.len(), "ids must be unique: {report}");
        for (heading, command) in headings.zip(commands) {
            let mut shell = Command::new("sh");
            shell.args(["-c", command]).env("PATH", &path);
            let output = shell.current_dir(self.0.join("")).output().unwrap();
            let variable = heading.split('`').nth(1).unwrap();
            let is_same = command.contains(" dh1.") || text(&output).contains(&format!("`{variable}`"));
            assert!(output.status.success() && is_same, "{command}: {}", text(&output));
        }
    }
}

/// A JSON report; null if the command wrote none.
#[derive(Debug)]
pub struct Report {
    pub status: Option<i32>,
    pub json: Value,
    pub stderr: String,
}

impl Report {
    pub fn of(command: &mut Command) -> Report {
        let output = command.output().unwrap();
        Report {
            status: output.status.code(),
            json: serde_json::from_slice(&output.stdout).unwrap_or_default(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }

    pub fn tests(&self) -> impl Iterator<Item = &Value> {
        self.json["tests"].as_array().into_iter().flatten()
    }

    pub fn statuses(&self) -> BTreeMap<&str, &str> {
        let pairs = self
            .tests()
            .map(|test| test["name"].as_str().zip(test["status"].as_str()));
        pairs.map(Option::unwrap).collect()
    }

    pub fn is_complete(&self) -> bool {
        self.json["stats"]["complete"] == true
    }

    /// Asserts that every test is named, and has the status of a whole run or is incomplete. Returns how many are.
    pub fn assert_truthful(&self, context: &str) -> usize {
        let statuses = self.statuses();
        // If an error has left a test without a hunt, the stored findings of its command are listed beside it.
        let is_beside = |hunt: &&Value| {
            let is_cut = |test: &Value| test["status"] == "incomplete" && test["command"] == hunt["command"];
            let is_test = STATUSES.iter().any(|(name, _)| hunt["name"] == *name);
            !is_test && hunt["status"] == "findings" && self.tests().any(is_cut)
        };
        assert_eq!(
            self.tests().filter(|test| !is_beside(test)).count(),
            STATUSES.len(),
            "{context}: {statuses:?} {}",
            self.stderr
        );
        let others = STATUSES.iter().filter(|(name, status)| statuses[name] != *status);
        let others: Vec<&str> = others.map(|(name, _)| statuses[name]).collect();
        assert!(
            others.iter().all(|status| *status == "incomplete"),
            "{context}: {statuses:?}"
        );
        assert!(others.is_empty() || !self.is_complete(), "{context}");
        others.len()
    }
}
