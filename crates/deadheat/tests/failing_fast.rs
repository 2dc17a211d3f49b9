//! Hunts that end with their first finding.

use crate::programs::Place;
use serde_json::Value;

const BANK: &str = include_str!("../../../examples/bank.c");

/// Two threads that race in each of many rounds.
const HOT: &str = "#include <pthread.h>\nvolatile int n;\n\
    static void *f(void *a) { for (int i = 0; i < 100000; i++) n++; return a; }\n\
    int main(void) { pthread_t t, u; pthread_create(&t, 0, f, 0); pthread_create(&u, 0, f, 0);\n\
    pthread_join(t, 0); pthread_join(u, 0); return 0; }\n";

/// The exit status and the report of a hunt.
fn hunt(place: &Place, options: &[&str], program: &str) -> (i32, Value) {
    let (status, told) = place.run(&[&["hunt", "-q", "--format", "json"], options, &["--", program]].concat());
    (status, serde_json::from_str(&told).expect(&told))
}

fn has(report: &Value, verdict: &str) -> bool {
    let findings = report["findings"].as_array().unwrap();
    findings.iter().any(|f| f["verdict"] == verdict)
}

#[test]
fn the_first_proof_ends_a_hunt_and_the_next_one_finds_the_harm() {
    let place = Place::new("first");
    place.build("bank", BANK);
    let (status, first) = hunt(&place, &["--fail-fast"], "./bank");
    assert!(status == 1 && has(&first, "real"), "{first}");
    assert!(first["stats"]["runs"].as_u64() < Some(30), "{first}");
    assert!(first["stats"]["stopped"].to_string().contains("--fail-fast"));
    let (status, told) = place.run(&["replay", "F1"]);
    assert_eq!(status, 0, "{told}");
    let (status, harm) = hunt(&place, &["--fail-fast", "--fail-on", "harmful"], "./bank");
    assert!(status == 1 && has(&harm, "harmful"), "{harm}");
}

#[test]
fn a_suspicion_or_a_race_that_does_not_count_ends_nothing() {
    let place = Place::new("harmless");
    place.build("few", &HOT.replace("100000", "3"));
    let (status, report) = hunt(&place, &["--fail-fast", "--fail-on", "harmful"], "./few");
    assert!(status == 0 && report["stats"]["stopped"].is_null(), "{report}");
    let (_, report) = hunt(
        &place,
        &["--fail-fast", "--fail-on", "suspected", "--store", "other"],
        "./few",
    );
    assert!(has(&report, "real"), "{report}");
}

#[test]
fn an_exploration_ends_with_the_first_proof() {
    let place = Place::new("explored");
    let choice = "#include <stdlib.h>\nint idle;\nint two(void);\n\
        int main(void) { if (rand() % 9 == 5) two(); for (int i = 0; i < 30; i++) if (rand() % 3) idle++; }\n";
    place.build("choice", &(HOT.replace("main", "two") + choice));
    let (status, report) = hunt(&place, &["--explore", "--fail-fast"], "./choice");
    assert!(status == 1 && has(&report, "real"), "{report}");
    assert!(report["stats"]["exploration"]["inputs"].as_u64() < Some(10), "{report}");
}

#[test]
fn a_hot_pair_is_proven_by_one_meeting_and_replays() {
    let place = Place::new("hot");
    place.build("hot", HOT);
    let (status, report) = hunt(&place, &["--fail-fast"], "./hot");
    assert!(status == 1 && has(&report, "real"), "{report}");
    let (status, told) = place.run(&["replay", "F1"]);
    assert_eq!(status, 0, "{told}");
}

#[test]
fn a_deadlock_ends_a_hunt_unless_it_is_suppressed() {
    let place = Place::new("deadlock");
    place.build("locks", include_str!("../../../cases/c/inputs/lock_order.c"));
    let (status, report) = hunt(&place, &["--explore", "--fail-fast"], "./locks");
    assert!(status == 1 && has(&report, "harmful"), "{report}");
    let (status, told) = place.run(&["replay", "F1"]);
    assert_eq!(status, 0, "{told}");
    place.write("known", "deadlock:backwards\n");
    let options = [
        "--explore",
        "--fail-fast",
        "--suppressions",
        "known",
        "--store",
        "other",
    ];
    let (status, report) = hunt(&place, &options, "./locks");
    assert!(status == 0 && report["stats"]["stopped"].is_null(), "{report}");
}
