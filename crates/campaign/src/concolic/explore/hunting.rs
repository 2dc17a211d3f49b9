//! Makes input exploration a `InputSource`, from which a session draws the inputs to test.
//!
//! Failures of explored inputs are yielded as findings when they appear. Inputs with new candidates are yielded after the
//! exploration or after half of the budget, and the exploration then gets the time that their hunts leave. With
//! `--fail-fast` they are yielded as they appear. A hunt always gets the given input too, so it finds no less than a hunt
//! without exploration.

use super::Explorer;
use super::queue::MAX_INPUTS;
use crate::options::{Extent, HuntError};
use crate::program::explored_input::told;
use crate::source::{HuntRequest, HuntRequestOrFindings, InputSource, InputSourceSummary};
use crate::store::Store;
use deadheat_report::notice::{InputsNotice, Loss};
use deadheat_report::{Remaining, Stop};

/// The number of random schedules for an explored input whose run woke no waiting thread. Other inputs get the usual number, because a lost
/// wakeup may be rare.
const RANDOM_SCHEDULES_IF_NO_WAKEUPS: u32 = 40;
/// The search for bugs with one explored input gets 1/N of the remaining time budget if it starts in the first half of the budget.
const EARLY_HUNT_BUDGET_DIVISOR: u32 = 8;

impl Explorer<'_> {
    /// Ends input exploration: saves its state, reproduces the failures that it saw, and decides which inputs must still be searched for
    /// bugs.
    fn end_exploration(&mut self) -> Result<(), HuntError> {
        if std::mem::replace(&mut self.queue.has_exploration_ended, true) {
            return Ok(());
        }
        let given = self.given.clone();
        self.save(&given);
        let store = Store::open(&self.options.store_directory(&given))?;
        self.judge_bad_ends(&store, &given);
        self.keep(&store, &given)?;
        self.progress.finish();
        self.notices.extend(self.aims.told());
        if self.queue.is_exhausted && self.options.extent == Extent::Hunt {
            self.hunted.extend(self.unhunted());
        }
        let (inputs, limit) = (self.hunted.len(), MAX_INPUTS);
        if inputs > limit {
            self.notices.push(InputsNotice::TooManyToHunt { inputs, limit }.into());
            self.queue.dropped_inputs = inputs - limit;
            self.hunted.truncate(limit);
        }
        if self.options.extent != Extent::Hunt && inputs > 0 {
            self.notices.push(InputsNotice::NotProven.into());
        }
        self.leave_warnings_to_the_given();
        if self.options.extent == Extent::Hunt && !self.hunted.contains(&0) {
            self.hunted.push(0);
        }
        Ok(())
    }

    /// The inputs that ran new code with threads but gave no new race candidate. The few schedules tried do not rule out a race.
    pub(super) fn unhunted(&self) -> Vec<usize> {
        let chosen = self.threaded_edges.inputs_chosen_for_more_schedules();
        let has_failed = |number: &usize| self.bad.iter().any(|(failed, ..)| failed == number);
        chosen
            .filter(|number| *number > 0 && !self.hunted.contains(number) && !has_failed(number))
            .collect()
    }

    /// Whether the exploration should pause so that the session can test the inputs found so far.
    pub(super) fn is_hunt_due(&self) -> bool {
        let is_late = self.first_half.is_over();
        let waiting = self.hunted.len() + usize::from(is_late && !self.hunted.contains(&0));
        self.options.extent == Extent::Hunt
            && (is_late || self.options.enough.is_some())
            && self.queue.yielded < waiting.min(MAX_INPUTS)
    }

    /// The next input to test while the exploration is still in progress.
    fn next_task_during_exploration(&mut self) -> Result<HuntRequestOrFindings, HuntError> {
        if !self.first_half.is_over() {
            return self.next_hunt_task(EARLY_HUNT_BUDGET_DIVISOR);
        }
        if !self.hunted.contains(&0) {
            self.hunted.insert(self.queue.yielded, 0);
        }
        self.next_hunt_task(self.pending_input_count().min(MAX_INPUTS as u32))
    }

    fn next_hunt_task(&mut self, shares: u32) -> Result<HuntRequestOrFindings, HuntError> {
        let number = self.hunted[self.queue.yielded];
        self.queue.yielded += 1;
        let program = self.inputs[number].program.clone();
        let id = self.options.input(&program)?.id();
        Ok(HuntRequestOrFindings::Hunt(Box::new(HuntRequest {
            input: (number > 0).then(|| told(id, &self.given, &program)),
            budget_divisor: shares,
            max_random_schedules: (number > 0 && self.wakeless.contains(&number))
                .then_some(RANDOM_SCHEDULES_IF_NO_WAKEUPS),
            warnings: Some(self.aims.of(number).into()),
            may_fail: true,
            ..HuntRequest::new(program)
        })))
    }

    fn take_pending_findings(&mut self) -> Option<HuntRequestOrFindings> {
        let findings = std::mem::take(&mut self.queue.findings);
        (!findings.is_empty()).then_some(HuntRequestOrFindings::Proven(findings))
    }

    fn pending_input_count(&self) -> u32 {
        (self.hunted.len() - self.queue.yielded) as u32
    }
}

impl InputSource for Explorer<'_> {
    fn next_item(&mut self) -> Result<Option<HuntRequestOrFindings>, HuntError> {
        let given = self.given.clone();
        while !self.queue.has_exploration_ended {
            if self.queue.examined < self.bad.len() && !self.stop() {
                // If the store cannot be opened now, the end of the exploration tries again and reports the error.
                let _ = self.at_store(&given, |explorer, store| {
                    explorer.judge_bad_ends(store, &given);
                    Ok(())
                });
            }
            if let Some(findings) = self.take_pending_findings() {
                return Ok(Some(findings));
            }
            if self.is_hunt_due() && !self.stop() {
                return self.next_task_during_exploration().map(Some);
            }
            if self.stop() || !self.step(&given) {
                self.queue.is_exhausted = !self.stop();
                self.end_exploration()?;
            }
        }
        match (self.take_pending_findings(), self.pending_input_count()) {
            (None, left @ 1..) => self.next_hunt_task(left).map(Some),
            (findings, _) => Ok(findings),
        }
    }

    fn finish(&mut self) -> Result<InputSourceSummary, HuntError> {
        self.end_exploration()?;
        let unexamined = self.bad.len() - self.queue.examined;
        let mut notices = self.told();
        for (loss, count) in [
            (Loss::NotExamined, unexamined as u64),
            (Loss::Postponed, self.slow.postponed_count() as u64),
        ] {
            notices.extend((count > 0).then(|| InputsNotice::Lost(loss, count).into()));
        }
        notices.append(&mut self.notices);
        let pending = if self.search.only_repeats() {
            0
        } else {
            self.search.waiting()
        };
        let flips = (pending + self.given_up.len() + self.slow.flips().count()) as u32;
        let missed = self.queue.dropped_inputs + self.undetected.len() + unexamined + self.waiting_inputs().count();
        let unhunted = if self.queue.is_exhausted {
            0
        } else {
            self.unhunted().len()
        };
        let missed = (missed + unhunted) as u32 + self.failures as u32;
        let (tally, asked) = (self.search.tally, self.search.prover.asked);
        let lost = tally.diverged + tally.losses.expressions() + asked.unknown + asked.wrong_models;
        let remaining = [
            (lost > 0).then_some(Remaining::PathsLost { count: lost as u32 }),
            (flips > 0).then_some(Remaining::UnexploredBranches { count: flips }),
            (!self.queue.is_exhausted && self.can_mutation_add_coverage()).then_some(Remaining::Mutations),
            (self.search.tally.losses.foreign > 0).then_some(Remaining::InputLost),
            (self.files.names_shared && self.search.tally.losses.files > 0).then_some(Remaining::FilesNotVaried),
            (self.queue.unrepeated > 0).then_some(Remaining::UnprovenFailures {
                count: self.queue.unrepeated as u32,
            }),
            (missed > 0).then_some(Remaining::InputsNotHunted { count: missed }),
        ];
        Ok(InputSourceSummary {
            known_inputs: (self.search.tally.runs as u32).max(self.hunted.len() as u32),
            inputs_left: self.pending_input_count(),
            runs: self.runs,
            findings: std::mem::take(&mut self.queue.findings),
            notices,
            remaining: remaining.into_iter().flatten().collect(),
            exploration: Some(self.figures()),
        })
    }

    fn stop_reason(&self, left: u32, interrupted: bool) -> Stop {
        Stop::ExploredInputsLeftOut { left, interrupted }
    }
}
