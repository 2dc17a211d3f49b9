//! The edge search over racing accesses, which looks for the failures that races cause together.
//!
//! Directed tries reverse one pair at a time. A failure may need two or three racing accesses in a certain order, so here
//! the statements of all races are scheduling points and have edges like atomic operations.

use super::{Explorer, Walk};
use crate::search::frontier::Frontier;
use crate::search::schedules::{FIXED, Schedule, Schedules};
use deadheat_confirm::{Records, RunError};
use deadheat_wire::plan::Policy;

/// Schedules of a batch.
const BATCH: u32 = 8;

impl Explorer<'_> {
    /// Tests edges in at most `runs` runs. `baseline` is a run that watches the same statements. Returns whether a
    /// failure was found or the time is over.
    pub(super) fn search_accesses(&mut self, baseline: &Records, runs: u32) -> Result<bool, RunError> {
        if runs <= FIXED {
            return Ok(false);
        }
        let rules = self.judge.rules;
        let mut schedules = Schedules::new(Frontier::default(), rules.seed, rules.switch, baseline, true);
        let plan = self.plan(Policy::Fifo);
        while schedules.made() < runs && schedules.has_tests(runs) {
            let size = if schedules.made() < FIXED {
                1
            } else {
                BATCH.min(runs - schedules.made())
            };
            // What racing threads do depends on values that no edge shows, so half of the schedules are random.
            let next = |n: u32| {
                if n % 2 == 1 {
                    schedules.random()
                } else {
                    schedules.next(runs)
                }
            };
            let batch: Vec<Schedule> = (0..size).map(next).collect();
            let mut walks: Vec<Walk> = batch.iter().map(|schedule| Walk::new(schedule.apply(&plan))).collect();
            self.run_all(&mut walks)?;
            for (schedule, walk) in batch.iter().zip(&walks) {
                if let Some(records) = &walk.records {
                    schedules.observe(schedule, records, runs, None);
                }
            }
            if self.take_in(walks)? || self.failed {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
