//! Which candidates get directed tries.
//!
//! Every candidate that reads-from edges leave unordered gets them, unless it is proven already and other races on the
//! same object have used up the runs that look for failures. Candidates that a hand-off orders are resolved by the
//! search, which tests the edges; they get tries too only if those of all of them are affordable.

use crate::predict::candidate::Candidate;
use crate::predict::cause::Order;
use deadheat_confirm::candidate::Settled;
use deadheat_confirm::judge::Judge;
use deadheat_confirm::{Case, RunError};
use std::collections::HashMap;

/// Where the runs of proofs end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProofEnd {
    /// They end with the program.
    Whole,
    /// They end when they have observed as many pairs as they are to prove. A candidate can have several pairs, so further runs are made
    /// for the others.
    Early {
        /// The steps of a whole run, if one has ended.
        whole_steps: Option<u64>,
    },
}

/// Proves the candidates that detection saw unordered, with one run for each schedule that showed some.
pub fn prove_unordered(
    judge: Judge<'_>,
    cases: &mut [Case],
    end: ProofEnd,
    stop: &dyn Fn() -> bool,
) -> Result<(), RunError> {
    let (ends_early, whole) = match end {
        ProofEnd::Whole => (false, None),
        ProofEnd::Early { whole_steps } => (true, whole_steps),
    };
    let is_due = |case: &&mut Case| case.tries == 0 && case.targets.unordered && case.seen.is_some();
    let mut open: Vec<&mut Case> = cases.iter_mut().filter(is_due).collect();
    while let Some(schedule) = open.first().and_then(|case| case.seen.clone()).filter(|_| !stop()) {
        let mut group: Vec<&mut Case> = open
            .extract_if(.., |case| case.seen.as_ref() == Some(&schedule))
            .collect();
        let (mut rules, before) = (judge.rules.clone(), group.len());
        rules.plan.extension.second.ends_after = if ends_early { before as u32 } else { 0 };
        Judge { rules: &rules, ..judge }.prove_recorded(&mut group, &schedule, whole)?;
        group.retain(is_due);
        if ends_early && group.len() < before {
            open.extend(group);
        }
    }
    Ok(())
}

/// Takes the candidates that a hand-off orders out of `order`.
pub fn leave_out_hand_offs(order: &mut Order, candidates: &[Candidate]) {
    let is_tried = |index: &usize| !candidates[*index].is_ordered;
    order.alone.retain(is_tried);
    order.together.iter_mut().for_each(|group| group.retain(is_tried));
    order.together.retain(|group| !group.is_empty());
}

/// Settles the proven races beyond the first `per_object` of each object.
pub fn limit_failure_search(order: &Order, cases: &mut [Case], per_object: usize) {
    let mut tried: HashMap<usize, usize> = HashMap::new();
    for &index in &order.alone {
        let case = &mut cases[index];
        if case.shown.is_none() || case.settled.is_some() {
            continue;
        }
        let tried = tried.entry(order.objects[index]).or_default();
        *tried += 1;
        if *tried > per_object {
            case.settled = Some(Settled::Proven);
        }
    }
}

/// Every edge is tested and these candidates stayed ordered: settles those that are not proven.
pub fn resolve_hand_offs(candidates: &[Candidate], cases: &mut [Case]) {
    for (candidate, case) in candidates.iter().zip(cases) {
        if candidate.is_ordered && case.shown.is_none() {
            case.settled = Some(Settled::HandOff);
        }
    }
}
