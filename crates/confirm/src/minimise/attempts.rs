//! Attempts of a minimisation: runs with some of the recorded switches alone.

use super::Showing;
use crate::outcome::stall::is_stalled_failure;
use crate::run::plans::with;
use crate::run::{Run, RunError};
use crate::stage::Executor;
use deadheat_model::ThreadId;
use deadheat_wire::plan::{Deviation, Mode, Plan, Policy, ProcessName, Switch};
use std::cmp::Reverse;
use std::collections::HashMap;

/// A finding that takes more preemptions is given as many runs again, so often.
const FEW: u32 = 3;
const AGAIN: u32 = 3;

/// Makes the attempts, up to a bound.
pub(super) struct Attempts<'a> {
    executor: Executor<'a>,
    /// What each attempt's schedule is but for the switches.
    pub plan: Plan,
    pub showing: &'a Showing,
    /// Whether a check that fails after a long stall is another failure than the one to show.
    pub avoids_stalls: bool,
    /// Attempts to be made yet.
    pub left: u32,
    /// As many again, and how often.
    more: u32,
    again: u32,
    /// Attempts made.
    pub made: u32,
    /// Preemptions of the last attempt that showed it.
    preemptions: u32,
}

impl<'a> Attempts<'a> {
    /// At most so many, before [`longer`](Self::longer). Turns are long: where the recorded ones were short, that is
    /// among the switches, and other policies than `fifo` have none that end by themselves.
    pub fn new(executor: Executor<'a>, plan: &Plan, showing: &'a Showing, runs: u32) -> Attempts<'a> {
        let long = Plan::new(Mode::Confirm(Default::default()), Policy::Fifo).quantum;
        Attempts {
            executor,
            plan: Plan {
                quantum: plan.quantum.max(long),
                ..plan.clone()
            },
            showing,
            avoids_stalls: false,
            left: runs,
            more: runs,
            again: AGAIN,
            made: 0,
            preemptions: 0,
        }
    }

    /// The run with these switches alone, if it shows what it must.
    pub fn run(&mut self, kept: &[Deviation]) -> Result<Option<Run>, RunError> {
        self.left = self.left.saturating_sub(1);
        self.made += 1;
        let run = self.executor.try_run(&with(&self.plan, kept))?;
        let run = run.filter(|run| self.showing.by(run) && !(self.avoids_stalls && is_stalled_failure(run)));
        if let Some(run) = &run {
            self.preemptions = run.records.switches.iter().filter(|s| s.preempts).count() as u32;
        }
        Ok(run)
    }

    /// Whether there are attempts left; they are more where many preemptions remain.
    pub fn longer(&mut self) -> bool {
        if self.left == 0 && self.preemptions > FEW && self.again > 0 {
            self.again -= 1;
            self.left = self.more;
        }
        self.left > 0
    }
}

/// The indices of preemptions, those first after which the thread that lost the turn was longest without it.
pub(super) fn by_length(switches: &[Switch]) -> Vec<usize> {
    let mut lost: HashMap<(ProcessName, ThreadId), (usize, u64)> = HashMap::new();
    let mut lengths = vec![u64::MAX; switches.len()];
    for (n, switch) in switches.iter().enumerate() {
        lost.insert((switch.process, switch.of), (n, switch.step));
        if let Some((n, since)) = lost.remove(&(switch.process, switch.to)) {
            lengths[n] = switch.step - since;
        }
    }
    let mut ranked: Vec<usize> = (0..switches.len()).filter(|n| switches[*n].preempts).collect();
    ranked.sort_by_key(|n| Reverse(lengths[*n]));
    ranked
}

/// Threads to which a switch is tried instead: first the one that comes to a bad end, then those that the switches
/// name.
pub(super) fn targets(run: &Run, kept: &[Deviation], most: usize) -> Vec<(ProcessName, ThreadId)> {
    let records = &run.records;
    let ended = records
        .worst_end()
        .and_then(|ended| Some((records.name(ended.process), ended.at.as_ref()?.0)));
    let mut named: Vec<_> = kept
        .iter()
        .flat_map(|d| [(d.process, d.of), (d.process, d.to)])
        .collect();
    named.sort_unstable();
    named.dedup();
    named.retain(|named| Some(*named) != ended);
    ended.into_iter().chain(named).take(most).collect()
}
