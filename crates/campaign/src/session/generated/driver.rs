//! Takes one generated test through its scenarios, until the planner is finished.
//!
//! A lead is shrunk and proven at once, and its like is then ignored. Results that are only not atomic wait until the end.

use super::lead::{Lead, Sign};
use super::searcher::{Search, Searcher};
use crate::options::{Hunt, HuntError, Options, ScenarioHunt};
use crate::predict::earlier::Earlier;
use crate::program::footprint::Footprints;
use crate::progress::Progress;
use crate::session::collector::Collector;
use crate::session::hunt::{Given, hunt_one};
use deadheat_api::protocol::RUN;
use deadheat_api::protocol::generate::smaller;
use deadheat_api::protocol::scenario::Scenario;
use deadheat_confirm::limits::MAX_EXAMINED;
use deadheat_confirm::{GeneratedTest, RunError, Stage};
use deadheat_model::Verdict;
use deadheat_planner::Effort;
use deadheat_planner::scenarios::{Known, ScenarioItem, ScenarioPlanner};
use deadheat_report::notice::{GeneratedNotice, Notice};
use deadheat_report::scenario::Scenarios;
use deadheat_report::{Remaining, Stop};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// The runs without news that end the search of a generated scenario, of a smaller one while shrinking, and of one that was named or
/// is searched again.
const PATIENCE: u64 = 12;
const SHRINKING_PATIENCE: u64 = 40;
const LONG_PATIENCE: u64 = 256;
/// Shrinking and the hunt of a lead may each take this long, whatever is left of the budget.
const PROOF_TIME: Duration = Duration::from_secs(30);

pub(super) struct Driver<'a> {
    stage: &'a Stage,
    test: &'a GeneratedTest,
    options: &'a Options,
    collector: &'a Collector,
    footprints: &'a Footprints,
    /// The test's results are added to it.
    hunt: &'a mut Hunt,
    known: Known,
    /// The shrunk leads that have had their hunt.
    followed: Vec<Lead>,
    /// The signs from which they were shrunk.
    dismissed: Vec<Sign>,
    /// The first lead of each minor sign.
    minor: Vec<Lead>,
    counts: Scenarios,
    serial_failures: Vec<(Scenario, String)>,
    failing_constructors: BTreeMap<usize, String>,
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
            followed: Vec::new(),
            dismissed: Vec::new(),
            minor: Vec::new(),
            counts: Scenarios::default(),
            serial_failures: Vec::new(),
            failing_constructors: BTreeMap::new(),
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
        for lead in std::mem::take(&mut self.minor) {
            if !self.collector.has_enough() && !self.stage.interrupted() && self.hunt.trouble.is_none() {
                self.follow(lead)?;
            }
        }
        progress.finish();
        self.conclude(is_finished);
        Ok(())
    }

    fn must_stop(&self) -> bool {
        let has_enough = self.collector.has_enough() || self.followed.len() >= MAX_EXAMINED;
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

    /// Searches each scenario for a sign that is not dismissed, and is like the given one. The results end with the first lead.
    fn search(&self, scenarios: &[Scenario], patience: u64, like: Option<&Sign>) -> Result<Vec<Search>, RunError> {
        let (searcher, dismissed, followed) = (self.searcher(), &self.dismissed, &self.followed);
        let is_named = !self.test.description.scenarios.is_empty();
        let is_wanted = |sign: &Sign, scenario: &Scenario| match like {
            Some(like) => like.is_like(sign),
            None if is_named => !dismissed.iter().any(|other| other.is_same(sign)),
            None => {
                let is_known = dismissed.iter().any(|other| other.is_same(sign));
                !sign.is_minor() && !is_known && !followed.iter().any(|lead| lead.explains(sign, scenario))
            }
        };
        let (executor, has_lead) = (self.stage.executor(), AtomicBool::new(false));
        let stop = || has_lead.load(Relaxed);
        let results = executor.map(self.options.jobs, scenarios.iter().collect(), &stop, |scenario| {
            let search = searcher.search(scenario, patience, &|sign| is_wanted(sign, scenario))?;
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

    /// Counts a search. Returns whether it has shown news.
    fn take_in(&mut self, scenario: &Scenario, search: &Search) -> bool {
        let guards = scenario.guards(&self.test.description).into_iter();
        let max_guards = guards
            .map(|guards| guards.others.len() + usize::from(guards.own.is_some()))
            .max();
        match &search.serial_failure {
            Some(_) if self.stage.stopped() => {}
            Some(failure) => self.fails_serially(scenario, failure),
            None => {
                self.counts = self.counts.plus(Scenarios {
                    tried: 1,
                    exhaustive: search.searched.is_exhaustive.into(),
                    max_threads: scenario.threads().len() as u32,
                    max_calls: scenario.threads().iter().flatten().count() as u32,
                    passed_over: 0,
                    max_guards: max_guards.unwrap_or(0) as u32,
                });
            }
        }
        if search.inconclusive > 0 {
            self.hunt.report.stats.inconclusive += search.inconclusive;
            self.leave(Remaining::StoppedRuns {
                count: search.inconclusive,
            });
        }
        for lead in &search.minor {
            if !self.minor.iter().any(|known| known.sign.is_same(&lead.sign)) {
                self.minor.push(lead.clone());
            }
        }
        self.known.add(&search.searched)
    }

    /// A structure need not allow a call beside a guard, so a generated scenario with one may fail.
    fn fails_serially(&mut self, scenario: &Scenario, failure: &str) {
        let test = &self.test.description;
        if !test.scenarios.is_empty() || !scenario.is_nested(test) {
            self.serial_failures.push((scenario.clone(), failure.into()));
        }
    }

    /// A named scenario also gets a whole hunt.
    fn search_named(&mut self, scenario: &Scenario) -> Result<(), HuntError> {
        let patience = if self.options.effort == Effort::Quick {
            PATIENCE
        } else {
            LONG_PATIENCE
        };
        let is_valid = scenario.is_valid(&self.test.description);
        if let Some(failure) = is_valid.then(|| self.searcher().serial_failure(scenario)).flatten() {
            self.fails_serially(scenario, &failure);
            return Ok(());
        }
        let Some(search) = self.search(std::slice::from_ref(scenario), patience, None)?.pop() else {
            return Ok(());
        };
        self.take_in(scenario, &search);
        if search.serial_failure.is_none() {
            self.hunt_scenario(scenario, search.lead)?;
        }
        Ok(())
    }

    /// Returns whether the planner has finished.
    fn generate(&mut self, progress: &Progress) -> Result<bool, HuntError> {
        let mut planner = ScenarioPlanner::new(&self.test.description, self.options.effort, self.options.seed);
        while !self.must_stop() {
            progress.phase(&format!("scenario {}", self.counts.tried + 1), self.stage.runs());
            match planner.next_item() {
                None => return Ok(true),
                Some(ScenarioItem::Probe(candidates)) => {
                    let probes = self.searcher().probe(&candidates)?;
                    for (scenario, failure) in &probes.failures {
                        self.fails_serially(scenario, failure);
                    }
                    self.failing_constructors.extend(probes.failing_constructors);
                    planner.probed(probes.probes, probes.cost);
                }
                Some(ScenarioItem::Search(batch)) => self.search_batch(&batch, PATIENCE, &mut planner)?,
                Some(ScenarioItem::SearchAgain(batch)) => {
                    let tried = self.counts.tried;
                    self.search_batch(&batch, LONG_PATIENCE, &mut planner)?;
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
        patience: u64,
        planner: &mut ScenarioPlanner<'_>,
    ) -> Result<(), HuntError> {
        while !left.is_empty() && !self.must_stop() {
            for search in self.search(left, patience, None)? {
                let has_news = self.take_in(&left[0], &search);
                planner.searched(&left[0], &search.searched, has_news);
                search.lead.map_or(Ok(()), |lead| self.follow(lead))?;
                left = &left[1..];
            }
        }
        Ok(())
    }

    /// Shrinks the scenario of a lead, and has it proven.
    fn follow(&mut self, mut lead: Lead) -> Result<(), HuntError> {
        let (deadline, original) = (self.stage.deadline(), lead.sign.clone());
        self.stage.set_deadline(Instant::now().checked_add(PROOF_TIME));
        let mut tried = BTreeSet::new();
        loop {
            let candidates = smaller(&lead.scenario, &self.test.description).into_iter();
            let candidates = candidates.map(|scenario| scenario.normalised(&self.test.description));
            // Shrinking keeps a second thread, so that there is a schedule to compare with.
            let mut candidates =
                Vec::from_iter(candidates.filter(|scenario| scenario.threads().len() > 1 && !tried.contains(scenario)));
            candidates.dedup();
            let searches = self.search(&candidates, SHRINKING_PATIENCE, Some(&lead.sign))?;
            tried.extend(candidates.into_iter().take(searches.len()));
            let Some(less) = searches.into_iter().last().and_then(|search| search.lead) else {
                break;
            };
            lead = less;
        }
        self.stage.set_deadline(deadline);
        self.dismissed.push(original);
        if self
            .followed
            .iter()
            .any(|known| known.explains(&lead.sign, &lead.scenario))
        {
            return Ok(());
        }
        self.followed.push(lead.clone());
        self.hunt_scenario(&lead.scenario.clone(), Some(lead))
    }

    /// An ordinary hunt of one scenario. With a lead, it only proves and explains that.
    fn hunt_scenario(&mut self, scenario: &Scenario, lead: Option<Lead>) -> Result<(), HuntError> {
        let (was_seen, lead) = (lead.is_some(), lead.and_then(|lead| lead.plan));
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
            budget: Some(self.options.budget.map_or(PROOF_TIME, |budget| budget.max(PROOF_TIME))),
            earlier: Earlier {
                sites: self.hunt.handed_on.sites.clone(),
                ..Earlier::default()
            }
            .into(),
            previous_run: None,
            scenario: Some(ScenarioHunt { values, lead }),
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
        own.report
            .notices
            .retain(|notice| !matches!(notice, Notice::Baseline(_)) && !report.notices.contains(notice));
        report.notices.append(&mut own.report.notices);
        self.hunt.trouble = self.hunt.trouble.take().or(own.trouble);
        Ok(())
    }

    fn leave(&mut self, reason: Remaining) {
        reason.add_to(&mut self.hunt.report.stats.remaining);
    }

    fn conclude(mut self, is_finished: bool) {
        let test = &self.test.description;
        let mut notices = Vec::new();
        if let Some((scenario, failure)) = self.serial_failures.first() {
            let count = self.serial_failures.len() as u32;
            notices.push(GeneratedNotice::SerialFailure {
                count,
                scenario: scenario.text(test),
                failure: failure.clone(),
            });
            self.leave(Remaining::FailingScenarios { count });
        } else if is_finished && self.counts.tried == 0 {
            notices.push(GeneratedNotice::NoScenario);
            self.leave(Remaining::Error);
        }
        notices.extend(
            self.failing_constructors
                .iter()
                .map(|(number, message)| GeneratedNotice::FailingConstructor {
                    name: test.constructors[number - 1].clone(),
                    message: message.clone(),
                }),
        );
        let varying = self.stage.serial(self.test).uncompared();
        let varying = varying
            .iter()
            .map(|operation| &test.operations[*operation])
            .filter(|operation| !operation.is_ignored);
        let varying = Vec::from_iter(varying.map(|operation| operation.name.clone()));
        notices.extend((!varying.is_empty()).then_some(GeneratedNotice::VaryingResults(varying)));
        if self.stage.interrupted() {
            self.leave(Remaining::Interrupted);
        } else if !is_finished && self.has_finding && !self.stage.stopped() {
            self.leave(Remaining::ScenariosAfterFinding);
        } else if !is_finished {
            self.leave(Remaining::Scenarios);
            self.hunt.report.stats.stopped.get_or_insert(Stop::Budget);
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
