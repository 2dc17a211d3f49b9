//! What the tests of earlier waves spare those of later ones.

use super::examination::Examination;
use deadheat_model::Verdict;
use deadheat_planner::Coverage;
use deadheat_report::test_result::Reused;
use std::collections::HashMap;

/// The tests that must have made their directed runs at a candidate before further ones make fewer.
const TESTS_PER_CANDIDATE: u32 = 2;

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Sharing {
    /// The edges that this run of the suite has tested.
    fresh: Coverage,
    /// The same, with those of the searches that were reused.
    all: Coverage,
    /// For each proven race, the tests that have sought its failures.
    races: HashMap<String, u32>,
    /// For each candidate that locks order and no hand-off does, the tests in which directed runs did not show it.
    unshown: HashMap<String, u32>,
}

impl Sharing {
    pub fn add(&mut self, test: &Examination) {
        self.all.add_test(&test.tested);
        if test.result.reused != Some(Reused::Result) {
            self.fresh.add_test(&test.tested);
        }
        let Some(hunt) = test.hunt.as_ref().filter(|hunt| hunt.report.stats.untried == 0) else {
            return;
        };
        for race in hunt
            .report
            .findings
            .iter()
            .filter(|finding| finding.accesses.len() == 2)
        {
            let counts = match race.verdict {
                Verdict::Suspected if race.tries > 0 && race.hand_off.is_none() && race.unproven.is_none() => {
                    &mut self.unshown
                }
                Verdict::Real | Verdict::Harmful => &mut self.races,
                _ => continue,
            };
            *counts.entry(race.fingerprint.clone()).or_default() += 1;
        }
    }

    /// A test whose code has changed shares nothing with searches of the earlier code.
    pub fn coverage(&self, has_changed: bool) -> &Coverage {
        if has_changed { &self.fresh } else { &self.all }
    }

    /// The fingerprints of the races that need only their proof.
    pub fn known_races(&self) -> impl Iterator<Item = String> {
        enough(&self.races)
    }

    /// Those of the candidates that need only a few directed runs, unless a run leaves them unordered.
    pub fn tried_candidates(&self) -> impl Iterator<Item = String> {
        enough(&self.unshown).filter(|print| !self.races.contains_key(print))
    }
}

fn enough(counts: &HashMap<String, u32>) -> impl Iterator<Item = String> {
    counts
        .iter()
        .filter(|(_, tests)| **tests >= TESTS_PER_CANDIDATE)
        .map(|(print, _)| print.clone())
}
