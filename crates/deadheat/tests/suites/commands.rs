//! `--command`, scripts and wrappers: the programs that a real run starts are the tests.

use super::project::{BUDGET, Project, Report};
use serde_json::Value;

/// The project `commands` with these targets built.
pub fn built(test: &str, targets: &[&str]) -> Project {
    let project = Project::copy("commands", test);
    project.must("make", targets);
    project
}

fn run(project: &Project, command: &str) -> Report {
    project.test(&[BUDGET, "--command", command])
}

fn first_finding(report: &Report) -> &Value {
    &report.json["findings"][0]
}

#[test]
fn the_programs_of_make_check_are_hunted_with_their_arguments_and_variables() {
    let project = Project::copy("make-check", "make-check");
    // The lost wake-up may happen in the real run too.
    project.edit("Makefile", |text| {
        text.replace("\t./test_wakeup", "\t-timeout 20 ./test_wakeup")
    });
    project.must("make", &[]);
    let report = run(&project, "make check");
    assert_eq!((report.status, report.tests().count()), (1, 3), "{report:#?}");
    assert_eq!(report.with("clean"), "test_clean");
    assert_eq!(report.with("findings"), "test_hits --parallel|test_wakeup");
    assert!(report.real_text().contains("lost-wakeup") && report.real_text().contains("hits"));
    assert!(report.stderr.contains("./test_clean"), "the command's output is shown");

    project.0.write("baseline.json", &report.json.to_string());
    let again = project.test(&[BUDGET, "--command=make check", "--baseline=baseline.json"]);
    assert_eq!(
        (again.status, &again.test("test_clean")["reused"]),
        (0, &"result".into())
    );
    for shard in ["1/2", "2/2"] {
        project.test(&[BUDGET, "--command=make check", "--shard", shard]);
    }
    let merged = project.json("merge", &[".deadheat", "--store=merged"]);
    assert_eq!(merged.with("findings"), report.with("findings"), "{merged:#?}");
}

#[test]
fn scripts_and_wrappers_of_ctest_are_looked_through() {
    let project = Project::copy("script-and-wrapper", "script-and-wrapper").cmake();
    let report = project.test(&["build", BUDGET]);
    assert_eq!(report.with("findings"), "from_script|through_wrapper", "{report:#?}");
    assert!(report.real_text().contains("words") && report.real_text().contains("lines"));
    assert_eq!(project.test(&["build", BUDGET, "--filter=^from"]).tests().count(), 1);
}

#[test]
fn a_whole_script_judges_every_schedule() {
    let project = Project::copy("judging-script", "judging-script").cmake();
    let (status, output) = project.0.run(&["test", "build", BUDGET, "--require-complete"]);
    assert!(status == 3 && output.contains("--whole-scripts"), "{output}");
    let report = project.test(&["build", BUDGET, "--whole-scripts"]);
    assert_eq!(
        (report.status, &*report.with("findings")),
        (1, "prints_two"),
        "{report:#?}"
    );
}

#[test]
fn a_host_that_is_only_linked_is_hunted_if_it_loads_instrumented_code() {
    let project = Project::copy("plugin", "plugin");
    let script = "$CC -g -O1 -shared -fPIC plugin.c -o plugin.so && cc -shared -fPIC plugin.c -o plain.so && cc -c host.c \
                  && $CC -pthread host.o -o host && cc -pthread host.o -o plain_host";
    project.must("sh", &["-c", script]);
    let hunt = |host, plugin| project.0.run(&["hunt", "--", host, plugin]);
    for (host, plugin, status, message) in [
        ("./host", "./plugin.so", 1, "calls"),
        ("./host", "./plain.so", 3, "loaded no instrumented library"),
        (
            "./plain_host",
            "./plugin.so",
            3,
            "load the library from a small program",
        ),
    ] {
        let (actual, output) = hunt(host, plugin);
        assert!(
            actual == status && output.contains(message),
            "{host} {plugin}: {output}"
        );
    }
}

#[test]
fn deleted_inputs_are_restored_for_the_hunt_and_later_commands() {
    let project = built("deleted", &["count"]);
    let script = "set -e; here=$PWD; d=$(mktemp -d); echo race > $d/in; ./count $d/in $d/out; cd $d; echo calm > in; \
                  $here/count in; cd $here; rm -r $d; echo calm > kept; ./count kept output; echo race > kept";
    let report = run(&project, script);
    assert_eq!(report.with("findings"), "count /tmp/*/in /tmp/*/out", "{report:#?}");
    assert_eq!(report.with("clean"), "count in|count kept output");
    assert_eq!(std::fs::read_to_string(project.0.join("kept")).unwrap(), "race\n");
    assert!(project.0.join("output").exists());

    let id = first_finding(&report)["id"].as_str().unwrap();
    for arguments in [
        &["replay", id][..],
        &["bundle", id, "-o", "bug.dhb"],
        &["replay", "./bug.dhb"],
    ] {
        let (status, output) = project.0.run(arguments);
        assert_eq!(status, 0, "{arguments:?}: {output}");
    }
    assert_eq!(project.0.run(&["verify", id]).0, 1);
    project.edit("count.c", |text| text.replace("!is_racy", "1"));
    project.must("make", &["count"]);
    let (status, output) = project.0.run(&["verify", id, BUDGET]);
    assert_eq!(status, 0, "{output}");
}

#[test]
fn pipes_reach_the_real_run_and_the_hunt() {
    let project = built("pipes", &["count"]);
    let script = "set -e; test \"$(echo race | ./count -)\" = 'read race'; yes calm | env -i ./count - | grep -q calm";
    let report = run(&project, script);
    assert_eq!((report.status, report.tests().count()), (1, 2), "{report:#?}");
    assert!(report.with("clean").starts_with("count -") && report.real_text().contains("total"));
}

#[test]
fn a_parallel_make_gives_the_same_tests_as_a_serial_one() {
    let project = built("parallel", &["count"]);
    let tests = |command: &str| {
        let report = project.test(&["--effort=quick", "--command", command]);
        assert_eq!(report.with("findings"), "count check-race.in", "{report:#?}");
        report.tests().map(|test| test["name"].clone()).collect::<Vec<_>>()
    };
    let parallel = tests("make -j6 check");
    assert_eq!((parallel.len(), parallel), (6, tests("make check")));
}

#[test]
fn a_thousand_equal_starts_are_one_test_and_each_has_its_effect_once() {
    let project = built("thousand", &["count"]);
    let report = run(
        &project,
        "echo calm > in; for i in $(seq 1000); do STARTS=starts ./count in > /dev/null; done",
    );
    assert_eq!((report.status, &*report.with("clean")), (0, "count in"), "{report:#?}");
    assert_eq!(report.tests().count(), 1);
    assert_eq!(project.0.join("starts").metadata().unwrap().len(), 1000);
}

#[test]
fn a_failure_counts_unless_the_command_accepts_it() {
    let project = built("failing", &["count"]);
    let accepted = run(&project, "! echo fail | ./count -");
    assert_eq!(
        (accepted.status, &*accepted.with("clean")),
        (0, "count -"),
        "{accepted:#?}"
    );
    let failed = run(&project, "echo fail | ./count -");
    assert_eq!(failed.with("failed-by-itself"), "count -|echo fail | ./count -");
    assert!(
        failed.status == 3 && failed.stderr.contains("command failed"),
        "{failed:#?}"
    );
    assert_eq!(run(&project, "echo race | ./count -; false").status, 1);

    for (command, status, message) in [("ls", 3, "no program that was built"), (" ", 2, "is empty")] {
        let (actual, output) = project.0.run(&["test", "--command", command]);
        assert!(actual == status && output.contains(message), "{output}");
    }
}

#[test]
fn a_program_that_the_command_builds_and_deletes_is_kept() {
    let project = Project::copy("commands", "rebuilt");
    let report = run(&project, "make count && echo race | ./count - && rm count");
    assert_eq!(report.with("findings"), "count -", "{report:#?}");
    assert_eq!(
        project
            .0
            .run(&["replay", first_finding(&report)["id"].as_str().unwrap()])
            .0,
        0
    );
}

#[test]
fn a_server_is_checked_in_its_real_run() {
    let project = built("server", &["server", "client"]);
    let serve = |mode: &str| {
        let script =
            format!("./server {mode}.socket {mode} & ./client {mode}.socket; status=$?; kill -9 $!; exit $status");
        project.test(&["--store", mode, "--command", &script])
    };
    let (racy, locked, unseen) = (serve("race"), serve("mutex"), serve("spin"));
    assert_eq!(
        (racy.status, &*racy.with("findings")),
        (1, "server (observed)"),
        "{racy:#?}"
    );
    let finding = first_finding(&racy);
    assert!(finding["verdict"] == "suspected" && finding["evidence"] == "observed" && finding["replay"].is_null());
    let accesses = finding["accesses"].as_array().unwrap();
    assert!(accesses.len() == 2 && accesses.iter().all(|access| access["stack"][0]["function"] == "serve"));
    let (status, refusal) = project.0.run(&["replay", "--store=race", "F1"]);
    assert!(status == 3 && refusal.contains("was observed"), "{refusal}");
    let stored = project.json("report", &["--store=race", "--all"]);
    assert_eq!(
        (stored.status, stored.with("findings")),
        (1, racy.with("findings")),
        "{stored:#?}"
    );
    let (_, listed) = project.0.run(&["report", "--store=race"]);
    assert!(
        listed.contains("requests") && listed.contains("observed once"),
        "{listed}"
    );

    assert_eq!(
        (locked.status, &*locked.with("incomplete")),
        (0, "server (observed)"),
        "{locked:#?}"
    );
    assert_eq!(
        (unseen.status, &*unseen.with("incomplete")),
        (0, "server (observed)"),
        "{unseen:#?}"
    );
    assert!(
        locked.json["findings"][0].is_null() && locked.json["stats"]["remaining"][0]["reason"] == "unrepeatable-tests"
    );
    assert!(first_finding(&unseen)["unproven"].to_string().contains("libspin"));
}

#[test]
fn a_program_that_needs_an_inherited_descriptor_is_not_blamed() {
    let project = built("descriptors", &["count"]);
    let script =
        "set -e; echo race > in; ./count /dev/fd/3 3< in; ln -s /dev/fd/7 link; echo calm > in; ./count link 7< in";
    let report = run(&project, script);
    assert_eq!(report.with("findings"), "count (observed)", "{report:#?}");
    assert_eq!(report.with("incomplete"), "count link");
    assert_eq!(
        report.test("count link")["remaining"][0]["reason"],
        "unrepeatable-tests"
    );
}

#[test]
#[ignore = "builds a cargo project"]
fn cargo_test_is_a_command_like_any_other() {
    let project = Project::copy("command-line", "cargo-command");
    let script = "unset CARGO_TARGET_DIR RUSTFLAGS; cargo build && test -x target/debug/command-line && FROM_RUNNER=1 cargo -q test";
    let report = run(&project, script);
    let statuses = ["findings", "clean"].map(|status| report.with(status));
    assert_eq!(statuses, ["racy", "locked"], "{report:#?}");
}

#[test]
fn an_observed_server_may_be_deleted_and_must_be_instrumented() {
    let project = built("deleted-server", &["client"]);
    let serve = "./server s race & ./client s; kill -9 $!; wait; rm s server";
    let deleted = run(&project, &format!("make server; {serve}"));
    assert_eq!(deleted.with("findings"), "server (observed)", "{deleted:#?}");
    assert_eq!(first_finding(&deleted)["accesses"][0]["stack"][0]["function"], "serve");

    let link = "/usr/bin/cc -w -c server.c spin.c && $CC -pthread server.o spin.o -o server";
    let linked = run(&project, &format!("{link}; {serve}"));
    assert_eq!(linked.with("incomplete"), "server (observed)", "{linked:#?}");
}
