//! `cargo deadheat test` with the options, runners and harnesses that `cargo test` has.

use super::project::{BUDGET, Project, Report};
use crate::programs::{dist, text};
use std::process::Command;

const TARGET: &str = "x86_64-unknown-linux-gnu";

fn cargo_deadheat(project: &Project, arguments: &[&str]) -> Command {
    let mut command = project.command(dist().join("bin/cargo-deadheat"), &[&["deadheat"], arguments].concat());
    for variable in ["CC", "CXX", "RUSTFLAGS", "CARGO_TARGET_DIR"] {
        command.env_remove(variable);
    }
    command
}

fn test(project: &Project, arguments: &[&str]) -> Command {
    cargo_deadheat(project, &[&["test", "--format=json", BUDGET], arguments].concat())
}

#[test]
fn the_command_line_and_the_runner_are_those_of_cargo_test() {
    let project = Project::copy("command-line", "command-line");
    let report = Report::of(test(&project, &["--no-fail-fast"]));
    let statuses = ["findings", "clean", "single-threaded"].map(|status| report.with(status));
    assert_eq!(statuses, ["racy", "locked", "needs_runner"], "{report:#?}");

    project.edit("src/main.rs", |text| text.replace("two(), 2)", "two(), 1 + 1)"));
    assert_eq!(Report::of(test(&project, &["--filter=locked"])).status, 0);
    let stored = Report::of(cargo_deadheat(&project, &["report", "--all", "--format=json"]));
    assert_eq!((stored.status, &*stored.with("findings")), (1, "racy"), "{stored:#?}");
    assert_eq!(stored.test("racy")["earlier_build"], true);
    assert_ne!(stored.test("locked")["earlier_build"], true);

    project.0.write("run it.sh", "export FROM_RUNNER=1\n\"$@\"\n");
    project.0.write("run.sh", "FROM_RUNNER=1 exec \"$@\"\n");
    let assert_passes = |command: Command| {
        let report = Report::of(command);
        assert_eq!(report.with("single-threaded"), "needs_runner", "{report:#?}");
        report
    };
    let configure = |text: &str| project.0.write(".cargo/config.toml", text);
    configure("[target.'cfg(unix)']\nrunner = ['sh', 'run it.sh']");
    let report = assert_passes(test(&project, &["-q", "needs_runner"]));
    assert!(report.json["notices"].to_string().contains("`sh 'run it.sh'`"));
    configure(&format!("[target.{TARGET}]\nrunner = 'true'"));
    let refused = test(&project, &[]).output().unwrap();
    assert!(refused.status.code() == Some(3) && text(&refused).contains("`true` did not start"));
    let setting = format!("target.{TARGET}.runner='sh run.sh'");
    assert_passes(test(&project, &["--config", &setting, "needs_runner"]));
    let mut with_variable = test(&project, &["needs_runner"]);
    with_variable.env("CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_RUNNER", "sh run.sh");
    assert_passes(with_variable);

    // The machine decides how far a short hunt gets, but only a complete one may pass.
    let hunt = cargo_deadheat(&project, &["hunt", "--budget=100ms", "--format=junit"]).output();
    let junit = text(&hunt.unwrap());
    assert!(junit.contains("Running `env"), "{junit}");
    let passes = junit.contains("name=\"nothing found\"");
    assert!(!(passes && junit.contains("incomplete")), "{junit}");
}

#[test]
#[ignore = "downloads and builds libtest-mimic"]
fn a_libtest_mimic_test_with_a_kind_is_run() {
    let report = Report::of(test(&Project::copy("libtest-mimic", "libtest-mimic"), &[]));
    assert_eq!(
        (report.status, &*report.with("findings")),
        (1, "[threads] counts_twice"),
        "{report:#?}"
    );
    assert!(report.real_text().contains("COUNT"));
    assert_eq!(report.with("single-threaded"), "does_nothing");
}
