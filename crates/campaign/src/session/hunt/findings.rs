//! What the runs of a hunt have shown. Each part has its own proofs and their state.

use super::failures::Failures;
use super::races::Races;
use super::subject::Subject;
use super::weak::WeakFindings;
use crate::options::Options;
use crate::predict::phase_one::PhaseOne;
use crate::prove::minimisation::TaskKey;
use crate::search::weak;
use deadheat_model::Verdict;
use deadheat_planner::{Found, Traits};
use deadheat_report::Finding;
use std::collections::HashSet;

/// The most statements of a program in which all of them can be scheduling points.
pub(super) const FEW_STATEMENTS: usize = 2048;

/// See the module.
pub(super) struct Findings {
    /// The candidates, lock cycles and failures that detection has seen.
    pub phase: PhaseOne,
    pub races: Races,
    pub failures: Failures,
    pub weak: WeakFindings,
    /// The findings that could not be minimised.
    pub not_minimised: HashSet<TaskKey>,
    /// The number of those that have had their turn.
    pub minimised: u32,
    /// Its search has a share of a price.
    pub has_price: bool,
    had_harmful_race: bool,
}

impl Findings {
    pub fn new(options: &Options, has_price: bool) -> Findings {
        let mut phase = PhaseOne::after(options.earlier.clone());
        phase.functions.clone_from(&options.functions);
        Findings {
            phase,
            races: Races::default(),
            failures: Failures::default(),
            weak: WeakFindings::default(),
            not_minimised: HashSet::new(),
            minimised: 0,
            has_price,
            had_harmful_race: false,
        }
    }

    /// What a search needs to know when it begins.
    pub fn traits(&mut self, subject: &Subject<'_>) -> Traits {
        if !subject.searches() {
            return Traits {
                frees: self.phase.sites.frees() || self.phase.sites.has_calls(),
                ..Traits::default()
            };
        }
        self.had_harmful_race = subject.has_stored_harmful_race();
        let (phase, sites) = (&self.phase, &self.phase.sites);
        let sees_barriers = subject.without_stale_reads(phase).is_empty();
        let may_wake = subject.options.max_spurious > 0 && subject.can_differ() && sees_barriers;
        Traits {
            frees: sites.frees() || sites.has_calls() || subject.baseline.entered_libraries().next().is_some(),
            has_few_statements: sites.plain_accesses(FEW_STATEMENTS).is_some(),
            can_read_stale: subject.wants_weak(phase) && sees_barriers,
            can_vary_wake_ups: may_wake.then(|| sites.has_weak_atomics()),
            can_enumerate: subject.cannot_enumerate(phase).is_none(),
        }
    }

    /// What a search needs to know at each turn.
    pub fn found(&self, subject: &Subject<'_>) -> Found {
        let (trials, failures, candidates) = (&self.races.trials, &self.failures, &self.phase.candidates);
        let cases = || trials.candidates.iter().zip(&trials.cases);
        let proofs = || trials.cases.iter().filter_map(|case| case.shown.as_ref());
        // A race that an earlier hunt has proven and resolved has hits, and no execution here.
        let races = cases().filter(|(_, case)| case.shown.is_some() || case.hits > 0 && case.settled.is_some());
        let unproven = cases().filter(|(candidate, case)| !candidate.is_ordered && case.shown.is_none());
        let proof_costs = proofs().map(|shown| shown.run.records.counts().plain_cost());
        Found {
            open: trials.describe_open(),
            unproven: unproven.count(),
            has_hand_offs: candidates.has_ordered() || self.phase.sampled,
            watched_statements: trials.suspicious.len(),
            races: races.filter(|(candidate, _)| !subject.is_known(candidate)).count() as u32,
            proof_cost: proof_costs.min().unwrap_or(0),
            has_finding: failures.has_any()
                || self.weak.bad.is_some()
                || !self.weak.races.is_empty()
                || proofs().next().is_some()
                || candidates.iter().any(|candidate| candidate.precise),
            has_failing_race: subject.options.baseline.is_none()
                && subject.options.fails_on <= Verdict::Real
                && proofs().next().is_some(),
            has_harmful_race: self.had_harmful_race || trials.cases.iter().any(|case| case.harm.is_some()),
            has_failure: !failures.proven.is_empty(),
            stale_failure_on_x86: self.weak.bad.as_ref().map(|bad| weak::is_on_x86(&bad.shown.run)),
            has_passing_run: subject.baseline.always_fails().map(|_| failures.passing.is_some()),
        }
    }
}

impl Subject<'_> {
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
