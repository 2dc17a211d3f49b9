//! Translates the planner's work items into plans, which tell the runtime how to schedule a run and what to check.

use super::hunter::Hunter;
use super::searchable::FEW_STATEMENTS;
use crate::search::{scripted, watched};
use deadheat_confirm::Executor;
use deadheat_confirm::limits::RUNAWAY_FACTOR;
use deadheat_confirm::sign::Sign;
use deadheat_planner::{Choice, Item, RandomRun, Scope, Watch};
use deadheat_wire::extension::Ending;
use deadheat_wire::plan::{Mode, Plan, Policy};

/// Builds the plan (schedule and checks) for the run that one of the planner's work items asks for.
pub(super) fn plan(hunter: &Hunter<'_>, item: &Item) -> Plan {
    let (runner, usual) = (&hunter.runner, &hunter.runner.rules.plan);
    let detecting = |scope: &Scope| scope.apply(hunter.phase.plan(usual));
    let mut plan = match item {
        Item::Detect { scope, schedule, .. } => schedule.apply(&detecting(scope)),
        Item::StaleReads {
            scope,
            schedule,
            weak,
            varies_wake_ups,
        } => {
            let mut plan = schedule.apply(&detecting(scope));
            (plan.extension.weak, plan.extension.second.varies_wake_ups) = (Some(weak.clone()), *varies_wake_ups);
            // A timing assumption that is known would end most of these runs early.
            let mut sightings = hunter.ledger.signs.iter().map(|claim| &claim.about.sighting);
            match sightings.any(|sighting| sighting.is_sought && matches!(sighting.sign, Sign::Stall(..))) {
                true => without_stalls(hunter, &plan),
                false => plan,
            }
        }
        Item::FreedUses(scope, choice) => {
            let schedule = match choice {
                Choice::Baseline => runner.baseline.fifo_plan.scheduling(),
                Choice::Policy(policy) => Plan {
                    policy: policy.clone(),
                    ..usual.clone()
                }
                .scheduling(),
                Choice::Search(schedule) => schedule.apply(&detecting(scope)).scheduling(),
            };
            Executor::freed_access_plan(&scope.apply(usual.scheduled(usual.mode.clone(), schedule)))
        }
        Item::Random(run) => random_plan(hunter, run),
        Item::Execute(_) => return scripted::plan(hunter.phase.plan(usual), hunter.options.memory_model),
        Item::Try { .. } => usual.clone(),
    };
    let mut steps = runner.baseline.run.records.counts().steps;
    if hunter.first.polls {
        (plan.quantum, steps) = (
            plan.quantum.min(Scope::BEGINNING_SLICE),
            hunter.first.summary.counts.steps,
        );
        if let Ending::Measured { steps: usual, .. } = &mut plan.extension.ending {
            *usual = steps;
        }
    }
    // A run that is this long usually polls under a lock, so its sleepers wake early. A cut could not tell a hang from a long wait.
    plan.extension.third.hurries_after = steps.saturating_mul(RUNAWAY_FACTOR.into()).max(Scope::BEGINNING_STEPS);
    plan
}

fn random_plan(hunter: &Hunter<'_>, run: &RandomRun) -> Plan {
    let targets = match run.watch {
        // The search without stalls may come before the candidates are ranked.
        Watch::Candidates if run.limits_stalls => {
            let unordered = hunter.phase.candidates.iter().filter(|candidate| !candidate.is_ordered);
            watched::watched(unordered.map(|candidate| &candidate.targets))
        }
        Watch::Candidates => watched::all_of(hunter.ranking.suspicious.to_vec()),
        Watch::All => watched::all_of(hunter.phase.sites.plain_accesses(FEW_STATEMENTS).unwrap_or_default()),
    };
    let mut plan = run.scope.apply(Plan {
        mode: Mode::Confirm(targets),
        policy: Policy::Fifo,
        places: run.lists_busy_objects,
        ..hunter.runner.rules.plan.clone()
    });
    plan.extension.reuses_blocks = run.reuses_blocks;
    plan.extension.fourth.has_early_signals = run.has_early_signals;
    match &run.schedule {
        Choice::Baseline => {}
        Choice::Policy(policy) => plan.policy = policy.clone(),
        Choice::Search(schedule) => plan = schedule.apply(&plan),
    }
    match run.limits_stalls {
        true => without_stalls(hunter, &plan),
        false => plan,
    }
}

fn without_stalls(hunter: &Hunter<'_>, plan: &Plan) -> Plan {
    let judge = hunter.runner.judge();
    judge.limited(plan, judge.stall_limit(&judge.baseline.run))
}
