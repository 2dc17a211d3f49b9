//! Suppression files and ignore lists, in every encoding, matched against the findings of a released report.
#![no_main]

use deadheat_campaign::report::{Report, Suppressions, text_file};
use std::path::Path;
use std::sync::LazyLock;

const REPORT: &str = include_str!("../../crates/deadheat/tests/compatibility/releases/3e1c777/report.json");

static FINDINGS: LazyLock<Report> = LazyLock::new(|| serde_json::from_str(REPORT).unwrap());

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let text = text_file::decode(data.to_vec()).unwrap_or_default();
    let parsed = Suppressions::parse(Path::new("fuzzed"), &text).ok();
    for suppressions in parsed.into_iter().chain([Suppressions::of_ignorelist(&text)]) {
        for finding in &FINDINGS.findings {
            let _ = suppressions.suppresses(finding);
        }
        let _ = suppressions.unused();
    }
});
