//! The verdict on a use of a freed block that a baseline run shows.

use crate::outcome::Outcome;
use crate::outcome::freed_use::{OrdinaryUse, key};
use crate::run::RunError;
use crate::verdict::candidate::{BadRun, Shown};
use crate::verdict::judge::Judge;
use deadheat_model::Evidence;

impl Judge<'_> {
    /// The use in a repetition of its run, if that is the same execution.
    pub fn ordinary_use(&self, seen: &OrdinaryUse) -> Result<Option<BadRun>, RunError> {
        let (mut plan, mut expected) = (seen.plan.clone(), seen.hash);
        if expected.is_none() {
            plan.extension.second.ends_after = seen.observations;
            expected = self.executor.run_unfiltered(&plan)?.records.schedule_hash();
        }
        let mut run = self.executor.run_unfiltered(&plan)?;
        let wanted = key(&seen.freed_use, &seen.context);
        let mut freed_uses = std::mem::take(&mut run.records.freed_uses);
        freed_uses.retain(|freed_use| key(freed_use, &run.records) == wanted);
        let hash = run.records.schedule_hash().filter(|hash| expected == Some(*hash));
        let (Some(hash), false) = (hash, freed_uses.is_empty()) else {
            return Ok(None);
        };
        run.records.freed_uses = freed_uses;
        let outcome = Outcome::of(&run);
        Ok(outcome.as_harm().map(|harm| BadRun {
            outcome,
            harm,
            shown: Shown::new(Evidence::Happened, plan, run, hash),
            met: false,
        }))
    }
}
