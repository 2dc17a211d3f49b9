//! Plans that several layers build: the baseline plan, and variants of a given plan.

use crate::run::Run;
use crate::run::records::Records;
use deadheat_model::ThreadId;
use deadheat_model::search::{Prefix, Reversals};
use deadheat_wire::extension::{Ending, Extension, StallLimit};
use deadheat_wire::plan::{Base, Deviation, Mode, Plan, Policy, Scheduling, Search, Switch, Targets};

/// A run that takes this many times the steps of the first wakes its sleepers early. After as many times the time, it is stopped.
pub const RUNAWAY_FACTOR: u32 = 20;

/// The plan of the baseline runs. Atomics and back edges are on, so that spin loops yield and loops are counted.
pub(crate) fn baseline() -> Plan {
    let watched = Targets {
        atomics: true,
        ..Targets::default()
    };
    Plan::new(Mode::Confirm(watched), Policy::Fifo)
}

/// Limits skipped time to `ns`, and makes work fast for several times as long as these runs took.
pub(crate) fn stall_limit(ns: u64, runs: &[&Run]) -> StallLimit {
    const FACTOR: u64 = 16;
    const LEAST_STEPS: u64 = 1 << 12;
    let ends = runs
        .iter()
        .flat_map(|run| run.records.ended.iter().chain(&run.records.children));
    let steps = ends.map(|end| end.steps).max().unwrap_or(0);
    let fast_steps = steps.max(LEAST_STEPS).saturating_mul(FACTOR);
    StallLimit { ns, fast_steps }
}

/// The same plan under another policy, with nothing recorded or stopped for.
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

/// The plan with these switches.
pub(crate) fn with(plan: &Plan, kept: &[Deviation]) -> Plan {
    Plan {
        policy: Policy::Deviations {
            switches: kept.to_vec(),
        },
        ..plan.clone()
    }
}

/// Recorded switches, named by the thread that loses the turn and its own count of points.
pub(crate) fn deviations(switches: &[Switch]) -> Vec<Deviation> {
    switches.iter().map(deviation).collect()
}

/// A recorded switch, named so.
pub(crate) fn deviation(switch: &Switch) -> Deviation {
    Deviation {
        process: switch.process,
        of: switch.of,
        point: switch.point,
        waits: switch.waits,
        to: switch.to,
        timeout: switch.timeout,
    }
}

/// The plan with a random schedule. Its probability of a switch varies with the seed.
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

/// The time slices that a run recorded, as a policy. A run that recorded none is repeated by its own policy.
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

/// Whether a run has had many times the scheduling points of the baseline run that its plan knows.
pub fn is_runaway(plan: &Plan, run: &Run) -> bool {
    /// Spin loops alone make a short run many times longer.
    const LEAST_STEPS: u64 = 1 << 10;
    let Ending::Measured { steps, .. } = plan.extension.ending else {
        return false;
    };
    run.records.steps / u64::from(RUNAWAY_FACTOR) >= steps.max(LEAST_STEPS)
}

/// The plan that follows the recorded switches of a run, and then goes on under the default schedule, in which no thread starves.
pub(crate) fn continued_fairly(plan: &Plan, run: &Run) -> Plan {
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
