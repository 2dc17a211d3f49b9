//! Efforts, shared coverage and the cache in a suite of many tests of one library.

use super::report;
use crate::programs::Place;
use serde_json::Value;

const TESTS: usize = 12;

/// Each test has two threads that add to a counter. Only test 9 minds if they interleave; test 11 has a plain race. Both need `BUGS`.
const SOURCE: &str = r#"
#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static long total;
int unguarded;
__attribute__((noinline)) static long add(long n) {
    pthread_mutex_lock(&lock);
    long now = total += n;
    pthread_mutex_unlock(&lock);
    return now;
}
static void *worker(void *test) {
    if (BUGS && (long)test == 11) unguarded++;
    long before = add(0), after = add(1);
    assert(!BUGS || (long)test != 9 || after == before + 1);
    return 0;
}
int main(int count, char **words) {
    pthread_t a, b;
    pthread_create(&a, 0, worker, (void *)atol(words[1]));
    pthread_create(&b, 0, worker, (void *)atol(words[1]));
    pthread_join(a, 0);
    pthread_join(b, 0);
}
"#;

fn project(name: &str, has_bugs: bool) -> Place {
    let place = Place::new(name);
    let program = place.build("counter", &SOURCE.replace("BUGS", if has_bugs { "1" } else { "0" }));
    let tests = (0..TESTS).map(|number| format!("add_test(t{number} {} {number})\n", program.display()));
    place.write("CTestTestfile.cmake", &tests.collect::<String>());
    place
}

fn test(place: &Place, options: &[&str]) -> Value {
    report(place, &[&["test", "."], options].concat()).unwrap()
}

fn column<'a>(report: &'a Value, key: &str) -> Vec<&'a Value> {
    report["tests"]
        .as_array()
        .unwrap()
        .iter()
        .map(|test| &test[key])
        .collect()
}

fn with_findings(report: &Value) -> Vec<usize> {
    let statuses = column(report, "status");
    (0..TESTS).filter(|test| statuses[*test] == "findings").collect()
}

const UNHURRIED: [&str; 4] = ["--effort", "normal", "--budget", "10m"];

#[test]
fn the_quick_effort_proves_the_race_and_the_normal_one_finds_the_rest_in_code_that_other_tests_pass() {
    let place = project("search-efforts", true);
    place.write("deadheat.toml", "effort = \"quick\"\n");
    let quick = test(&place, &[]);
    assert_eq!(with_findings(&quick), [11]);
    assert_eq!(column(&quick, "runs")[..11], [1; 11]);
    assert_eq!(
        (&quick["stats"]["effort"], &quick["stats"]["complete"]),
        (&"quick".into(), &true.into())
    );
    let normal = test(&place, &UNHURRIED);
    assert_eq!(with_findings(&normal), [9, 11]);
    let runs = column(&normal, "runs");
    let cheaper = runs.iter().filter(|later| later.as_u64() < runs[0].as_u64());
    assert!(cheaper.count() >= TESTS - 5, "{runs:?}");
}

#[test]
fn a_second_run_skips_unchanged_tests_unless_told_otherwise_or_the_cache_is_damaged() {
    let place = project("search-reuse", false);
    let cached = [&UNHURRIED[..], &["--cache", "saved"]].concat();
    let one_job = test(&place, &[&cached[..], &["-j", "1"]].concat());
    let second = test(&place, &cached);
    assert_eq!(column(&second, "reused"), ["result"; TESTS]);
    assert_eq!(column(&second, "runs"), [1; TESTS]);
    assert_eq!(
        (&second["stats"]["effort"], &second["stats"]["complete"]),
        (&"normal".into(), &true.into())
    );
    let two_jobs = test(&place, &[&cached[..], &["-j", "2", "--no-reuse"]].concat());
    assert_eq!(column(&two_jobs, "runs"), column(&one_job, "runs"));
    for file in std::fs::read_dir(place.join("saved"))
        .unwrap()
        .map(|entry| entry.unwrap().path())
    {
        let bytes = std::fs::read(&file).unwrap();
        std::fs::write(file, &bytes[..bytes.len() - 3]).unwrap();
    }
    assert_eq!(column(&test(&place, &cached), "reused"), [&Value::Null; TESTS]);
}

#[test]
fn a_budget_that_is_too_short_for_any_run_stops_neither_detection_nor_its_proof() {
    let report = test(&project("search-short-budget", true), &["--budget", "1us"]);
    assert_eq!(with_findings(&report), [11]);
    assert_eq!(column(&report, "status")[..11], ["incomplete"; 11]);
    assert_eq!(report["stats"]["schedules"], TESTS);
}
