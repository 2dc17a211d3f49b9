//! Which entries share a cause, and which ids they get.

use super::{BUGS, distinct, hunt, proven};
use crate::programs::{Place, dist, text};
use serde_json::Value;
use std::process::Command;

/// Asserts the number of findings, and that every entry has its own id and fingerprint.
fn assert_findings(report: &Value, count: usize) {
    assert_eq!(distinct(report, "cause").len(), count, "{report}");
    assert_eq!(distinct(report, "id").len(), proven(report).len(), "{report}");
    assert_eq!(distinct(report, "fingerprint").len(), proven(report).len(), "{report}");
}

#[test]
fn each_bug_is_one_finding() {
    let place = Place::new("causes-count");
    place.build_with("cc", "bugs.c", BUGS, &["-O0"]);
    for (scenario, bugs) in [
        ("line", 2),
        ("members", 2),
        ("forgetful", 2),
        ("both", 2),
        ("push", 1),
        ("queue", 1),
    ] {
        assert_findings(
            &hunt(&place, &format!("--store {scenario} -- ./bugs {scenario}")).1,
            bugs,
        );
    }
    let (_, text) = place.run(&["report", "--store", "queue"]);
    assert!(text.contains("\n1 bug") && text.contains("of the same cause"), "{text}");
    assert_eq!(text.matches("replay: deadheat replay").count(), 1, "{text}");
}

#[test]
fn data_that_passes_through_a_race_or_a_relaxed_store_belongs_to_that_bug() {
    let place = Place::new("causes-channels");
    place.build("channels", include_str!("subjects/channels.c"));
    for (mode, entries, bugs) in [("unlocked", 3, 1), ("relaxed", 2, 1), ("independent", 3, 3)] {
        for effort in ["quick", "normal"] {
            let words =
                format!("hunt -q --effort {effort} --store {mode}-{effort} --format json -o out -- ./channels {mode}");
            place.run(&words.split(' ').collect::<Vec<_>>());
            let report = serde_json::from_slice(&std::fs::read(place.join("out")).unwrap()).unwrap();
            assert_eq!(proven(&report).len(), entries, "{mode} {effort}: {report}");
            assert_findings(&report, bugs);
        }
    }
}

#[test]
fn locks_that_are_held_by_accident_neither_join_nor_split_bugs() {
    let place = Place::new("causes-evidence");
    place.build("mixed", include_str!("subjects/mixed_evidence.c"));
    for (mode, bugs) in [("helper", 2), ("lifetime", 1), ("ordering", 1)] {
        let (_, report) = hunt(&place, &format!("--store {mode} -- ./mixed {mode}"));
        assert!(proven(&report).len() >= 2, "{mode}: {report}");
        assert_findings(&report, bugs);
    }
}

#[test]
fn a_statement_that_outlives_the_blocks_which_one_function_frees_is_one_finding() {
    let place = Place::new("causes-teardown");
    place.build_with("cc", "teardown.c", include_str!("subjects/teardown.c"), &["-O0"]);
    for (words, bugs) in [("--store one -- ./teardown", 1), ("--store two -- ./teardown apart", 2)] {
        let (_, report) = hunt(&place, words);
        assert!(proven(&report).len() >= 2, "{report}");
        assert_findings(&report, bugs);
    }
}

#[test]
fn a_lock_cycle_is_not_blamed_on_a_race_in_its_function() {
    const BOTH: &str = "#include <pthread.h>
        pthread_mutex_t locks[3]; int total;
        static void *guarded(void *unused) { pthread_mutex_lock(locks + 2); total++; pthread_mutex_unlock(locks + 2); return 0; }
        static void *work(void *is_second) {
            if (is_second) total++;
            pthread_mutex_lock(locks + !is_second);
            pthread_mutex_lock(locks + !!is_second);
            pthread_mutex_unlock(locks), pthread_mutex_unlock(locks + 1);
            return 0;
        }
        int main(void) {
            pthread_t threads[3];
            for (long n = 0; n < 3; n++) pthread_create(threads + n, 0, n < 2 ? work : guarded, (void *)n);
            for (int n = 0; n < 3; n++) pthread_join(threads[n], 0);
        }";
    let place = Place::new("causes-cycle");
    place.build("both", BOTH);
    assert_findings(&hunt(&place, "-- ./both").1, 2);
}

#[test]
fn a_wake_up_that_is_lost_in_a_function_without_its_lock_belongs_to_the_race() {
    let place = Place::new("causes-signal");
    place.build("signal", include_str!("subjects/unlocked_signal.c"));
    let (_, report) = hunt(&place, "-- ./signal");
    assert!(
        proven(&report).iter().any(|entry| entry["threads"][0].is_object()),
        "{report}"
    );
    assert_findings(&report, 1);
}

#[test]
fn the_callers_of_a_helper_are_separate_findings() {
    let place = Place::new("causes-helpers");
    place.build("bugs", BUGS);
    place.write("inputs", "a\nb\nbook\nwithdraw\n");
    assert_findings(&hunt(&place, "--inputs inputs --no-select -- ./bugs").1, 4);
}

#[test]
fn bugs_that_end_in_the_same_library_code_are_separate_findings() {
    let place = Place::new("causes-library");
    place.build_with("c++", "containers.cc", include_str!("subjects/containers.cc"), &["-O1"]);
    place.write("inputs", "0\n1\n2\n3\n");
    let (_, report) = hunt(&place, "--inputs inputs --no-select --tries 4 -- ./containers");
    assert_findings(&report, 4);
    assert!(proven(&report).len() > 4, "{report}");
    // In one run both containers race at the same statements, and suppressing one must not hide the other.
    place.write("supp", "race:note\n");
    let (_, report) = hunt(&place, "--suppressions supp --tries 4 -- ./containers 4");
    assert_findings(&report, 1);
    assert!(proven(&report)[0].to_string().contains("remember"), "{report}");
}

#[test]
fn two_bugs_with_one_exit_status_keep_their_ids_and_replay_their_own_input() {
    let place = Place::new("causes-status");
    place.build("bank", include_str!("subjects/two_bugs_one_exit_status.c"));
    place.write("inputs", "withdraw\nbook\n");
    let (_, both) = hunt(&place, "--inputs inputs -- ./bank");
    assert_findings(&both, 2);
    for argument in ["book", "withdraw"] {
        let (_, alone) = hunt(&place, &format!("-- ./bank {argument}"));
        assert!(distinct(&alone, "id").is_subset(&distinct(&both, "id")), "{alone}");
        assert!(
            distinct(&alone, "cause").is_subset(&distinct(&both, "cause")),
            "{alone}"
        );
    }
    for entry in proven(&both) {
        let argument = ["book", "withdraw"]
            .into_iter()
            .find(|word| entry["input"].to_string().contains(word));
        let (status, output) = place.run(&["replay", entry["id"].as_str().unwrap()]);
        assert!(
            status == 0 && output.contains(&format!("bank {}", argument.unwrap())),
            "{output}"
        );
    }
}

#[test]
fn two_lost_wakeups_in_the_standard_library_are_two_findings() {
    let place = Place::new("causes-hangs");
    place.write("hangs.rs", include_str!("subjects/two_hangs_one_id.rs"));
    let mut rustc = Command::new(dist().join("bin/deadheat"));
    let output = rustc
        .args(["rustc", "-g", "hangs.rs"])
        .current_dir(place.join(""))
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", text(&output));
    place.write("inputs", "load\nsave\n");
    assert_findings(&hunt(&place, "--inputs inputs -- ./hangs").1, 2);
}

#[test]
fn a_suspected_finding_that_fails_the_run_is_listed() {
    let place = Place::new("causes-suspected");
    place.build("bugs", BUGS);
    place.run(&["detect", "--", "./bugs", "line"]);
    let (status, output) = place.run(&["report", "--fail-on", "suspected"]);
    assert!(status == 1 && output.contains("F1 unproven: data race"), "{output}");
}
