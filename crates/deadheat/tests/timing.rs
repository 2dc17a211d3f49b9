//! What the commands make of a failed check that needs a long stall. The cases in `cases/*/timing` test which failures do.

use crate::programs::Place;
use serde_json::Value;

const ASSUMES: &str = include_str!("../../../cases/c/timing/sleep_then_assume_done.c");
const ASSUMES_THEN_BUG: &str = include_str!("../../../cases/c/timing/bug_after_assumption.c");
const SLEEP: &str = "usleep(50 * 1000);";

/// The exit status and the output of a short hunt in `./test`.
fn hunt(place: &Place, options: &[&str]) -> (i32, String) {
    place.run(&[&["hunt", "--quiet", "--runs", "20"], options, &["--", "./test"]].concat())
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text}"))
}

#[test]
fn an_assumption_is_listed_briefly_and_fails_only_on_request() {
    let place = Place::new("timing-listed");
    place.build("test", ASSUMES);
    let (status, text) = hunt(&place, &["--require-complete"]);
    assert_eq!(status, 0, "{text}");
    assert!(
        text.contains("F1 timing assumption, needs a stall of 50 ms: failed assertion"),
        "{text}"
    );
    assert!(text.contains("no bug found, 1 timing assumption;"), "{text}");
    assert!(!text.contains("trace,") && !text.contains("unproven"), "{text}");

    for (verdict, wanted) in [("suspected", 1), ("timing", 1), ("real", 0), ("harmful", 0)] {
        let (status, text) = hunt(&place, &["--fail-on", verdict]);
        assert_eq!((status, text.contains("trace,")), (wanted, wanted == 1), "{text}");
    }
    let (status, text) = place.run(&["replay", "F1"]);
    assert!(status == 0 && text.contains("Assertion"), "{text}");

    let finding = &json(&hunt(&place, &["--format", "json"]).1)["findings"][0];
    assert_eq!(finding["verdict"], "timing");
    assert_eq!(finding["needs_stall_ms"], 50);
    let result = &json(&hunt(&place, &["--format", "sarif"]).1)["runs"][0]["results"][0];
    assert_eq!(result["level"], "note");
    assert_eq!(result["properties"]["needs_stall_ms"], 50);
    let page = hunt(&place, &["--format", "html"]).1;
    assert!(
        page.contains(">1 timing assumption<") && page.contains("stalled for 50 ms"),
        "{page}"
    );

    place.write("deadheat.toml", "fail-on = \"timing\"\n");
    assert_eq!((hunt(&place, &[]).0, hunt(&place, &["--fail-on", "real"]).0), (1, 0));
}

#[test]
fn fail_fast_goes_on_to_the_bug() {
    let place = Place::new("timing-fail-fast");
    place.build("test", ASSUMES_THEN_BUG);
    let (status, text) = hunt(&place, &["--fail-fast", "--fail-on", "timing", "--format", "json"]);
    assert_eq!(status, 1, "{text}");
    let first = &json(&text)["findings"][0];
    assert_eq!(first["verdict"], "harmful", "{text}");
    assert!(first["harm"]["detail"].to_string().contains("seats"), "{text}");
}

#[test]
fn a_known_assumption_does_not_accept_a_bug_at_the_same_check() {
    let place = Place::new("timing-baseline");
    place.build("test", ASSUMES);
    hunt(&place, &["--format", "json", "--output", "known.json"]);
    let (status, text) = hunt(&place, &["--baseline", "known.json", "--fail-on", "timing"]);
    assert!(status == 0 && text.contains("1 known"), "{text}");

    place.build("test", &ASSUMES.replace(SLEEP, "usleep(50);"));
    let (status, text) = hunt(&place, &["--baseline", "known.json"]);
    assert!(status == 1 && text.contains(" bug: "), "{text}");
}

#[test]
fn verify_tells_an_assumption_from_a_bug() {
    let place = Place::new("timing-verify");
    let verify = |id| place.run(&["verify", id, "--runs", "20"]);
    place.build("test", &ASSUMES.replace(SLEEP, "usleep(50);"));
    assert_eq!(hunt(&place, &[]).0, 1);

    place.build("test", ASSUMES);
    let (status, text) = verify("F1");
    assert!(status == 0 && text.contains("other finding F2"), "{text}");
    assert!(text.contains("needs a stall of 50 ms"), "{text}");

    place.build("test", &ASSUMES.replace(SLEEP, "usleep(90 * 1000);"));
    let (status, text) = verify("F2");
    assert!(status == 1 && text.contains("needs a stall of 90 ms"), "{text}");
}
