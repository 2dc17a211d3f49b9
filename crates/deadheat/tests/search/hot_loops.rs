//! Long runs, in which scheduling points are passed quietly and old contexts and history sets are forgotten.

use super::report;
use crate::programs::Place;
use serde_json::Value;

/// Two threads use a mutex, a hand-made lock and a counter of references in each of their `ROUNDS`.
const SOURCE: &str = r#"
#include <assert.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdlib.h>
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static atomic_long word, references, seats = 1;
long by_mutex, by_word, setting, late;
__attribute__((noinline)) static long update(atomic_long *counter, long by) { return atomic_fetch_add(counter, by); }
static void one_round(long id, long number) {
    pthread_mutex_lock(&mutex); by_mutex += setting; pthread_mutex_unlock(&mutex);
    while (atomic_exchange_explicit(&word, 1, memory_order_acquire)) sched_yield();
    by_word += setting;
    atomic_store_explicit(&word, 0, memory_order_release);
    ROUND
}
static void *work(void *argument) {
    long id = (long)argument;
    BEFORE
    for (long number = 0; number < ROUNDS; number++) one_round(id, number);
    AFTER
    return 0;
}
int main(void) {
    pthread_t threads[2];
    for (long id = 0; id < 2; id++) pthread_create(&threads[id], 0, work, (void *)id);
    for (long id = 0; id < 2; id++) pthread_join(threads[id], 0);
}
"#;

fn source(rounds: u32, [before, round, after]: [&str; 3]) -> String {
    let source = SOURCE.replace("ROUNDS", &rounds.to_string());
    source
        .replace("BEFORE", before)
        .replace("ROUND", round)
        .replace("AFTER", after)
}

fn hunt(name: &str, rounds: u32, code: [&str; 3], options: &[&str]) -> Value {
    let place = Place::new(name);
    place.build("loops", &source(rounds, code));
    report(
        &place,
        &[&["hunt", "--budget", "10m"], options, &["--", "./loops"]].concat(),
    )
    .unwrap()
}

fn raced(hunt: &Value) -> Vec<&str> {
    let findings = hunt["findings"].as_array().unwrap();
    assert!(
        findings.iter().all(|finding| finding["verdict"] != "suspected"),
        "{hunt}"
    );
    findings
        .iter()
        .filter_map(|finding| finding["object"]["name"].as_str())
        .collect()
}

const QUICK: &[&str] = &["--effort", "quick"];

#[test]
fn a_correct_loop_needs_one_run_for_each_schedule() {
    let hunt = hunt("hot-correct", 200_000, [""; 3], QUICK);
    assert_eq!((&hunt["stats"]["runs"], raced(&hunt).len()), (&3.into(), 0), "{hunt}");
}

#[test]
fn a_race_in_late_rounds_is_proven() {
    let round = "if (number > 150000) late++;";
    assert_eq!(
        raced(&hunt("hot-late-round", 200_000, ["", round, ""], QUICK)),
        ["late"]
    );
}

#[test]
fn an_access_that_is_older_than_all_locksets_still_races() {
    let alone =
        "for (long n = 0; n < 400000; n++) atomic_store_explicit(id ? &seats : &references, n, memory_order_release);";
    let before = format!("if (id == 0) (void)*(volatile long *)&late; {alone} if (id == 1) late = 1;");
    assert_eq!(raced(&hunt("hot-old-access", 1, [&before, "", ""], QUICK)), ["late"]);
}

#[test]
fn items_that_wait_in_a_locked_queue_for_very_long_are_no_candidates() {
    let after = r#"
    static long *queue[400000];
    for (long n = 0; n < 400000; n++) {
        long *item = id == 0 ? malloc(sizeof *item) : 0, filled = 0;
        if (item) *item = n;
        while (id == 1 && !filled) { pthread_mutex_lock(&mutex); filled = late; pthread_mutex_unlock(&mutex); }
        pthread_mutex_lock(&mutex);
        if (id == 0) { queue[n] = item; late = n == 399999; } else item = queue[n];
        pthread_mutex_unlock(&mutex);
        if (id == 1) { assert(*item == n); free(item); }
    }"#;
    let hunt = hunt("hot-backlog", 1, ["", "", after], QUICK);
    assert_eq!((&hunt["stats"]["runs"], raced(&hunt).len()), (&3.into(), 0), "{hunt}");
}

#[test]
fn an_edge_is_tested_although_another_caller_has_made_its_statement_hot() {
    let round = "update(&references, 1);";
    let after = "if (update(&seats, 0) > 0) assert(update(&seats, -1) > 0);";
    let hunt = hunt("hot-other-caller", 12_000, ["", round, after], &["--fail-fast"]);
    assert_eq!(hunt["findings"][0]["harm"]["kind"], "assertion", "{hunt}");
}

#[test]
fn the_operations_that_the_edge_search_has_not_seen_are_counted() {
    let place = Place::new("hot-counted");
    place.build("loops", &source(100_000, [""; 3]));
    let suite = report(&place, &["test", "./loops"]).unwrap();
    let test = &suite["tests"][0];
    assert!(test["search"]["operations_skipped"].as_u64() > Some(500_000), "{suite}");
    assert_eq!(test["findings"].as_array().map(Vec::len), Some(0), "{suite}");
}
