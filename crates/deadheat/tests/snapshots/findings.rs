//! The terminal report of recorded findings.

use super::{assert_snapshot, file};
use deadheat_campaign::report::cause::{Group, Sources};
use deadheat_campaign::report::format::Options;
use deadheat_campaign::report::{Finding, schema, terminal};

const KINDS: [&str; 8] = [
    "data-race",
    "atomicity-violation",
    "deadlock",
    "lost-wakeup",
    "hang",
    "order-violation",
    "crash",
    "sync-misuse",
];

fn recorded(language: &str, scenario: &str) -> Finding {
    let json = std::fs::read_to_string(file(&format!("findings/{language}-{scenario}.json"))).unwrap();
    // The checkout may be in a directory that counts as a dependency's, so the path is relative to the package.
    serde_json::from_str(&json.replace("$PROGRAMS", "tests/snapshots/programs")).unwrap()
}

fn rendered(finding: &Finding, verbose: bool) -> String {
    let group = Group { entries: vec![finding] };
    let options = Options {
        verbose,
        ..Options::default()
    };
    let text = terminal::group(&group, &options, &mut Sources::default());
    anstream::adapter::strip_str(&text).to_string()
}

#[test]
fn each_kind_in_each_language_fits_40_lines() {
    for language in ["c", "cpp", "rs"] {
        let mut all = String::new();
        for scenario in KINDS.into_iter().chain(["stale-read"]) {
            let finding = recorded(language, scenario);
            assert!(schema::name(&finding.kind) == scenario || finding.weak_memory.is_some());
            let text = rendered(&finding, false);
            assert!(text.lines().count() <= 40, "{text}");
            all += &format!("{text}\n");
        }
        assert_snapshot(&format!("findings/{language}.txt"), &all);
    }
}

#[test]
fn verbose_has_every_frame_and_address() {
    assert_snapshot("findings/verbose.txt", &rendered(&recorded("cpp", "deadlock"), true));
}
