//! Runs the work items that are one schedule each, in parallel, and takes their results in in order.

use super::facts::FEW_STATEMENTS;
use super::proving::Trials;
use super::work::Work;
use crate::predict::detection::{Detection, Examined, Passes};
use crate::predict::phase_one::PhaseOne;
use crate::program::hash::Fnv;
use crate::prove::workers::Workers;
use crate::search::edge_codes::EdgeCodes;
use crate::search::journal::{Journal, Uneventful};
use crate::search::{summary, watched};
use deadheat_confirm::{Outcome, Records, Run, RunError};
use deadheat_planner::{Choice, Coverage, EdgeClass, Item, Observation, RandomRun, RunEnd, Watch};
use deadheat_wire::plan::{Mode, Plan, Policy, Targets};
use std::collections::HashSet;

/// A single program's edges are named by their code only if a run has more than this many. Reading debug information takes time,
/// and few edges are cheap to test wherever they are.
const MANY_EDGES: usize = 32;

/// The edges of a hunt, and the journal that keeps their classes.
pub(super) struct Edges<'a> {
    pub journal: Journal,
    /// The schedules whose results the journal had.
    pub recalled: u32,
    coverage: &'a Coverage,
    codes: &'a EdgeCodes<'a>,
    earlier_functions: HashSet<u64>,
    names_edges: bool,
}

impl<'a> Edges<'a> {
    /// `earlier_functions` is given in a suite.
    pub fn new(
        journal: Journal,
        coverage: &'a Coverage,
        codes: &'a EdgeCodes<'a>,
        earlier_functions: Option<HashSet<u64>>,
    ) -> Edges<'a> {
        Edges {
            journal,
            recalled: 0,
            coverage,
            codes,
            names_edges: earlier_functions.is_some(),
            earlier_functions: earlier_functions.unwrap_or_default(),
        }
    }
}

enum Done {
    Recalled(Box<Uneventful>),
    Detection(Box<Detection>),
    Run(Box<Run>),
    /// The program ended before the runtime began.
    NoRuntime,
}

impl Work<'_> {
    /// The classes of the edges in a run with full stacks.
    pub(super) fn classes(&self, records: &Records, phase: &PhaseOne, edges: &mut Edges<'_>) -> Vec<(u64, EdgeClass)> {
        let locations = || {
            records
                .edge_stacks
                .iter()
                .flat_map(|of| &of.record)
                .map(|(location, _)| *location)
        };
        edges.names_edges |= locations().count() > MANY_EDGES;
        let known = &mut edges.journal.edges;
        if edges.names_edges && self.searches() && locations().any(|location| !known.contains_key(&location)) {
            for (location, code) in edges.codes.of(records, &phase.sites) {
                let earlier = &edges.earlier_functions;
                let class = EdgeClass {
                    has_changed: !earlier.is_empty() && !earlier.contains(&code.functions),
                    ..edges.coverage.classify(&code)
                };
                known.entry(location).or_insert((code, class));
            }
        }
        let class = |location| {
            (
                location,
                known.get(&location).map(|(_, class)| *class).unwrap_or_default(),
            )
        };
        locations().map(class).collect()
    }

    /// Returns the results of the items that were done.
    pub(super) fn run_schedules(
        &mut self,
        batch: &[Item],
        phase: &mut PhaseOne,
        trials: &Trials,
        edges: &mut Edges<'_>,
    ) -> Vec<Observation> {
        let plans: Vec<Plan> = batch.iter().map(|item| self.plan(item, phase, trials)).collect();
        let hash = |(item, plan): (&Item, &Plan)| {
            Fnv::default()
                .bytes(&plan.encode())
                .bytes(&postcard::to_stdvec(item).unwrap_or_default())
                .number()
        };
        let hashes: Vec<u64> = batch.iter().zip(&plans).map(hash).collect();
        let jobs = batch.iter().zip(&plans).zip(edges.journal.recall(&hashes)).collect();
        // Runs with detection leave time for examining what they showed.
        let limit = (!matches!(batch[0], Item::Random(_))).then(|| self.leave_reserve());
        let workers = Workers {
            stage: self.stage,
            count: self.jobs(),
            stop: &self.stopper(),
        };
        let (stage, examined, none) = (
            self.stage,
            (&self.state.examined, &self.state.weak.examined),
            Examined::default(),
        );
        let done = workers.map(
            jobs,
            |((item, plan), recalled): ((&Item, &Plan), Option<Uneventful>)| {
                let detect = |passes, examined| {
                    Detection::run(stage, plan.clone(), passes, examined).map(|d| Done::Detection(d.into()))
                };
                match (recalled, item) {
                    (Some(result), _) => Ok(Done::Recalled(result.into())),
                    (None, Item::Detect { passes, samples, .. }) => {
                        detect(*passes, if *samples { examined.0 } else { &none })
                    }
                    (None, Item::StaleReads { .. }) => detect(Passes::ReadsFrom, examined.1),
                    (None, Item::FreedUses(..)) => stage.list_freed_accesses(plan).map(|run| Done::Run(run.into())),
                    (None, _) => match stage.run(plan) {
                        Err(RunError::NoRuntime(_)) => Ok(Done::NoRuntime),
                        run => run.map(|run| Done::Run(run.into())),
                    },
                }
            },
        );
        drop(limit);
        let mut results = Vec::new();
        for (((item, plan), hash), done) in batch.iter().zip(&plans).zip(hashes).zip(done) {
            let (result, must_repeat) = match done.and_then(|done| self.take_in(item, plan, done, phase, trials, edges))
            {
                Ok(taken) => taken,
                Err(error) => {
                    self.note_error(error);
                    break;
                }
            };
            if result.observation.run.end == RunEnd::Stopped {
                edges.journal.close();
            }
            edges.journal.record(hash, Some(&result).filter(|_| !must_repeat));
            match item {
                Item::StaleReads { .. } => self.state.weak.examined.add(&result.suspicions),
                Item::Detect { samples: true, .. } => self.state.examined.add(&result.suspicions),
                _ => {}
            }
            // A run that the budget stopped is still to be made.
            if result.observation.run.end == RunEnd::Stopped && self.stage.stopped() {
                break;
            }
            results.push(result.observation);
        }
        results
    }

    /// Takes in one result. Returns it, and whether a hunt that continues this one must run it again.
    fn take_in(
        &mut self,
        item: &Item,
        plan: &Plan,
        done: Done,
        phase: &mut PhaseOne,
        trials: &Trials,
        edges: &mut Edges<'_>,
    ) -> Result<(Uneventful, bool), RunError> {
        let shows_more = |run: &Run| {
            !run.records.misuses.is_empty() || !run.records.freed_uses.is_empty() || run.records.freed_twice
        };
        let fails = |run: &Run| self.baseline.harm(&Outcome::of(run)).is_some();
        match done {
            Done::NoRuntime => Ok((Uneventful::default(), true)),
            Done::Recalled(result) => {
                edges.recalled += 1;
                phase.schedules += u32::from(matches!(item, Item::Detect { .. }));
                Ok((*result, false))
            }
            Done::Detection(detection) => {
                let was_stopped = |run: &Run| Outcome::of(run).inconclusive();
                let is_eventful = detection
                    .runs()
                    .any(|run| shows_more(run) || fails(run) || was_stopped(run));
                if let Item::StaleReads { .. } = item {
                    let (races, result) = (
                        self.state.weak.races.len(),
                        self.take_stale_reads(&detection, trials, phase)?,
                    );
                    return Ok((result, is_eventful || races != self.state.weak.races.len()));
                }
                let suspicions = detection.decisive().records.suspicions.concat();
                let state = |p: &PhaseOne| {
                    (
                        p.candidates.len(),
                        p.candidates.revision(),
                        p.cycle_revision,
                        p.sampled,
                        p.candidates.has_ordered(),
                        p.limits.clone(),
                    )
                };
                let before = state(phase);
                let observation = self.take_detection(*detection, false, phase, edges)?;
                let is_eventful = is_eventful || observation.news > 0 || before != state(phase);
                Ok((
                    Uneventful {
                        observation,
                        suspicions,
                    },
                    is_eventful,
                ))
            }
            Done::Run(run) => {
                let had_passing = self.state.passing.is_some();
                let is_eventful = shows_more(&run) || fails(&run);
                let mut observation = Observation {
                    run: summary::of(&run),
                    ..Observation::default()
                };
                self.state.stopped_runs += u32::from(observation.run.end == RunEnd::Stopped && !self.stage.stopped());
                match item {
                    Item::FreedUses(..) => {
                        self.take_freed_uses(plan, &run, phase)?;
                        observation.run.processes.clear();
                    }
                    _ => self.take_random(plan, &run, &mut observation, phase)?,
                }
                Ok((
                    Uneventful {
                        observation,
                        suspicions: Vec::new(),
                    },
                    is_eventful || had_passing != self.state.passing.is_some(),
                ))
            }
        }
    }

    fn plan(&self, item: &Item, phase: &PhaseOne, trials: &Trials) -> Plan {
        let usual = &self.judge.rules.plan;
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
            _ => usual.clone(),
        }
    }

    fn random_plan(&self, run: &RandomRun, phase: &PhaseOne, trials: &Trials) -> Plan {
        let all = || watched::all_of(phase.sites.plain_accesses(FEW_STATEMENTS).unwrap_or_default());
        let targets = match run.watch {
            // The search without stalls may come before the candidates are ranked.
            Watch::Candidates if run.limits_stalls => {
                watched::watched(phase.candidates.iter().filter(|c| !c.is_ordered).map(|c| &c.targets))
            }
            Watch::Candidates => watched::all_of(trials.suspicious.to_vec()),
            Watch::All => all(),
            Watch::EachAccess => Targets {
                unordered: true,
                ..all()
            },
        };
        let mut plan = run.scope.apply(Plan {
            mode: Mode::Confirm(targets),
            policy: Policy::Fifo,
            places: run.records_places,
            ..self.judge.rules.plan.clone()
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
        plan.with_stall_limit(self.judge.stall_limit(&self.baseline.run))
    }
}
