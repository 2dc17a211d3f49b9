//! Searches the scenarios (sets of concurrent calls) of one generated test until the planner is finished. A *lead* is a run that shows a
//! possible bug.

use super::lead::{ExaminationUrgency, ScenarioSymptom, SuspiciousRun};
use super::leads::SuspiciousRunQueue;
use super::omissions::UncheckedTestParts;
use super::searcher::{ScenarioSearchResult, ScenarioSearcher};
use crate::options::{Extent, Hunt, HuntError, Options};
use crate::predict::earlier::Earlier;
use crate::program::footprint::FootprintCalculator;
use crate::progress::Progress;
use crate::session::collector::FindingCollector;
use crate::session::hunt::{Given, hunt_one};
use deadheat_api::protocol::RUN;
use deadheat_api::protocol::description::{Description, Domain};
use deadheat_api::protocol::generate::smaller;
use deadheat_api::protocol::scenario::Scenario;
use deadheat_confirm::limits::MAX_EXAMINED_ITEMS_PER_KIND;
use deadheat_confirm::{GeneratedTest, RunError, Stage};
use deadheat_model::weak::MemoryModel;
use deadheat_model::{MisuseKind, Verdict};
use deadheat_planner::Effort;
use deadheat_planner::scenarios::{ScenarioKnowledge, ScenarioPlanner, ScenarioWork, SearchStopRule};
use deadheat_report::notice::{GeneratedTestNotice, Notice};
use deadheat_report::scenario::Scenarios;
use deadheat_report::{Finding, Remaining, Stop};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// The number of runs without anything new after which the search of a generated scenario ends. Scenarios that the user named get
/// `NAMED_SCENARIO_STOP_RULE`.
const MAX_RUNS_WITHOUT_PROGRESS: SearchStopRule = SearchStopRule::Quiet(12);
const NAMED_SCENARIO_STOP_RULE: SearchStopRule = SearchStopRule::Quiet(256);
/// When a failing scenario is shrunk, each smaller scenario gets this many runs more than it took to find the failure.
const EXTRA_RUNS_WHEN_SHRINKING: u64 = 48;
/// After a possible bug has been examined, the search gets this many runs for each run that this took, before the next deferred one is
/// examined.
const SEARCH_RUNS_PER_PROOF_RUN: u64 = 3;
/// Shrinking a possible bug's scenario and proving it may each take 1/N of the budget, but at least `MIN_PROOF_TIME`.
const PROOF_BUDGET_DIVISOR: u32 = 6;
const MIN_PROOF_TIME: Duration = Duration::from_secs(10);
/// Possible bugs (leads) are still shrunk and proven for this long after the budget has ended.
const PROOF_GRACE_PERIOD: Duration = Duration::from_secs(5);

pub(super) struct GeneratedTestDriver<'a> {
    stage: &'a Stage,
    test: &'a GeneratedTest,
    options: &'a Options,
    collector: &'a FindingCollector,
    footprints: &'a FootprintCalculator,
    /// The hunt to which the generated test's results are added.
    hunt: &'a mut Hunt,
    known: ScenarioKnowledge,
    leads: SuspiciousRunQueue,
    examined_leads: usize,
    /// The number of runs that the search still gets before the next deferred possible bug (lead) is examined.
    runs_before_lead: u64,
    /// Whether a suspicious run was not examined because it looked like a known finding.
    skipped_likely_duplicate: bool,
    counts: Scenarios,
    omissions: UncheckedTestParts,
    has_finding: bool,
}

impl<'a> GeneratedTestDriver<'a> {
    pub fn new(
        stage: &'a Stage,
        test: &'a GeneratedTest,
        options: &'a Options,
        collector: &'a FindingCollector,
        footprints: &'a FootprintCalculator,
        hunt: &'a mut Hunt,
    ) -> GeneratedTestDriver<'a> {
        GeneratedTestDriver {
            stage,
            test,
            options,
            collector,
            footprints,
            hunt,
            known: ScenarioKnowledge::default(),
            leads: SuspiciousRunQueue::default(),
            examined_leads: 0,
            runs_before_lead: 0,
            skipped_likely_duplicate: false,
            counts: Scenarios::default(),
            omissions: UncheckedTestParts::default(),
            has_finding: false,
        }
    }

    pub fn search_all_scenarios(mut self) -> Result<(), HuntError> {
        let (test, progress) = (self.test, Progress::new(self.options.quiet));
        let request = self
            .options
            .first_scenario
            .as_deref()
            .and_then(deadheat_wire::scenario::decode_test_request);
        let first = request
            .iter()
            .filter(|(number, _)| *number == test.number)
            .filter_map(|(_, text)| text.strip_prefix(RUN));
        let named = first.chain(test.description.scenarios.iter().map(String::as_str));
        let named = named.filter_map(|text| Scenario::parse(text, &test.description).ok());
        let mut is_finished = true;
        for scenario in named {
            is_finished &= !self.must_stop();
            if is_finished {
                self.search_named_scenario(&scenario)?;
            }
        }
        if test.description.scenarios.is_empty() {
            is_finished = self.search_generated_scenarios(&progress)?;
        }
        let is_out_of_time = self.stage.stopped();
        if let Some(deadline) = self.stage.deadline() {
            self.stage.set_deadline(deadline.checked_add(PROOF_GRACE_PERIOD));
        }
        while let Some(lead) = self.leads.take_serial_trial_panic(None) {
            self.prove_serial_trial_panic(&lead, true)?;
        }
        while let Some(lead) = self.leads.take_next_deferred(true) {
            if self.must_stop() {
                self.record_incomplete_reason(Remaining::UnprovenScenarios { count: 1 });
            } else {
                self.shrink_and_prove(lead, Duration::ZERO)?;
            }
        }
        progress.finish();
        self.finish_report(is_finished, is_out_of_time);
        Ok(())
    }

    fn must_stop(&self) -> bool {
        let has_enough = self.collector.has_reached_fail_fast() || self.examined_leads >= MAX_EXAMINED_ITEMS_PER_KIND;
        has_enough || self.stage.stopped() || self.hunt.trouble.is_some()
    }

    fn scenario_searcher(&self) -> ScenarioSearcher<'_> {
        ScenarioSearcher {
            stage: self.stage,
            test: self.test,
            options: self.options,
            sites: &self.hunt.handed_on.sites,
            known: &self.known,
        }
    }

    /// Searches the schedules of each scenario for a new symptom of a bug, or for one equivalent to `like`. The results end with the first
    /// search that found one.
    fn search_scenarios(
        &self,
        scenarios: &[Scenario],
        patience: SearchStopRule,
        like: Option<&ScenarioSymptom>,
    ) -> Result<Vec<ScenarioSearchResult>, RunError> {
        let (searcher, leads) = (self.scenario_searcher(), &self.leads);
        let is_named = !self.test.description.scenarios.is_empty();
        let urgency = |sign: &ScenarioSymptom, scenario: &Scenario| match like {
            Some(like) if sign.is_equivalent_for_shrinking(like) => ExaminationUrgency::Now,
            None if !is_named => leads.examination_urgency(sign, scenario),
            None if !leads.was_already_examined(sign, scenario) => ExaminationUrgency::Now,
            _ => ExaminationUrgency::Known,
        };
        let (executor, has_lead) = (self.stage.executor(), AtomicBool::new(false));
        let stop = || has_lead.load(Relaxed);
        let results = executor.map(self.options.jobs, scenarios.iter().collect(), &stop, |_, scenario| {
            let search = searcher.search_scenario_schedules(scenario, patience, &|sign| urgency(sign, scenario))?;
            has_lead.fetch_or(search.lead.is_some(), Relaxed);
            Ok(search)
        });
        let mut results = results
            .into_iter()
            .collect::<Result<Vec<ScenarioSearchResult>, RunError>>()?;
        // How many later ones were started depends on the workers.
        results.truncate(
            results
                .iter()
                .position(|search| search.lead.is_some())
                .map_or(usize::MAX, |at| at + 1),
        );
        Ok(results)
    }

    /// Adds the results of one scenario's search to the totals. Returns whether it covered something new.
    fn record_search_result(&mut self, scenario: &Scenario, search: &ScenarioSearchResult) -> bool {
        let guards = scenario.guards(&self.test.description).into_iter();
        let max_guards = guards
            .map(|guards| guards.others.len() + usize::from(guards.own.is_some()))
            .max();
        match &search.serial_failure {
            Some(_) if self.stage.stopped() => {}
            Some(failure) => self.record_serial_failure(scenario, failure),
            None => {
                let is_checked = !search.has_symptom
                    && self
                        .stage
                        .serial_run_provider(self.test)
                        .has_compared_all_results(scenario);
                self.counts = self.counts.merged_with(Scenarios {
                    tried: 1,
                    exhaustive: (search.searched.is_exhaustive && is_checked).into(),
                    max_threads: scenario.threads().len() as u32,
                    max_calls: scenario.threads().iter().flatten().count() as u32,
                    passed_over: 0,
                    max_guards: max_guards.unwrap_or(0) as u32,
                    max_keys: distinct_key_arguments(scenario, &self.test.description).len() as u32,
                });
            }
        }
        if search.inconclusive > 0 {
            self.hunt.report.stats.inconclusive += search.inconclusive;
            self.record_incomplete_reason(Remaining::StoppedRuns {
                count: search.inconclusive,
            });
        }
        search
            .deferred
            .iter()
            .for_each(|lead| self.leads.defer_examination(lead));
        self.omissions.blocked_operations.merge_from(&search.blocked_operations);
        self.skipped_likely_duplicate |= search.skipped_likely_duplicate;
        self.runs_before_lead = self.runs_before_lead.saturating_sub(search.searched.runs);
        self.known.merge_outcome(&search.searched)
    }

    fn record_serial_failure(&mut self, scenario: &Scenario, failure: &str) {
        self.omissions
            .add_serial_failure(scenario, failure, &self.test.description);
    }

    /// Searches a scenario (a set of concurrent calls) that the test or the user named explicitly. Unlike a generated one, it also gets the
    /// full search of a normal test.
    fn search_named_scenario(&mut self, scenario: &Scenario) -> Result<(), HuntError> {
        let patience = if self.options.effort == Effort::Quick {
            MAX_RUNS_WITHOUT_PROGRESS
        } else {
            NAMED_SCENARIO_STOP_RULE
        };
        let test = &self.test.description;
        match scenario
            .is_valid(test)
            .then(|| self.scenario_searcher().serial_runs(scenario))
        {
            Some(Err(failure)) => {
                self.record_serial_failure(scenario, &failure);
                return Ok(());
            }
            Some(Ok(runs)) => {
                for history in runs.iter() {
                    self.omissions
                        .blocked_operations
                        .record_serial_run(scenario, history, test);
                }
            }
            None => {}
        }
        let tried = self.counts.tried;
        while let Some(search) = self
            .search_scenarios(std::slice::from_ref(scenario), patience, None)?
            .pop()
        {
            self.counts.tried = tried;
            self.record_search_result(scenario, &search);
            if search.serial_failure.is_some() {
                break;
            }
            let lead = search.lead.map(|lead| self.prefer_x86_possible_run(lead)).transpose()?;
            self.hunt_scenario(scenario, lead.as_ref())?;
            // A lead that is suppressed or in the baseline must not hide the next.
            if lead.is_none() || self.has_finding {
                break;
            } else if self.must_stop() {
                self.record_incomplete_reason(Remaining::Scenarios);
                break;
            }
        }
        Ok(())
    }

    /// Searches the scenarios that the planner generates. Returns whether the planner has finished.
    fn search_generated_scenarios(&mut self, progress: &Progress) -> Result<bool, HuntError> {
        let mut planner = ScenarioPlanner::new(&self.test.description, self.options.effort, self.options.seed);
        while !self.must_stop() {
            if self.runs_before_lead == 0
                && let Some(lead) = self.leads.take_next_deferred(false)
            {
                self.shrink_and_prove(lead, PROOF_GRACE_PERIOD)?;
                continue;
            }
            progress.phase(&format!("scenario {}", self.counts.tried + 1), self.stage.runs());
            match planner.next_item(&self.leads.scenarios_with_proven_bug()) {
                None => return Ok(true),
                Some(ScenarioWork::Probe(candidates)) => {
                    let probes = self.scenario_searcher().run_serial_trials(&candidates)?;
                    for (scenario, failure) in &probes.failures {
                        self.record_serial_failure(scenario, failure);
                    }
                    for probe in &probes.probes {
                        for (history, _) in &probe.runs {
                            let test = &self.test.description;
                            self.omissions
                                .blocked_operations
                                .record_serial_run(&probe.scenario, history, test);
                        }
                    }
                    self.leads.add_serial_trial_panics(
                        probes.probes.iter().filter_map(SuspiciousRun::from_serial_trial_panic),
                    );
                    self.omissions.constructor_panics.extend(probes.failing_constructors);
                    planner.record_probes(probes.probes, probes.cost);
                }
                Some(ScenarioWork::Search(batch)) => {
                    self.search_scenario_batch(&batch, MAX_RUNS_WITHOUT_PROGRESS, &mut planner)?
                }
                Some(ScenarioWork::SearchAgain(batch, runs)) => {
                    let tried = self.counts.tried;
                    self.search_scenario_batch(&batch, SearchStopRule::Fixed(runs), &mut planner)?;
                    self.counts.tried = tried;
                }
            }
            self.counts.passed_over = planner.unsearched_count() as u32;
        }
        Ok(false)
    }

    fn search_scenario_batch(
        &mut self,
        mut left: &[Scenario],
        patience: SearchStopRule,
        planner: &mut ScenarioPlanner<'_>,
    ) -> Result<(), HuntError> {
        while !left.is_empty() && !self.must_stop() {
            for search in self.search_scenarios(left, patience, None)? {
                let has_news = self.record_search_result(&left[0], &search);
                planner.record_search(&left[0], &search.searched, has_news);
                let Some(lead) = search.lead else {
                    if let Some(lead) = self.leads.take_serial_trial_panic(Some(&left[0])) {
                        self.prove_serial_trial_panic(&lead, search.has_symptom)?;
                    }
                    left = &left[1..];
                    continue;
                };
                // The rest of this scenario's search comes next, and counts it.
                self.counts.tried -= 1;
                self.shrink_and_prove(lead, PROOF_GRACE_PERIOD)?;
                self.counts.tried += u32::from(self.must_stop());
            }
        }
        Ok(())
    }

    /// Shrinks the scenario of a possible bug (lead), for at most `grace` after the deadline, and then tries to prove the bug.
    fn shrink_and_prove(&mut self, mut lead: SuspiciousRun, grace: Duration) -> Result<(), HuntError> {
        let (deadline, original) = (self.stage.deadline(), lead.sign.clone());
        let ends = deadline.map(|end| {
            [
                end.checked_add(grace),
                Instant::now().checked_add(self.proof_time_limit()),
            ]
        });
        self.stage.set_deadline(ends.into_iter().flatten().flatten().min());
        self.runs_before_lead = 0;
        let (mut tried, patience) = (
            BTreeSet::new(),
            SearchStopRule::Fixed(lead.runs + EXTRA_RUNS_WHEN_SHRINKING),
        );
        loop {
            let candidates = smaller(&lead.scenario, &self.test.description).into_iter();
            let candidates = candidates.map(|scenario| scenario.normalised(&self.test.description));
            // Shrinking keeps a second thread, so that there is a schedule to compare with.
            let mut candidates =
                Vec::from_iter(candidates.filter(|scenario| scenario.threads().len() > 1 && !tried.contains(scenario)));
            candidates.dedup();
            let searches = self.search_scenarios(&candidates, patience, Some(&lead.sign))?;
            self.runs_before_lead +=
                SEARCH_RUNS_PER_PROOF_RUN * searches.iter().map(|search| search.searched.runs).sum::<u64>();
            tried.extend(candidates.into_iter().take(searches.len()));
            let Some(less) = searches.into_iter().last().and_then(|search| search.lead) else {
                break;
            };
            lead = less;
        }
        let lead = self.prefer_x86_possible_run(lead)?;
        self.stage.set_deadline(deadline);
        let urgency = self.leads.examination_urgency(&lead.sign, &lead.scenario);
        self.leads.mark_as_examined([original], &lead.scenario);
        self.skipped_likely_duplicate |= urgency == ExaminationUrgency::Assumed;
        if urgency > ExaminationUrgency::Later {
            return Ok(());
        }
        self.hunt_scenario(&lead.scenario, Some(&lead))
    }

    /// Replaces a run that is impossible on x86-64 by a sequentially consistent one with the same symptom, if there is one. Otherwise the
    /// report would suggest that only other processors fail.
    fn prefer_x86_possible_run(&self, lead: SuspiciousRun) -> Result<SuspiciousRun, RunError> {
        if lead.is_on_x86 {
            return Ok(lead);
        }
        let options = &Options {
            memory_model: MemoryModel::Sc,
            ..self.options.clone()
        };
        let urgency = |sign: &ScenarioSymptom| match sign.is_equivalent_for_shrinking(&lead.sign) {
            true => ExaminationUrgency::Now,
            false => ExaminationUrgency::Known,
        };
        let searcher = ScenarioSearcher {
            options,
            ..self.scenario_searcher()
        };
        let search = searcher.search_scenario_schedules(
            &lead.scenario,
            SearchStopRule::Fixed(lead.runs + EXTRA_RUNS_WHEN_SHRINKING),
            &urgency,
        )?;
        Ok(search.lead.unwrap_or(lead))
    }

    /// Tries to prove, by a full search of the scenario, a panic that occurred in the scenario's serial trial runs. If it `may_be_known`
    /// and a search has already shown any failure, it is skipped as a duplicate.
    fn prove_serial_trial_panic(&mut self, lead: &SuspiciousRun, may_be_known: bool) -> Result<(), HuntError> {
        if self.leads.was_already_examined(&lead.sign, &lead.scenario) || may_be_known && self.leads.has_seen_failure()
        {
            self.skipped_likely_duplicate = true;
            return Ok(());
        }
        match self.scenario_searcher().serial_failure(&lead.scenario) {
            _ if self.must_stop() => self.record_incomplete_reason(Remaining::UnprovenScenarios { count: 1 }),
            Some(failure) => self.record_serial_failure(&lead.scenario, &failure),
            None => self.hunt_scenario(&lead.scenario, Some(lead))?,
        }
        Ok(())
    }

    fn proof_time_limit(&self) -> Duration {
        let budget = self.options.scenario_budget.or(self.options.budget);
        (budget.unwrap_or_default() / PROOF_BUDGET_DIVISOR).max(MIN_PROOF_TIME)
    }

    /// Runs the full search of a normal test on one scenario. If `followed` gives a possible bug, that search only proves and explains this
    /// bug.
    fn hunt_scenario(&mut self, scenario: &Scenario, followed: Option<&SuspiciousRun>) -> Result<(), HuntError> {
        let (was_seen, lead) = (followed.is_some(), followed.and_then(|lead| lead.plan.clone()));
        let (values, is_named) = (
            self.test
                .encode_scenarios_as_input_values(RUN, std::slice::from_ref(scenario)),
            !self.test.description.scenarios.is_empty(),
        );
        let options = Options {
            effort: if is_named && lead.is_none() {
                self.options.effort
            } else {
                Effort::Normal
            },
            requires_exhaustive: self.options.requires_exhaustive && is_named,
            budget: Some(match self.options.budget {
                Some(budget) if !was_seen => budget.max(MIN_PROOF_TIME),
                _ => self.proof_time_limit(),
            }),
            earlier: Earlier {
                sites: self.hunt.handed_on.sites.clone(),
                ..Earlier::default()
            }
            .into(),
            previous_run: None,
            scenario: Some(values),
            extent: lead.map_or(Extent::Hunt, |plan| Extent::Lead(plan.into())),
            ..self.options.clone()
        };
        let given = Given {
            journal: Default::default(),
            footprints: self.footprints,
            suite: None,
        };
        let mut own = match hunt_one(self.stage.program.clone(), &options, self.collector, given) {
            Err(HuntError::Interrupted) => return Ok(()),
            hunt => hunt?.0,
        };
        if let Some(lead) = followed {
            let text = scenario.text(&self.test.description);
            self.examined_leads += 1;
            self.runs_before_lead += SEARCH_RUNS_PER_PROOF_RUN * own.report.stats.runs;
            self.leads
                .mark_as_examined(lead.races.iter().chain([&lead.sign]).cloned(), scenario);
            let is_of_lead = |finding: &&Finding| finding.scenario.as_ref().is_some_and(|own| own.text == text);
            let mut findings = own.report.findings.iter().filter(is_of_lead);
            if findings.any(|finding| finding.verdict >= Verdict::Real) {
                self.leads.record_proven_bug(lead.clone());
            }
        }
        let report = &mut self.hunt.report;
        let new = options.baseline.as_ref().map_or_else(
            || own.report.findings.iter().collect(),
            |baseline| baseline.new_findings(&own.report.findings),
        );
        self.has_finding |= new.iter().any(|finding| finding.verdict >= Verdict::Real);
        let is_unexplained = was_seen && own.report.stats.suppressed == 0 && own.report.count(Verdict::Timing) == 0;
        own.report
            .stats
            .remaining
            .extend(is_unexplained.then_some(Remaining::UnprovenScenarios { count: 1 }));
        if !is_named {
            let stats = &mut own.report.stats;
            (stats.executions, stats.search, stats.candidates, stats.settled) = Default::default();
        }
        if is_named
            && !self
                .stage
                .serial_run_provider(self.test)
                .has_compared_all_results(scenario)
        {
            own.report.stats.executions = None;
            if self.options.requires_exhaustive {
                Remaining::NotExhaustive { count: 1 }.merge_into(&mut own.report.stats.remaining);
            }
        }
        // A scenario that always fails is a finding, or is counted as a failing scenario.
        own.report
            .stats
            .remaining
            .retain(|left| *left != Remaining::NoPassingRun);
        own.report.stats.commands.clear();
        own.report.stats.seconds = 0.0;
        report.stats.take_in(own.report.stats);
        // Each hunt has the earlier findings of the input from the store.
        report.findings.retain(|known| {
            !own.report
                .findings
                .iter()
                .any(|finding| finding.fingerprint == known.fingerprint)
        });
        report.findings.append(&mut own.report.findings);
        // A failing call ends the process before the scenario's threads are joined.
        let is_noise = |notice: &Notice| match notice {
            Notice::Hazard(misuse) => misuse.kind == MisuseKind::ThreadLeak,
            notice => matches!(notice, Notice::Baseline(_)),
        };
        own.report
            .notices
            .retain(|notice| !is_noise(notice) && !report.notices.contains(notice));
        report.notices.append(&mut own.report.notices);
        self.hunt.trouble = self.hunt.trouble.take().or(own.trouble);
        Ok(())
    }

    fn record_incomplete_reason(&mut self, reason: Remaining) {
        reason.merge_into(&mut self.hunt.report.stats.remaining);
    }

    fn finish_report(mut self, is_finished: bool, is_out_of_time: bool) {
        let test = &self.test.description;
        let mut notices = self.omissions.omission_notices(self.stage, self.test);
        if let count @ 1.. = self.omissions.serial_failure_count() {
            self.record_incomplete_reason(Remaining::FailingScenarios { count });
        } else if is_finished && self.counts.tried == 0 {
            notices.push(GeneratedTestNotice::NoScenario);
            self.record_incomplete_reason(Remaining::Error);
        }
        let (count, hanging) = self.omissions.blocked_operations.find_hanging_operations(test);
        if !self.has_finding && count > 0 {
            self.record_incomplete_reason(Remaining::BlockedOperations { count });
            notices.extend(hanging);
        }
        if self.stage.interrupted() {
            self.record_incomplete_reason(Remaining::Interrupted);
        } else if !is_finished && self.has_finding && !is_out_of_time {
            self.record_incomplete_reason(Remaining::ScenariosAfterFinding);
        } else if !is_finished {
            self.record_incomplete_reason(Remaining::Scenarios);
            self.hunt.report.stats.stopped.get_or_insert(Stop::Budget);
        } else if self.skipped_likely_duplicate && !self.has_finding {
            self.record_incomplete_reason(Remaining::ScenariosAfterFinding);
        }
        if self.options.requires_exhaustive && test.scenarios.is_empty() && !self.has_finding {
            self.record_incomplete_reason(Remaining::NotExhaustive { count: 1 });
        }
        let report = &mut self.hunt.report;
        report.notices.extend(notices.into_iter().map(Notice::from));
        report.stats.scenarios = Some(self.counts.merged_with(report.stats.scenarios.unwrap_or_default()));
        let is_complete = report.stats.remaining.is_empty();
        report
            .stats
            .commands
            .iter_mut()
            .for_each(|(_, complete)| *complete &= is_complete);
    }
}

/// The distinct argument values in a scenario, other than unique payloads.
fn distinct_key_arguments(scenario: &Scenario, test: &Description) -> BTreeSet<u8> {
    let arguments = scenario
        .calls()
        .flat_map(|(_, call)| call.arguments.iter().zip(&test.operations[call.operation].arguments));
    arguments
        .filter_map(|(value, domain)| (*domain != Domain::Unique).then_some(*value))
        .collect()
}
