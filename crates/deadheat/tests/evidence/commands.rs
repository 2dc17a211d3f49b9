//! Test commands and launched tests hunt what really ran.

use super::{build, project, reasons, report};
use crate::programs::{Place, guide};
use serde_json::Value;
use std::path::Path;
use std::time::Duration;

const COUNTS: &str = "return add_twice() != 2;";

/// The real run may meet the bug too, so each command ignores that.
fn command(place: &Place, script: &str) -> (i32, Value) {
    report(
        place,
        &[
            "test",
            "--budget=60s",
            "--require-complete",
            "--command",
            &format!("{script}; true"),
        ],
    )
}

#[test]
fn builds_in_temporary_directories_are_told_apart_by_their_contents() {
    let place = project("two-builds", "if (add_twice() != 2) abort();");
    let script =
        "for flag in -O1 -DSPLIT; do d=$(mktemp -d); cc -g -pthread $flag *.c -o $d/t; $d/t; echo $d >> made; done";
    let (status, suite) = command(&place, script);
    guide::run(&place, "xargs rm -r < made");
    assert_eq!((status, suite["tests"].as_array().unwrap().len()), (1, 2), "{suite:#}");
}

#[test]
fn a_test_whose_library_was_rebuilt_is_not_complete() {
    let place = project("rebuilt-library", "if (add_twice() != 2) abort();");
    let library = |flag: &str| format!("cc -g -O1 -shared -fPIC {flag} counter.c -o libcounter.so");
    let run = "cc -g t.c -L. -lcounter -o t; LD_LIBRARY_PATH=. ./t";
    assert_eq!(command(&place, &format!("{}; {run}", library(""))).0, 0);
    let (status, suite) = command(
        &place,
        &format!("{}; {run}; {}; {run}", library("-DSPLIT"), library("")),
    );
    assert_eq!(
        (status, reasons(&suite["tests"][0])),
        (3, vec!["changed-libraries"]),
        "{suite:#}"
    );
}

#[test]
fn a_test_that_only_listens_is_hunted() {
    let listens =
        "struct sockaddr_in address = {AF_INET, 0, {htonl(INADDR_LOOPBACK)}}; int s = socket(AF_INET, SOCK_STREAM, 0);
        if (bind(s, (void *)&address, sizeof address) || listen(s, 1)) return 2;";
    let place = project("listens", &format!("{listens}\nif (add_twice() != 2) abort();"));
    build(&place, "-DSPLIT");
    let (status, suite) = command(&place, "./t");
    assert_eq!((status, &suite["tests"][0]["name"]), (1, &"t".into()), "{suite:#}");
}

#[test]
fn a_test_that_is_the_client_of_only_one_of_its_servers_is_hunted() {
    let serves = "struct sockaddr_in address; socklen_t size = sizeof address; int s;
        for (int i = 0; i < 2; i++) {
            address = (struct sockaddr_in){AF_INET, 0, {htonl(INADDR_LOOPBACK)}};
            if (bind(s = socket(AF_INET, SOCK_STREAM, 0), (void *)&address, size) || listen(s, 1)) return 2;
        }
        getsockname(s, (void *)&address, &size);
        if (connect(socket(AF_INET, SOCK_STREAM, 0), (void *)&address, size) || accept(s, 0, 0) < 0) return 2;";
    let place = project("own-client", &format!("{serves}\nif (add_twice() != 2) abort();"));
    build(&place, "-DSPLIT");
    let (status, suite) = command(&place, "./t");
    assert_eq!((status, &suite["tests"][0]["name"]), (1, &"t".into()), "{suite:#}");
}

#[test]
fn an_exit_status_that_the_command_ignores_is_no_pass() {
    let place = project(
        "hidden-status",
        r#"return add_twice() == 2 || !getenv("DEADHEAT_PLAN");"#,
    );
    build(&place, "-DSPLIT");
    let (status, piped) = command(&place, "./t | cat");
    assert_eq!(status, 1, "{piped:#}");
    assert_eq!(piped["tests"][1]["name"], "t (real run)");
    let (status, ignored) = command(&place, "./t");
    assert_eq!(
        (status, reasons(&ignored["stats"])),
        (3, vec!["unchecked-output"]),
        "{ignored:#}"
    );
}

#[test]
fn a_signal_leaves_no_process_and_no_directory() {
    let wait_until = |is_done: &dyn Fn() -> bool| {
        let done = (0..6000).find(|_| is_done() || (std::thread::sleep(Duration::from_millis(10)), false).1);
        assert!(done.is_some());
    };
    for signal in ["TERM", "KILL"] {
        let place = Place::new("signalled");
        std::fs::create_dir(place.join("tmp")).unwrap();
        let script = "(trap '' TERM; sleep 600 & echo $! > draft; mv draft pid) ; sleep 600";
        let mut tool = place.tool(&["test", "--command", script]);
        let mut tool = tool.env("TMPDIR", place.join("tmp")).spawn().unwrap();
        wait_until(&|| place.join("pid").exists());
        guide::run(&place, &format!("kill -{signal} {}", tool.id()));
        assert!(!tool.wait().unwrap().success());
        let orphan = format!(
            "/proc/{}/cwd",
            std::fs::read_to_string(place.join("pid")).unwrap().trim()
        );
        wait_until(&|| !Path::new(&orphan).exists() && place.join("tmp").read_dir().unwrap().next().is_none());
    }
}

#[test]
fn merge_keeps_tests_of_one_name_apart() {
    let place = project("same-name", COUNTS);
    build(&place, "-DSPLIT");
    guide::run(
        &place,
        "mkdir a b; for d in a b; do cp t $d; (cd $d; deadheat launch ./t || true); done",
    );
    let (_, merged) = report(&place, &["merge", "a/.deadheat/launched", "b/.deadheat/launched"]);
    for (test, name) in merged["tests"].as_array().unwrap().iter().zip(["t", "t #2"]) {
        assert!(test["name"] == name && test["status"] == "findings", "{merged:#}");
    }
    assert_eq!(merged["findings"][0]["tests"].as_array().unwrap().len(), 2);
}

#[test]
fn a_schedule_that_leaves_bazels_premature_exit_file_fails() {
    let body = r#"char *file = getenv("TEST_PREMATURE_EXIT_FILE"); creat(file, 0600);
        if (add_twice() == 2 || !getenv("DEADHEAT_PLAN")) unlink(file);"#;
    let place = project("premature-exit", body);
    for (flag, expected) in [("", 0), ("-DSPLIT", 1)] {
        build(&place, flag);
        let mut launch = place.tool(&["launch", "--require-complete", "./t"]);
        let output = launch
            .env("TEST_PREMATURE_EXIT_FILE", place.join("running"))
            .output()
            .unwrap();
        let printed = crate::programs::text(&output);
        assert_eq!(output.status.code(), Some(expected), "{printed}");
        assert_eq!(
            printed.contains("exits before its test framework"),
            expected == 1,
            "{printed}"
        );
    }
}

#[test]
fn a_file_that_a_script_may_judge_is_compared_in_every_run() {
    let place = project(
        "written-file",
        r#"fprintf(fopen("total.txt", "w"), "%d\n", add_twice());"#,
    );
    let script = "./t; grep -q 2 total.txt; rm total.txt";
    build(&place, "-O1");
    assert_eq!(command(&place, script).0, 0);
    build(&place, "-DSPLIT");
    let (status, suite) = command(&place, script);
    assert_eq!(
        (status, reasons(&suite["tests"][0])),
        (3, vec!["unchecked-output"]),
        "{suite:#}"
    );
    assert!(
        suite["tests"][0]["notices"].to_string().contains("total.txt"),
        "{suite:#}"
    );
}
