//! Makes the runs for a generated test: the serial trial runs of candidate scenarios (probes), and the search of one scenario.

use super::blocking::BlockedOperationTracker;
use super::lead::{ExaminationUrgency, ScenarioSymptom, SuspiciousRun};
use crate::findings::scenario::violation_of_run;
use crate::options::Options;
use crate::predict::detection::{self, Detection, Examined, Passes};
use crate::program::site_index::SiteIndex;
use crate::search::{scripted, summary, weak};
use deadheat_api::protocol::check::{SerialRuns, Verdict};
use deadheat_api::protocol::history::{self, History};
use deadheat_api::protocol::scenario::Scenario;
use deadheat_api::protocol::{PROBE, RUN};
use deadheat_confirm::{Executor, GeneratedTest, Outcome, Run, RunError, Stage, note_concurrent_crash};
use deadheat_dpor::EnumerationBounds;
use deadheat_planner::policies::Policies;
use deadheat_planner::scenarios::{
    ScenarioKnowledge, ScenarioOutcome, ScenarioRun, ScenarioSearch, SearchStopRule, SerialProbe,
};
use deadheat_planner::{Cost, PauseSchedule};
use deadheat_report::words;
use deadheat_wire::extension::Ending;
use deadheat_wire::plan::{Plan, Policy};

/// The assumed cost, in the planner's units of work, of running a scenario's calls in one serial order.
const COST_PER_SERIAL_ORDER: Cost = 400;
/// Scenarios are short, so 1/N of the usual bound on yields suffices to detect a call that spins for ever. A proof uses a larger bound.
const HANG_YIELD_LIMIT_DIVISOR: u64 = 20;

/// The context that the searches of all scenarios of one generated test share.
#[derive(Clone, Copy)]
pub(super) struct ScenarioSearcher<'a> {
    pub stage: &'a Stage,
    pub test: &'a GeneratedTest,
    pub options: &'a Options,
    pub sites: &'a SiteIndex,
    pub known: &'a ScenarioKnowledge,
}

/// The result of searching the schedules of one scenario (a set of concurrent calls) of a generated test.
#[derive(Debug, Default)]
pub(super) struct ScenarioSearchResult {
    pub searched: ScenarioOutcome,
    pub lead: Option<SuspiciousRun>,
    /// A description of how the scenario's serial runs fail, if they do.
    pub serial_failure: Option<String>,
    /// The first run (lead) that showed each symptom whose examination can be deferred.
    pub deferred: Vec<SuspiciousRun>,
    /// Whether any run has shown a symptom of a bug.
    pub has_symptom: bool,
    /// Whether a symptom was not examined because it looked like a known finding.
    pub skipped_likely_duplicate: bool,
    /// The number of runs that a limit stopped.
    pub inconclusive: u32,
    pub blocked_operations: BlockedOperationTracker,
}

impl ScenarioSearchResult {
    /// Records the symptoms of a run that `plan` repeats. `runs` is the number of earlier runs; the first has the default schedule.
    fn record_symptoms(
        &mut self,
        scenario: &Scenario,
        (plan, run, runs): (&Plan, &Run, u64),
        signs: &[ScenarioSymptom],
        urgency: &dyn Fn(&ScenarioSymptom) -> ExaminationUrgency,
    ) {
        self.has_symptom |= !signs.is_empty();
        for sign in signs {
            let lead = || SuspiciousRun {
                scenario: scenario.clone(),
                plan: (runs > 0 || matches!(sign, ScenarioSymptom::Race(_))).then(|| plan.clone()),
                sign: sign.clone(),
                runs,
                races: Vec::from_iter(
                    signs
                        .iter()
                        .filter(|sign| matches!(sign, ScenarioSymptom::Race(_)))
                        .cloned(),
                ),
                is_on_x86: weak::is_possible_on_x86(run),
            };
            match urgency(sign) {
                ExaminationUrgency::Now => _ = self.lead.get_or_insert_with(lead),
                ExaminationUrgency::Later
                    if self.deferred.iter().any(|known| {
                        known.sign.is_same_symptom(sign)
                            && known.sign.is_wrong_in_any_serial_order() >= sign.is_wrong_in_any_serial_order()
                    }) => {}
                ExaminationUrgency::Later => self.deferred.push(lead()),
                ExaminationUrgency::Assumed => self.skipped_likely_duplicate = true,
                ExaminationUrgency::Known => {}
            }
        }
    }
}

/// The results of the serial trial runs (probes) of a list of candidate scenarios.
#[derive(Debug, Default)]
pub(super) struct SerialTrialResults {
    pub probes: Vec<SerialProbe>,
    pub cost: Cost,
    /// The candidate scenarios whose serial runs fail, and how.
    pub failures: Vec<(Scenario, String)>,
    /// The test's additional constructors that panic, by number, with their messages.
    pub failing_constructors: Vec<(usize, String)>,
}

/// Whether any two calls of a run overlap in time. Calls that begin after the first panic are ignored.
fn has_overlapping_calls(run: &History) -> bool {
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

impl ScenarioSearcher<'_> {
    /// Describes the first panic in a run whose calls did not overlap. A panic while another call is blocked is left to the search.
    fn describe_serial_panic<'h>(
        &self,
        scenario: &Scenario,
        runs: impl Iterator<Item = &'h History>,
    ) -> Option<String> {
        self.describe_first_panic(scenario, runs.filter(|run| !has_overlapping_calls(run)))
    }

    fn describe_first_panic<'h>(
        &self,
        scenario: &Scenario,
        mut runs: impl Iterator<Item = &'h History>,
    ) -> Option<String> {
        let (call, message) = runs.find_map(History::panic)?;
        Some(format!(
            "`{}` panics: {message}",
            scenario.calls().nth(call)?.1.text(&self.test.description)
        ))
    }

    /// Runs the candidate scenarios serially in one process. If one of them ends the process, the remaining ones get a new one.
    pub fn run_serial_trials(&self, mut left: &[Scenario]) -> Result<SerialTrialResults, RunError> {
        let mut result = SerialTrialResults::default();
        while !left.is_empty() {
            let run = self
                .stage
                .executor()
                .run_with_default_schedule(self.test.encode_scenarios_as_input_values(PROBE, left))?;
            if self.stage.stopped() {
                break;
            }
            result.cost += run.records.counts().cost_no_detector();
            let executions = run.records.generated.executions_per_scenario(left);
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
                let panic = self.describe_serial_panic(scenario, runs.iter().map(|(history, _)| history));
                match panic.or(end.clone().filter(|_| has_ended)) {
                    Some(failure) => result.failures.push((scenario.clone(), failure)),
                    None => result.probes.push(SerialProbe {
                        scenario: scenario.clone(),
                        runs,
                    }),
                }
            }
            left = &left[begun..];
        }
        Ok(result)
    }

    /// A description of the failure, if the scenario fails even when its calls are made one at a time.
    pub fn serial_failure(&self, scenario: &Scenario) -> Option<String> {
        self.serial_runs(scenario).err()
    }

    /// The serial runs of a scenario, which make its calls one at a time in different orders, or a description of how one of them fails.
    pub fn serial_runs(&self, scenario: &Scenario) -> Result<SerialRuns, String> {
        let runs = self.stage.serial_run_provider(self.test).run_all_call_orders(scenario);
        let runs = runs.ok_or("a serial run crashes or does not end")?;
        self.describe_serial_panic(scenario, runs.iter()).map_or(Ok(runs), Err)
    }

    /// Searches the schedules of a scenario until a run shows a symptom that must be examined at once, or the search ends.
    pub fn search_scenario_schedules(
        &self,
        scenario: &Scenario,
        patience: SearchStopRule,
        urgency: &dyn Fn(&ScenarioSymptom) -> ExaminationUrgency,
    ) -> Result<ScenarioSearchResult, RunError> {
        let (stage, options, mut result) = (self.stage, self.options, ScenarioSearchResult::default());
        if !scenario.is_valid(&self.test.description) {
            result.serial_failure = Some(
                "a thread uses a handle that it cannot have, or lacks the `NAME.drop()` of a guard or future".into(),
            );
            return Ok(result);
        }
        let scenarios = std::slice::from_ref(scenario);
        let mut usual = detection::plan(Policy::Fifo).with_ending(Ending::after(0));
        (usual.values, usual.hang_yields) = (
            self.test.encode_scenarios_as_input_values(RUN, scenarios),
            usual.hang_yields / HANG_YIELD_LIMIT_DIVISOR,
        );
        let detect = |plan, examined: &Examined| Detection::run(stage.executor(), plan, Passes::ReadsFrom, examined);
        let mut examined = Examined::default();
        let first = detect(PauseSchedule::for_first_run().apply_to_plan(&usual), &examined)?;
        let policies = Policies::new(
            options.seed,
            options.switch,
            &summary::summarise_run(&first.first).thread_steps,
        );
        let bounds = EnumerationBounds {
            model: options.memory_model,
            spurious: options.max_spurious,
        };
        let mut search = ScenarioSearch::new(scenario, self.known, bounds, policies, patience);
        let mut scripted_plan = scripted::exhaustive_base_plan(usual.clone(), options.memory_model);
        let (mut detection, mut signs, mut is_unjudged) = (first, None, false);
        loop {
            let run = &detection.first;
            let plan = (&detection.plan, run, search.run_count());
            let shown =
                signs.unwrap_or_else(|| ScenarioSymptom::symptoms_in_detection_runs(stage, self.sites, &detection));
            result.record_symptoms(scenario, plan, &shown, urgency);
            // A race shows in most schedules, and would need a second run in each.
            if shown.iter().any(|sign| matches!(sign, ScenarioSymptom::Race(_))) {
                examined.count_flagged_accesses(&run.records.suspicions.concat());
            }
            // It takes the serial runs of many orders to show that none explains a history.
            if violation_of_run(run).is_some() {
                search.add_cost(scenario.orders() * COST_PER_SERIAL_ORDER);
            }
            result.inconclusive += u32::from(detection.was_first_run_stopped() && !stage.stopped());
            is_unjudged |= run.records.generated.verdict == Some(Verdict::Unknown);
            let execution = run
                .records
                .generated
                .executions_per_scenario(scenarios)
                .pop()
                .and_then(|mut executions| executions.pop());
            let cost: Cost = detection
                .runs()
                .map(|run| run.records.counts().cost_with_detector())
                .sum();
            let history = execution
                .map(|(history, _)| history)
                .filter(|_| !run.records.ended_early);
            if let Some(history) = &history {
                result.blocked_operations.record_call_outcomes(scenario, history);
            }
            let has_news = search.record_run(history.as_ref(), cost);
            // Detection cannot see a use of a freed block that is ordered after the `free`.
            if has_news && result.lead.is_none() && detection.plan.extension.weak.is_none() && !run.records.ended_early
            {
                let plan = Executor::plan_checking_freed_accesses(&detection.plan_in(detection.plan.mode.clone()));
                let uses = ScenarioSymptom::use_after_free_symptoms(&stage.executor().run(&plan)?);
                result.record_symptoms(scenario, (&plan, run, search.run_count() - 1), &uses, urgency);
                search.add_cost(cost);
            }
            let goes_on = result.lead.is_none() && !detection.was_first_run_stopped() && !stage.stopped();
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
                    let (detection, mut expansion) =
                        scripted::run_exhaustive_job(stage.executor(), &scripted_plan, &job, &examined)?;
                    let signs = ScenarioSymptom::symptoms_in_detection_runs(stage, self.sites, &detection);
                    let keys = scripted::classify_and_hash_new_operations(&detection.first, self.sites);
                    expansion.roles = keys.iter().map(|(key, (role, _))| (*key, *role)).collect();
                    expansion.has_failed =
                        signs.iter().any(|sign| !sign.is_only_non_atomic_result()) || detection.was_first_run_stopped();
                    search.add_statements(keys.iter().map(|(key, (_, statement))| (*key, *statement)).collect());
                    search.record_execution(&job, &expansion, detection.first.records.log.as_ref());
                    (detection, Some(signs))
                }
            };
        }
        // A failure that needs no concurrency is the test's own.
        let mut leads = result.lead.iter().chain(&result.deferred);
        let fails = leads.any(|lead| matches!(lead.sign, ScenarioSymptom::Failure(_) | ScenarioSymptom::Misuse(_)));
        if fails || is_unjudged && result.lead.is_none() {
            let unexplained = || (!fails).then(|| "a serial run without a failed call panics or crashes".into());
            result.serial_failure = self.serial_failure(scenario).or_else(unexplained);
            if result.serial_failure.is_some() {
                (result.lead, result.deferred) = (None, Vec::new());
            }
        }
        let orders = match self.test.description.revision {
            2.. => scenario.orders().min(search.run_count()),
            _ => scenario.orders() + 1,
        };
        search.add_cost(orders * COST_PER_SERIAL_ORDER);
        result.searched = search.finish();
        result.searched.is_exhaustive &= result.inconclusive == 0;
        Ok(result)
    }
}
