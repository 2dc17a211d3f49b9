//! `deadheat flaky`, and the commands of `docs/flaky.md`.

use crate::programs::{Place, guide};

fn assert_has(report: &str, parts: &[&str]) {
    for part in parts {
        assert!(report.contains(part), "no {part:?} in {report}");
    }
}

fn flaky(place: &Place, program: &str, message: &str) -> (i32, String) {
    place.run(&["flaky", "--native-runs", "10", "--message", message, "--", program])
}

#[test]
fn the_guide_leads_to_a_verified_fix() {
    let place = Place::new("flaky-guide");
    place.write("jobs_test.cpp", include_str!("../../../../examples/jobs_test.cpp"));
    let printed = guide::run(&place, &guide::script(include_str!("../../../../docs/flaky.md")));
    assert_has(
        &printed,
        &[
            "it matches your message",
            "reproduced: the failure depends on the schedule\nexit status 1",
            "main gets to jobs_test.cpp:34:37 after T1 has passed jobs_test.cpp:26:18",
        ],
    );
}

#[test]
fn a_failure_that_depends_on_random_numbers_is_reproduced_and_replayed() {
    let place = Place::new("flaky-random");
    place.build("random_key", include_str!("inputs/random_key.c"));
    let (status, report) = place.run(&["hunt", "./random_key"]);
    assert_eq!(status, 0, "{report}");
    assert_has(&report, &["reads random numbers, which were the same in every run"]);

    let (status, report) = flaky(&place, "./random_key", "key was lost");
    assert_eq!(status, 1, "{report}");
    assert_has(&report, &["depends on random numbers, not on the schedule"]);
    let command = report.lines().find_map(|line| line.split_once(" deadheat replay "));
    let (_, replayed) = place.run(&Vec::from_iter(
        ["replay"].into_iter().chain(command.unwrap().1.split(' ')),
    ));
    assert_has(&replayed, &["the key was lost"]);
}

#[test]
fn a_failure_with_another_message_does_not_count() {
    let place = Place::new("flaky-time");
    place.build("same_minute", include_str!("inputs/same_minute.c"));
    let (status, report) = flaky(&place, "./same_minute", "another file");
    assert_eq!(status, 1, "{report}");
    assert_has(&report, &["depends on the time of day, not on the schedule"]);

    let (status, report) = flaky(&place, "./same_minute", "disk full");
    assert_eq!(status, 0, "{report}");
    assert_has(&report, &["fails in other ways, but not with your message"]);
}
