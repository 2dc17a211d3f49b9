//! Builds the plans (the runtime's instructions for one run) that several layers need: the plan with the default schedule, and variants of
//! a given plan.

use crate::run::Run;
use crate::run::records::Records;
use deadheat_model::ThreadId;
use deadheat_model::search::{Prefix, Reversals};
use deadheat_wire::extension::{Ending, Extension, StallLimit};
use deadheat_wire::plan::{Base, Deviation, Mode, Plan, Policy, Scheduling, Search, Switch, Targets};

/// A run with this many times the scheduling points of the first run wakes its sleeping threads early. A run that takes this many times as
/// long as earlier runs is stopped.
pub const RUNAWAY_LENGTH_FACTOR: u32 = 20;

/// The plan for runs under the default schedule. Atomics and loop back edges are monitored, so that spin loops yield and loops are counted.
pub(crate) fn baseline() -> Plan {
    let watched = Targets {
        atomics: true,
        ..Targets::default()
    };
    Plan::new(Mode::Confirm(watched), Policy::Fifo)
}

/// Builds the limit on how long runnable threads may be stalled: the scheduler may skip at most `ns` of virtual time. Operations take
/// almost no virtual time for several times as many steps as the longest of `runs` had.
pub(crate) fn stall_limit(ns: u64, runs: &[&Run]) -> StallLimit {
    const NEAR_ZERO_TIME_STEPS_FACTOR: u64 = 16;
    const MIN_BASELINE_STEPS: u64 = 1 << 12;
    let ends = runs
        .iter()
        .flat_map(|run| run.records.ended.iter().chain(&run.records.children));
    let steps = ends.map(|end| end.steps).max().unwrap_or(0);
    let fast_steps = steps
        .max(MIN_BASELINE_STEPS)
        .saturating_mul(NEAR_ZERO_TIME_STEPS_FACTOR);
    StallLimit { ns, fast_steps }
}

/// A copy of a plan with another scheduling policy, and without its options to record the run or to stop it at a given point.
pub(crate) fn schedule_free(plan: &Plan, policy: Policy) -> Plan {
    let usual = Plan::new(plan.mode.clone(), policy);
    Plan {
        version: plan.version,
        poison: plan.poison,
        input_seed: plan.input_seed,
        hang_yields: plan.hang_yields,
        values: plan.values.clone(),
        stack_limit: plan.stack_limit,
        follow: plan.follow,
        extension: Extension {
            weak: None,
            ..plan.extension.clone()
        },
        ..usual
    }
}

/// A copy of a plan whose policy deviates from the default schedule by exactly the thread switches in `kept`.
pub(crate) fn with(plan: &Plan, kept: &[Deviation]) -> Plan {
    Plan {
        policy: Policy::Deviations {
            switches: kept.to_vec(),
        },
        ..plan.clone()
    }
}

/// Converts recorded thread switches to deviations, which identify a switch by the descheduled thread and its own count of scheduling
/// points.
pub(crate) fn deviations(switches: &[Switch]) -> Vec<Deviation> {
    switches.iter().map(deviation_from_switch).collect()
}

/// Converts a recorded thread switch to a deviation, which identifies it by the descheduled thread and its own count of scheduling points.
pub(crate) fn deviation_from_switch(switch: &Switch) -> Deviation {
    Deviation {
        process: switch.process,
        of: switch.of,
        point: switch.point,
        waits: switch.waits,
        to: switch.to,
        timeout: switch.timeout,
    }
}

/// A copy of a plan with a random schedule. The probability of a thread switch varies with the seed.
pub fn walk(plan: &Plan, seed: u32) -> Plan {
    let switch = [300, 100, 30][seed as usize % 3];
    Plan {
        policy: Policy::Random {
            seed: seed.into(),
            switch,
        },
        ..plan.clone()
    }
}

/// A schedule that replays the time slices that a run recorded. If it recorded none, or not all, the plan's own policy repeats the run.
pub fn recorded_schedule(plan: &Plan, records: &Records) -> Scheduling {
    if records.searches.is_empty() || records.searches.iter().any(|observed| observed.truncated) {
        return plan.scheduling();
    }
    let prefixes = records.searches.iter().map(|observed| {
        let slices = observed.slices.clone();
        (records.name(observed.process), Prefix { slices, reverse: None })
    });
    let search = Search {
        base: Base::Fifo,
        prefixes: prefixes.collect(),
        reversals: Reversals::default(),
    };
    Scheduling {
        policy: Policy::Search(Box::new(search)),
        ..plan.scheduling()
    }
}

/// Whether a run has had at least `RUNAWAY_LENGTH_FACTOR` times as many scheduling points as a run under the default schedule, whose count is in
/// `plan`.
pub fn is_runaway(plan: &Plan, run: &Run) -> bool {
    /// The run under the default schedule counts as at least this many steps, because spin loops alone can make a short run many times
    /// longer.
    const MIN_BASELINE_STEPS: u64 = 1 << 10;
    let Ending::Measured { steps, .. } = plan.extension.ending else {
        return false;
    };
    run.records.steps / u64::from(RUNAWAY_LENGTH_FACTOR) >= steps.max(MIN_BASELINE_STEPS)
}

/// The plan that follows the recorded switches of a run, and then goes on under the default schedule, in which no thread starves.
pub(crate) fn replay_then_default_schedule(plan: &Plan, run: &Run) -> Plan {
    let mut switches = run.records.switches.to_vec();
    // A replay falls back to the default schedule at a switch to a thread that does not exist.
    let end = switches.last().map(|last| Switch {
        step: last.step + 1,
        to: ThreadId(u32::MAX),
        timeout: false,
        ..*last
    });
    switches.extend(end);
    Plan {
        policy: Policy::Replay { switches },
        ..plan.clone()
    }
}
