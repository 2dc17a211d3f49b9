//! The hunt of one scenario of a generated test.

use super::proving::Trials;
use super::results::Found;
use super::schedules::Edges;
use super::work::Work;
use crate::findings::scenario;
use crate::predict::detection::{Detection, Examined, Passes};
use crate::predict::phase_one::PhaseOne;
use deadheat_confirm::{Executed, RunError};

impl Work<'_> {
    /// Repeats the run in which the search of scenarios saw something, and hands it to the judge.
    pub(super) fn follow_lead(
        &mut self,
        phase: &mut PhaseOne,
        trials: &Trials,
        edges: &mut Edges<'_>,
    ) -> Result<(), RunError> {
        let Some(plan) = self
            .options
            .scenario
            .as_ref()
            .and_then(|scenario| scenario.lead.as_ref())
        else {
            return Ok(());
        };
        if plan.extension.second.keeps_freed_blocks {
            return self.take_freed_uses(plan, &self.stage.run(plan)?, phase);
        }
        let detection = Detection::run(self.stage, plan.clone(), Passes::ReadsFrom, &Examined::default())?;
        phase.know(&detection.first);
        self.take_execution(detection, phase, trials, edges).map(drop)
    }

    /// Gives each proven finding its scenario, with the results of its own run.
    pub(super) fn add_scenarios(&mut self, found: &mut [Found]) {
        for (finding, execution) in found.iter_mut().filter(|_| self.options.scenario.is_some()) {
            let Some(plan) = execution.as_ref().map(|execution| &execution.plan) else {
                continue;
            };
            match self.stage.run(plan) {
                Ok(run) => {
                    finding.scenario = Executed::of(&run, &plan.values)
                        .map(|executed| scenario::of(self.stage, &run, &executed, finding))
                }
                Err(error) => self.note_error(error),
            }
        }
    }
}
