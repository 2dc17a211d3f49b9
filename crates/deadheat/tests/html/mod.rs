//! The HTML report of real hunts: its markup, and with `--ignored` its behaviour in Chromium.

mod browser;
mod chromium;
mod markup;

use crate::programs::Place;
use deadheat_campaign::report::format::Options;
use deadheat_campaign::report::test_result::{TestResult, TestStatus};
use deadheat_campaign::report::{Report, html};
use std::sync::LazyLock;

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/debugger/kinds.c");

static RACE: LazyLock<Report> = LazyLock::new(|| hunt("race"));
static ATOMICITY: LazyLock<Report> = LazyLock::new(|| hunt("atomicity"));
static DEADLOCK: LazyLock<Report> = LazyLock::new(|| hunt("deadlock"));

/// The source is compiled where it lies, so it is still there when the page is made.
fn hunt(bug: &str) -> Report {
    let place = Place::new(&format!("html-{bug}"));
    let define = format!("-DBUG={bug}");
    let (status, output) = place.run(&["cc", "-g", "-O1", "-pthread", &define, SOURCE, "-o", "kinds"]);
    assert_eq!(status, 0, "{output}");
    let hunt = "hunt -j1 --effort normal --budget 10m --format json -o report.json -- ./kinds";
    let (status, output) = place.run(&Vec::from_iter(hunt.split(' ')));
    assert_eq!(status, 1, "{output}");
    serde_json::from_slice(&std::fs::read(place.join("report.json")).unwrap()).unwrap()
}

fn page(report: &Report) -> String {
    html::text(report, &Options::default())
}

/// A suite with a race (F1), an atomicity violation (F2) and a deadlock (F3), and three tests without findings.
fn suite() -> Report {
    let test = |name: &str, group: &str, status| TestResult {
        name: name.into(),
        group: group.into(),
        status,
        ..TestResult::default()
    };
    let mut suite = Report {
        findings: Vec::new(),
        tests: vec![
            test("adds", "numbers", serde_json::from_str("\"clean\"").unwrap()),
            test("sorts", "numbers", TestStatus::Incomplete),
            test("prints", "text", TestStatus::Skipped),
        ],
        ..RACE.clone()
    };
    for (index, report) in [&RACE, &ATOMICITY, &DEADLOCK].into_iter().enumerate() {
        let mut finding = report.findings[0].clone();
        finding.id = format!("F{}", index + 1);
        finding.tests = vec![format!("threads{index}")];
        suite
            .tests
            .push(test(&finding.tests[0], "threads", TestStatus::Findings));
        suite.findings.push(finding);
    }
    suite.assign_findings_to_tests();
    suite
}

/// Markup, an attribute's end, a control character and a word that is wider than a phone.
fn odd_text() -> String {
    format!("</style></pre>\"'><odd onload=x>`<odd>`\u{1b}[31m{}", "w".repeat(120))
}

/// The suite with [`odd_text`] in every text that comes from the user's program.
fn odd_suite() -> Report {
    fn change(key: &str, value: &mut serde_json::Value) {
        let keys = "file function name start does wants detail outcome args group tests output notices labels replay";
        match value {
            serde_json::Value::String(text) if keys.split(' ').any(|k| k == key) => text.push_str(&odd_text()),
            serde_json::Value::Array(items) => items.iter_mut().for_each(|item| change(key, item)),
            serde_json::Value::Object(fields) => fields.iter_mut().for_each(|(key, field)| change(key, field)),
            _ => {}
        }
    }
    let mut json = serde_json::to_value(suite()).unwrap();
    json["notices"] = ["note"].into();
    json["program"]["args"] = ["argument"].into();
    json["findings"][1]["output"] = ["output"].into();
    json["tests"][1]["output"] = "output".into();
    json["tests"][1]["labels"] = ["label"].into();
    change("", &mut json);
    serde_json::from_value(json).unwrap()
}
