//! The verdict on the misuses of synchronisation that runs showed.

use crate::outcome::Outcome;
use crate::outcome::misuse::{Key, SeenMisuse, Sighting, key};
use crate::outcome::shown::Shown;
use crate::run::RunError;
use crate::verdict::judge::Judge;
use crate::verdict::replay;
use deadheat_model::Evidence;
use deadheat_wire::plan::Plan;

impl Judge<'_> {
    /// Judges the misuses seen so far that were not judged yet; those that were shown, all so far.
    pub fn misuses(&self, stop: &dyn Fn() -> bool) -> Result<Vec<SeenMisuse>, RunError> {
        let fresh: Vec<(Key, Sighting)> = {
            let Ok(sightings) = self.executor.misuses.lock() else {
                return Ok(Vec::new());
            };
            let open = |key: &Key| !matches!(sightings.judged.get(key), Some(Some(seen)) if seen.repeated);
            let all = sightings.seen.iter().filter(|(key, _)| open(key));
            all.map(|(key, sighting)| (key.clone(), sighting.clone())).collect()
        };
        for (key, sighting) in fresh {
            if stop() {
                break;
            }
            let seen = self.misuse(&key, &sighting)?;
            if let Ok(mut sightings) = self.executor.misuses.lock() {
                sightings.judged.insert(key, seen);
            }
        }
        let Ok(sightings) = self.executor.misuses.lock() else {
            return Ok(Vec::new());
        };
        let judged = sightings.judged.values().flatten();
        Ok(judged.cloned().collect())
    }

    fn misuse(&self, wanted: &Key, sighting: &Sighting) -> Result<Option<SeenMisuse>, RunError> {
        let mut unrepeated = None;
        for execution in &sighting.kept {
            let Ok(plan) = Plan::decode(&execution.plan_bytes) else {
                continue;
            };
            let again = replay::by_policy(self.executor, &plan, execution.hash)?;
            let repeated = again.same();
            let run = again.run();
            let Some(misuse) = run.records.misuses.iter().find(|m| key(m) == *wanted) else {
                continue;
            };
            if Outcome::of(run).inconclusive() {
                continue;
            }
            let hash = run.records.schedule_hash().unwrap_or(execution.hash);
            let seen = SeenMisuse {
                misuse: misuse.clone(),
                shown: Shown::new(Evidence::Happened, plan, run.clone(), hash),
                repeated,
                ordinary: sighting.ordinary,
            };
            if repeated {
                return Ok(Some(seen));
            }
            unrepeated = unrepeated.or(Some(seen));
        }
        Ok(unrepeated)
    }
}
