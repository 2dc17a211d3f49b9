//! Proves the uses of freed blocks that a run has listed.
//!
//! Runs of detection cannot list them. They have no quarantine, so the next allocation often hides the use.

use super::failures::Failures;
use super::subject::Subject;
use crate::predict::phase_one::PhaseOne;
use deadheat_confirm::candidate::Rules;
use deadheat_confirm::judge::Judge;
use deadheat_confirm::{Outcome, Run, RunError};
use deadheat_planner::SAMPLE;
use deadheat_planner::policies::Policies;
use deadheat_wire::plan::{Plan, Policy, Scheduling};
use std::collections::HashSet;

/// The state of these proofs.
#[derive(Default)]
pub(super) struct FreedUseProofs {
    /// The code addresses of the listed accesses that need no further proof.
    places: HashSet<u64>,
    has_retried: bool,
}

impl Failures {
    pub(super) fn take_freed_uses(
        &mut self,
        subject: &Subject<'_>,
        plan: &Plan,
        listing: &Run,
        phase: &PhaseOne,
    ) -> Result<(), RunError> {
        let uses = listing.records.freed_uses.iter();
        let places: Vec<u64> = uses.filter_map(|used| used.stack.first().copied()).collect();
        if places.iter().all(|place| self.freed_uses.places.contains(place)) {
            return Ok(());
        }
        let _limit = Outcome::of(listing)
            .inconclusive()
            .then(|| subject.limit_to_news_of(listing));
        let mut rules: Rules = subject.rules.clone();
        rules.plan.extension.second.max_steps = plan.extension.second.max_steps;
        let judge = Judge {
            rules: &rules,
            ..subject.judge()
        };
        // These schedules depend on code addresses, so the plain bodies need other seeds to show the same.
        let retries = matches!(plan.policy, Policy::Overtaken { .. })
            && !std::mem::replace(&mut self.freed_uses.has_retried, true);
        let policies = Policies::new(rules.seed, rules.switch, &[]);
        let overtaking = |number: u32| Scheduling {
            policy: policies.overtaken(!number, Vec::new()),
            ..rules.plan.scheduling()
        };
        let mut is_explained = false;
        for schedule in [plan.scheduling()]
            .into_iter()
            .chain((SAMPLE..3 * SAMPLE).filter(|_| retries).map(overtaking))
        {
            if is_explained || subject.stop() {
                break;
            }
            let ordinary = subject.stage.freed_uses.told().len();
            let proven = judge.prove_freed_accesses(&schedule, listing)?;
            is_explained = proven.is_some() || subject.stage.freed_uses.told().len() > ordinary;
            if let Some(bad) = proven.filter(|bad| !bad.is_among(&self.proven)) {
                self.add(subject, bad, phase);
            }
        }
        if is_explained || !retries && !subject.stage.freed_uses.told().is_empty() {
            self.freed_uses.places.extend(places);
        }
        Ok(())
    }
}
