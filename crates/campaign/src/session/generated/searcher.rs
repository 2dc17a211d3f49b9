//! Makes the runs of probes and of the search of one scenario.

use super::lead::{Lead, Sign};
use crate::options::Options;
use crate::predict::detection::{self, Detection, Examined, Passes};
use crate::program::site_index::SiteIndex;
use crate::search::{scripted, summary};
use deadheat_api::protocol::check::{Verdict, varying_operations};
use deadheat_api::protocol::history::{self, History};
use deadheat_api::protocol::scenario::Scenario;
use deadheat_api::protocol::{PROBE, RUN};
use deadheat_confirm::{Executor, GeneratedTest, Outcome, RunError, Stage};
use deadheat_dpor::Bounds;
use deadheat_planner::policies::Policies;
use deadheat_planner::scenarios::{Known, Probe, ScenarioRun, ScenarioSearch, Searched};
use deadheat_planner::{Cost, Schedule};
use deadheat_report::words;
use deadheat_wire::extension::Ending;
use deadheat_wire::plan::{Plan, Policy};
use std::collections::HashMap;

/// What one serial order is taken to cost.
const ORDER_COST: Cost = 400;
/// A scenario that is known to fail gets this many times the patience.
const KNOWN_FAILURE_FACTOR: u64 = 16;
/// Scenarios are short, so 1/N of the usual bound recognises a call that spins for ever. A proof then uses a larger one.
const HANG_DIVISOR: u64 = 20;

/// What all searches of a test share.
#[derive(Clone, Copy)]
pub(super) struct Searcher<'a> {
    pub stage: &'a Stage,
    pub test: &'a GeneratedTest,
    pub options: &'a Options,
    pub sites: &'a SiteIndex,
    pub known: &'a Known,
}

/// The result of a search.
#[derive(Debug, Default)]
pub(super) struct Search {
    pub searched: Searched,
    pub lead: Option<Lead>,
    /// How serial runs fail, if they do.
    pub serial_failure: Option<String>,
    /// The operations whose results differ between equal serial runs.
    pub varying: Vec<usize>,
    /// Runs that a limit stopped.
    pub inconclusive: u32,
}

/// The result of a probe.
#[derive(Debug, Default)]
pub(super) struct Probes {
    pub probes: Vec<Probe>,
    pub cost: Cost,
    /// The candidates whose serial runs fail, and how.
    pub failures: Vec<(Scenario, String)>,
}

/// Whether two calls overlap, up to the first that panics.
fn has_overlap(run: &History) -> bool {
    let mut calls = Vec::from_iter(run.entries.iter().filter(|entry| entry.called.is_some()));
    calls.sort_by_key(|entry| entry.called);
    let end = calls
        .iter()
        .filter(|entry| matches!(entry.outcome, history::Outcome::Panicked(_)))
        .filter_map(|entry| entry.returned)
        .min();
    calls.retain(|entry| end.is_none() || entry.called < end);
    calls
        .windows(2)
        .any(|pair| pair[0].returned.is_none() || pair[0].returned > pair[1].called)
}

impl Searcher<'_> {
    /// The first panic in a run whose calls did not overlap. One beside a blocked call is left to the search.
    fn panic<'h>(&self, scenario: &Scenario, runs: impl Iterator<Item = &'h History>) -> Option<String> {
        self.panic_in(scenario, runs.filter(|run| !has_overlap(run)))
    }

    fn panic_in<'h>(&self, scenario: &Scenario, mut runs: impl Iterator<Item = &'h History>) -> Option<String> {
        let (call, message) = runs.find_map(History::panic)?;
        Some(format!(
            "`{}` panics: {message}",
            scenario.calls().nth(call)?.1.text(&self.test.description)
        ))
    }

    /// Probes the candidates in one process. If one of them ends that, the others get a new one.
    pub fn probe(&self, mut left: &[Scenario]) -> Result<Probes, RunError> {
        let mut result = Probes::default();
        while !left.is_empty() {
            let run = self.stage.executor().run_serially(self.test.request(PROBE, left))?;
            if self.stage.stopped() {
                break;
            }
            result.cost += run.records.counts().plain_cost();
            let executions = run.records.generated.executions(left);
            let begun = executions.iter().filter(|runs| !runs.is_empty()).count().max(1);
            let outcome = Outcome::of(&run);
            let end = outcome
                .as_harm()
                .map(|harm| words::failure(&harm))
                .or(outcome.inconclusive().then(|| "a run does not end".into()));
            for (at, (scenario, runs)) in left.iter().zip(executions).enumerate().take(begun) {
                let panic = self.panic(scenario, runs.iter().map(|(history, _)| history));
                match panic.or(end.clone().filter(|_| at + 1 == begun)) {
                    Some(failure) => result.failures.push((scenario.clone(), failure)),
                    None => result.probes.push(Probe {
                        scenario: scenario.clone(),
                        runs,
                    }),
                }
            }
            left = &left[begun..];
        }
        Ok(result)
    }

    /// Searches a scenario until a run shows a sign that `is_wanted`.
    pub fn search(
        &self,
        scenario: &Scenario,
        patience: u64,
        is_wanted: &dyn Fn(&Sign) -> bool,
    ) -> Result<Search, RunError> {
        let (stage, options, mut result) = (self.stage, self.options, Search::default());
        if !scenario.is_valid(&self.test.description) {
            result.serial_failure =
                Some("it uses a handle that its thread cannot have, or does not release a guard".into());
            return Ok(result);
        }
        let serial = stage.executor().serial_runs(self.test, scenario)?;
        result.serial_failure = serial.as_ref().map_or_else(
            || Some("a serial run crashes or does not end".into()),
            |runs| self.panic(scenario, runs.iter()),
        );
        let Some(serial) = serial.filter(|_| result.serial_failure.is_none()) else {
            return Ok(result);
        };
        // A serial run that panics beside a blocked call shows that some schedule does.
        let overlapped = self.panic_in(scenario, serial.iter());
        let patience = if overlapped.is_some() {
            patience * KNOWN_FAILURE_FACTOR
        } else {
            patience
        };
        result.varying = varying_operations(scenario, &serial);
        let scenarios = std::slice::from_ref(scenario);
        let mut usual = detection::plan(Policy::Fifo).with_ending(Ending::after(0));
        (usual.values, usual.hang_yields) = (self.test.request(RUN, scenarios), usual.hang_yields / HANG_DIVISOR);
        let lead = |signs: Vec<Sign>, plan: &Plan| {
            signs.into_iter().find(|sign| is_wanted(sign)).map(|sign| Lead {
                scenario: scenario.clone(),
                plan: Some(plan.clone()),
                sign,
            })
        };
        let detect = |plan| Detection::run(stage.executor(), plan, Passes::ReadsFrom, &Examined::default());
        let first = detect(Schedule::first().apply(&usual))?;
        let policies = Policies::new(options.seed, options.switch, &summary::of(&first.first).thread_steps);
        let bounds = Bounds {
            model: options.memory_model,
            spurious: options.max_spurious,
        };
        let mut search = ScenarioSearch::new(scenario, self.known, bounds, policies, patience);
        let (scripted_plan, mut roles) = (scripted::plan(usual.clone(), options.memory_model), HashMap::new());
        let (mut detection, mut signs, mut is_unjudged) = (first, None, false);
        loop {
            let run = &detection.first;
            result.lead = lead(signs.unwrap_or_else(|| Sign::of(stage, &detection)), &detection.plan);
            result.inconclusive += u32::from(detection.was_stopped() && !stage.stopped());
            is_unjudged |= run.records.generated.verdict == Some(Verdict::Unknown);
            let execution = run
                .records
                .generated
                .executions(scenarios)
                .pop()
                .and_then(|mut executions| executions.pop());
            let cost: Cost = detection.runs().map(|run| run.records.counts().detection_cost()).sum();
            let has_news = search.apply(execution.as_ref().filter(|_| !run.records.ended_early), cost);
            // Detection cannot see a use of a freed block that is ordered after the `free`.
            if has_news && result.lead.is_none() && detection.plan.extension.weak.is_none() && !run.records.ended_early
            {
                let plan = Executor::freed_access_plan(&detection.plan_in(detection.plan.mode.clone()));
                result.lead = lead(Sign::of_listing(&stage.executor().run(&plan)?), &plan);
                search.charge(cost);
            }
            result
                .lead
                .iter_mut()
                .filter(|_| search.runs() == 1)
                .for_each(|lead| lead.plan = None);
            let goes_on = result.lead.is_none() && !detection.was_stopped() && !stage.stopped();
            (detection, signs) = match goes_on.then(|| search.next_run()).flatten() {
                None => break,
                Some(ScenarioRun::Random(policy)) => (
                    detect(Plan {
                        policy,
                        ..usual.clone()
                    })?,
                    None,
                ),
                Some(ScenarioRun::Execute(job)) => {
                    let (detection, mut expansion) = scripted::run(stage.executor(), &scripted_plan, &job)?;
                    let signs = Sign::of(stage, &detection);
                    expansion.roles = scripted::new_roles(&detection.first, self.sites, &mut roles);
                    expansion.has_failed = !signs.is_empty() || detection.was_stopped();
                    search.expand(&job, &expansion, detection.first.records.log.as_ref());
                    (detection, Some(signs))
                }
            };
        }
        if is_unjudged && result.lead.is_none() {
            result.serial_failure =
                overlapped.or_else(|| Some("a serial run without a failed call panics or crashes".into()));
        }
        search.charge((scenario.orders() + 1) * ORDER_COST);
        result.searched = search.finish();
        result.searched.is_exhaustive &= result.inconclusive == 0;
        Ok(result)
    }
}
