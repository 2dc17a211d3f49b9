//! Makes the runs of a batch in parallel, and takes their results in in order.

mod plans;

use super::findings::Findings;
use super::subject::Subject;
use crate::findings::output::announced_failures;
use crate::predict::detection::{Detection, Examined, Passes};
use crate::predict::phase_one::PhaseOne;
use crate::program::hash::Fnv;
use crate::search::edge_codes::EdgeCodes;
use crate::search::journal::{Journal, Uneventful};
use crate::search::{scripted, summary};
use deadheat_confirm::weak::choices;
use deadheat_confirm::{Account, Executor, Outcome, Records, Run, RunError};
use deadheat_dpor::Expansion;
use deadheat_model::execution::Role;
use deadheat_planner::{Batch, EdgeClass, EdgeCode, Item, Observation, Origin, RunEnd};
use deadheat_wire::plan::Plan;
use std::collections::{HashMap, HashSet};

/// A single program's edges are named by their code only if a run has more than this many, or locks that are made of atomics. Reading debug information takes time,
/// and few edges are cheap to test wherever they are.
const MANY_EDGES: usize = 32;

/// See the module.
pub(super) struct SearchRuns<'a> {
    pub journal: Journal,
    codes: &'a EdgeCodes<'a>,
    earlier_functions: HashSet<u64>,
    names_edges: bool,
    /// The conflicts that detection has flagged, if its runs are costly.
    examined: Examined,
    /// All that it has flagged.
    flagged: HashSet<u64>,
    /// The roles of the keys that were new to the scripted runs.
    roles: HashMap<u32, Role>,
}

enum Done {
    Recalled(Box<Uneventful>),
    Detection(Box<Detection>),
    Execution(Box<(Detection, Expansion)>),
    Run(Box<Run>),
    /// The program ended before the runtime began.
    NoRuntime,
    Cut,
}

fn has_sightings(records: &Records) -> bool {
    !records.misuses.is_empty() || !records.freed_uses.is_empty() || records.freed_twice
}

fn run(executor: Executor<'_>, item: &Item, plan: &Plan, examined: &Examined) -> Result<Done, RunError> {
    let done = |made: Detection| Done::Detection(made.into());
    match item {
        Item::Detect { passes, .. } => Detection::run(executor, plan.clone(), *passes, examined).map(done),
        // This search is for the races that need a stale read, so a run without one gets no second run.
        Item::StaleReads { .. } => match Detection::first_run(executor, plan.clone(), true)? {
            made if choices(&made.first).is_empty() => Ok(done(made)),
            made => made.finish(executor, Passes::ReadsFrom, examined).map(done),
        },
        Item::Execute(job) => {
            scripted::run(executor, plan, job, &Examined::default()).map(|made| Done::Execution(made.into()))
        }
        Item::FreedUses(..) => executor.list_freed_accesses(plan).map(|run| Done::Run(run.into())),
        Item::Random(_) | Item::Try { .. } => Ok(executor
            .try_run(plan)?
            .map_or(Done::NoRuntime, |run| Done::Run(run.into()))),
    }
}

impl<'a> SearchRuns<'a> {
    /// `earlier_functions` is given in a suite.
    pub fn new(journal: Journal, codes: &'a EdgeCodes<'a>, earlier_functions: Option<HashSet<u64>>) -> SearchRuns<'a> {
        SearchRuns {
            journal,
            codes,
            names_edges: earlier_functions.is_some(),
            earlier_functions: earlier_functions.unwrap_or_default(),
            examined: Examined::default(),
            flagged: HashSet::new(),
            roles: HashMap::new(),
        }
    }

    /// Returns the results of the items that were done, which are the first ones.
    pub fn make(&mut self, subject: &Subject<'_>, findings: &mut Findings, batch: &Batch) -> Vec<Observation> {
        let job = |item| {
            let plan = subject.plan(item, &findings.phase, &findings.races.trials);
            // The exhaustive search is stored as it stands.
            let hash = (!matches!(item, Item::Execute(_))).then(|| {
                let item = postcard::to_vec(item).unwrap_or_default();
                Fnv::default().bytes(&plan.encode()).bytes(&item).number()
            });
            (item, plan, hash, hash.and_then(|hash| self.journal.recall(hash)))
        };
        let jobs = batch.items.iter().map(job).collect();
        // Runs with detection leave time for examining what they showed.
        let limit = (!matches!(batch.items[0], Item::Random(_))).then(|| subject.leave_reserve());
        let (executor, none, flagged) = (subject.executor(), Examined::default(), &self.flagged);
        let examined = match batch.items[0] {
            Item::Detect { samples: true, .. } => &self.examined,
            Item::StaleReads { .. } => &findings.weak.examined,
            _ => &none,
        };
        let baseline = &subject.baseline.run;
        let is_new = |run: &Run| {
            has_sightings(&run.records)
                || run
                    .records
                    .suspicions
                    .iter()
                    .flatten()
                    .any(|one| !flagged.contains(one))
                || announced_failures(run) > announced_failures(baseline)
        };
        let done = executor.map(
            subject.options.jobs,
            jobs,
            &subject.stopper(),
            |(item, plan, hash, recalled)| {
                let account = Account::with_limit(batch.limit);
                let make = || run(executor.charging(&account), item, &plan, examined);
                let done = match recalled.map_or_else(make, |result: Uneventful| Ok(Done::Recalled(result.into()))) {
                    // Nothing that a run has shown is lost. To finish it belongs to the proof.
                    Err(RunError::Cut(run)) if is_new(&run) => make(),
                    Err(RunError::Cut(_)) => Ok(Done::Cut),
                    done => done,
                };
                (item, plan, hash, done, account.spent())
            },
        );
        drop(limit);
        let mut results = Vec::new();
        for (item, plan, hash, done, cost) in done {
            let taken = done.and_then(|done| self.take_in(subject, findings, item, &plan, done));
            let Ok((mut result, must_repeat)) = taken.map_err(|error| subject.note_error(error)) else {
                break;
            };
            result.observation.cost += cost;
            let end = result.observation.run.end;
            // A run that the budget stopped is still to be made.
            if end == RunEnd::Stopped && subject.stage.stopped() {
                break;
            }
            if let Some(hash) = hash.filter(|_| end != RunEnd::Cut) {
                self.journal
                    .record(hash, (!must_repeat && end != RunEnd::Stopped).then_some(&result));
            }
            self.flagged.extend(&result.suspicions);
            match item {
                Item::StaleReads { .. } => findings.weak.examined.add(&result.suspicions),
                Item::Detect { samples: true, .. } => self.examined.add(&result.suspicions),
                _ => {}
            }
            results.push(result.observation);
        }
        results
    }

    /// Takes in one result. Returns it, and whether a hunt that continues this one must run it again.
    fn take_in(
        &mut self,
        subject: &Subject<'_>,
        findings: &mut Findings,
        item: &Item,
        plan: &Plan,
        done: Done,
    ) -> Result<(Uneventful, bool), RunError> {
        let is_eventful = |run: &Run| {
            let outcome = Outcome::of(run);
            has_sightings(&run.records) || subject.baseline.harm(&outcome).is_some() || outcome.inconclusive()
        };
        let mut result = Uneventful::default();
        let must_repeat = match done {
            Done::NoRuntime => true,
            Done::Cut => {
                result.observation.run.end = RunEnd::Cut;
                true
            }
            Done::Recalled(recalled) => {
                findings.phase.schedules += u32::from(matches!(item, Item::Detect { .. }));
                result = *recalled;
                false
            }
            Done::Execution(made) if made.0.was_stopped() && subject.stage.stopped() => {
                result.observation.run.end = RunEnd::Stopped;
                true
            }
            Done::Execution(made) => {
                let (detection, mut expansion) = *made;
                findings.phase.know(&detection.first);
                expansion.roles = scripted::new_roles(&detection.first, &findings.phase.sites, &mut self.roles);
                expansion.has_failed = self.take_execution(subject, findings, detection)?;
                result.observation.expansion = Some(expansion);
                true
            }
            Done::Detection(detection) if matches!(item, Item::StaleReads { .. }) => {
                let (weak, races) = (&mut findings.weak, &findings.races);
                let known = weak.races.len();
                result.suspicions = weak.take_in(subject, &detection, races, &findings.phase)?;
                result.observation.run = summary::of(&detection.first);
                result.observation.run.processes.clear();
                detection.runs().any(is_eventful) || known != weak.races.len()
            }
            Done::Detection(detection) => {
                let state = |phase: &PhaseOne| {
                    let candidates = (
                        phase.candidates.len(),
                        phase.candidates.revision(),
                        phase.candidates.has_ordered(),
                    );
                    (candidates, phase.cycle_revision, phase.sampled, phase.limits.clone())
                };
                let (before, is_eventful) = (state(&findings.phase), detection.runs().any(is_eventful));
                result.suspicions = detection.decisive().records.suspicions.concat();
                result.observation = self.take_detection(subject, findings, *detection, false)?;
                is_eventful || result.observation.news > 0 || before != state(&findings.phase)
            }
            Done::Run(run) => {
                let (failures, observation) = (&mut findings.failures, &mut result.observation);
                let had_passing = failures.passing.is_some();
                observation.run = summary::of(&run);
                if observation.run.end == RunEnd::Stopped && !subject.stage.stopped() {
                    subject.note_stopped_run();
                }
                if let Item::FreedUses(..) = item {
                    failures.take_freed_uses(subject, plan, &run, &findings.phase)?;
                    observation.run.processes.clear();
                } else {
                    failures.take_random(subject, plan, &run, observation, &findings.phase)?;
                }
                is_eventful(&run) || had_passing != failures.passing.is_some()
            }
        };
        Ok((result, must_repeat))
    }

    /// Takes in the runs under one schedule, which may be the `default` one.
    pub fn take_detection(
        &mut self,
        subject: &Subject<'_>,
        findings: &mut Findings,
        detection: Detection,
        default: bool,
    ) -> Result<Observation, RunError> {
        let (mut run, records) = (summary::of(&detection.first), &detection.first.records);
        if !records.misuses.is_empty() {
            findings.failures.note_misuse();
        }
        self.flagged.extend(records.suspicions.iter().flatten());
        findings.phase.know(&detection.first);
        if subject.searches() {
            run.classes = self.classes(records, &findings.phase);
            let is_try_lock = |(code, _): &(EdgeCode, _)| code.is_try_lock && code.origin != Origin::Runtime;
            run.tries_locks |= self.journal.edges.values().any(is_try_lock);
        }
        let news = match detection.was_stopped() {
            true => subject.examine_stopped(detection, default, findings)?,
            false => findings.phase.take_in(subject.executor(), detection, default)?,
        };
        subject.progress.candidates(findings.phase.candidates.len());
        Ok(Observation {
            run,
            news: news as u32,
            ..Observation::default()
        })
    }

    /// The classes of the edges in a run with full stacks.
    fn classes(&mut self, records: &Records, phase: &PhaseOne) -> Vec<(u64, EdgeClass)> {
        let stacks = || records.edge_stacks.iter().flat_map(|of| &of.record);
        self.names_edges |= stacks().count() > MANY_EDGES || !records.lock_words.is_empty();
        let (known, earlier) = (&mut self.journal.edges, &self.earlier_functions);
        if self.names_edges && stacks().any(|(location, _)| !known.contains_key(location)) {
            for (location, code) in self.codes.of(records, &phase.sites) {
                let class = EdgeClass {
                    origin: code.origin,
                    is_release: code.is_release,
                    has_changed: !earlier.is_empty() && !earlier.contains(&code.functions),
                };
                known.entry(location).or_insert((code, class));
            }
        }
        let class = |location: &u64| known.get(location).map(|(_, class)| *class).unwrap_or_default();
        stacks().map(|(location, _)| (*location, class(location))).collect()
    }
}
