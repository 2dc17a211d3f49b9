//! Makes the scheduling policy that a plan names.

use crate::base::settings::plan;
use deadheat_model::ThreadId;
use deadheat_schedule::{AnyPolicy, CycleParameters, Deviation, Kind, Parameters, RacingPair, Search, Turn};
use deadheat_wire::plan::{Mode, Plan, Policy, Side};

/// Whether the plan's policy follows a recorded schedule, of which each process has its own.
pub fn follows_recorded_schedule(plan: &Plan) -> bool {
    match &plan.policy {
        Policy::Replay { .. } | Policy::Deviations { .. } => true,
        Policy::Search(search) => !search.prefixes.is_empty(),
        _ => false,
    }
}

/// The policy of a child process whose first thread is `first`. `None` if the child continues with its parent's policy.
pub fn recorded_of_child(first: ThreadId) -> Option<AnyPolicy> {
    let plan = plan().filter(|plan| follows_recorded_schedule(plan) || matches!(plan.policy, Policy::Search(_)))?;
    Some(create_policy(plan, first))
}

/// Creates the plan's scheduling policy for this process. `first` is the thread that holds the scheduler token.
pub fn create_policy(plan: &Plan, first: ThreadId) -> AnyPolicy {
    instantiate_policy(plan, &plan.policy, first)
}

fn instantiate_policy(plan: &Plan, policy: &Policy, first: ThreadId) -> AnyPolicy {
    let own = crate::os::family::name();
    let pair = match &plan.mode {
        Mode::Confirm(targets) => RacingPair::new(targets.first.clone(), targets.second.clone()),
        _ => RacingPair::default(),
    };
    let kind = match policy {
        Policy::Search(search) => {
            let prefix = search.prefixes.iter().find(|(process, _)| *process == own);
            let prefix = prefix.map(|(_, prefix)| prefix.clone()).unwrap_or_default();
            crate::sched::search::configure_edge_search(
                search.reversals.frames,
                plan.extension.third.has_try_lock_edges,
            );
            let base = instantiate_policy(plan, &search.base.clone().into(), first);
            let third = &plan.extension.third;
            let search = Search::new(first, prefix, &search.reversals).with_fork_unlock_conflicts(third.has_fork_edges);
            let search = search.with_try_lock_conflicts(third.has_try_lock_edges);
            return base.searching(search.with_only_libc_call_conflicts(third.schedules_calls));
        }
        Policy::Fifo | Policy::Delayed { .. } | Policy::Abreast => Kind::Fifo { quantum: plan.quantum },
        Policy::Newest => Kind::Newest { quantum: plan.quantum },
        Policy::Random { seed, switch } => Kind::Random {
            seed: *seed,
            switch: *switch,
        },
        Policy::RaceDirected {
            seed,
            switch,
            postponements,
            flip,
            last,
            sooner,
        } => Kind::RaceDirected(Parameters {
            seed: *seed,
            switch: *switch,
            postponements: *postponements,
            patience: deadheat_schedule::PATIENCE,
            first_patience: plan.extension.third.first_patience,
            flip: *flip,
            last: *last,
            first_goes_first: sooner.map(|side| side == Side::First),
            address: plan.extension.third.postpones_at,
        }),
        Policy::CycleDirected {
            seed,
            switch,
            postponements,
        } => Kind::CycleDirected(CycleParameters {
            seed: *seed,
            switch: *switch,
            postponements: *postponements,
            patience: deadheat_schedule::PATIENCE,
            parts: match &plan.mode {
                Mode::Confirm(targets) => targets.cycle.len() as u32,
                _ => 0,
            },
        }),
        Policy::Pct { seed, depth, steps } => Kind::Pct {
            seed: *seed,
            depth: *depth,
            steps: *steps,
        },
        Policy::Pos { seed } => Kind::Pos { seed: *seed },
        Policy::Surw { seed, counts, object } => Kind::Surw {
            seed: *seed,
            counts: counts.clone(),
            object: *object,
        },
        Policy::Overtaken { seed, switch, .. } => Kind::Overtaken {
            seed: *seed,
            switch: *switch,
        },
        Policy::Stale { seed } => Kind::Stale { seed: *seed },
        Policy::Deviations { switches } => Kind::Deviations {
            quantum: plan.quantum,
            first,
            switches: switches
                .iter()
                .filter(|d| d.process == own)
                .map(|d| Deviation {
                    of: d.of,
                    point: d.point,
                    waits: d.waits,
                    to: d.to,
                    timeout: d.timeout,
                })
                .collect(),
        },
        Policy::Replay { switches } => Kind::Replay {
            turns: switches
                .iter()
                .filter(|s| s.process == own)
                .map(|s| Turn {
                    step: s.step,
                    thread: s.to,
                    timeout: s.timeout,
                })
                .collect(),
        },
    };
    AnyPolicy::from_plan(kind, pair)
}
