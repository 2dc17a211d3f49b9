//! Proves the race candidates whose accesses were unordered in a detection run.

use deadheat_confirm::judge::Judge;
use deadheat_confirm::{Case, RunError};

/// The point at which the runs that prove race candidates stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProofRunLength {
    /// Each run continues until the program ends.
    Whole,
    /// Each run stops once it has observed as many access pairs as it has candidates to prove. One candidate can have several pairs, so
    /// further runs are made for the candidates that were missed.
    Early {
        /// The number of scheduling points in a complete run, if one has ended.
        whole_steps: Option<u64>,
    },
}

/// Proves the race candidates whose accesses were unordered in a detection run, with one run for each schedule that showed some.
pub fn prove_unordered_races(
    judge: Judge<'_>,
    cases: &mut [Case],
    end: ProofRunLength,
    stop: &dyn Fn() -> bool,
) -> Result<(), RunError> {
    let (ends_early, whole) = match end {
        ProofRunLength::Whole => (false, None),
        ProofRunLength::Early { whole_steps } => (true, whole_steps),
    };
    let is_due = |case: &&mut Case| case.tries == 0 && case.targets.unordered && case.seen.is_some();
    let mut open: Vec<&mut Case> = cases.iter_mut().filter(is_due).collect();
    while let Some(schedule) = open.first().and_then(|case| case.seen.clone()).filter(|_| !stop()) {
        let mut group: Vec<&mut Case> = open
            .extract_if(.., |case| case.seen.as_ref() == Some(&schedule))
            .collect();
        let (mut rules, before) = (judge.rules.clone(), group.len());
        rules.plan.extension.second.ends_after = if ends_early { before as u32 } else { 0 };
        Judge { rules: &rules, ..judge }.prove_races_by_replay(&mut group, &schedule, whole)?;
        group.retain(is_due);
        if ends_early && group.len() < before {
            open.extend(group);
        }
    }
    Ok(())
}
