//! A suite is killed, or its disk fills, at seeded moments. A moment is the number of a write to the store.

use super::project::{Project, Report, STATUSES, STORE};
use crate::programs::text;
use serde_json::Value;
use std::collections::BTreeSet;
use std::os::unix::process::ExitStatusExt;
use std::process::Command;

struct Faults {
    project: Project,
    /// The writes of a whole run, into a new store and into `earlier`.
    writes: [u64; 2],
}

impl Faults {
    /// Keeps in `earlier` the store of a build without the race on `beans`. A stale "clean" would come from there.
    fn new(name: &str) -> Faults {
        let project = Project::new(name);
        project.0.write("faults.c", include_str!("faults.c"));
        let mut faults = Faults {
            project,
            writes: [0; 2],
        };
        faults.shell("cc -shared -fPIC -o faults.so faults.c");
        faults.project.build_library(&["-DFIXED"]);
        assert_eq!(faults.project.run_tests(&[]).statuses()["Beans"], "clean");
        faults.shell(&format!("mv {STORE} earlier"));
        faults.project.build_library(&[]);
        faults.writes = [false, true].map(|has_earlier| {
            let whole = Report::of(faults.test(has_earlier).arg("--format=json"));
            assert_eq!((whole.statuses(), whole.is_complete()), (STATUSES.into(), true));
            let count = std::fs::read_to_string(faults.project.0.join("writes"));
            count.unwrap().parse().unwrap()
        });
        faults
    }

    fn shell(&self, script: &str) {
        let mut shell = Command::new("sh");
        let output = shell.args(["-c", script]).current_dir(self.project.0.join(""));
        let output = output.output().unwrap();
        assert!(output.status.success(), "{script}: {}", text(&output));
    }

    /// Resets the store. With one job, the number of writes is the same in every run.
    fn test(&self, has_earlier: bool) -> Command {
        self.shell(&format!("rm -rf {STORE}; ! {has_earlier} || cp -r earlier {STORE}"));
        let mut command = self.project.test(&["-j1"]);
        command.env("LD_PRELOAD", self.project.0.join("faults.so"));
        command
    }

    /// One command for each of `count` equal parts of a run, with the fault at a pseudo-random moment in that part.
    fn spread(&self, fault: &str, count: u64) -> impl Iterator<Item = (Command, String)> {
        (0..count).map(move |seed| {
            let has_earlier = seed % 2 == 1;
            let part = self.writes[usize::from(has_earlier)] / count;
            let moment = 1 + seed * part + (seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) % part;
            let mut command = self.test(has_earlier);
            command.env("FAULT", fault).env("AT", moment.to_string());
            (command, format!("{fault} at write {moment}, seed {seed}"))
        })
    }

    /// Checks what the store says after a fault, and returns the number of its incomplete tests.
    fn check_store(&self, context: &str) -> usize {
        let stored = self.project.stored();
        // The fault came before the suite had stored anything, so no test has started.
        if stored.json.is_null() {
            assert_eq!(stored.status, Some(3), "{context}");
            return STATUSES.len();
        }
        let is_untouched = |test: &Value| test["earlier_build"] == true && test["remaining"][0].is_null();
        if context.starts_with("kill") && stored.tests().all(is_untouched) {
            assert!(!stored.is_complete(), "{context}");
            return STATUSES.len();
        }
        // A finding of the earlier build needs that build.
        if stored
            .tests()
            .all(|test| test["earlier_build"] != true || test["status"] != "findings")
        {
            let (_, report) = self.project.0.run(&["report", "--all", "--store", STORE]);
            self.project.assert_replays(&report);
        }
        stored.assert_truthful(context)
    }

    fn assert_recovers(&self, context: &str) {
        assert_eq!(self.project.run_tests(&[]).statuses(), STATUSES.into(), "{context}");
        let stored = self.project.stored();
        assert_eq!(
            (stored.statuses(), stored.is_complete()),
            (STATUSES.into(), true),
            "{context}"
        );
    }
}

fn kill(name: &str, moments: u64) {
    let faults = Faults::new(name);
    let mut incomplete = BTreeSet::new();
    for (number, (mut command, context)) in faults.spread("kill", moments).enumerate() {
        let output = command.output().unwrap();
        assert_eq!(output.status.signal(), Some(9), "{context}: {}", text(&output));
        incomplete.insert(faults.check_store(&context));
        // A test whose line was printed has its result.
        let stored = faults.project.stored();
        for (name, status) in STATUSES.iter().filter(|(name, _)| text(&output).contains(name)) {
            assert_eq!(stored.statuses()[name], *status, "{context}");
        }
        if number % 4 == 2 {
            faults.assert_recovers(&context);
        }
    }
    assert!(
        incomplete.len() > 2,
        "the kills must hit different tests: {incomplete:?}"
    );
}

fn fill(name: &str, moments: u64) {
    let faults = Faults::new(name);
    let mut tokens = 0;
    for fault in ["full", "brief"] {
        for (mut command, context) in faults.spread(fault, moments) {
            let output = command.output().unwrap();
            let report = text(&output);
            assert!(matches!(output.status.code(), Some(1 | 3)), "{context}: {report}");
            for (name, status) in STATUSES {
                let line = report.lines().find(|line| line.contains(&format!("s] {name}")));
                let line = line.unwrap_or_else(|| panic!("{context}: no {name} in {report}"));
                let printed = line.split('[').next().unwrap().trim();
                let result = if status == "findings" { "failed" } else { "passed" };
                assert!([result, "not checked"].contains(&printed), "{context}: {line}");
            }
            faults.project.assert_replays(&report);
            let unstored = report
                .lines()
                .find_map(|line| line.split_once(" could not be stored, so"));
            for id in unstored.iter().flat_map(|(ids, _)| ids.split([' ', ','])) {
                assert!(!report.contains(&format!("Fix {id}, and check")), "{context}: {report}");
            }
            tokens += report.matches(" replay dh1.").count();
            faults.check_store(&context);
        }
        faults.assert_recovers(fault);
    }
    assert!(tokens > 1, "some findings must have been left unstored");
}

#[test]
fn a_suite_is_killed_at_20_moments() {
    kill("kill", 20);
}

#[test]
fn the_disk_fills_at_5_moments_for_good_and_at_5_briefly() {
    fill("fill", 5);
}

#[test]
#[ignore = "runs the suite 300 times"]
fn faults_at_many_more_moments() {
    kill("kill-many", 120);
    fill("fill-many", 80);
}
