//! The terminal report of recorded findings.

use super::{assert_snapshot, file};
use deadheat_campaign::report::cause::{Group, Sources};
use deadheat_campaign::report::format::{self, Format, Options};
use deadheat_campaign::report::{Finding, Report, schema, terminal};
use serde_json::Value;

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

fn brief(finding: Finding) -> String {
    let report = Report {
        version: 1,
        program: Default::default(),
        findings: vec![finding],
        stats: Default::default(),
        notices: Vec::new(),
        tests: Vec::new(),
    };
    let text = format::write(&report, Format::Brief, &Options::default());
    assert!(serde_json::from_str::<Value>(&text).is_ok(), "{text}");
    text.lines().nth(1).unwrap().into()
}

#[test]
fn a_brief_finding_has_less_than_2_kb_whatever_its_names() {
    fn lengthen(value: &mut Value, key: &str) {
        match value {
            Value::String(text) if ["function", "file", "name", "detail", "does"].contains(&key) => {
                *text += &"\"é\\".repeat(900);
            }
            Value::Array(items) => items.iter_mut().for_each(|item| lengthen(item, key)),
            Value::Object(fields) => fields.iter_mut().for_each(|(key, field)| lengthen(field, key)),
            _ => {}
        }
    }
    let mut all = String::new();
    for language in ["c", "cpp", "rs"] {
        for scenario in KINDS.into_iter().chain(["stale-read"]) {
            let finding = recorded(language, scenario);
            let mut long = serde_json::to_value(&finding).unwrap();
            lengthen(&mut long, "");
            let [usual, long] = [finding, serde_json::from_value(long).unwrap()].map(brief);
            assert!(usual.len() < 2000 && long.len() < 2000, "{usual}\n{long}");
            all += &format!("{usual}\n");
        }
    }
    assert_snapshot("findings/brief.txt", &all);
}
