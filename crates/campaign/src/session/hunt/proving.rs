//! The directed runs of a hunt: at lock cycles and at pairs, as many as the price of a run allows.

use super::Work;
use crate::predict::candidate::Candidate;
use crate::predict::cause::{self, Order};
use crate::predict::phase_one::PhaseOne;
use crate::predict::waiting_cycle::WaitingCycle;
use crate::prove::{allocation, confirmation};
use crate::search::effort::Effort;
use crate::search::exploration;
use crate::store::Tried;
use deadheat_confirm::Case;
use deadheat_confirm::candidate::{Rules, Settled};
use deadheat_confirm::deadlock::CycleCase;
use deadheat_model::SiteId;
use deadheat_report::Trouble;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Instant;

/// The candidates of a hunt with their cases.
pub(super) struct Trials {
    /// This input's own first, then those that are shared with earlier inputs.
    pub candidates: Vec<Candidate>,
    /// One for each candidate.
    pub cases: Vec<Case>,
    /// The number of this input's own candidates.
    pub own: usize,
    pub cycles: Vec<WaitingCycle>,
    /// One for each cycle.
    pub rings: Vec<CycleCase>,
    /// Which candidates get tries, and when.
    pub order: Order,
    /// The statements of those.
    pub suspicious: Arc<[SiteId]>,
}

impl Trials {
    /// The indices of the candidates that get tries, ascending.
    pub fn tried(&self) -> Vec<usize> {
        let mut tried: Vec<usize> = self
            .order
            .alone
            .iter()
            .chain(self.order.together.iter().flatten())
            .copied()
            .collect();
        tried.sort_unstable();
        tried
    }
}

impl Work<'_> {
    /// The effort for runs that watch the statements of these cases. A statement in a hot loop makes them much longer.
    pub(super) fn effort_beside<'c>(&self, cases: impl IntoIterator<Item = &'c Case>) -> Effort {
        let proofs = cases.into_iter().filter_map(|case| case.shown.as_ref());
        let shortest = proofs.map(|shown| shown.run.elapsed).min();
        self.search.effort_above(shortest.unwrap_or_default())
    }

    /// Lowers the number of tries to what the price of a run allows. Only the first call counts.
    pub(super) fn scale_tries(&mut self, candidates: &[Candidate]) {
        let (effort, usual) = (self.effort_beside(self.cases.values()), self.judge.rules);
        let unordered = candidates.iter().filter(|candidate| !candidate.is_ordered).count();
        let unproven = unordered.saturating_sub(self.cases.len());
        self.judge.rules = self.scaled_rules.get_or_init(|| Rules {
            tries: self.search.effort().tries(usual.tries, unproven),
            tries_if_proven: effort.tries_if_proven(),
            both_orders: effort.affords_both_orders(),
            ..usual.clone()
        });
    }

    /// Orders the candidates and gives each its case.
    pub(super) fn trials(
        &mut self,
        mut candidates: Vec<Candidate>,
        cycles: Vec<WaitingCycle>,
        phase: &PhaseOne,
    ) -> Trials {
        let earlier = &self.options.earlier;
        candidates.sort_by_cached_key(|c| earlier.has(c));
        let own = candidates.partition_point(|c| !earlier.has(c));
        let mut order = cause::order(&candidates[..own], &phase.sites);
        self.causes = order.different;
        if self.options.runs.is_some() {
            // Exactly so many tries for each: none is shared.
            order.alone.extend(order.together.drain(..).flatten());
        }
        order.add_shared(&candidates[own..], &phase.sites);
        let hand_offs = candidates.iter().filter(|c| c.is_ordered).count();
        if !self
            .search
            .effort()
            .affords(hand_offs * self.judge.rules.tries as usize)
        {
            allocation::leave_out_hand_offs(&mut order, &candidates);
        }
        let mut trials = Trials {
            cases: candidates.iter().map(|c| self.case(c, phase)).collect(),
            rings: cycles.iter().map(|c| self.cycle_case(c)).collect(),
            candidates,
            own,
            cycles,
            order,
            suspicious: Arc::default(),
        };
        let tried = trials.tried();
        let watched = exploration::watched(tried.iter().map(|index| &trials.candidates[*index].targets));
        trials.suspicious = watched.first.into();
        for case in &mut trials.cases {
            case.suspicious = trials.suspicious.clone();
        }
        trials
    }

    /// Keeps the cases for the next call of [`Work::trials`].
    pub(super) fn set_aside(&mut self, trials: Trials) {
        let pairs = trials.candidates.iter().zip(trials.cases);
        // A case without a proof starts again if its candidate becomes precise.
        let kept = pairs.filter(|(candidate, case)| case.tries > 0 && (candidate.precise || case.shown.is_some()));
        self.cases.extend(kept.map(|(c, case)| (c.fingerprint(), case)));
        let fingerprints = trials.cycles.into_iter().map(|cycle| cycle.fingerprint);
        self.rings.extend(fingerprints.zip(trials.rings));
    }

    /// Directed runs at the lock cycles, until they are settled or `until` has come.
    pub(super) fn confirm_cycles(&mut self, trials: &mut Trials, phase: &PhaseOne, until: Option<Instant>) {
        let (cycles, cases) = (&trials.cycles, &mut trials.rings);
        let result = confirmation::settle_cycles(self.judge, cases, self.jobs(), &self.until(until));
        let tried = |case: &CycleCase| Tried {
            tries: case.tries,
            met: case.hits,
            hits: case.hits,
            settled: case.settled.is_some(),
            allowed: self.judge.rules.tries,
        };
        let saved = self.store.together(|| {
            for (cycle, case) in cycles.iter().zip(cases.iter()) {
                let (program, input) = (self.input.program, self.input.hash());
                self.store
                    .save_tried(&cycle.fingerprint, program, input, &tried(case))?;
            }
            let shown = self.shown_cycles(cycles, cases, phase);
            self.found(shown.iter().map(|(finding, _)| finding));
            self.save_shown(shown)
        });
        let trouble = result.err().map(Trouble::of).or(saved.err().map(Trouble::of));
        self.trouble = self.trouble.take().or(trouble);
    }

    /// Directed runs at the pairs, until they are settled or `until` has come.
    pub(super) fn confirm(&mut self, trials: &mut Trials, phase: &PhaseOne, until: Option<Instant>) {
        let (judge, jobs, stop) = (self.judge, self.jobs(), self.until(until));
        let Trials {
            candidates,
            cases,
            order,
            ..
        } = trials;
        let proven = allocation::prove_unordered(judge, cases, &stop);
        let per_object = self.effort_beside(cases.iter()).races_per_object();
        allocation::limit_failure_search(order, cases, per_object);
        let mut unsaved = None;
        let mut saved = HashSet::new();
        let mut keep = |cases: &[Case]| {
            self.report_proofs(candidates, cases, phase);
            let shown = self.newly_shown(candidates, cases, phase, &mut saved);
            unsaved = self.save_round(candidates, cases, shown).err().map(Trouble::of);
        };
        let settled = confirmation::settle(judge, cases, order, jobs, &stop, &self.progress, &mut keep);
        let trouble = proven.and(settled).err().map(Trouble::of).or(unsaved);
        self.trouble = self.trouble.take().or(trouble);
    }

    /// Resolves the hand-offs if the search has tested every edge, and counts the races that had no failure search.
    pub(super) fn conclude(&mut self, trials: &mut Trials, phase: &PhaseOne) {
        if self.options.extent == super::Extent::Hunt && self.search.has_tested_all(phase) {
            allocation::resolve_hand_offs(&trials.candidates, &mut trials.cases);
        }
        if phase.sampled {
            self.notices.push(deadheat_report::Notice::HandOffsSampled);
        }
        let proven_only = trials.cases.iter().filter(|case| case.settled == Some(Settled::Proven));
        if let count @ 1.. = proven_only.count() {
            self.notices.push(deadheat_report::Notice::FailuresNotSought(count));
        }
    }
}
