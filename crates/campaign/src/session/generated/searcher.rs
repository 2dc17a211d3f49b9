//! Makes the runs for a generated test: the serial trial runs of candidate scenarios (probes), and the search of one scenario.

use super::blocking::Returns;
use super::lead::{Lead, Sign, Urgency};
use crate::findings::scenario::violation;
use crate::options::Options;
use crate::predict::detection::{self, Detection, Examined, Passes};
use crate::program::site_index::SiteIndex;
use crate::search::{scripted, summary, weak};
use deadheat_api::protocol::check::{SerialRuns, Verdict};
use deadheat_api::protocol::history::{self, History};
use deadheat_api::protocol::scenario::Scenario;
use deadheat_api::protocol::{PROBE, RUN};
use deadheat_confirm::{Executor, GeneratedTest, Outcome, Run, RunError, Stage, note_concurrent_crash};
use deadheat_dpor::Bounds;
use deadheat_planner::policies::Policies;
use deadheat_planner::scenarios::{Known, Patience, Probe, ScenarioRun, ScenarioSearch, Searched};
use deadheat_planner::{Cost, Schedule};
use deadheat_report::words;
use deadheat_wire::extension::Ending;
use deadheat_wire::plan::{Plan, Policy};

/// The assumed cost of running a scenario's calls in one serial order.
const ORDER_COST: Cost = 400;
/// Scenarios are short, so 1/N of the usual bound on yields suffices to detect a call that spins for ever. A proof uses a larger bound.
const HANG_DIVISOR: u64 = 20;

/// The context that the searches of all scenarios of one generated test share.
#[derive(Clone, Copy)]
pub(super) struct Searcher<'a> {
    pub stage: &'a Stage,
    pub test: &'a GeneratedTest,
    pub options: &'a Options,
    pub sites: &'a SiteIndex,
    pub known: &'a Known,
}

/// The result of the search of one scenario.
#[derive(Debug, Default)]
pub(super) struct Search {
    pub searched: Searched,
    pub lead: Option<Lead>,
    /// A description of how the scenario's serial runs fail, if they do.
    pub serial_failure: Option<String>,
    /// The first run (lead) that showed each symptom whose examination can be deferred.
    pub deferred: Vec<Lead>,
    /// Whether any run has shown a symptom of a bug.
    pub has_sign: bool,
    /// Whether a symptom was not examined because it looked like a known finding.
    pub has_assumed: bool,
    /// The number of runs that a limit stopped.
    pub inconclusive: u32,
    pub returns: Returns,
}

impl Search {
    /// Records the symptoms of a run that `plan` repeats. `runs` is the number of earlier runs; the first has the default schedule.
    fn note(
        &mut self,
        scenario: &Scenario,
        (plan, run, runs): (&Plan, &Run, u64),
        signs: &[Sign],
        urgency: &dyn Fn(&Sign) -> Urgency,
    ) {
        self.has_sign |= !signs.is_empty();
        for sign in signs {
            let lead = || Lead {
                scenario: scenario.clone(),
                plan: (runs > 0 || matches!(sign, Sign::Race(_))).then(|| plan.clone()),
                sign: sign.clone(),
                runs,
                races: Vec::from_iter(signs.iter().filter(|sign| matches!(sign, Sign::Race(_))).cloned()),
                is_on_x86: weak::is_on_x86(run),
            };
            match urgency(sign) {
                Urgency::Now => _ = self.lead.get_or_insert_with(lead),
                Urgency::Later
                    if self
                        .deferred
                        .iter()
                        .any(|known| known.sign.is_same(sign) && known.sign.is_plain() >= sign.is_plain()) => {}
                Urgency::Later => self.deferred.push(lead()),
                Urgency::Assumed => self.has_assumed = true,
                Urgency::Known => {}
            }
        }
    }
}

/// The results of the serial trial runs (probes) of a list of candidate scenarios.
#[derive(Debug, Default)]
pub(super) struct Probes {
    pub probes: Vec<Probe>,
    pub cost: Cost,
    /// The candidate scenarios whose serial runs fail, and how.
    pub failures: Vec<(Scenario, String)>,
    /// The test's additional constructors that panic, by number, with their messages.
    pub failing_constructors: Vec<(usize, String)>,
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
    /// Describes the first panic in a run whose calls did not overlap. A panic while another call is blocked is left to the search.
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

    /// Runs the candidate scenarios serially in one process. If one of them ends the process, the remaining ones get a new one.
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
            for (at, (scenario, mut runs)) in left.iter().zip(executions).enumerate().take(begun) {
                let first = runs
                    .first()
                    .map(|(history, _)| history)
                    .filter(|_| scenario.constructor > 0);
                let unmade = first.filter(|run| run.entries.iter().all(|entry| entry.called.is_none()));
                if let Some((_, message)) = unmade.and_then(History::panic) {
                    result.failing_constructors.push((scenario.constructor, message.into()));
                    continue;
                }
                let has_ended = at + 1 == begun
                    && !runs
                        .last_mut()
                        .is_some_and(|(last, _)| note_concurrent_crash(&run, last));
                let panic = self.panic(scenario, runs.iter().map(|(history, _)| history));
                match panic.or(end.clone().filter(|_| has_ended)) {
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

    /// How the serial runs of a scenario fail, if they do.
    pub fn serial_failure(&self, scenario: &Scenario) -> Option<String> {
        self.serial_runs(scenario).err()
    }

    /// The serial runs of a scenario, or how they fail.
    pub fn serial_runs(&self, scenario: &Scenario) -> Result<SerialRuns, String> {
        let runs = self.stage.serial(self.test).all(scenario);
        let runs = runs.ok_or("a serial run crashes or does not end")?;
        self.panic(scenario, runs.iter()).map_or(Ok(runs), Err)
    }

    /// Searches the schedules of a scenario until a run shows a symptom that must be examined at once, or the search ends.
    pub fn search(
        &self,
        scenario: &Scenario,
        patience: Patience,
        urgency: &dyn Fn(&Sign) -> Urgency,
    ) -> Result<Search, RunError> {
        let (stage, options, mut result) = (self.stage, self.options, Search::default());
        if !scenario.is_valid(&self.test.description) {
            result.serial_failure = Some(
                "a thread uses a handle that it cannot have, or lacks the `NAME.drop()` of a guard or future".into(),
            );
            return Ok(result);
        }
        let scenarios = std::slice::from_ref(scenario);
        let mut usual = detection::plan(Policy::Fifo).with_ending(Ending::after(0));
        (usual.values, usual.hang_yields) = (self.test.request(RUN, scenarios), usual.hang_yields / HANG_DIVISOR);
        let detect = |plan, examined: &Examined| Detection::run(stage.executor(), plan, Passes::ReadsFrom, examined);
        let mut examined = Examined::default();
        let first = detect(Schedule::first().apply(&usual), &examined)?;
        let policies = Policies::new(options.seed, options.switch, &summary::of(&first.first).thread_steps);
        let bounds = Bounds {
            model: options.memory_model,
            spurious: options.max_spurious,
        };
        let mut search = ScenarioSearch::new(scenario, self.known, bounds, policies, patience);
        let mut scripted_plan = scripted::plan(usual.clone(), options.memory_model);
        let (mut detection, mut signs, mut is_unjudged) = (first, None, false);
        loop {
            let run = &detection.first;
            let plan = (&detection.plan, run, search.runs());
            let shown = signs.unwrap_or_else(|| Sign::of(stage, self.sites, &detection));
            result.note(scenario, plan, &shown, urgency);
            // A race shows in most schedules, and would need a second run in each.
            if shown.iter().any(|sign| matches!(sign, Sign::Race(_))) {
                examined.add(&run.records.suspicions.concat());
            }
            // It takes the serial runs of many orders to show that none explains a history.
            if violation(run).is_some() {
                search.charge(scenario.orders() * ORDER_COST);
            }
            result.inconclusive += u32::from(detection.was_stopped() && !stage.stopped());
            is_unjudged |= run.records.generated.verdict == Some(Verdict::Unknown);
            let execution = run
                .records
                .generated
                .executions(scenarios)
                .pop()
                .and_then(|mut executions| executions.pop());
            let cost: Cost = detection.runs().map(|run| run.records.counts().detection_cost()).sum();
            let history = execution
                .map(|(history, _)| history)
                .filter(|_| !run.records.ended_early);
            if let Some(history) = &history {
                result.returns.add_run(scenario, history);
            }
            let has_news = search.apply(history.as_ref(), cost);
            // Detection cannot see a use of a freed block that is ordered after the `free`.
            if has_news && result.lead.is_none() && detection.plan.extension.weak.is_none() && !run.records.ended_early
            {
                let plan = Executor::freed_access_plan(&detection.plan_in(detection.plan.mode.clone()));
                let uses = Sign::of_listing(&stage.executor().run(&plan)?);
                result.note(scenario, (&plan, run, search.runs() - 1), &uses, urgency);
                search.charge(cost);
            }
            let goes_on = result.lead.is_none() && !detection.was_stopped() && !stage.stopped();
            (detection, signs) = match goes_on.then(|| search.next_run()).flatten() {
                None => break,
                Some(ScenarioRun::Random(policy)) => (
                    detect(
                        Plan {
                            policy,
                            ..usual.clone()
                        },
                        &examined,
                    )?,
                    None,
                ),
                Some(ScenarioRun::Execute(job, order)) => {
                    scripted_plan.extension.third.aim_order = order;
                    let (detection, mut expansion) = scripted::run(stage.executor(), &scripted_plan, &job, &examined)?;
                    let signs = Sign::of(stage, self.sites, &detection);
                    let keys = scripted::new_roles_and_statements(&detection.first, self.sites);
                    expansion.roles = keys.iter().map(|(key, (role, _))| (*key, *role)).collect();
                    expansion.has_failed = signs.iter().any(|sign| !sign.is_minor()) || detection.was_stopped();
                    search.add_statements(keys.iter().map(|(key, (_, statement))| (*key, *statement)).collect());
                    search.expand(&job, &expansion, detection.first.records.log.as_ref());
                    (detection, Some(signs))
                }
            };
        }
        // A failure that needs no concurrency is the test's own.
        let mut leads = result.lead.iter().chain(&result.deferred);
        let fails = leads.any(|lead| matches!(lead.sign, Sign::Failure(_) | Sign::Misuse(_)));
        if fails || is_unjudged && result.lead.is_none() {
            let unexplained = || (!fails).then(|| "a serial run without a failed call panics or crashes".into());
            result.serial_failure = self.serial_failure(scenario).or_else(unexplained);
            if result.serial_failure.is_some() {
                (result.lead, result.deferred) = (None, Vec::new());
            }
        }
        let orders = match self.test.description.revision {
            2.. => scenario.orders().min(search.runs()),
            _ => scenario.orders() + 1,
        };
        search.charge(orders * ORDER_COST);
        result.searched = search.finish();
        result.searched.is_exhaustive &= result.inconclusive == 0;
        Ok(result)
    }
}
