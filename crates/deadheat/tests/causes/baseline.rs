//! `--baseline`: only new findings fail, and fixed ones are named.

use super::{BUGS, distinct, hunt, proven};
use crate::programs::Place;
use serde_json::Value;

const ALL: &str = "--inputs inputs --no-select -- ./bugs";

fn checkout(name: &str, source: &str) -> Place {
    let place = Place::new(name);
    place.build("bugs", source);
    place.write("inputs", "push\nbook\na\n");
    place
}

fn statuses(report: &Value) -> Vec<&str> {
    let accepted = report["stats"]["baseline"].as_array().unwrap().iter();
    let mut statuses: Vec<&str> = accepted.map(|one| one["status"].as_str().unwrap()).collect();
    statuses.sort_unstable();
    statuses
}

#[test]
fn a_baseline_follows_edits_and_reports_new_and_fixed_bugs() {
    let (_, known) = hunt(&checkout("baseline-first", BUGS), ALL);
    assert_eq!(distinct(&known, "cause").len(), 3, "{known}");
    let against = |name: &str, source: &str| {
        let place = checkout(name, source);
        place.write("known.json", &format!("\u{feff}{known:#}").replace('\n', "\r\n"));
        let (status, report) = hunt(&place, &format!("--baseline known.json {ALL}"));
        (place, status, report)
    };

    let moved = BUGS.replace(";\n", "; // a comment\n\n").replace("    ", "\t");
    let (place, status, report) = against("baseline-moved", &moved);
    assert_eq!((status, statuses(&report)), (0, vec!["known"; 3]), "{report}");
    assert_eq!(distinct(&hunt(&place, ALL).1, "cause"), distinct(&known, "cause"));

    // The other inputs are not hunted, so their findings are not fixed. The helper's second caller is a new bug.
    let (status, report) = hunt(&place, "--baseline known.json --fail-fast -- ./bugs b");
    assert_eq!((status, statuses(&report)), (1, vec!["not-checked"; 3]), "{report}");

    let edited = BUGS
        .replace("long pushed;", "long pushed, fourth;")
        .replace("queue.pushed++;", "queue.pushed++;\n    queue.fourth++;")
        .replace("take(); seats--;", "take(); seats -= seats > 0;");
    let (place, status, report) = against("baseline-edited", &edited);
    assert_eq!(
        (status, statuses(&report)),
        (1, vec!["fixed", "known", "known"]),
        "{report}"
    );
    assert!(
        proven(&report)
            .iter()
            .all(|entry| entry["object"]["name"] == "queue.fourth"),
        "{report}"
    );
    let (status, text) = place.run(&["hunt", "--baseline", "known.json", "--", "./bugs", "book"]);
    assert!(
        status == 0 && text.contains("of the baseline, atomicity violation"),
        "{text}"
    );
}

#[test]
fn a_report_of_the_first_release_is_matched_by_fingerprint() {
    let release = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compatibility/releases/3e1c777");
    let place = Place::new("baseline-released");
    place.build("subject", include_str!("../compatibility/releases/subject.c"));
    for bug in ["races", "deadlock"] {
        std::fs::copy(release.join(format!("hunt-{bug}.json")), place.join(bug)).unwrap();
        let (status, report) = hunt(&place, &format!("--baseline {bug} -- ./subject {bug}"));
        assert!(status == 0 && statuses(&report).contains(&"known"), "{report}");
    }
    assert_eq!(hunt(&place, "--baseline races -- ./subject deadlock").0, 1);
}

#[test]
fn an_unusable_baseline_is_refused_before_the_hunt() {
    let place = Place::new("baseline-wrong");
    place.write("empty.json", "");
    place.write("other.json", "{\"runs\": []}");
    place.write(
        "good.json",
        r#"{"program": {"file": "", "args": [], "hash": ""}, "findings": []}"#,
    );
    for (words, message) in [
        ("missing.json", "baseline missing.json"),
        ("empty.json", "is not a report"),
        ("other.json", "is not a report"),
        ("good.json -o good.json", "would replace the baseline"),
    ] {
        let command = format!("hunt --baseline {words} -- ./none");
        let (status, output) = place.run(&command.split(' ').collect::<Vec<_>>());
        assert!(status == 2 && output.contains(message), "{output}");
    }
}
