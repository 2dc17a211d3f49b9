//! Programs that do not end or that leave control, and the tasks of those that get stuck.

mod exec;
#[path = "../programs/mod.rs"]
mod programs;
mod stopped;

use programs::Place;
use serde_json::Value;

const HEAD: &str = "#include <pthread.h>\n#include <stdatomic.h>\n#include <unistd.h>\n";

fn hunt(place: &Place, options: &[&str], program: &str) -> (i32, Value) {
    let arguments = [
        &["hunt", "--format", "json", "--output", "report.json"],
        options,
        &["--", program],
    ];
    let (status, output) = place.run(&arguments.concat());
    let report = std::fs::read(place.join("report.json")).unwrap_or_else(|_| panic!("{output}"));
    (status, serde_json::from_slice(&report).unwrap())
}

fn has_reason(report: &Value, reason: &str) -> bool {
    let remaining = report["stats"]["remaining"].as_array().unwrap();
    remaining.iter().any(|left| left["reason"] == reason)
}

#[test]
fn a_program_that_never_ends_is_hunted_up_to_a_bound() {
    let place = Place::new("daemon");
    let source = "int ticks;\nvoid *tick(void *p) { for (;;) { ticks++; usleep(1000); } }\n\
        int main(void) { pthread_t t; pthread_create(&t, 0, tick, 0); tick(0); }\n";
    place.build("daemon", &format!("{HEAD}{source}"));
    let (status, report) = hunt(&place, &["--timeout", "1s", "--runs", "1"], "./daemon");
    assert_eq!((status, &report["findings"][0]["object"]["name"]), (1, &"ticks".into()));
    assert!(has_reason(&report, "bounded-runs"), "{report}");
}

#[test]
fn an_idle_server_is_incomplete_and_has_no_finding() {
    let place = Place::new("idle");
    let source = "void *serve(void *p) { for (;;) pause(); }\n\
        int main(void) { pthread_t t; pthread_create(&t, 0, serve, 0); pthread_join(t, 0); }\n";
    place.build("idle", &format!("{HEAD}{source}"));
    let (status, report) = hunt(&place, &["--timeout", "500ms"], "./idle");
    assert_eq!((status, report["findings"].as_array().unwrap().len()), (0, 0));
    assert!(has_reason(&report, "bounded-runs"), "{report}");
}

#[test]
fn a_program_that_always_waits_for_its_own_pipe_has_that_finding() {
    let place = Place::new("own-pipe");
    let source = "int ends[2];\nvoid *wait_for(void *p) { char c; return (void *)read(ends[0], &c, 1); }\n\
        int main(void) { pthread_t t; pipe(ends); pthread_create(&t, 0, wait_for, 0); pthread_join(t, 0); }\n";
    place.build("pipe", &format!("{HEAD}{source}"));
    let (status, report) = hunt(&place, &["--timeout", "500ms"], "./pipe");
    assert_eq!(
        (status, &report["findings"][0]["harm"]["kind"]),
        (1, &"deadlock".into())
    );
}

#[test]
fn a_stopped_run_shows_where_its_threads_were() {
    let place = Place::new("stopped");
    // The native run always ends.
    let source = "char *getenv(const char *); atomic_int started;\nvoid *start(void *p) { started = 1; return p; }\n\
        int main(void) { pthread_t t; pthread_create(&t, 0, start, 0);\n\
        if (started && getenv(\"DEADHEAT_PLAN\")) for (;;) usleep(1000);\npthread_join(t, 0); }\n";
    place.build("stopped", &format!("{HEAD}{source}"));
    // The time limit stops it, or the budget does.
    for timeout in ["200ms", "1m"] {
        let options = ["--timeout", timeout, "--budget", "4s", "--store", timeout];
        let (status, report) = hunt(&place, &options, "./stopped");
        let notices = report["notices"].to_string();
        assert!(status == 0 && has_reason(&report, "stopped-runs"), "{report}");
        assert!(
            notices.contains("main thread waited for") && notices.contains("stopped.c:7"),
            "{notices}"
        );
    }
}

#[test]
fn a_cycle_of_spin_locks_is_a_deadlock() {
    let place = Place::new("spin-locks");
    place.build("spin", include_str!("spin_locks.c"));
    let (_, report) = hunt(&place, &["--fail-fast", "--runs", "1"], "./spin");
    let finding = &report["findings"][0];
    assert!(
        finding["kind"] == "deadlock" && finding["threads"][0]["holder"].is_u64(),
        "{report}"
    );
}

fn names_its_task(compiler: &str, file: &str, source: &str, flags: &[&str]) {
    let place = Place::new(file);
    place.write(file, source);
    let (status, output) = place.run(&[&[compiler, "-g", file, "-o", "tasks"], flags].concat());
    assert_eq!(status, 0, "{output}");
    let (status, report) = hunt(&place, &[], "./tasks");
    let line = source.lines().position(|line| line.ends_with("// STUCK")).unwrap() + 1;
    let stack = report["findings"][0]["tasks"][0]["stack"].as_array();
    let is_await = |frame: &Value| frame["line"] == line && frame["function"].to_string().contains("consume");
    assert!(
        status == 1 && stack.is_some_and(|stack| stack.iter().any(is_await)),
        "{report}"
    );
}

#[test]
fn a_stuck_coroutine_is_named_with_its_await() {
    let source = include_str!("coroutine.cpp");
    names_its_task("c++", "coroutine.cpp", source, &["-O1", "-std=c++20"]);
}

#[test]
fn a_stuck_async_function_is_named_with_its_await() {
    let source = include_str!("task.rs.in");
    names_its_task("rustc", "task.rs", source, &["--edition=2021"]);
}
