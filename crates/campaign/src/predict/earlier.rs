//! What the hunts under earlier inputs of a suite hand on to the next one, so that it does nothing twice.

use crate::predict::candidate::Candidate;
use crate::program::site_index::SiteIndex;
use deadheat_model::Verdict;
use std::collections::HashMap;
use std::sync::Arc;

/// Nothing, for a hunt by itself.
#[derive(Clone, Debug, Default)]
pub struct Earlier {
    /// The program's sites, as far as they were read.
    pub sites: Arc<SiteIndex>,
    /// What was shown, by its fingerprint.
    pub shown: HashMap<String, Verdict>,
    /// Fingerprints of candidates that have had their turn, and whether they were [`Candidate::precise`] then.
    pub assigned: HashMap<String, bool>,
    /// Schedules in a row that added nothing, of all inputs: they share their synchronisation.
    pub barren: u32,
}

impl Earlier {
    /// What other inputs have shown of a candidate.
    pub fn verdict(&self, candidate: &Candidate) -> Verdict {
        let shown = (!self.shown.is_empty()).then(|| self.shown.get(&candidate.fingerprint()));
        shown.flatten().copied().unwrap_or(Verdict::Suspected)
    }

    /// Whether a candidate is another input's. One that locks ordered there and do not order here is this one's too.
    pub fn has(&self, candidate: &Candidate) -> bool {
        if self.shown.is_empty() && self.assigned.is_empty() {
            return false;
        }
        let fingerprint = candidate.fingerprint();
        let assigned = self.assigned.get(&fingerprint);
        self.shown.contains_key(&fingerprint) || assigned.is_some_and(|precise| *precise || !candidate.precise)
    }
}

/// What a hunt came to beside its report.
#[derive(Clone, Debug, Default)]
pub struct HandedOn {
    /// The threads that the program starts under the default schedule.
    pub threads: usize,
    /// Hash of the input under which its results are stored.
    pub input: u64,
    /// The numbers of the labels that it has given.
    pub new_labels: Vec<i64>,
    /// See [`Earlier::sites`].
    pub sites: Arc<SiteIndex>,
    /// More of [`Earlier::assigned`].
    pub assigned: Vec<(String, bool)>,
    /// See [`Earlier::barren`].
    pub barren: u32,
    /// Fingerprints of the candidates that were predicted and left out, being another input's.
    pub left_out: Vec<String>,
}
