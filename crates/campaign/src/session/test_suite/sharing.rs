//! What the tests of earlier waves spare those of later ones. Edges are never shared, since each test has its own data and checks.

use super::examination::Examination;
use deadheat_model::Verdict;
use std::collections::{HashMap, HashSet};

/// The tests that must have made their directed runs at a candidate before further ones make fewer.
const TESTS_PER_CANDIDATE: u32 = 2;

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Sharing {
    /// The proven races.
    races: HashSet<String>,
    /// For each candidate that locks order and no hand-off does, the tests in which directed runs did not show it.
    unshown: HashMap<String, u32>,
}

impl Sharing {
    pub fn add(&mut self, test: &Examination) {
        let Some(hunt) = &test.hunt else { return };
        for race in hunt
            .report
            .findings
            .iter()
            .filter(|finding| finding.accesses.len() == 2)
        {
            match race.verdict {
                Verdict::Suspected if race.tries > 0 && race.hand_off.is_none() && race.unproven.is_none() => {
                    *self.unshown.entry(race.fingerprint.clone()).or_default() +=
                        u32::from(hunt.report.stats.untried == 0)
                }
                Verdict::Real | Verdict::Harmful => drop(self.races.insert(race.fingerprint.clone())),
                _ => {}
            }
        }
    }

    /// The fingerprints of the races that need only their proof.
    pub fn known_races(&self) -> impl Iterator<Item = String> {
        self.races.iter().cloned()
    }

    /// Those of the candidates that need only a few directed runs, unless a run leaves them unordered.
    pub fn tried_candidates(&self) -> impl Iterator<Item = String> {
        let tried = self
            .unshown
            .iter()
            .filter(|(print, tests)| **tests >= TESTS_PER_CANDIDATE && !self.races.contains(*print));
        tried.map(|(print, _)| print.clone())
    }
}
