//! Programs that do not end or that leave control, and the tasks of those that get stuck.

mod exec;
mod stopped;

use crate::programs::Place;
use serde_json::Value;

const HEAD: &str = "#include <pthread.h>\n#include <stdatomic.h>\n#include <stdlib.h>\n#include <unistd.h>\n\
    #define IS_NATIVE !getenv(\"DEADHEAT_PLAN\")\n";

/// `advance_clock(HOUR)` stops a run, and nothing else does.
const LIMITS: [&str; 4] = ["-j1", "--effort=normal", "--timeout=30m", "--budget=1000h"];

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
    let place = Place::with_clock("daemon");
    // Bounded runs have fewer steps than this.
    let source = "int ticks;\n\
        void *tick(void *end) { for (long i = 0;; i++) { ticks++; usleep(1000); if (i == (long)end) advance_clock(HOUR); } }\n\
        int main(void) { pthread_t t; pthread_create(&t, 0, tick, (void *)-1); tick((void *)(IS_NATIVE ? 1L : 70000)); }\n";
    place.build("daemon", &format!("{HEAD}{source}"));
    let (status, report) = hunt(&place, &["-j1", "--timeout=30m", "--runs=1"], "./daemon");
    assert_eq!((status, &report["findings"][0]["object"]["name"]), (1, &"ticks".into()));
    assert!(has_reason(&report, "bounded-runs"), "{report}");
}

#[test]
fn an_idle_server_is_incomplete_and_has_no_finding() {
    let place = Place::with_clock("idle");
    let source = "void *serve(void *p) { for (;;) pause(); }\n\
        int main(void) { pthread_t t; if (IS_NATIVE) advance_clock(HOUR);\n\
        pthread_create(&t, 0, serve, 0); pthread_join(t, 0); }\n";
    place.build("idle", &format!("{HEAD}{source}"));
    let (status, report) = hunt(&place, &LIMITS, "./idle");
    assert_eq!((status, report["findings"].as_array().unwrap().len()), (0, 0));
    assert!(has_reason(&report, "bounded-runs"), "{report}");
}

#[test]
fn a_program_that_always_waits_for_its_own_pipe_has_that_finding() {
    let place = Place::with_clock("own-pipe");
    let source = "int ends[2];\nvoid *wait_for(void *p) { char c; return (void *)read(ends[0], &c, 1); }\n\
        int main(void) { pthread_t t; if (IS_NATIVE) advance_clock(HOUR);\n\
        pipe(ends); pthread_create(&t, 0, wait_for, 0); pthread_join(t, 0); }\n";
    place.build("pipe", &format!("{HEAD}{source}"));
    let (status, report) = hunt(&place, &LIMITS, "./pipe");
    assert_eq!(
        (status, &report["findings"][0]["harm"]["kind"]),
        (1, &"deadlock".into())
    );
}

#[test]
fn a_stopped_run_shows_where_its_threads_were() {
    let place = Place::with_clock("stopped");
    // The native run always ends. The alarm could end the loop, so that is no hang. Before it advances the clock, the loop has far
    // more steps than a run that ends.
    let source = "atomic_int started;\nvoid *start(void *p) { started = 1; return p; }\n\
        int main(void) { pthread_t t; alarm(80000); pthread_create(&t, 0, start, 0);\n\
        if (started && !IS_NATIVE) for (long i = 0;; i++) { usleep(1000); if (i == 70000) advance_clock(HOUR); }\n\
        pthread_join(t, 0); }\n";
    place.build("stopped", &format!("{HEAD}{source}"));
    // The time limit stops it, or the budget does.
    for (timeout, budget) in [("30m", "1000h"), ("1000h", "30m")] {
        let options = ["-j1", "--effort=normal", "--timeout", timeout, "--budget", budget];
        let (status, report) = hunt(&place, &[&options[..], &["--store", timeout]].concat(), "./stopped");
        let notices = report["notices"].to_string();
        // Only a run that has had its whole time limit is known not to end.
        let (wanted, reason, notice) = match timeout {
            "30m" => (3, "unproven-failures", "a run did not end"),
            _ => (0, "stopped-runs", "main thread waited for"),
        };
        assert!(status == wanted && has_reason(&report, reason), "{report}");
        assert!(notices.contains(notice) && notices.contains("stopped.c:9"), "{notices}");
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
