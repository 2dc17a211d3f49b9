//! Proves each occurrence of a racing pair separately. In library code or a helper function, each may belong to a different caller.

use crate::outcome::Outcome;
use crate::run::RunError;
use crate::verdict::candidate::meetings;
use crate::verdict::failure::happened;
use crate::verdict::judge::Judge;
use crate::verdict::proof::Proof;
use deadheat_model::Evidence;
use deadheat_wire::plan::Targets;
use std::collections::HashSet;

/// The maximum number of occurrences of a racing pair that one run proves.
const MAX_PROVEN_RACE_OCCURRENCES: usize = 64;

impl Judge<'_> {
    /// Makes the `number`-th run that tries to pause two threads at a pair of racing accesses. If that succeeds and the run can be
    /// reproduced, returns the proof and the numbers of the proven occurrences of the race, one for each distinct pair of stacks.
    pub fn prove_each_race_occurrence(
        &self,
        pair: &Targets,
        number: u32,
    ) -> Result<Option<(Proof, Vec<u32>)>, RunError> {
        let plan = self.rules.directed(pair, number);
        let Some(run) = self.executor.try_run(&plan)? else {
            return Ok(None);
        };
        let mut seen = HashSet::new();
        let distinct = meetings(pair, &run).filter(|m| seen.insert((&m.arriving.stack, &m.postponed.stack)));
        let numbers: Vec<u32> = distinct.map(|m| m.number).take(MAX_PROVEN_RACE_OCCURRENCES).collect();
        if numbers.is_empty() || Outcome::of(&run).inconclusive() {
            return Ok(None);
        }
        let mut proof = happened(self.executor, &plan, &run)?;
        proof.iter_mut().for_each(|proof| proof.evidence = Evidence::Created);
        Ok(proof.map(|proof| (proof, numbers)))
    }
}
