//! Gives a program its real process and thread ids once the [fixed ones](deadheat_wire::own_ids) have turned out not to work for it.

use crate::run::{End, Run, RunError};
use deadheat_wire::plan::{Base, Mode, Plan, Policy};
use deadheat_wire::record::Notice;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// Tracks whether a program needs its real process and thread ids instead of the fixed ones that runs normally get.
#[derive(Debug, Default)]
pub(super) struct OwnIds {
    are_real: AtomicBool,
    /// Whether the ids have been checked: the default schedule has passed with fixed ids, or has been run with both fixed and real ones.
    are_checked: AtomicBool,
}

fn has_default_schedule(plan: &Plan) -> bool {
    let is_default = match &plan.policy {
        Policy::Search(search) => {
            search.base == Base::Fifo && search.prefixes.is_empty() && search.reversals.sources.is_empty()
        }
        policy => *policy == Policy::Fifo,
    };
    is_default && !matches!(&plan.mode, Mode::Confirm(targets) if !targets.first.is_empty())
}

impl OwnIds {
    /// The initial state. `are_real` is set for a program that needs its real ids from the start, because other processes know them.
    pub fn new(are_real: bool) -> OwnIds {
        OwnIds {
            are_real: are_real.into(),
            ..OwnIds::default()
        }
    }

    /// Adjusts a plan to the kind of process and thread ids, real or fixed, that the program currently gets.
    pub fn apply(&self, plan: Plan) -> Plan {
        match self.are_real.load(Relaxed) {
            true => plan.with_real_pids(),
            false => plan,
        }
    }

    /// Makes a run, and repeats it with real process and thread ids if the fixed ids forced it to end or may have made it fail.
    pub fn run(&self, plan: &Plan, make: impl Fn(&Plan) -> Result<Run, RunError>) -> Result<Run, RunError> {
        let run = make(plan)?;
        let (records, with_real_ids) = (&run.records, || make(&plan.clone().with_real_pids()));
        if records.notices.contains(&Notice::NeedsRealIds) {
            self.are_real.store(true, Relaxed);
            return with_real_ids();
        }
        if !records.notices.contains(&Notice::ReadsOwnIds) {
            return Ok(run);
        }
        // Parallel runs and tests must not collide in a name that they make from the id.
        self.are_real.fetch_or(records.shared_file.is_some(), Relaxed);
        let is_whole = !records.ended_early && !matches!(run.end, End::Stopped(_));
        if !is_whole || !has_default_schedule(plan) || self.are_checked.swap(true, Relaxed) || run.end == End::Exit(0) {
            return Ok(run);
        }
        let real = with_real_ids()?;
        let has_passed = real.end == End::Exit(0);
        self.are_real.fetch_or(has_passed, Relaxed);
        Ok(if has_passed { real } else { run })
    }
}
