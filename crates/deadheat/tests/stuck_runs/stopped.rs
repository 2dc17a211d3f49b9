//! Bugs in runs that do not reach their end.

use super::{HEAD, LIMITS, has_reason, hunt};
use crate::programs::Place;
use serde_json::Value;

/// `WORK` runs in a second thread and `BEFORE` in the main one. Then the program does what `END` says, and computes for
/// hours without a scheduling point.
const PROGRAM: &str = r#"#include <signal.h>
int shared;
long *volatile block;
pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
void *work(void *p) { WORK; return p; }
int main(void) {
    pthread_t t;
    block = calloc(8, sizeof *block);
    pthread_create(&t, 0, work, 0);
    usleep(1000);
    BEFORE;
    END;
    unsigned long state = 1;
    for (long i = 0; i < 1L << 46; i++) state = state * 6364136223846793005 + (state >> 7);
    return state == 0;
}
"#;
const EXPIRE: &str = "advance_clock(HOUR)";
const LONG_WAIT: &str = "advance_clock(HOUR); system(\"sleep 600\")";

fn build(name: &str, work: &str, before: &str, end: &str) -> Place {
    let place = Place::with_clock(name);
    let source = PROGRAM.replace("WORK", work).replace("BEFORE", before);
    place.build("program", &format!("{HEAD}{}", source.replace("END", end)));
    place
}

/// The only finding, which must be proven and replay, in a hunt that must be incomplete.
fn proven(place: &Place) -> Value {
    let (status, report) = hunt(place, &LIMITS, "./program");
    assert!(status == 1 && has_reason(&report, "stopped-runs"), "{report}");
    let [finding] = &report["findings"].as_array().unwrap()[..] else {
        panic!("{report}");
    };
    let (status, output) = place.run(&["replay", finding["id"].as_str().unwrap()]);
    assert_eq!(status, 0, "{output}");
    finding.clone()
}

#[test]
fn a_race_before_a_long_computation_is_proven() {
    let place = build("stopped-race", "shared++", "shared++", EXPIRE);
    assert_eq!(proven(&place)["object"]["name"], "shared");
}

#[test]
fn a_race_before_an_end_that_the_runtime_cannot_see_is_proven() {
    let place = build("stopped-killed", "shared++", "shared++", r#"system("kill -9 $PPID")"#);
    assert_eq!(proven(&place)["object"]["name"], "shared");
}

#[test]
fn a_misuse_before_a_long_wait_is_proven() {
    let place = build("stopped-misuse", "", "pthread_mutex_unlock(&lock)", LONG_WAIT);
    assert_eq!(proven(&place)["kind"], "sync-misuse");
}

#[test]
fn a_use_after_free_before_a_long_wait_is_proven() {
    let before = "pthread_join(t, 0); shared = block[5]";
    let place = build("stopped-freed", "free(block)", before, LONG_WAIT);
    assert_eq!(proven(&place)["harm"]["kind"], "use-after-free");
}

#[test]
fn a_correct_program_that_does_not_end_is_an_error() {
    let place = build("stopped-correct", "shared++", "pthread_join(t, 0); shared++", LONG_WAIT);
    let (status, output) = place.run(&["hunt", "-j1", "--timeout=30m", "--budget=1000h", "./program"]);
    assert!(status == 3 && output.contains("did not end within"), "{output}");
}

#[test]
fn a_test_whose_first_run_is_stopped_has_its_race() {
    let place = build("stopped-test", "shared++", "shared++", LONG_WAIT);
    place.write("CTestTestfile.cmake", "add_test(slow program)\n");
    let (status, output) = place.run(&[&["test", "."], &LIMITS[..]].concat());
    assert!(status == 1 && output.contains("`shared`"), "{output}");
}

#[test]
fn a_test_with_one_thread_has_its_use_after_free() {
    let place = Place::new("single-freed");
    let source = "#include <stdlib.h>\nlong *volatile block; volatile long seen;\n\
        int main(int count, char **words) { block = calloc(8, 8); if (count > 1) free(block); seen = block[5]; }\n";
    place.build("program", source);
    place.write(
        "CTestTestfile.cmake",
        "add_test(right program)\nadd_test(wrong program free)\n",
    );
    let (status, output) = place.run(&["test", ".", "--format=json", "-o", "report.json"]);
    assert_eq!(status, 1, "{output}");
    let report: Value = serde_json::from_slice(&std::fs::read(place.join("report.json")).unwrap()).unwrap();
    let statuses = [0, 1].map(|test| report["tests"][test]["status"].as_str().unwrap());
    assert_eq!(statuses, ["single-threaded", "findings"], "{report}");
}
