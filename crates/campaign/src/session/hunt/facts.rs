//! The planner's input: facts about the program and the findings so far.

use super::proving::Trials;
use super::work::Work;
use crate::predict::phase_one::PhaseOne;
use crate::search::{summary, weak};
use deadheat_model::Verdict;
use deadheat_planner::Facts;
use deadheat_report::Finding;

/// The most statements of a program in which all of them can be scheduling points.
pub(super) const FEW_STATEMENTS: usize = 2048;

/// The facts that change only with the first runs, and take time to find out.
#[derive(Debug, Default)]
pub(super) struct ProgramFacts(Option<Facts>);

impl ProgramFacts {
    pub fn forget(&mut self) {
        self.0 = None;
    }
}

impl Work<'_> {
    pub(super) fn facts(&mut self, phase: &PhaseOne, trials: &mut Trials, program: &mut ProgramFacts) -> Facts {
        let program = program.0.get_or_insert_with(|| self.program_facts(phase)).clone();
        let needs_minimising = self.needs_minimising(trials);
        let (state, always_fails) = (&*self.state, self.baseline.always_fails().is_some());
        let cases = || trials.candidates.iter().zip(&trials.cases);
        let proofs = || trials.cases.iter().filter_map(|case| case.shown.as_ref());
        // A race that an earlier hunt has proven and resolved has hits, and no execution here.
        let races = cases().filter(|(_, case)| case.shown.is_some() || case.hits > 0 && case.settled.is_some());
        Facts {
            is_endless: state.endless.is_some(),
            shares_files: self.stage.shared_file().is_some()
                || self.baseline.run.records.shared_file.is_some()
                || self.stage.has_client(),
            needs_passing_run: always_fails && state.passing.is_none(),
            has_passing_run: state.passing.is_some(),
            has_new_candidates: state.proven_revision != phase.candidates.revision(),
            has_new_failures: self.has_new_failures(phase),
            has_new_stalls: self.has_new_stalls(trials),
            needs_stall_search: !state.stall_searches.is_empty(),
            needs_ranking: trials.revision != (phase.candidates.revision(), phase.cycle_revision),
            needs_minimising,
            has_hand_offs: phase.candidates.has_ordered() || phase.sampled,
            has_watched_statements: !trials.suspicious.is_empty(),
            open: trials
                .open_groups()
                .iter()
                .map(|group| trials.describe(group))
                .collect(),
            unproven: cases()
                .filter(|(candidate, case)| !candidate.is_ordered && case.shown.is_none())
                .count(),
            races: races.filter(|(candidate, _)| !self.is_known_race(candidate)).count() as u32,
            proof_cost: proofs()
                .map(|shown| summary::counts(&shown.run.records).plain_cost())
                .min()
                .unwrap_or(0),
            has_harmful_race: program.has_harmful_race || trials.cases.iter().any(|case| case.harm.is_some()),
            has_finding: !state.failures.is_empty()
                || state.has_seen_misuse
                || state.weak.bad.is_some()
                || !state.weak.races.is_empty()
                || proofs().next().is_some()
                || phase.candidates.iter().any(|candidate| candidate.precise),
            has_failure: !state.failures.is_empty(),
            stale_failure_on_x86: state.weak.bad.as_ref().map(|bad| weak::is_on_x86(&bad.shown.run)),
            ..program
        }
    }

    fn program_facts(&self, phase: &PhaseOne) -> Facts {
        let searches = self.searches();
        Facts {
            has_one_schedule: self.baseline.has_one_schedule(),
            is_bounded: self.baseline.is_bounded(),
            frees: phase.sites.frees() || phase.sites.has_calls(),
            has_few_statements: searches && phase.sites.plain_accesses(FEW_STATEMENTS).is_some(),
            can_read_stale: self.wants_weak(phase) && self.without_stale_reads(phase).is_empty(),
            can_vary_wake_ups: (self.options.max_spurious > 0
                && self.can_differ()
                && self.without_stale_reads(phase).is_empty())
            .then(|| phase.sites.has_weak_atomics()),
            can_enumerate: self.cannot_enumerate(phase).is_none(),
            has_harmful_race: searches && self.has_stored_harmful_race(),
            ..Facts::default()
        }
    }

    /// Whether an earlier hunt has attributed a failure to a race.
    pub(super) fn has_stored_harmful_race(&self) -> bool {
        let known = self
            .store
            .findings(self.input.program, self.input.hash())
            .unwrap_or_default();
        let is_harmful = |f: &Finding| f.verdict == Verdict::Harmful && !f.accesses.is_empty();
        known
            .iter()
            .any(|f| is_harmful(f) && self.options.suppressions.suppresses(f).is_none())
    }
}
