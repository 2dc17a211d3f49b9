//! Searches the scenarios of one generated test until the planner is finished. A *lead* is a run that shows a possible bug.

use super::lead::{Lead, Sign, Urgency};
use super::leads::Leads;
use super::omissions::Omissions;
use super::searcher::{Search, Searcher};
use crate::options::{Extent, Hunt, HuntError, Options};
use crate::predict::earlier::Earlier;
use crate::program::footprint::Footprints;
use crate::progress::Progress;
use crate::session::collector::Collector;
use crate::session::hunt::{Given, hunt_one};
use deadheat_api::protocol::RUN;
use deadheat_api::protocol::description::{Description, Domain};
use deadheat_api::protocol::generate::smaller;
use deadheat_api::protocol::scenario::Scenario;
use deadheat_confirm::limits::MAX_EXAMINED;
use deadheat_confirm::{GeneratedTest, RunError, Stage};
use deadheat_model::weak::MemoryModel;
use deadheat_model::{MisuseKind, Verdict};
use deadheat_planner::Effort;
use deadheat_planner::scenarios::{Known, Patience, ScenarioItem, ScenarioPlanner};
use deadheat_report::notice::{GeneratedNotice, Notice};
use deadheat_report::scenario::Scenarios;
use deadheat_report::{Finding, Remaining, Stop};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// The number of runs without anything new after which the search of a generated scenario ends. Named ones get `LONG_PATIENCE`.
const PATIENCE: Patience = Patience::Quiet(12);
const LONG_PATIENCE: Patience = Patience::Quiet(256);
/// When a failing scenario is shrunk, each smaller scenario gets this many runs more than it took to find the failure.
const SHRINKING_RUNS: u64 = 48;
/// Before a deferred possible bug (lead) is examined, the search gets this many runs for each run that was spent on the last one.
const SEARCH_RUNS_PER_LEAD_RUN: u64 = 3;
/// Shrinking a possible bug's scenario and proving it may each take 1/N of the budget, but at least `PROOF_TIME`.
const LEAD_DIVISOR: u32 = 6;
const PROOF_TIME: Duration = Duration::from_secs(10);
/// Possible bugs (leads) are still shrunk and proven for this long after the budget has ended.
const GRACE: Duration = Duration::from_secs(5);

pub(super) struct Driver<'a> {
    stage: &'a Stage,
    test: &'a GeneratedTest,
    options: &'a Options,
    collector: &'a Collector,
    footprints: &'a Footprints,
    /// The hunt to which the generated test's results are added.
    hunt: &'a mut Hunt,
    known: Known,
    leads: Leads,
    hunts: usize,
    /// The number of runs that the search still gets before the next deferred possible bug (lead) is examined.
    runs_before_lead: u64,
    /// Whether a suspicious run was not examined because it looked like a known finding.
    has_assumed: bool,
    counts: Scenarios,
    omissions: Omissions,
    has_finding: bool,
}

impl<'a> Driver<'a> {
    pub fn new(
        stage: &'a Stage,
        test: &'a GeneratedTest,
        options: &'a Options,
        collector: &'a Collector,
        footprints: &'a Footprints,
        hunt: &'a mut Hunt,
    ) -> Driver<'a> {
        Driver {
            stage,
            test,
            options,
            collector,
            footprints,
            hunt,
            known: Known::default(),
            leads: Leads::default(),
            hunts: 0,
            runs_before_lead: 0,
            has_assumed: false,
            counts: Scenarios::default(),
            omissions: Omissions::default(),
            has_finding: false,
        }
    }

    pub fn run(mut self) -> Result<(), HuntError> {
        let (test, progress) = (self.test, Progress::new(self.options.quiet));
        let request = self
            .options
            .first_scenario
            .as_deref()
            .and_then(deadheat_wire::scenario::request);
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
                self.search_named(&scenario)?;
            }
        }
        if test.description.scenarios.is_empty() {
            is_finished = self.generate(&progress)?;
        }
        let is_out_of_time = self.stage.stopped();
        if let Some(deadline) = self.stage.deadline() {
            self.stage.set_deadline(deadline.checked_add(GRACE));
        }
        while let Some(lead) = self.leads.take_probed(None) {
            self.follow_probe(&lead, true)?;
        }
        while let Some(lead) = self.leads.next_deferred(true) {
            if self.must_stop() {
                self.leave(Remaining::UnprovenScenarios { count: 1 });
            } else {
                self.follow(lead, Duration::ZERO)?;
            }
        }
        progress.finish();
        self.conclude(is_finished, is_out_of_time);
        Ok(())
    }

    fn must_stop(&self) -> bool {
        let has_enough = self.collector.has_enough() || self.hunts >= MAX_EXAMINED;
        has_enough || self.stage.stopped() || self.hunt.trouble.is_some()
    }

    fn searcher(&self) -> Searcher<'_> {
        Searcher {
            stage: self.stage,
            test: self.test,
            options: self.options,
            sites: &self.hunt.handed_on.sites,
            known: &self.known,
        }
    }

    /// Searches each scenario for a new symptom, or for one equivalent to `like`. The results end with the first search that found one.
    fn search(&self, scenarios: &[Scenario], patience: Patience, like: Option<&Sign>) -> Result<Vec<Search>, RunError> {
        let (searcher, leads) = (self.searcher(), &self.leads);
        let is_named = !self.test.description.scenarios.is_empty();
        let urgency = |sign: &Sign, scenario: &Scenario| match like {
            Some(like) if sign.stands_for(like) => Urgency::Now,
            None if !is_named => leads.urgency(sign, scenario),
            None if !leads.is_dismissed(sign, scenario) => Urgency::Now,
            _ => Urgency::Known,
        };
        let (executor, has_lead) = (self.stage.executor(), AtomicBool::new(false));
        let stop = || has_lead.load(Relaxed);
        let results = executor.map(self.options.jobs, scenarios.iter().collect(), &stop, |_, scenario| {
            let search = searcher.search(scenario, patience, &|sign| urgency(sign, scenario))?;
            has_lead.fetch_or(search.lead.is_some(), Relaxed);
            Ok(search)
        });
        let mut results = results.into_iter().collect::<Result<Vec<Search>, RunError>>()?;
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
    fn take_in(&mut self, scenario: &Scenario, search: &Search) -> bool {
        let guards = scenario.guards(&self.test.description).into_iter();
        let max_guards = guards
            .map(|guards| guards.others.len() + usize::from(guards.own.is_some()))
            .max();
        match &search.serial_failure {
            Some(_) if self.stage.stopped() => {}
            Some(failure) => self.fails_serially(scenario, failure),
            None => {
                let is_checked = !search.has_sign && self.stage.serial(self.test).has_compared_all(scenario);
                self.counts = self.counts.plus(Scenarios {
                    tried: 1,
                    exhaustive: (search.searched.is_exhaustive && is_checked).into(),
                    max_threads: scenario.threads().len() as u32,
                    max_calls: scenario.threads().iter().flatten().count() as u32,
                    passed_over: 0,
                    max_guards: max_guards.unwrap_or(0) as u32,
                    max_keys: keys(scenario, &self.test.description).len() as u32,
                });
            }
        }
        if search.inconclusive > 0 {
            self.hunt.report.stats.inconclusive += search.inconclusive;
            self.leave(Remaining::StoppedRuns {
                count: search.inconclusive,
            });
        }
        search.deferred.iter().for_each(|lead| self.leads.defer(lead));
        self.omissions.returns.add(&search.returns);
        self.has_assumed |= search.has_assumed;
        self.runs_before_lead = self.runs_before_lead.saturating_sub(search.searched.runs);
        self.known.add(&search.searched)
    }

    fn fails_serially(&mut self, scenario: &Scenario, failure: &str) {
        self.omissions.add_failure(scenario, failure, &self.test.description);
    }

    /// Searches a scenario that was named explicitly. Unlike a generated one, it also gets a full hunt.
    fn search_named(&mut self, scenario: &Scenario) -> Result<(), HuntError> {
        let patience = if self.options.effort == Effort::Quick {
            PATIENCE
        } else {
            LONG_PATIENCE
        };
        let test = &self.test.description;
        match scenario.is_valid(test).then(|| self.searcher().serial_runs(scenario)) {
            Some(Err(failure)) => {
                self.fails_serially(scenario, &failure);
                return Ok(());
            }
            Some(Ok(runs)) => {
                for history in runs.iter() {
                    self.omissions.returns.add_serial_run(scenario, history, test);
                }
            }
            None => {}
        }
        let tried = self.counts.tried;
        while let Some(search) = self.search(std::slice::from_ref(scenario), patience, None)?.pop() {
            self.counts.tried = tried;
            self.take_in(scenario, &search);
            if search.serial_failure.is_some() {
                break;
            }
            let lead = search.lead.map(|lead| self.without_weak_memory(lead)).transpose()?;
            self.hunt_scenario(scenario, lead.as_ref())?;
            // A lead that is suppressed or in the baseline must not hide the next.
            if lead.is_none() || self.has_finding {
                break;
            } else if self.must_stop() {
                self.leave(Remaining::Scenarios);
                break;
            }
        }
        Ok(())
    }

    /// Searches the scenarios that the planner generates. Returns whether the planner has finished.
    fn generate(&mut self, progress: &Progress) -> Result<bool, HuntError> {
        let mut planner = ScenarioPlanner::new(&self.test.description, self.options.effort, self.options.seed);
        while !self.must_stop() {
            if self.runs_before_lead == 0
                && let Some(lead) = self.leads.next_deferred(false)
            {
                self.follow(lead, GRACE)?;
                continue;
            }
            progress.phase(&format!("scenario {}", self.counts.tried + 1), self.stage.runs());
            match planner.next_item(&self.leads.proven()) {
                None => return Ok(true),
                Some(ScenarioItem::Probe(candidates)) => {
                    let probes = self.searcher().probe(&candidates)?;
                    for (scenario, failure) in &probes.failures {
                        self.fails_serially(scenario, failure);
                    }
                    for probe in &probes.probes {
                        for (history, _) in &probe.runs {
                            let test = &self.test.description;
                            self.omissions.returns.add_serial_run(&probe.scenario, history, test);
                        }
                    }
                    self.leads.add_probed(probes.probes.iter().filter_map(Lead::of_probe));
                    self.omissions.constructors.extend(probes.failing_constructors);
                    planner.probed(probes.probes, probes.cost);
                }
                Some(ScenarioItem::Search(batch)) => self.search_batch(&batch, PATIENCE, &mut planner)?,
                Some(ScenarioItem::SearchAgain(batch, runs)) => {
                    let tried = self.counts.tried;
                    self.search_batch(&batch, Patience::Fixed(runs), &mut planner)?;
                    self.counts.tried = tried;
                }
            }
            self.counts.passed_over = planner.passed_over() as u32;
        }
        Ok(false)
    }

    fn search_batch(
        &mut self,
        mut left: &[Scenario],
        patience: Patience,
        planner: &mut ScenarioPlanner<'_>,
    ) -> Result<(), HuntError> {
        while !left.is_empty() && !self.must_stop() {
            for search in self.search(left, patience, None)? {
                let has_news = self.take_in(&left[0], &search);
                planner.searched(&left[0], &search.searched, has_news);
                let Some(lead) = search.lead else {
                    if let Some(lead) = self.leads.take_probed(Some(&left[0])) {
                        self.follow_probe(&lead, search.has_sign)?;
                    }
                    left = &left[1..];
                    continue;
                };
                // The rest of this scenario's search comes next, and counts it.
                self.counts.tried -= 1;
                self.follow(lead, GRACE)?;
                self.counts.tried += u32::from(self.must_stop());
            }
        }
        Ok(())
    }

    /// Shrinks the scenario of a possible bug (lead), for at most `grace` after the deadline, and then tries to prove the bug.
    fn follow(&mut self, mut lead: Lead, grace: Duration) -> Result<(), HuntError> {
        let (deadline, original) = (self.stage.deadline(), lead.sign.clone());
        let ends = deadline.map(|end| [end.checked_add(grace), Instant::now().checked_add(self.lead_time())]);
        self.stage.set_deadline(ends.into_iter().flatten().flatten().min());
        self.runs_before_lead = 0;
        let (mut tried, patience) = (BTreeSet::new(), Patience::Fixed(lead.runs + SHRINKING_RUNS));
        loop {
            let candidates = smaller(&lead.scenario, &self.test.description).into_iter();
            let candidates = candidates.map(|scenario| scenario.normalised(&self.test.description));
            // Shrinking keeps a second thread, so that there is a schedule to compare with.
            let mut candidates =
                Vec::from_iter(candidates.filter(|scenario| scenario.threads().len() > 1 && !tried.contains(scenario)));
            candidates.dedup();
            let searches = self.search(&candidates, patience, Some(&lead.sign))?;
            self.runs_before_lead +=
                SEARCH_RUNS_PER_LEAD_RUN * searches.iter().map(|search| search.searched.runs).sum::<u64>();
            tried.extend(candidates.into_iter().take(searches.len()));
            let Some(less) = searches.into_iter().last().and_then(|search| search.lead) else {
                break;
            };
            lead = less;
        }
        let lead = self.without_weak_memory(lead)?;
        self.stage.set_deadline(deadline);
        let urgency = self.leads.urgency(&lead.sign, &lead.scenario);
        self.leads.dismiss([original], &lead.scenario);
        self.has_assumed |= urgency == Urgency::Assumed;
        if urgency > Urgency::Later {
            return Ok(());
        }
        self.hunt_scenario(&lead.scenario, Some(&lead))
    }

    /// Replaces a run that is impossible on x86-64 by a sequentially consistent one with the same symptom, if there is one. Otherwise the
    /// report would suggest that only other processors fail.
    fn without_weak_memory(&self, lead: Lead) -> Result<Lead, RunError> {
        if lead.is_on_x86 {
            return Ok(lead);
        }
        let options = &Options {
            memory_model: MemoryModel::Sc,
            ..self.options.clone()
        };
        let urgency = |sign: &Sign| match sign.stands_for(&lead.sign) {
            true => Urgency::Now,
            false => Urgency::Known,
        };
        let searcher = Searcher {
            options,
            ..self.searcher()
        };
        let search = searcher.search(&lead.scenario, Patience::Fixed(lead.runs + SHRINKING_RUNS), &urgency)?;
        Ok(search.lead.unwrap_or(lead))
    }

    /// Proves a panic from a scenario's serial trial runs (probe) by a full hunt. If it `may_be_known` and a search has already shown any
    /// failure, it is skipped as a duplicate.
    fn follow_probe(&mut self, lead: &Lead, may_be_known: bool) -> Result<(), HuntError> {
        if self.leads.is_dismissed(&lead.sign, &lead.scenario) || may_be_known && self.leads.has_failure() {
            self.has_assumed = true;
            return Ok(());
        }
        match self.searcher().serial_failure(&lead.scenario) {
            _ if self.must_stop() => self.leave(Remaining::UnprovenScenarios { count: 1 }),
            Some(failure) => self.fails_serially(&lead.scenario, &failure),
            None => self.hunt_scenario(&lead.scenario, Some(lead))?,
        }
        Ok(())
    }

    fn lead_time(&self) -> Duration {
        let budget = self.options.scenario_budget.or(self.options.budget);
        (budget.unwrap_or_default() / LEAD_DIVISOR).max(PROOF_TIME)
    }

    /// Runs a normal hunt on one scenario. With a `followed` possible bug (lead), the hunt only proves and explains that.
    fn hunt_scenario(&mut self, scenario: &Scenario, followed: Option<&Lead>) -> Result<(), HuntError> {
        let (was_seen, lead) = (followed.is_some(), followed.and_then(|lead| lead.plan.clone()));
        let (values, is_named) = (
            self.test.request(RUN, std::slice::from_ref(scenario)),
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
                Some(budget) if !was_seen => budget.max(PROOF_TIME),
                _ => self.lead_time(),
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
            self.hunts += 1;
            self.runs_before_lead += SEARCH_RUNS_PER_LEAD_RUN * own.report.stats.runs;
            self.leads
                .dismiss(lead.races.iter().chain([&lead.sign]).cloned(), scenario);
            let is_of_lead = |finding: &&Finding| finding.scenario.as_ref().is_some_and(|own| own.text == text);
            let mut findings = own.report.findings.iter().filter(is_of_lead);
            if findings.any(|finding| finding.verdict >= Verdict::Real) {
                self.leads.add_proven(lead.clone());
            }
        }
        let report = &mut self.hunt.report;
        let new = options.baseline.as_ref().map_or_else(
            || own.report.findings.iter().collect(),
            |baseline| baseline.new_entries(&own.report.findings),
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
        if is_named && !self.stage.serial(self.test).has_compared_all(scenario) {
            own.report.stats.executions = None;
            if self.options.requires_exhaustive {
                Remaining::NotExhaustive { count: 1 }.add_to(&mut own.report.stats.remaining);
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

    fn leave(&mut self, reason: Remaining) {
        reason.add_to(&mut self.hunt.report.stats.remaining);
    }

    fn conclude(mut self, is_finished: bool, is_out_of_time: bool) {
        let test = &self.test.description;
        let mut notices = self.omissions.notices(self.stage, self.test);
        if let count @ 1.. = self.omissions.failures() {
            self.leave(Remaining::FailingScenarios { count });
        } else if is_finished && self.counts.tried == 0 {
            notices.push(GeneratedNotice::NoScenario);
            self.leave(Remaining::Error);
        }
        let (count, hanging) = self.omissions.returns.hanging(test);
        if !self.has_finding && count > 0 {
            self.leave(Remaining::BlockedOperations { count });
            notices.extend(hanging);
        }
        if self.stage.interrupted() {
            self.leave(Remaining::Interrupted);
        } else if !is_finished && self.has_finding && !is_out_of_time {
            self.leave(Remaining::ScenariosAfterFinding);
        } else if !is_finished {
            self.leave(Remaining::Scenarios);
            self.hunt.report.stats.stopped.get_or_insert(Stop::Budget);
        } else if self.has_assumed && !self.has_finding {
            self.leave(Remaining::ScenariosAfterFinding);
        }
        if self.options.requires_exhaustive && test.scenarios.is_empty() && !self.has_finding {
            self.leave(Remaining::NotExhaustive { count: 1 });
        }
        let report = &mut self.hunt.report;
        report.notices.extend(notices.into_iter().map(Notice::from));
        report.stats.scenarios = Some(self.counts.plus(report.stats.scenarios.unwrap_or_default()));
        let is_complete = report.stats.remaining.is_empty();
        report
            .stats
            .commands
            .iter_mut()
            .for_each(|(_, complete)| *complete &= is_complete);
    }
}

/// The distinct argument values in a scenario, other than unique payloads.
fn keys(scenario: &Scenario, test: &Description) -> BTreeSet<u8> {
    let arguments = scenario
        .calls()
        .flat_map(|(_, call)| call.arguments.iter().zip(&test.operations[call.operation].arguments));
    arguments
        .filter_map(|(value, domain)| (*domain != Domain::Unique).then_some(*value))
        .collect()
}
