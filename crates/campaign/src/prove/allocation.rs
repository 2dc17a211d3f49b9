//! Proves the candidates that detection saw unordered.

use deadheat_confirm::judge::Judge;
use deadheat_confirm::{Case, RunError};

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
