//! Suppressions match as ThreadSanitizer's do, and apply to every kind of finding.

use super::{BUGS, hunt};
use crate::programs::Place;

const SUBJECT: &str = include_str!("subjects/tsan_suppressions.cc");

/// The exit status of a hunt with one suppression, and its notices.
fn suppressing(place: &Place, rule: &str, command: &str) -> (i32, String) {
    place.write("supp", rule);
    let _ = std::fs::remove_dir_all(place.join(".deadheat"));
    let (status, report) = hunt(place, &format!("--suppressions supp -- {command}"));
    (status, report["notices"].to_string())
}

#[test]
fn the_names_of_thread_sanitizers_reports_match() {
    let place = Place::new("suppress-names");
    place.build_with("c++", "t.cc", SUBJECT, &["-O1"]);
    for (rule, mode) in [
        (
            "race:^bump(std::__cxx11::basic_string<char, std::char_traits<char>, std::allocator<char> > const&",
            0,
        ),
        ("\u{feff}race: ns::counter  # a statistic\r\n", 0),
        ("race:memcpy", 1),
        ("race_top:^void tbump<int>(int*)$", 2),
        ("mutex:pthread_mutex_destroy", 3),
        ("mutex:pthread_mutex_unlock", 4),
    ] {
        let (status, notices) = suppressing(&place, rule, &format!("./t {mode}"));
        assert!(status == 0 && !notices.contains("unused"), "{rule}: {notices}");
    }
    let (status, notices) = suppressing(&place, "\nrace:memcpy", "./t 2");
    assert!(
        status == 1 && notices.contains("unused suppression race:memcpy (supp:2)"),
        "{notices}"
    );
}

#[test]
fn a_program_carries_default_suppressions_and_ignorelists() {
    let place = Place::new("suppress-embedded");
    place.write("ignored", "[thread]\nfun:*tbump*\n[address]\nfun:*work*\n");
    let flags = ["-DDEFAULT", "-Werror", "-fsanitize-ignorelist=ignored"];
    place.build_with("c++", "t.cc", &SUBJECT.replace("race:bump", "race:^bump"), &flags);
    std::fs::remove_file(place.join("ignored")).unwrap();
    let statuses = ["./t 0", "./t 1", "./t 2"].map(|command| suppressing(&place, "", command).0);
    assert_eq!(statuses, [0, 1, 0]);
}

#[test]
fn failures_are_suppressed_by_their_own_type_or_with_the_race_that_causes_them() {
    let place = Place::new("suppress-failures");
    place.build("bugs", BUGS);
    for (rule, scenario, expected) in [
        ("atomicity:book", "book", 0),
        ("race:book", "book", 0),
        ("atomicity:book\ncrash:*\ndeadlock:*", "withdraw", 1),
        ("race:^slot$", "slot", 0),
    ] {
        let (status, notices) = suppressing(&place, rule, &format!("./bugs {scenario}"));
        assert_eq!(status, expected, "{rule}: {notices}");
    }
}
