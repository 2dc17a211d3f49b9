//! Runs that leave deadheat's control by `exec`, and helpers that do not count as that.

use super::{has_reason, hunt};
use crate::programs::Place;
use serde_json::Value;
use std::process::Command;

/// `$MODE` selects what it does.
const PROGRAM: &str = r#"#define _GNU_SOURCE
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>
int shared;
void *work(void *p) { shared++; return p; }
void threads(int race) {
    pthread_t t;
    pthread_create(&t, 0, work, 0);
    if (race) work(0);
    pthread_join(t, 0);
}
int main(int count, char **words) {
    char mode[32] = "", *none[] = {0}, *again[] = {"program", "again", 0};
    if (count > 1) return threads(0), 0;
    fscanf(fopen("mode", "r"), "%31s", mode);
#define IS(name) !strcmp(mode, name)
    if (IS("race")) threads(1), execlp("true", "true", (char *)0);
    if (IS("descriptor")) fexecve(open("/bin/true", O_RDONLY), again, none);
    if (IS("wrapper")) execlp("env", "env", "-i", "./program", "again", (char *)0);
    if (IS("cleared")) threads(0), system("env -i ./program again");
    if (IS("launcher") && !fork()) execl("./plain", "plain", "again", (char *)0);
    if (IS("shell")) pclose(popen("./plain again; true", "r"));
    if (IS("child") && !fork()) threads(0), execl("/bin/true", "true", (char *)0);
    if (IS("itself")) execve("./program", again, none);
    if (IS("passed-on")) execlp("env", "env", "A=1", "./program", "again", (char *)0);
    if (IS("failed")) execl("./missing", "missing", (char *)0), threads(0);
    if (IS("helper")) threads(0), system("ls >/dev/null");
    if (IS("lone-helper") && !fork()) execlp("true", "true", (char *)0);
    while (wait(0) > 0) {}
}
"#;

fn build(name: &str) -> Place {
    let place = Place::new(name);
    place.build("program", PROGRAM);
    place
}

fn hunt_mode(place: &Place, mode: &str) -> (i32, Value) {
    place.write("mode", mode);
    hunt(place, &["--runs", "2", "--store", mode], "./program")
}

#[test]
fn a_run_that_leaves_control_is_incomplete_and_keeps_its_findings() {
    let place = build("exec-leaves");
    let mut plain = Command::new("clang-22");
    plain.args(["-w", "-pthread", "program.c", "-o", "plain"]);
    assert!(plain.current_dir(place.join("")).status().unwrap().success());
    for (mode, program) in [
        ("race", "`true`"),
        ("descriptor", "/true`"),
        ("wrapper", "`env`"),
        ("cleared", "/program`"),
        ("launcher", "/plain`"),
        ("shell", "/plain`"),
        ("child", "`/bin/true`"),
    ] {
        let (status, report) = hunt_mode(&place, mode);
        assert_eq!(status, i32::from(mode == "race"), "{mode}: {report}");
        let is_named = report["notices"].to_string().contains(program);
        assert!(is_named && has_reason(&report, "uncontrolled-exec"), "{mode}: {report}");
    }
}

#[test]
fn helpers_and_controlled_programs_leave_a_hunt_complete() {
    let place = build("exec-stays");
    for mode in ["itself", "passed-on", "failed", "helper", "lone-helper"] {
        let (status, report) = hunt_mode(&place, mode);
        assert!(status == 0 && report["stats"]["complete"] == true, "{mode}: {report}");
    }
}

#[test]
fn a_test_that_leaves_control_is_not_single_threaded() {
    let place = build("exec-test");
    place.write("mode", "wrapper");
    place.write("CTestTestfile.cmake", "add_test(wrapped program)\n");
    let (_, output) = place.run(&["test", ".", "--runs=2", "--format=json", "-o", "report.json"]);
    let report = std::fs::read(place.join("report.json")).unwrap_or_else(|_| panic!("{output}"));
    let report: Value = serde_json::from_slice(&report).unwrap();
    let is_incomplete = report["tests"][0]["status"] == "incomplete";
    assert!(is_incomplete && has_reason(&report, "uncontrolled-exec"), "{report}");
}
