//! The "floor" section of the corpus report: deadheat's findings in the unmutated tests, and the races that ThreadSanitizer reports in
//! those that deadheat passes.

use std::collections::BTreeMap;
use std::fmt::Write;

use anyhow::Result;

use super::labelling::UNMUTATED_TSAN_RUNS;
use super::labels::UnmutatedTestProfile;
use super::suite::{DeadheatTestResult, Effort};

/// The report on the unmutated `tests`, each given with its project's name. `hunts` has deadheat's results for them at each effort level.
pub fn unmutated_tests_report(
    tests: &[(&str, &UnmutatedTestProfile)],
    hunts: &BTreeMap<Effort, Vec<DeadheatTestResult>>,
) -> Result<String> {
    let (mut findings, mut passed_races) = (String::new(), String::new());
    for (index, (project, label)) in tests.iter().enumerate() {
        let test = format!("- {project}, `{}`:", label.test);
        let own = || {
            hunts
                .iter()
                .map(|(effort, hunts)| (effort.display_name(), &hunts[index]))
        };
        for (effort, hunt) in own().filter(|(_, hunt)| !hunt.has_passed() || hunt.timing_assumptions > 0) {
            let mut results = Vec::from_iter(hunt.findings.iter().map(|finding| finding.kind.clone()));
            results.extend((hunt.findings.is_empty() && !hunt.has_passed()).then(|| hunt.status.clone()));
            results.extend(
                (hunt.timing_assumptions > 0).then(|| format!("{} timing assumptions", hunt.timing_assumptions)),
            );
            writeln!(findings, "{test} {} ({effort})", results.join(", "))?;
        }
        let passing = Vec::from_iter(
            own()
                .filter(|(_, hunt)| !hunt.causes_nonzero_exit())
                .map(|(effort, _)| effort),
        );
        for (race, runs) in label.races.iter().filter(|_| !passing.is_empty()) {
            writeln!(
                passed_races,
                "{test} {race}, in {runs} of {UNMUTATED_TSAN_RUNS} runs ({})",
                passing.join(", ")
            )?;
        }
    }
    let or_none = |list: String| if list.is_empty() { "None.\n".into() } else { list };
    Ok(format!(
        "deadheat's findings in the {} unmutated tests:\n\n{}\nRaces that TSan 23 reports there, and the efforts whose run they do not fail:\n\n{}",
        tests.len(),
        or_none(findings),
        or_none(passed_races)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_race_is_listed_with_the_efforts_that_pass_its_test() {
        let label = UnmutatedTestProfile {
            test: "pool".into(),
            races: [("pool.c:83".into(), 9)].into(),
            ..UnmutatedTestProfile::default()
        };
        let hunt = |status: &str, findings: &str| DeadheatTestResult {
            status: status.into(),
            findings: serde_json::from_str(findings).unwrap(),
            ..DeadheatTestResult::default()
        };
        let race = r#"[{"id": "F1", "kind": "data-race", "fingerprint": "ab"}]"#;
        let mut hunts = BTreeMap::from([(Effort::Default, vec![hunt("findings", race)])]);
        let text = unmutated_tests_report(&[("tasks", &label)], &hunts).unwrap();
        assert!(
            text.contains("- tasks, `pool`: data-race (default)\n") && text.ends_with("None.\n"),
            "{text}"
        );
        hunts.insert(Effort::Quick, vec![hunt("checked", "[]")]);
        let text = unmutated_tests_report(&[("tasks", &label)], &hunts).unwrap();
        assert!(
            text.ends_with("- tasks, `pool`: pool.c:83, in 9 of 10 runs (quick)\n"),
            "{text}"
        );
    }
}
