//! Gives a program its real process and thread ids once the [fixed ones](deadheat_wire::own_ids) have turned out not to work for it.

use crate::run::{End, Run, RunError};
use deadheat_wire::plan::{Base, Mode, Plan, Policy};
use deadheat_wire::record::Notice;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// What a stage knows about its program's use of ids.
#[derive(Debug, Default)]
pub(super) struct OwnIds {
    are_real: AtomicBool,
    /// The default schedule has ended in the same way with both kinds of id, or has passed with fixed ones.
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
    /// For a program whose ids other processes know, if they `are_real`.
    pub fn new(are_real: bool) -> OwnIds {
        OwnIds {
            are_real: are_real.into(),
            ..OwnIds::default()
        }
    }

    /// The plan with the kind of ids that the program gets now.
    pub fn apply(&self, plan: Plan) -> Plan {
        match self.are_real.load(Relaxed) {
            true => plan.with_real_ids(),
            false => plan,
        }
    }

    /// Makes a run, and makes it again with real ids if the fixed ones have ended it or may have failed it.
    pub fn run(&self, plan: &Plan, make: impl Fn(&Plan) -> Result<Run, RunError>) -> Result<Run, RunError> {
        let run = make(plan)?;
        let (records, with_real_ids) = (&run.records, || make(&plan.clone().with_real_ids()));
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
