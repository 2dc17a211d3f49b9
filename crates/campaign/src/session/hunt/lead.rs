//! The hunt of one scenario of a generated test.

use super::findings::Findings;
use super::results::Found;
use super::search_runs::SearchRuns;
use super::subject::Subject;
use crate::findings::scenario;
use crate::predict::detection::{Detection, Examined, Passes};
use deadheat_confirm::{Executed, RunError};

impl SearchRuns<'_> {
    /// Repeats the run in which the search of scenarios saw something, and hands it to the judge.
    pub(super) fn follow_lead(&mut self, subject: &Subject<'_>, findings: &mut Findings) -> Result<(), RunError> {
        let Some(plan) = subject
            .options
            .scenario
            .as_ref()
            .and_then(|scenario| scenario.lead.as_ref())
        else {
            return Ok(());
        };
        if plan.extension.second.keeps_freed_blocks {
            let listing = subject.executor().run(plan)?;
            return findings
                .failures
                .take_freed_uses(subject, plan, &listing, &findings.phase);
        }
        let detection = Detection::run(
            subject.executor(),
            plan.clone(),
            Passes::ReadsFrom,
            &Examined::default(),
        )?;
        findings.phase.know(&detection.first);
        self.take_execution(subject, findings, detection).map(drop)
    }
}

impl Subject<'_> {
    /// Gives each proven finding its scenario, with the results of its own run.
    pub(super) fn add_scenarios(&self, found: &mut [Found]) {
        // A run that the budget cuts would show calls as unfinished.
        let deadline = self.stage.deadline();
        self.stage.set_deadline(None);
        for (finding, execution) in found.iter_mut().filter(|_| self.options.scenario.is_some()) {
            let Some(plan) = execution.as_ref().map(|execution| &execution.plan) else {
                continue;
            };
            match self.executor().run(plan) {
                Ok(run) => {
                    finding.scenario = Executed::of(&run, &plan.values)
                        .map(|executed| scenario::of(&self.stage, &run, &executed, finding))
                }
                Err(error) => self.note_error(error),
            }
        }
        self.stage.set_deadline(deadline);
    }
}
