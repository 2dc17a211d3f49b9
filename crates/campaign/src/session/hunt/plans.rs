//! Translates the planner's work items into plans, which tell the runtime how to schedule a run and what to check.

use super::hunter::HuntState;
use super::searchable::MAX_PREEMPTION_SITES;
use crate::search::{scripted, watched};
use deadheat_confirm::Executor;
use deadheat_confirm::limits::RUNAWAY_LENGTH_FACTOR;
use deadheat_confirm::sign::Sign;
use deadheat_planner::{RandomRun, RunSchedule, Scope, WatchedStatements, WorkItem};
use deadheat_wire::extension::Ending;
use deadheat_wire::plan::{Mode, Plan, Policy};

/// Builds the plan (schedule and checks) for the run that one of the planner's work items asks for.
pub(super) fn plan_for_item(hunter: &HuntState<'_>, item: &WorkItem) -> Plan {
    let (runner, usual) = (&hunter.runner, &hunter.runner.rules.plan);
    let detecting = |scope: &Scope| scope.apply_step_limit(hunter.phase.plan(usual));
    let mut plan = match item {
        WorkItem::Detect { scope, schedule, .. } => schedule.apply_to_plan(&detecting(scope)),
        WorkItem::StaleReads {
            scope,
            schedule,
            weak,
            varies_wake_ups,
        } => {
            let mut plan = schedule.apply_to_plan(&detecting(scope));
            (plan.extension.weak, plan.extension.second.varies_wake_ups) = (Some(weak.clone()), *varies_wake_ups);
            // A timing assumption that is known would end most of these runs early.
            let mut sightings = hunter.ledger.signs.iter().map(|claim| &claim.about.sighting);
            match sightings.any(|sighting| sighting.is_sought && matches!(sighting.sign, Sign::Stall(..))) {
                true => with_stall_limit(hunter, &plan),
                false => plan,
            }
        }
        WorkItem::FreedUses(scope, choice) => {
            let schedule = match choice {
                RunSchedule::Baseline => runner.baseline.fifo_plan.scheduling(),
                RunSchedule::Policy(policy) => Plan {
                    policy: policy.clone(),
                    ..usual.clone()
                }
                .scheduling(),
                RunSchedule::Search(schedule) => schedule.apply_to_plan(&detecting(scope)).scheduling(),
            };
            Executor::plan_checking_freed_accesses(
                &scope.apply_step_limit(usual.scheduled(usual.mode.clone(), schedule)),
            )
        }
        WorkItem::Random(run) => random_run_plan(hunter, run),
        WorkItem::Execute(_) => {
            return scripted::exhaustive_base_plan(hunter.phase.plan(usual), hunter.options.memory_model);
        }
        WorkItem::Try { .. } => usual.clone(),
    };
    let mut steps = runner.baseline.run.records.counts().steps;
    if hunter.first.polls {
        (plan.quantum, steps) = (
            plan.quantum.min(Scope::MAX_BEGINNING_SLICE),
            hunter.first.summary.counts.steps,
        );
        if let Ending::Measured { steps: usual, .. } = &mut plan.extension.ending {
            *usual = steps;
        }
    }
    // A run that is this long usually polls under a lock, so its sleepers wake early. A cut could not tell a hang from a long wait.
    plan.extension.third.hurries_after = steps
        .saturating_mul(RUNAWAY_LENGTH_FACTOR.into())
        .max(Scope::BEGINNING_STEPS);
    plan
}

fn random_run_plan(hunter: &HuntState<'_>, run: &RandomRun) -> Plan {
    let targets = match run.watch {
        // The search without stalls may come before the candidates are ranked.
        WatchedStatements::Candidates if run.limits_stalls => {
            let unordered = hunter.phase.candidates.iter().filter(|candidate| !candidate.is_ordered);
            watched::candidate_scheduling_points(unordered.map(|candidate| &candidate.targets))
        }
        WatchedStatements::Candidates => watched::scheduling_points_at_sites(hunter.ranking.watched_sites.to_vec()),
        WatchedStatements::All => watched::scheduling_points_at_sites(
            hunter
                .phase
                .sites
                .plain_accesses(MAX_PREEMPTION_SITES)
                .unwrap_or_default(),
        ),
    };
    let mut plan = run.scope.apply_step_limit(Plan {
        mode: Mode::Confirm(targets),
        policy: Policy::Fifo,
        places: run.lists_busy_objects,
        ..hunter.runner.rules.plan.clone()
    });
    plan.extension.reuses_blocks = run.reuses_blocks;
    plan.extension.fourth.has_early_signals = run.has_early_signals;
    match &run.schedule {
        RunSchedule::Baseline => {}
        RunSchedule::Policy(policy) => plan.policy = policy.clone(),
        RunSchedule::Search(schedule) => plan = schedule.apply_to_plan(&plan),
    }
    match run.limits_stalls {
        true => with_stall_limit(hunter, &plan),
        false => plan,
    }
}

fn with_stall_limit(hunter: &HuntState<'_>, plan: &Plan) -> Plan {
    let judge = hunter.runner.judge();
    judge.plan_with_stall_limit(plan, judge.stall_limit_for_run(&judge.baseline.run))
}
