//! The runs that look for uses of freed blocks: under the baseline's schedule, then under others.
//!
//! Runs of detection cannot do this themselves. They have no quarantine, so the next allocation often hides the use.

use super::early::by_turns;
use super::{Extent, Work};
use crate::predict::phase_one::PhaseOne;
use crate::prove::confirmation::in_parallel;
use crate::search::policies::Policies;
use deadheat_confirm::{Outcome, Run, RunError};
use deadheat_report::Trouble;
use deadheat_wire::plan::{Policy, Scheduling};
use std::mem::replace;
use std::ops::Range;

/// Schedules in which critical sections overtake each other. The search reverses two only if one reads what the other
/// wrote, and a `free` is no such write.
const OVERTAKING: u32 = 24;

/// The run that lists the accesses to freed blocks under one schedule.
struct Check {
    schedule: Scheduling,
    /// None until it is made.
    has_ended: Option<bool>,
    /// The run, if it listed any.
    listing: Option<Run>,
}

impl Work<'_> {
    /// Checks the baseline's schedule, once.
    pub(super) fn check_baseline_for_freed_uses(&mut self, phase: &mut PhaseOne) {
        if !replace(&mut self.checked_freed_uses, true) {
            self.check_for_freed_uses(vec![self.baseline.fifo_plan.scheduling()], phase);
        }
    }

    /// Checks schedules that overtake and the first ones of the search by turns, as many as the price of a run allows.
    pub(super) fn check_search_for_freed_uses(&mut self, phase: &mut PhaseOne) {
        if !self.baseline.has_one_schedule() && (phase.sites.frees() || phase.sites.has_calls()) {
            let runs = self.walks(self.search.detection_effort().runs()) as usize;
            let searched = self.search.first_schedules.iter().cloned();
            let mut schedules = by_turns(searched, self.overtaking(0..OVERTAKING).into_iter());
            schedules.truncate(runs);
            self.check_for_freed_uses(schedules, phase);
        }
    }

    fn overtaking(&self, numbers: Range<u32>) -> Vec<Scheduling> {
        let rules = self.judge.rules;
        let policies = Policies::new(rules.seed, rules.switch, &self.baseline.run.records);
        let schedule = |number: u32| Scheduling {
            policy: policies.overtaken(!number, Vec::new()),
            ..rules.plan.scheduling()
        };
        numbers.map(schedule).collect()
    }

    fn check_for_freed_uses(&mut self, schedules: Vec<Scheduling>, phase: &mut PhaseOne) {
        if self.options.extent == Extent::Hunt
            && !self.has_enough()
            && let Err(error) = self.list_and_prove(schedules, phase)
        {
            self.trouble = self.trouble.take().or(Some(Trouble::of(error)));
        }
    }

    fn list_and_prove(&mut self, schedules: Vec<Scheduling>, phase: &mut PhaseOne) -> Result<(), RunError> {
        let judge = self.judge;
        let unchecked = |schedule| Check {
            schedule,
            has_ended: None,
            listing: None,
        };
        let mut checks: Vec<Check> = schedules.into_iter().map(unchecked).collect();
        let limit = self.leave_reserve();
        in_parallel(
            checks.iter_mut().collect(),
            self.jobs(),
            &self.until(None),
            &|check, _| {
                let run = judge.list_freed_accesses(&check.schedule)?;
                check.has_ended = Some(!Outcome::of(&run).inconclusive());
                check.listing = (!run.records.freed_uses.is_empty()).then_some(run);
                Ok(())
            },
        )?;
        drop(limit);
        let mut has_retried = false;
        phase.inconclusive += u32::from(checks.iter().any(|check| check.has_ended != Some(true)));
        for Check {
            schedule,
            has_ended,
            listing,
        } in checks
        {
            let Some(listing) = listing else { continue };
            let uses = listing.records.freed_uses.iter();
            let places: Vec<u64> = uses.filter_map(|used| used.stack.first().copied()).collect();
            if places.iter().all(|place| self.freed_use_places.contains(place)) {
                continue;
            }
            let _limit = (has_ended == Some(false)).then(|| self.limit_to_news_of(&listing));
            // These schedules depend on code addresses, so the plain bodies need other seeds to show the same.
            let retries = matches!(schedule.policy, Policy::Overtaken { .. }) && !replace(&mut has_retried, true);
            let others = self.overtaking(OVERTAKING..if retries { 4 * OVERTAKING } else { 0 });
            let mut is_explained = false;
            for schedule in [schedule].iter().chain(&others) {
                if is_explained || self.stop() {
                    break;
                }
                let ordinary = self.stage.freed_uses.told().len();
                let proven = judge.prove_freed_accesses(schedule, &listing)?;
                is_explained = proven.is_some() || self.stage.freed_uses.told().len() > ordinary;
                if let Some(bad) = proven.filter(|bad| !bad.is_among(&self.failures_found)) {
                    self.found_ends(std::slice::from_ref(&bad), phase);
                    self.failures_found.push(bad);
                }
            }
            let is_ordinary = !self.stage.freed_uses.told().is_empty() && others.is_empty();
            if is_explained || is_ordinary {
                self.freed_use_places.extend(places);
            }
        }
        Ok(())
    }
}
