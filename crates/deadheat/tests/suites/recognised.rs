//! `deadheat test` without an argument in the sources of a project, and what coding agents and CI read from it.

use super::project::{Project, Report};
use crate::programs::{text, tool};
use serde_json::{Value, json};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// The counter, with the file of only one build system.
fn counter(file: &str) -> Project {
    let project = Project::copy("counter", "recognised");
    for other in ["CMakeLists.txt", "meson.build", "Makefile"]
        .iter()
        .filter(|other| **other != file)
    {
        std::fs::remove_file(project.0.join(other)).unwrap();
    }
    project
}

fn fix(project: &Project) {
    project.edit("src/counter.h", |header| header.replace("LOCKS 0", "LOCKS 1"));
}

fn brief(project: &Project, arguments: &[&str]) -> Report {
    Report::of(project.0.tool(&[arguments, &["--format", "brief"]].concat()))
}

fn assert_found_and_fixed(project: &Project) {
    let found = brief(project, &["test"]);
    let finding = &found.json["findings"][0];
    assert_eq!((found.status, &finding["verdict"]), (1, &json!("harmful")), "{found:?}");
    assert_eq!(finding["locations"][0]["at"], "src/counter.c:11", "{finding}");
    assert_eq!(finding["locations"][0]["source"], "counter->value++;");
    let id = finding["id"].as_str().unwrap();
    assert_eq!(brief(project, &["report", id]).json["findings"][0]["id"], id);
    assert_eq!(project.0.run(&["replay", id]).0, 0);

    // Its old line numbers would mark other statements.
    project.edit("src/counter.c", |source| format!("\n{source}"));
    assert!(brief(project, &["report", id]).json["findings"][0]["locations"][0]["source"].is_null());
    for format in ["human", "html"] {
        let (_, report) = project.0.run(&["report", "--format", format, id]);
        assert!(
            report.contains("the file has changed") && !report.contains("value++"),
            "{report}"
        );
    }
    project.edit("src/counter.c", |source| source[1..].into());
    assert!(project.0.run(&["report", id]).1.contains("counter->value++;"));

    fix(project);
    let verify = |options: &[&str]| project.0.run(&[&["verify", id], options].concat());
    assert_eq!(verify(&["--no-build"]).0, 1);
    let (status, printed) = verify(&[]);
    assert!(status == 0 && printed.contains("not reproduced"), "{printed}");
    assert!(!printed.contains(" at ../"), "{printed}");
    assert_eq!(project.0.run(&["test"]).0, 0);
}

#[test]
fn a_cmake_project_is_built_with_its_tests_and_a_fix_is_verified() {
    assert_found_and_fixed(&counter("CMakeLists.txt"));
}

#[test]
fn another_front_end_builds_the_project_again() {
    let project = counter("CMakeLists.txt");
    for (frontend, is_weaker) in [("gcc", true), ("pass", false)] {
        let mut test = project.0.tool(&["test", "--effort=quick"]);
        let printed = text(&test.env("DEADHEAT_FRONTEND", frontend).output().unwrap());
        assert_eq!(printed.contains("To get the full tool"), is_weaker, "{printed}");
    }
}

#[test]
fn a_project_is_built_for_a_flaky_test() {
    let flaky = ["flaky", "--native-runs", "3", "--budget", "10m", "--filter", "parallel"];
    let project = counter("CMakeLists.txt");
    let (status, printed) = project.0.run(&flaky);
    assert!(status == 1 && printed.contains("depends on the schedule"), "{printed}");
    fix(&project);
    assert_eq!(project.0.run(&["verify", "F1"]).0, 0);

    let (status, printed) = counter("Makefile").0.run(&flaky);
    assert!(status == 2 && printed.contains("flaky -- PROGRAM"), "{printed}");
}

#[test]
fn a_meson_project_is_built_with_its_tests_and_a_fix_is_verified() {
    assert_found_and_fixed(&counter("meson.build"));
}

#[test]
fn a_make_project_is_built_in_a_copy_whatever_was_built_before() {
    let project = counter("Makefile");
    project.must("make", &[]);
    let native = || ["test_counter", "src/counter.o"].map(|name| std::fs::read(project.0.join(name)).unwrap());
    let before = native();
    assert_found_and_fixed(&project);
    assert!(before == native());

    project.edit("src/counter.c", |source| source + "syntax error");
    for command in [&["test"][..], &["verify", "F1"]] {
        let (status, printed) = project.0.run(command);
        assert!(status == 3 && printed.contains("counter.c"), "{printed}");
    }
    project.edit("Makefile", |rules| rules.replace("check:", "run:"));
    let (status, printed) = project.0.run(&["test"]);
    assert!(status == 2 && printed.contains("--command"), "{printed}");
}

#[test]
fn the_tests_of_a_cargo_project_are_built_again_for_a_verification() {
    let project = Project(crate::programs::Place::new("recognised-cargo"));
    project.0.write(
        "Cargo.toml",
        "[package]\nname = \"tally\"\nedition = \"2021\"\n[lib]\npath = \"lib.rs\"\n",
    );
    let source = "use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
        static SUM: AtomicU32 = AtomicU32::new(0);
        pub fn add() { SUM.store(SUM.load(SeqCst) + 1, SeqCst); }
        #[test] fn both() { let other = std::thread::spawn(add); add(); other.join().unwrap(); assert_eq!(SUM.load(SeqCst), 2); }";
    project.0.write("lib.rs", source);
    assert_eq!(project.0.run(&["test"]).0, 1);
    project.edit("lib.rs", |source| {
        source.replace("store(SUM.load(SeqCst) + 1", "fetch_add(1")
    });
    let (status, printed) = project.0.run(&["verify", "F1"]);
    assert!(status == 0 && printed.contains("not reproduced"), "{printed}");
}

fn untested(report: &Value) -> Vec<String> {
    let functions = report["stats"]["concurrency"]["untested_functions"].as_array().unwrap();
    let name = |one: &Value| one["function"].as_str().unwrap().replace("counter_", "");
    let line = |one: &Value| {
        let partners = one["never_beside"].as_array().unwrap().iter().map(name);
        format!("{}: {}", name(one), Vec::from_iter(partners).join(" "))
    };
    functions.iter().map(line).collect()
}

#[test]
fn functions_that_never_ran_together_are_listed_stored_and_merged() {
    let project = counter("CMakeLists.txt");
    fix(&project);
    let measured = project.test(&["--concurrency-coverage"]);
    assert_eq!(
        untested(&measured.json),
        ["reset: add peek reset", "peek: add reset", "add: peek reset"]
    );
    let coverage = &measured.json["stats"]["concurrency"];
    assert_eq!(coverage["measured"], 2);
    assert_eq!(coverage["files"][0]["concurrent"], json!([10, 11, 13]));
    for options in [&["--all"][..], &[]] {
        assert_eq!(&project.json("report", options).json["stats"]["concurrency"], coverage);
    }

    for shard in ["1", "2"] {
        let (part, store) = (format!("--shard={shard}/2"), format!("--store=shards/{shard}"));
        let (status, printed) =
            project
                .0
                .run(&["test", "--concurrency-coverage", &part, &store, "--", "-DWITH_RESET=ON"]);
        assert!(status == 0 && printed.contains("concurrency coverage of "), "{printed}");
    }
    let merged = project.json("merge", &["shards", "--store=merged"]);
    assert_eq!(
        untested(&merged.json),
        ["peek: add reset", "reset: reset peek", "add: peek"]
    );
    let listed = brief(&project, &["report", "--store=merged"]);
    assert_eq!(
        listed.json["concurrency"]["untested_functions"][0]["at"],
        "src/counter.c:16"
    );
}

/// Runs a step of the GitHub Action as a runner would. Returns its status and its log.
fn action(project: &Project, step: &str, variables: &[(&str, &str)]) -> (i32, String) {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../packaging/action.sh");
    let mut command = project.command(script, &[step]);
    std::fs::create_dir_all(project.0.join("runner/bin")).unwrap();
    let tools = [project.0.join("runner/bin"), tool().with_file_name("")];
    let usual = std::env::var_os("PATH").unwrap();
    let path = std::env::join_paths(tools.into_iter().chain(std::env::split_paths(&usual)));
    command.env("PATH", path.unwrap()).envs(variables.iter().copied());
    command.env("DEADHEAT_LIB", crate::programs::dist().join("lib/deadheat"));
    command.env("RUNNER_TEMP", project.0.join("runner"));
    command.env("GITHUB_OUTPUT", project.0.write("outputs", ""));
    command.env("GITHUB_STEP_SUMMARY", project.0.write("summary", ""));
    let output = command.output().unwrap();
    (output.status.code().unwrap(), text(&output))
}

#[test]
fn the_action_writes_annotations_a_summary_and_sarif_and_uses_its_cache() {
    let project = counter("CMakeLists.txt");
    let read = |name: &str| std::fs::read_to_string(project.0.join(name)).unwrap();
    let arguments = [("INPUT_ARGUMENTS", "--filter 'parallel|$(touch expanded) x'")];
    let (status, log) = action(&project, "test", &arguments);
    assert!(status == 1 && log.starts_with("::stop-commands::"), "{log}");
    assert!(
        log.contains("::\n::error title=F1 bug%3A data race,file=src/counter.c,line=11::"),
        "{log}"
    );
    assert!(read("summary").contains("<details><summary>F1 bug: data race"));
    let outputs = read("outputs");
    let sarif: Value = serde_json::from_str(&read(outputs.strip_prefix("status=1\nsarif=").unwrap().trim())).unwrap();
    assert_eq!(sarif["runs"][0]["results"][0]["level"], "error");
    assert!(!project.0.join("expanded").exists());

    // An accepted finding gets no annotation.
    project.0.run(&["report", "--all", "--format=json", "-o", "known.json"]);
    let (status, log) = action(&project, "test", &[("INPUT_ARGUMENTS", "--baseline known.json")]);
    assert!(status == 0 && !log.contains("::error"), "{log}");

    fix(&project);
    assert_eq!(action(&project, "test", &[]).0, 0);
    std::fs::remove_dir_all(project.0.join(".deadheat")).unwrap();
    assert!(action(&project, "test", &[]).1.contains("search reused"));

    for wrong in ["--no-such-option", "'open"] {
        let (status, log) = action(&project, "test", &[("INPUT_ARGUMENTS", wrong)]);
        assert!(status == 2 && log.contains("::error::"), "{log}");
    }
}

#[test]
fn the_action_downloads_and_installs_its_package() {
    let project = counter("Makefile");
    assert_eq!(action(&project, "install", &[]), (0, String::new()));
    let download = r#"while [ "$1" != --output ]; do shift; done; echo "$3" > "$2""#;
    let install = r#"[ "$1" = update ] || cat "$4""#;
    for (name, script) in [
        ("curl", download),
        ("apt-get", install),
        ("sudo", r#""$@""#),
        ("deadheat", r#"echo "$1""#),
    ] {
        let file = project
            .0
            .write(&format!("runner/bin/{name}"), &format!("#!/bin/sh\n{script}\n"));
        std::fs::set_permissions(file, PermissionsExt::from_mode(0o755)).unwrap();
    }
    let installed = |package| action(&project, "install", &[("INPUT_PACKAGE", package)]);
    assert_eq!(
        installed("https://example.invalid/a.deb"),
        (0, "https://example.invalid/a.deb\ndoctor\n".into())
    );
    project.0.write("own.deb", "own\n");
    assert_eq!(installed("own.deb"), (0, "own\ndoctor\n".into()));
    assert_eq!(installed("missing.deb").0, 2);
}
