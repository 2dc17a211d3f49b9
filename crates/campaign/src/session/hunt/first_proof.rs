//! A hunt that is to end with its first finding: candidates go before the judge as soon as phase 1 predicts them, for a proof
//! alone. Harm is not looked for then, nor a shorter schedule, unless only harm counts.

use super::Work;
use crate::findings::bad_end;
use crate::findings::describe::Names;
use crate::predict::candidate::Candidate;
use crate::predict::phase_one::PhaseOne;
use deadheat_confirm::Case;
use deadheat_confirm::candidate::BadRun;
use deadheat_model::Verdict;
use deadheat_report::Finding;
use deadheat_report::Trouble;
use std::borrow::Borrow;
use std::collections::HashSet;

/// New candidates that are tried after a schedule of phase 1, the likeliest ones.
const AT_ONCE: usize = 4;

/// What a hunt knows of whether it may end.
#[derive(Debug, Default)]
pub(super) struct FirstProof {
    /// Fingerprints of the candidates that were tried.
    tried: HashSet<String>,
    /// The one that was shown.
    shown: Option<(String, Case)>,
}

impl FirstProof {
    /// Whether a candidate was shown while phase 1 went on.
    pub(super) fn is_early(&self) -> bool {
        self.shown.is_some()
    }

    /// The case of this candidate, if it is the one that was shown.
    pub(super) fn case_of(&self, candidate: &Candidate) -> Option<Case> {
        let (fingerprint, case) = self.shown.as_ref()?;
        (*fingerprint == candidate.fingerprint()).then(|| case.clone())
    }
}

impl Work<'_> {
    /// Whether what was found ends the hunt.
    pub(super) fn has_enough(&self) -> bool {
        self.collector.has_enough()
    }

    /// Hands newly proven findings to the session.
    pub(super) fn found<F: Borrow<Finding>>(&self, findings: impl IntoIterator<Item = F>) {
        self.collector.proven(findings, &self.progress);
    }

    /// The same of bad ends.
    pub(super) fn found_ends(&self, ends: &[BadRun], phase: &PhaseOne) {
        let mut names = Names::new(&phase.sites);
        self.found(ends.iter().map(|end| bad_end::finding(&mut names, end)));
    }

    /// Gives the candidates that are new one directed try each, until one is shown.
    pub(super) fn prove_early(&mut self, phase: &PhaseOne) {
        if !self.options.is_enough(Verdict::Real) {
            return;
        }
        let mut new = phase.candidates.clone().in_order();
        new.retain(|c| !self.options.earlier.has(c) && !self.first_proof.tried.contains(&c.fingerprint()));
        self.suppress(&mut new, &mut Vec::new(), phase);
        for candidate in new.iter().take(AT_ONCE) {
            self.first_proof.tried.insert(candidate.fingerprint());
            let mut case = self.case(candidate, phase);
            if let Err(error) = self.judge.prove(&mut case) {
                self.trouble = self.trouble.take().or(Some(Trouble::of(error)));
                return;
            }
            self.found(
                case.shown
                    .iter()
                    .map(|_| Names::new(&phase.sites).race(candidate, &case)),
            );
            if self.has_enough() {
                self.first_proof.shown = Some((candidate.fingerprint(), case));
                return;
            }
        }
    }
}
