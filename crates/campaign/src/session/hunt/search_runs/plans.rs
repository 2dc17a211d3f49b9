//! The plans of the planner's items.

use crate::predict::phase_one::PhaseOne;
use crate::search::{scripted, watched};
use crate::session::hunt::findings::FEW_STATEMENTS;
use crate::session::hunt::proving::Trials;
use crate::session::hunt::subject::Subject;
use deadheat_confirm::limits::RUNAWAY_FACTOR;
use deadheat_planner::{Choice, Item, RandomRun, Scope, Watch};
use deadheat_wire::plan::{Mode, Plan, Policy};

impl Subject<'_> {
    /// The plan of an item.
    pub(super) fn plan(&self, item: &Item, phase: &PhaseOne, trials: &Trials) -> Plan {
        let mut plan = self.plan_of(item, phase, trials);
        if !matches!(item, Item::Execute(_)) {
            let usual = self.baseline.run.records.counts().steps;
            plan.extension.third.hurries_after =
                usual.saturating_mul(RUNAWAY_FACTOR.into()).max(Scope::BEGINNING_STEPS);
        }
        plan
    }

    fn plan_of(&self, item: &Item, phase: &PhaseOne, trials: &Trials) -> Plan {
        let usual = &self.rules.plan;
        match item {
            Item::Detect { scope, schedule, .. } => schedule.apply(&scope.apply(phase.plan(usual))),
            Item::StaleReads {
                scope,
                schedule,
                weak,
                varies_wake_ups,
            } => {
                let mut plan = schedule.apply(&scope.apply(phase.plan(usual)));
                (plan.extension.weak, plan.extension.second.varies_wake_ups) = (Some(weak.clone()), *varies_wake_ups);
                // A timing assumption that is known would end most of these runs early.
                let has_stalls = !self.stage.ends.stalled.all().is_empty();
                if has_stalls { self.without_stalls(plan) } else { plan }
            }
            Item::FreedUses(scope, choice) => {
                let schedule = match choice {
                    Choice::Baseline => self.baseline.fifo_plan.scheduling(),
                    Choice::Policy(policy) => Plan {
                        policy: policy.clone(),
                        ..usual.clone()
                    }
                    .scheduling(),
                    Choice::Search(schedule) => schedule.apply(&scope.apply(phase.plan(usual))).scheduling(),
                };
                scope.apply(usual.scheduled(usual.mode.clone(), schedule))
            }
            Item::Random(run) => self.random_plan(run, phase, trials),
            Item::Execute(_) => scripted::plan(phase.plan(usual), self.options.memory_model),
            Item::Try { .. } => usual.clone(),
        }
    }

    fn random_plan(&self, run: &RandomRun, phase: &PhaseOne, trials: &Trials) -> Plan {
        let targets = match run.watch {
            // The search without stalls may come before the candidates are ranked.
            Watch::Candidates if run.limits_stalls => {
                watched::watched(phase.candidates.iter().filter(|c| !c.is_ordered).map(|c| &c.targets))
            }
            Watch::Candidates => watched::all_of(trials.suspicious.to_vec()),
            Watch::All => watched::all_of(phase.sites.plain_accesses(FEW_STATEMENTS).unwrap_or_default()),
        };
        let mut plan = run.scope.apply(Plan {
            mode: Mode::Confirm(targets),
            policy: Policy::Fifo,
            places: run.records_places,
            ..self.rules.plan.clone()
        });
        plan.extension.reuses_blocks = run.reuses_blocks;
        match &run.schedule {
            Choice::Baseline => {}
            Choice::Policy(policy) => plan.policy = policy.clone(),
            Choice::Search(schedule) => plan = schedule.apply(&plan),
        }
        if run.limits_stalls {
            self.without_stalls(plan)
        } else {
            plan
        }
    }

    fn without_stalls(&self, plan: Plan) -> Plan {
        let judge = self.judge();
        judge.limited(&plan, judge.stall_limit(&self.baseline.run))
    }
}
