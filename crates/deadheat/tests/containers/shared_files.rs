//! Programs that use files by absolute paths, which lead out of a run's working copy.

use super::{container, hunt, real, restricted};
use crate::programs::{Place, text};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};

/// A slow start-up, then two threads that can lose an update. `BEFORE` and `AFTER` stand around them.
const PROGRAM: &str = r#"#include <assert.h>
#include <arpa/inet.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>
static _Atomic int sum;
static void *add(void *unused) { sum = sum + 1; return unused; }
int main(int count, char **words) {
    for (volatile int n = 0; n < 4000000; n++) {}
    BEFORE;
    pthread_t thread;
    pthread_create(&thread, 0, add, 0);
    add(0);
    pthread_join(thread, 0);
    AFTER;
}
"#;
const MAKE: &str = "assert(!mkdir(words[1], 0700))";

/// Returns an absolute path in the working directory too.
fn build(name: &str, before: &str, after: &str) -> (Place, String) {
    let place = container(name);
    place.build("program", &PROGRAM.replace("BEFORE", before).replace("AFTER", after));
    let path = place.join("work/shared").display().to_string();
    (place, path)
}

fn is_left(report: &Value, reason: &str) -> bool {
    report["stats"]["remaining"]
        .as_array()
        .unwrap()
        .contains(&json!({"reason": reason}))
}

#[test]
fn a_wrong_exit_status_is_a_finding_in_a_large_directory() {
    // The first program leaves a new file beside many others. The second reads one of many in a folder.
    for (name, folder, before) in [
        (
            "large-flat",
            "work",
            r#"assert(open("lock", O_CREAT | O_EXCL | O_WRONLY, 0600) >= 0)"#,
        ),
        ("large-deep", "work/data", r#"assert(open("data/5000", O_RDONLY) >= 0)"#),
    ] {
        let (place, _) = build(name, before, "return sum != 2");
        fs::create_dir_all(place.join(folder)).unwrap();
        (0..=5000).for_each(|n| _ = place.write(&format!("{folder}/{n}"), ""));
        let report = hunt(&place, &["--", "../program"], 1);
        assert_eq!(real(&report)[0]["verdict"], "harmful", "{report}");
        assert!(!place.join("work/lock").exists());
    }
}

#[test]
fn a_program_that_cleans_up_is_clean() {
    let (place, path) = build("shared-clean", MAKE, "assert(!rmdir(words[1]))");
    let report = hunt(&place, &["-j2", "--require-complete", "--", "../program", &path], 0);
    assert!(report["notices"].to_string().contains(&path), "{report}");
    assert!(!fs::exists(path).unwrap());
}

#[test]
fn the_leftovers_of_a_failing_run_are_not_blamed_on_a_schedule() {
    let (place, path) = build(
        "shared-leftover",
        MAKE,
        "assert(sum == 2 || !getenv(\"DEADHEAT_PLAN\")); rmdir(words[1])",
    );
    let output = restricted(&place, &["hunt", "--runs", "3", "--", "../program", &path]);
    assert_eq!(output.status.code(), Some(3), "{}", text(&output));
    assert!(text(&output).contains("so restore it"), "{}", text(&output));
    let reset = format!("rm -rf {path}");
    let report = hunt(&place, &["--setup", &reset, "--", "../program", &path], 1);
    let is_lost_update = |finding: &&Value| finding["harm"].to_string().contains("sum == 2");
    assert!(real(&report).iter().all(is_lost_update), "{report}");
}

#[test]
fn a_hunt_is_incomplete_if_the_first_run_makes_the_others_return_early() {
    let (place, path) = build("shared-early", "if (mkdir(words[1], 0700)) return 0", "");
    let report = hunt(&place, &["--", "../program", &path], 0);
    assert!(is_left(&report, "shared-files"), "{report}");
}

#[test]
fn an_exploration_is_incomplete_if_it_cannot_vary_its_file() {
    let (place, path) = build("shared-input", "if (fgetc(fopen(words[1], \"r\")) != 'x') return 0", "");
    fs::write(&path, "a").unwrap();
    let options = [
        "hunt",
        "--explore",
        "--fixed=arguments",
        "--no-mutation",
        "--no-isolation",
        "--format=json",
        "-o",
        "report",
    ];
    let (status, output) = place.run(&[&options[..], &["--", "./program", &path]].concat());
    assert_eq!(status, 0, "{output}");
    let report = serde_json::from_slice(&fs::read(place.join("report")).unwrap()).unwrap();
    assert!(is_left(&report, "files-not-varied"), "{report}");
}

#[test]
fn pwd_links_and_temporary_names_do_not_reach_shared_files() {
    let before = r#"char name[] = "/tmp/dh-unique-XXXXXX"; mkstemp(name); unlink(name);
        assert(!chdir(getenv("PWD")) && !access("fifo", F_OK) && fopen("link", "w") && !unlink("shared"))"#;
    let (place, path) = build("shared-links", before, "");
    fs::write(&path, "original").unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o666)).unwrap();
    symlink(&path, place.join("work/link")).unwrap();
    assert!(
        std::process::Command::new("mkfifo")
            .arg(place.join("work/fifo"))
            .status()
            .unwrap()
            .success()
    );
    let report = hunt(&place, &["--", "../program"], 0);
    assert!(!report["notices"].to_string().contains("not isolated"), "{report}");
    assert_eq!(fs::read_to_string(path).unwrap(), "original");
}

#[test]
fn a_test_is_incomplete_if_only_its_first_run_changes_a_file() {
    let (place, path) = build("shared-suite", "mkdir(words[1], 0700)", "");
    let test = format!("add_test(cached {} {path})\n", place.join("program").display());
    place.write("work/CTestTestfile.cmake", &test);
    let output = restricted(&place, &["test", ".", "--runs=3", "--format=json"]);
    let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output)));
    assert!(
        is_left(&report, "shared-files") && report["notices"].to_string().contains(&path),
        "{report}"
    );
}

#[test]
fn runs_take_turns_with_named_shared_memory() {
    let create = "assert(shm_open(words[1], O_RDWR | O_CREAT | O_EXCL, 0600) >= 0)";
    let (place, _) = build("shared-memory", create, "shm_unlink(words[1])");
    let name = format!("/deadheat-test-{}", std::process::id());
    let (status, output) = place.run(&[
        "hunt",
        "-j2",
        "--runs=3",
        "--require-complete",
        "--",
        "./program",
        &name,
    ]);
    assert!(status == 0 && output.contains(&format!("`/dev/shm{name}`")), "{output}");
    assert!(!fs::exists(format!("/dev/shm{name}")).unwrap());
}

#[test]
fn a_hunt_is_incomplete_if_its_port_is_in_use() {
    let bind = "struct sockaddr_in at = {AF_INET, htons(atoi(words[1])), {htonl(INADDR_LOOPBACK)}};
        assert(!bind(socket(AF_INET, SOCK_STREAM, 0), (void *)&at, sizeof at))";
    let (place, _) = build("shared-port", bind, "");
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port().to_string();
    let output = text(&restricted(&place, &["hunt", "--runs=3", "--", "../program", &port]));
    assert!(
        output.contains(&format!("`port {port}`")) && output.contains("reset what runs share"),
        "{output}"
    );
}

/// A shell command whose last word is the program's argument.
fn shell(command: &str) -> String {
    format!("char line[999]; sprintf(line, \"{command} %s\", words[1]); system(line)")
}

#[test]
fn a_hunt_is_incomplete_if_a_child_creates_a_file_for_later_runs() {
    let (place, path) = build("shared-child", &shell("touch"), "");
    let report = hunt(&place, &["--", "../program", &path], 0);
    let is_named = report["notices"].to_string().contains(&path);
    assert!(is_named && is_left(&report, "shared-files"), "{report}");
    let reset = format!("rm -f {path}");
    let arguments = ["--setup", &reset, "--require-complete", "--", "../program", &path];
    hunt(&place, &arguments, 0);
}

#[test]
fn a_child_that_changes_a_file_which_no_command_names_is_noticed_by_its_effect() {
    for command in ["hunt", "test"] {
        let before = r#"int is_known = !access(words[1], F_OK); system("sh ../mark.sh");
            pthread_t first; if (!is_known) pthread_create(&first, 0, add, 0), pthread_join(first, 0)"#;
        let (place, path) = build("shared-script", before, "");
        place.write("mark.sh", &format!("touch {path}"));
        let test = format!("add_test(cached {} {path})\n", place.join("program").display());
        place.write("work/CTestTestfile.cmake", &test);
        let subject: &[&str] = if command == "hunt" {
            &["--", "../program", &path]
        } else {
            &["."]
        };
        let output = restricted(&place, &[&[command, "--runs=3", "--format=json"], subject].concat());
        let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output)));
        assert!(is_left(&report, "shared-files"), "{report}");
    }
}

#[test]
fn a_child_that_only_reads_leaves_a_hunt_complete() {
    let (place, path) = build("shared-reader", &shell("cat"), "");
    fs::write(&path, "input").unwrap();
    let report = hunt(&place, &["--require-complete", "--", "../program", &path], 0);
    assert!(!report["notices"].to_string().contains(&path), "{report}");
}

#[test]
fn an_instrumented_child_without_the_plan_is_noticed() {
    let before = r#"if (count > 1) system("env -i ../program")"#;
    let (place, _) = build("container-cleared", before, "");
    let report = hunt(&place, &["--", "../program", "parent"], 0);
    assert!(is_left(&report, "uncontrolled-exec"), "{report}");
}
