//! Work that must be paid from a suite's price, or must not raise it, and the advice at the end of a suite with a price.

use super::report;
use crate::programs::Place;
use serde_json::Value;

/// Makes each run count for more than the pool of a suite, and takes no time.
const COSTLY: &str = "void *volatile block = malloc(16000ul << 20);";

fn suite_of(place: &Place, source: &str) -> Value {
    place.build("test", source);
    report(place, &["test", "--no-reuse", "./test"]).unwrap()
}

fn rust_suite(place: &Place, source: &str, options: &[&str]) -> Value {
    place.write("tests.rs", source);
    let (status, text) = place.run(&["rustc", "-g", "--edition", "2021", "--test", "tests.rs"]);
    assert_eq!(status, 0, "{text}");
    report(place, &[&["test", "--no-reuse", "./tests"], options].concat()).unwrap()
}

fn runs(suite: &Value) -> u64 {
    suite["stats"]["runs"].as_u64().unwrap()
}

/// A program in which only a lock orders this many pairs of statements.
fn ordered_pairs(pairs: u32, set_up: &str) -> String {
    let each = |text: &str| String::from_iter((0..pairs).map(|n| text.replace('N', &n.to_string())));
    format!(
        r#"
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
{}
static void pass(void) {{ pthread_mutex_lock(&lock); pthread_mutex_unlock(&lock); }}
static void *later(void *unused) {{ sleep(1000); pass(); {} return unused; }}
int main(void) {{
    {set_up}
    pthread_t thread;
    pthread_create(&thread, 0, later, 0);
    {}
    pass();
    pthread_join(thread, 0);
}}"#,
        each("volatile long vN;\n"),
        each("vN = 2;\n"),
        each("vN = 1;\n")
    )
}

#[test]
fn the_share_of_a_very_long_test_pays_for_the_tries_of_pairs_that_no_run_left_unordered() {
    let suite = suite_of(&Place::new("price-tries"), &ordered_pairs(8, COSTLY));
    assert_eq!(suite["stats"]["candidates"], 8, "{suite}");
    // The least schedules of a test are not paid from its share.
    let other_runs = runs(&suite) - suite["stats"]["schedules"].as_u64().unwrap();
    assert!(suite["tests"][0]["status"] == "checked" && other_runs < 8, "{suite}");
}

#[test]
fn only_a_few_of_many_ordered_pairs_get_tries_beyond_the_share() {
    let place = Place::new("price-many-pairs");
    // A run counts for about a third of the share, so the tries of all pairs would not fit.
    let program = place.build("test", &ordered_pairs(90, "void *volatile block = malloc(200 << 20);"));
    let tests = (0..12).map(|n| format!("add_test(test{n} {} {n})\n", program.display()));
    place.write("CTestTestfile.cmake", &String::from_iter(tests));
    let suite = report(&place, &["test", "--no-reuse", "."]).unwrap();
    for test in suite["tests"].as_array().unwrap() {
        assert!(
            test["candidates"] == 90 && test["runs"].as_u64().unwrap() < 90,
            "{test}"
        );
    }
}

#[test]
fn baseline_runs_that_would_exceed_the_share_are_not_made() {
    let source = r#"
#include <pthread.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>
static void *idle(void *unused) { return unused; }
int main(void) {
    // Allocations count for nearly as much without detection.
    for (int i = 0; i < 12000000; i++) { void *volatile block = malloc(1); free(block); }
    pthread_t thread;
    pthread_create(&thread, 0, idle, 0);
    if (!fork()) _exit(0);
    wait(0);
    pthread_join(thread, 0);
}"#;
    let suite = suite_of(&Place::new("price-baseline"), source);
    assert!(suite["tests"][0]["status"] == "checked" && runs(&suite) == 1, "{suite}");
}

#[test]
fn a_price_keeps_the_verdicts_of_timing_assumptions_and_of_bugs_behind_them() {
    let place = Place::new("price-timing");
    let assumes = include_str!("../../../../cases/c/timing/sleep_then_assume_done.c");
    let hides_bug = include_str!("../../../../cases/c/timing/same_status_without_stall.c");
    for (source, verdict) in [(assumes, "timing"), (hides_bug, "harmful")] {
        let suite = suite_of(&place, source);
        assert_eq!(suite["findings"][0]["verdict"], verdict, "{suite}");
    }
}

#[test]
fn the_share_of_a_test_bounds_the_runs_that_examine_its_timing_assumption() {
    let place = Place::new("price-timing-runs");
    let source = include_str!("../../../../cases/c/timing/sleep_then_assume_done.c").replace(
        "pthread_t worker;",
        "pthread_t worker; void *volatile block = malloc(64 << 20);",
    );
    let program = place.build("test", &format!("#include <stdlib.h>\n{source}"));
    let tests = (0..40).map(|n| format!("add_test(test{n} {} {n})\n", program.display()));
    place.write("CTestTestfile.cmake", &String::from_iter(tests));
    let suite = report(&place, &["test", "--no-reuse", "."]).unwrap();
    assert_eq!(suite["findings"][0]["verdict"], "timing", "{suite}");
    assert!(runs(&suite) < 40 * 35, "{}", runs(&suite));
}

#[test]
fn a_race_that_another_test_has_explained_gets_only_its_proof() {
    let place = Place::new("price-explained");
    // The lock orders the stores in the first run, so only a directed try proves their race.
    let source = r#"
#include <pthread.h>
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
volatile int shared;
static void pass(void) { pthread_mutex_lock(&lock); pthread_mutex_unlock(&lock); }
static void *later(void *unused) { pass(); shared = 2; return unused; }
int main(void) {
    pthread_t thread;
    pthread_create(&thread, 0, later, 0);
    shared = 1;
    pass();
    pthread_join(thread, 0);
}"#;
    let program = place.build("test", source);
    let tests = (0..6).map(|n| format!("add_test(test{n} {} {n})\n", program.display()));
    place.write("CTestTestfile.cmake", &String::from_iter(tests));
    let suite = report(&place, &["test", "--no-reuse", "."]).unwrap();
    let (race, last) = (&suite["findings"][0], &suite["tests"][5]);
    assert!(race["tests"][5] == "test5" && race["story"].is_object(), "{race}");
    assert!(last["runs"].as_u64().unwrap() < 40, "{last}");
}

#[test]
fn the_advice_is_about_what_makes_a_suite_incomplete() {
    let place = Place::new("price-advice");
    let source = format!(
        r#"
#include <pthread.h>
#include <stdlib.h>
static _Atomic int total;
static void *add(void *unused) {{ total++; return unused; }}
int main(void) {{ {COSTLY} pthread_t thread; pthread_create(&thread, 0, add, 0); add(0); pthread_join(thread, 0); }}"#
    );
    let program = place.build("test", &source);
    let tests = format!("add_test(costly {})\nadd_test(plain /bin/true)\n", program.display());
    place.write("CTestTestfile.cmake", &tests);
    let text = place.run(&["test", "."]).1;
    assert!(text.contains("1 passed, 1 could not be checked"), "{text}");
    assert!(text.contains("To go on, build those tests with deadheat"), "{text}");
}

#[test]
fn a_rust_test_is_not_checked_for_races_while_it_has_one_thread() {
    let source = r#"
        fn fill(words: &mut [u64]) { let mut at = 0; while at < words.len() { words[at] = 1; at += 1 } }
        fn run(is_alone: bool) {
            let other = std::thread::spawn(|| {});
            let other = if is_alone { other.join().err().map(|_| unreachable!()) } else { Some(other) };
            fill(&mut vec![0; 1 << 21]);
            drop(other);
        }
        #[test] fn alone() { run(true) }
        #[test] fn beside() { run(false) }"#;
    let place = Place::new("price-rust-alone");
    let price = |test| rust_suite(&place, source, &["--filter", test])["stats"]["price"]["seconds"].as_f64();
    let (alone, beside) = (price("alone").unwrap(), price("beside").unwrap());
    assert!(alone + 0.005 < beside, "{alone} {beside}");
}

#[test]
fn races_of_rust_tests_are_proven_after_a_join_and_in_child_processes() {
    let source = r#"
        use std::thread::spawn;
        static mut COUNTS: [u64; 3] = [0; 3];
        extern "C" { fn fork() -> i32; fn wait(status: *mut i32) -> i32; fn _exit(status: i32) -> !; }
        macro_rules! race { ($at:expr, $between:expr) => {{
            let racing = spawn(|| unsafe { COUNTS[$at] += 1 });
            $between;
            unsafe { COUNTS[$at] += 1 }
            racing.join().unwrap();
        }} }
        fn join_another() { spawn(|| {}).join().unwrap() }
        #[test] fn after_join() { join_another(); race!(0, join_another()) }
        #[test] fn after_fork() { unsafe { if fork() == 0 { race!(1, join_another()); _exit(0) } wait(&mut 0); } }
        #[test] fn after_exec() {
            if std::env::var_os("INNER").is_some() { return race!(2, ()) }
            let mut inner = std::process::Command::new(std::env::current_exe().unwrap());
            inner.args(["--exact", "after_exec"]).env("INNER", "1").output().unwrap();
        }"#;
    let suite = rust_suite(&Place::new("price-rust-races"), source, &["--effort", "quick"]);
    let tests = suite["tests"].as_array().unwrap();
    assert!(
        tests.len() == 3 && tests.iter().all(|test| test["status"] == "findings"),
        "{suite}"
    );
}
