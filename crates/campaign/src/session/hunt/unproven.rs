//! What a hunt could not prove or search because of unseen code, so that none of it is dropped in silence.

use super::subject::Subject;
use crate::predict::candidate::Candidate;
use crate::predict::phase_one::PhaseOne;
use deadheat_confirm::Case;
use deadheat_report::unproven::{DisabledSearch, SearchKind, Unproven};
use deadheat_wire::python::INTERPRETER;
use deadheat_wire::record::UnseenPlace;

impl Subject<'_> {
    /// Whether only locks and calls of prebuilt libraries were between the accesses of a candidate, in a program that makes such calls.
    pub(super) fn library_may_order(&self, candidate: &Candidate) -> bool {
        !candidate.precise && !candidate.is_ordered && self.baseline.entered_libraries().next().is_some()
    }

    /// Why a race that detection saw unordered is not proven. `None` for any other candidate.
    pub(super) fn unproven(&self, candidate: &Candidate, case: &Case, phase: &PhaseOne) -> Option<Unproven> {
        if !candidate.precise || case.shown.is_some() || self.options.extent == crate::options::Extent::Detect {
            return None;
        }
        // Python code hands objects over all the time, and the interpreter orders that unseen.
        if self.stage.program.is_python() && case.unrepeated == 0 {
            return None;
        }
        let name = |place: &UnseenPlace| match place {
            UnseenPlace::File(file) => file.clone(),
            UnseenPlace::Assembly(site) => {
                let function = phase.sites.function(*site);
                match function.line {
                    0 => format!("assembly in {}", function.name),
                    line => format!("assembly at {}:{line}", function.file),
                }
            }
        };
        let mut places = self.without_unordered_proofs(phase);
        places.extend(case.unseen.iter().map(name));
        places.sort();
        places.dedup();
        Some(match () {
            () if case.unrepeated > 0 => Unproven::NotRepeated,
            () if !places.is_empty() => Unproven::UnseenCode { places },
            () if case.settled.is_none() || case.is_cut || case.inconclusive == case.tries => Unproven::NoTime,
            () => Unproven::NotShown,
        })
    }

    /// The kinds of search that had to stay off.
    pub(super) fn disabled_searches(&self, phase: &PhaseOne) -> Vec<DisabledSearch> {
        let mut disabled = Vec::new();
        let mut add = |search, places: Vec<String>| {
            disabled.extend(places.into_iter().map(|place| DisabledSearch { search, place }));
        };
        if self.stage.program.is_python() {
            add(SearchKind::OutsideExtensions, vec![INTERPRETER.into()]);
        }
        if !self.baseline.has_one_schedule() {
            add(SearchKind::UnorderedProofs, self.without_unordered_proofs(phase));
        }
        if self.wants_weak(phase) {
            add(SearchKind::StaleReads, self.without_stale_reads(phase));
            add(SearchKind::StaleReads, phase.limits.unknown_order());
        }
        disabled.sort();
        disabled.dedup();
        disabled
    }

    fn without_unordered_proofs(&self, phase: &PhaseOne) -> Vec<String> {
        [phase.sites.untracked_code(), phase.limits.unknown_order()].concat()
    }

    /// What may be a barrier at any time, so that no run has stale reads.
    pub(super) fn without_stale_reads(&self, phase: &PhaseOne) -> Vec<String> {
        let ended = self.baseline.run.records.ended.as_ref();
        let mut places = phase.sites.hidden_barriers();
        places.extend(ended.filter(|ended| ended.others).map(|_| "a child process".into()));
        places.extend(self.stage.program.is_python().then(|| INTERPRETER.into()));
        places.extend(self.stage.has_client().then(|| "the client".into()));
        places
    }
}
