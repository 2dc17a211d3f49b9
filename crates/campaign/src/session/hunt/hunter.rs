//! The order of a hunt's work: the first runs, the beginning of a long run, and then the whole. After each step, what it has shown is proven.
//!
//! The clock only stops this work and its runs. It decides nothing about what is run.

use super::findings::Findings;
use super::results::SearchOutcome;
use super::search_runs::SearchRuns;
use super::subject::Subject;
use crate::budget::reserve;
use crate::options::{Extent, HuntError};
use crate::predict::detection::{Detection, Passes};
use crate::prove::allocation::ProofEnd;
use crate::search::summary;
use deadheat_confirm::Account;
use deadheat_confirm::baseline::FIFO_RUNS;
use deadheat_dpor::Explorer;
use deadheat_model::Verdict;
use deadheat_planner::ablation::Rule;
use deadheat_planner::{
    Allowance, Batch, Choice, Context, Cost, Effort, Item, Observation, Planner, Purse, RandomSearch, Reach, RunEnd,
    RunSummary, SAMPLE, Schedule, Scope, Search, Settings, Traits,
};
use std::time::{Duration, Instant};

/// Why the work ends early.
enum Halt {
    /// The budget, the user or a finding has ended it.
    Stopped,
    Error(HuntError),
}

impl<E: Into<HuntError>> From<E> for Halt {
    fn from(error: E) -> Halt {
        Halt::Error(error.into())
    }
}

type Flow = Result<(), Halt>;

/// The time of some kinds of work, for the report.
#[derive(Debug, Default)]
pub(super) struct Times {
    pub baseline: Duration,
    pub detecting: Duration,
    pub random: Duration,
    pub proving: Duration,
}

/// See the module.
pub(super) struct Hunter<'a> {
    pub subject: Subject<'a>,
    pub findings: Findings,
    pub runs: SearchRuns<'a>,
    pub purse: Purse,
    pub times: Times,
    /// When the first real finding was proven, and the number of schedules that had been checked by then.
    pub first_finding: Option<(Instant, u32)>,
    settings: Settings,
    /// That of the latest scope.
    planner: Planner,
    /// That of the late edges, while it takes turns with the beginning.
    late: Option<Planner>,
    /// The first run that counts. Its scope is the whole, unless it has reached the bound of a probe.
    first: (Scope, RunSummary),
    /// The scope of the last detection run.
    scope: Scope,
    has_tried_beginning: bool,
    has_beginning: bool,
    is_done: bool,
}

impl<'a> Hunter<'a> {
    pub fn new(
        subject: Subject<'a>,
        findings: Findings,
        runs: SearchRuns<'a>,
        settings: Settings,
        purse: Purse,
    ) -> Self {
        let first = (Scope::Whole, RunSummary::default());
        Hunter {
            planner: Planner::new(
                &settings,
                Reach::Candidates,
                Traits::default(),
                (first.0, &first.1),
                None,
            ),
            late: None,
            subject,
            findings,
            runs,
            purse,
            times: Times::default(),
            first_finding: None,
            settings,
            first,
            scope: Scope::Whole,
            has_tried_beginning: false,
            has_beginning: false,
            is_done: false,
        }
    }

    /// Does all work, from the first run that a suite has `given` or from its own.
    pub fn run(&mut self, given: Option<Detection>) -> Result<(), HuntError> {
        match self.first_runs(given).and_then(|()| self.search()) {
            Ok(()) => self.is_done = true,
            Err(Halt::Stopped) => {}
            // What the hunt has found so far is still reported.
            Err(Halt::Error(HuntError::Run(error))) if self.subject.has_baseline() => self.subject.note_error(error),
            Err(Halt::Error(error)) => return Err(error),
        }
        Ok(())
    }

    pub fn outcome(&self) -> SearchOutcome {
        let (found, subject) = (self.findings.found(&self.subject), &self.subject);
        let mut progress = self.planner.progress(&found);
        let has_had_share = self.is_done && self.purse.is_closed();
        progress.is_finished |= self.is_done && !has_had_share;
        progress.is_quiet |=
            self.first.0 == Scope::Whole && (!subject.searches() || subject.baseline.has_one_schedule());
        SearchOutcome {
            progress,
            allowance: self.planner.proof_allowance(&found),
            has_had_share,
        }
    }

    /// The exhaustive search that has come furthest: this hunt's, or a stored one that it did not continue.
    pub fn take_explorer(&mut self) -> Option<(Explorer, Cost)> {
        let searches = [self.runs.journal.explorer.take(), self.planner.take_explorer()];
        searches.into_iter().flatten().max_by_key(|(_, cost)| *cost)
    }

    /// Sets the deadline of the next work, unless the hunt must end.
    fn go_on(&mut self, is_urgent: bool, activity: &str) -> Flow {
        let subject = &mut self.subject;
        subject.set_deadline(is_urgent);
        subject.progress.phase(activity, subject.stage.runs());
        match subject.stop() || subject.trouble().is_some() || subject.first_runs.is_out_of_time {
            true => Err(Halt::Stopped),
            false => Ok(()),
        }
    }

    fn first_runs(&mut self, given: Option<Detection>) -> Flow {
        let options = self.subject.options;
        let confirms = matches!(options.extent, Extent::Confirm(_));
        if confirms || options.client.is_some() {
            self.baseline(true)?;
        }
        if confirms {
            self.set_first(Scope::Whole, summary::of(&self.subject.baseline.run));
        } else {
            // A program that does not end is searched without waiting for the time limit. Tests are expected to end.
            let is_probe = given.as_ref().is_some_and(|given| given.first.records.reached_bound());
            let may_probe = options.effort != Effort::Quick && !self.subject.has_baseline();
            let probes = may_probe && (is_probe || !self.subject.deadlines.is_in_suite);
            if !self.check(if probes { Scope::Probe } else { Scope::Whole }, given)? {
                self.baseline(true)?;
                self.check(Scope::Whole, None)?;
            }
        }
        if options.has_lead() && self.subject.directs() {
            self.baseline(true)?;
            self.go_on(true, "detecting")?;
            self.runs.follow_lead(&self.subject, &mut self.findings)?;
        }
        self.prove()?;
        if self.subject.share.is_some() && self.subject.directs() && self.first.1.is_long() {
            let (whole, Findings { phase, races, .. }) = (self.first.1.counts.detection_cost(), &mut self.findings);
            self.subject
                .or_note(races.try_library_pairs(&self.subject, phase, whole));
        }
        Ok(())
    }

    fn set_first(&mut self, scope: Scope, run: RunSummary) {
        if !self.has_beginning {
            self.planner = Planner::new(
                &self.settings,
                Reach::Candidates,
                Traits::default(),
                (Scope::Whole, &run),
                None,
            );
        }
        (self.first, self.scope) = ((scope, run), scope);
        self.findings.races.note_first_run(&self.findings.phase);
    }

    /// Makes the first detection run. Returns false if it fails, so that the baseline runs must say how the program is to be run.
    fn check(&mut self, scope: Scope, given: Option<Detection>) -> Result<bool, Halt> {
        self.go_on(true, "detecting")?;
        let begun = Instant::now();
        let Some(detection) = self.subject.first_detection(scope, given, &self.findings.phase)? else {
            return Ok(false);
        };
        let (subject, passes) = (&self.subject, self.subject.first_passes());
        let limit = subject.leave_reserve();
        let detection = detection.finish(subject.executor(), passes, &Default::default());
        drop(limit);
        let taken = detection.and_then(|made| self.runs.take_detection(subject, &mut self.findings, made, true));
        self.times.detecting += begun.elapsed();
        let run = taken
            .map_err(|error| subject.note_error(error))
            .or(Err(Halt::Stopped))?
            .run;
        subject.limit_runs();
        self.set_first(
            if run.end == RunEnd::Bounded {
                scope
            } else {
                Scope::Whole
            },
            run,
        );
        Ok(true)
    }

    /// Makes the baseline runs, unless they were made. Returns their cost.
    fn baseline(&mut self, is_urgent: bool) -> Result<Cost, Halt> {
        if self.subject.has_baseline() {
            return Ok(0);
        }
        self.go_on(is_urgent, "baseline runs")?;
        let (begun, account, is_cheap) = (Instant::now(), Account::default(), !self.is_costly());
        let has_candidates = !self.findings.phase.candidates.is_empty();
        self.subject.take_baseline(&account, is_cheap, has_candidates)?;
        self.times.baseline += begun.elapsed();
        if !self.subject.has_baseline() {
            return Err(Halt::Stopped);
        }
        self.findings
            .failures
            .take_baseline(&self.subject, &self.findings.phase)?;
        self.subject.set_deadline(is_urgent);
        Ok(account.spent())
    }

    fn is_costly(&self) -> bool {
        let (scope, run) = &self.first;
        *scope != Scope::Whole || run.end == RunEnd::Stopped || run.is_costly()
    }

    /// Does work that belongs to proofs, and notes its time.
    fn as_proof<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        let (before, begun) = (self.times.proving, Instant::now());
        let result = work(self);
        self.times.proving = before + begun.elapsed();
        let proof = self.subject.log.first_proof.get();
        self.first_finding = self
            .first_finding
            .or(proof.map(|at| (at, self.findings.phase.schedules)));
        result
    }

    /// Proves the races and failures that runs have shown.
    fn prove(&mut self) -> Flow {
        self.as_proof(Self::prove_new)
    }

    fn prove_new(&mut self) -> Flow {
        while self.subject.directs() {
            let Findings {
                phase, races, failures, ..
            } = &self.findings;
            let has_races = races.has_new(phase);
            if !has_races && !failures.has_new(&self.subject, phase) {
                break;
            }
            self.go_on(true, "confirming")?;
            if has_races {
                let directs = self.subject.options.is_enough(Verdict::Real) || self.scope != Scope::Whole;
                let (scope, first) = &self.first;
                let whole_steps =
                    (*scope == Scope::Whole && first.end != RunEnd::Stopped).then_some(first.counts.steps);
                let end = if self.is_costly() {
                    ProofEnd::Early { whole_steps }
                } else {
                    ProofEnd::Whole
                };
                let Findings { phase, races, .. } = &mut self.findings;
                races.prove_new(&self.subject, phase, self.scope, directs, end);
            } else {
                self.baseline(true)?;
                self.findings.failures.judge(&self.subject, &self.findings.phase);
            }
        }
        Ok(())
    }

    fn search(&mut self) -> Flow {
        let (is_probe, searches) = (self.first.0 == Scope::Probe, self.subject.searches());
        let is_stopped = |hunter: &Self| hunter.first.1.end == RunEnd::Stopped;
        if searches && is_probe {
            self.try_long_waits()?;
        }
        if searches || is_probe {
            // A whole baseline run can use up the budget of a long test, and its beginning needs none until a run fails.
            if self.first.1.end == RunEnd::Passed {
                self.search_beginning()?;
            }
            self.baseline_before_search()?;
        }
        if searches && !is_probe && self.subject.baseline.is_bounded() {
            self.try_long_waits()?;
        }
        self.as_proof(Self::examine_stalls)?;
        self.search_beginning()?;
        if is_probe || is_stopped(self) && self.subject.baseline.is_bounded() && !self.has_tried_beginning {
            self.go_on(false, "detecting")?;
            self.check(Scope::Whole, None)?;
            self.prove()?;
        }
        if self.subject.options.extent == Extent::Detect {
            return Ok(());
        }
        // Further whole runs would be stopped too. Those of a program that does not end are short, and show other beginnings.
        let (is_stopped, is_endless) = (is_stopped(self), self.subject.endless.is_some());
        let reach = match searches && !self.subject.baseline.has_one_schedule() && (!is_stopped || is_endless) {
            false => Reach::Candidates,
            true if self.has_beginning && self.purse.left().is_some() => Reach::LateEdges,
            true => Reach::All,
        };
        self.plan(reach, Scope::Whole, &self.first.1.clone());
        if is_endless {
            while !self.planner.has_begun() && self.take_turn()? {}
        }
        if searches && (reach == Reach::Candidates || is_endless) {
            self.run_alone(Item::FreedUses(Scope::Whole, Choice::Baseline))?;
        }
        while !is_endless && !is_stopped && self.take_turn()? {}
        Ok(())
    }

    /// The baseline runs make a search more exact. A test with a price gets them only if they take a small part of its share.
    fn baseline_before_search(&mut self) -> Flow {
        let is_closed = self.subject.baseline.is_closed();
        let can_wait = self.purse.left().is_some() && self.is_costly() && is_closed;
        // These runs are not cut. A test with other processes or connections needs several, and a native one, which counts nothing.
        let runs = if is_closed { 1 } else { FIFO_RUNS as Cost };
        let expected = self.first.1.counts.plain_cost().saturating_mul(runs);
        if !can_wait && !self.subject.has_baseline() && self.purse.affords(expected) {
            let cost = self.baseline(false)?;
            self.purse.pay(cost.max(expected));
        }
        self.prove()
    }

    /// Threads that tick quickly would use up any bound before a program's periodic work is due.
    fn try_long_waits(&mut self) -> Flow {
        self.run_alone(Item::Detect {
            scope: Scope::Probe,
            schedule: Schedule::with_long_waits(),
            passes: Passes::ReadsFrom,
            samples: false,
        })
    }

    /// A stress loop shows its edges in its first rounds, so those get every kind of run.
    fn search_beginning(&mut self) -> Flow {
        let (subject, whole) = (&self.subject, &self.first.1.counts);
        let is_long = self.is_costly() && self.first.1.is_long();
        let can_cut = subject.endless.is_none() && !subject.baseline.is_bounded() && !subject.shares_files();
        let is_due = subject.searches() && is_long && can_cut && !subject.baseline.has_one_schedule();
        let is_due = is_due && self.settings.uses(Rule::Beginning);
        let whole = if self.first.0 == Scope::Whole {
            whole.detection_cost()
        } else {
            Cost::MAX
        };
        if !is_due || std::mem::replace(&mut self.has_tried_beginning, true) || self.ends_at_known_finding() {
            return Ok(());
        }
        self.go_on(false, "detecting")?;
        let (subject, account, begun) = (&self.subject, Account::default(), Instant::now());
        let detection = subject.detect_beginning(&account, &self.findings.phase)?;
        let run = self
            .runs
            .take_detection(subject, &mut self.findings, detection, false)?
            .run;
        (self.scope, self.times.detecting) = (Scope::Beginning, self.times.detecting + begun.elapsed());
        self.purse.pay(account.spent());
        self.prove()?;
        // If the start-up is most of a run, its beginning is no cheaper than the whole.
        if run.end == RunEnd::Bounded && run.counts.detection_cost() < whole / 2 {
            self.plan(Reach::All, Scope::Beginning, &run);
            self.has_beginning = true;
            while self.take_turn()? {
                self.test_late_edges(whole)?;
            }
        }
        Ok(())
    }

    /// A share could end before the beginning's optional runs do. So once that has tested its edges, the `whole` runs for later edges
    /// get as much as it has cost.
    fn test_late_edges(&mut self, whole: Cost) -> Flow {
        let is_due = |late: Cost, beginning: &Planner| late.saturating_add(whole) <= beginning.spent();
        let can_end = self.purse.left().is_some() && self.first.1.end == RunEnd::Passed;
        if !can_end || self.planner.has_open_edges() || !is_due(0, &self.planner) {
            return Ok(());
        }
        let late = match self.late.take() {
            Some(late) => late,
            None => self.new_planner(Reach::LateEdges, Scope::Whole, &self.first.1.clone()),
        };
        let beginning = std::mem::replace(&mut self.planner, late);
        let mut flow = Ok(true);
        while matches!(flow, Ok(true)) && self.planner.has_open_edges() && is_due(self.planner.spent(), &beginning) {
            flow = self.take_turn();
        }
        self.late = Some(std::mem::replace(&mut self.planner, beginning));
        flow.map(drop)
    }

    fn new_planner(&mut self, reach: Reach, scope: Scope, first: &RunSummary) -> Planner {
        let (traits, beginning) = (
            self.findings.traits(&self.subject),
            self.has_beginning.then_some(&self.planner),
        );
        Planner::new(&self.settings, reach, traits, (scope, first), beginning)
    }

    fn plan(&mut self, reach: Reach, scope: Scope, first: &RunSummary) {
        let mut late = self.late.take().filter(|_| reach == Reach::LateEdges);
        late.iter_mut().for_each(|late| late.follow(&self.planner));
        self.planner = late.unwrap_or_else(|| self.new_planner(reach, scope, first));
        // A stored exhaustive search can have cost more than a whole share, and would leave nothing for the other searches.
        let may_resume = scope == Scope::Whole && reach == Reach::All && self.purse.left().is_none();
        if let Some((explorer, cost)) = self.runs.journal.explorer.take_if(|_| may_resume) {
            self.planner.resume(explorer, cost);
            self.purse.pay(cost);
        }
    }

    /// Closes the purse of a test that shows the finding of another test. A search would mostly find consequences of that bug, so it waits for the fix.
    fn ends_at_known_finding(&mut self) -> bool {
        let may_end = self.purse.left().is_some() && self.subject.options.baseline.is_none();
        if may_end && self.subject.shows_known.get() {
            self.purse.close();
        }
        self.purse.is_closed()
    }

    /// Does the planner's next batch. Returns false if there is none.
    fn take_turn(&mut self) -> Result<bool, Halt> {
        self.as_proof(Self::examine_stalls)?;
        self.go_on(false, "confirming")?;
        self.ends_at_known_finding();
        let mut found = self.findings.found(&self.subject);
        if found.has_finding {
            self.subject.expect_endless_runs();
        }
        let (tries, allowance) = (self.planner.tries(&found), self.planner.proof_allowance(&found));
        let rules = &mut self.subject.rules;
        (rules.tries, rules.tries_if_proven, rules.both_orders) = (tries.max, tries.if_proven, tries.both_orders);
        let (hand_offs, Findings { phase, races, .. }) = (self.planner.hand_off_allowance(), &mut self.findings);
        // A search with a price may never come to the hand-offs.
        let has_warnings = hand_offs.is_some() || self.purse.left().is_some();
        if races.rank(&self.subject, phase, hand_offs, has_warnings, allowance) {
            found = self.findings.found(&self.subject);
        }
        let has_proofs = self.planner.proofs(&found, &self.purse).is_some();
        let is_due = (self.planner.has_begun() || self.purse.is_closed()) && !has_proofs;
        if is_due && self.subject.directs() && self.findings.needs_minimising() {
            return self.as_proof(|hunter| hunter.minimise(allowance)).map(|()| true);
        }
        let Some(batch) = self.planner.next(&found, &mut self.purse).filter(|_| !self.is_late()) else {
            return Ok(false);
        };
        let results = match batch.is_proof {
            true => self.as_proof(|hunter| hunter.execute(&batch))?,
            false => self.execute(&batch)?,
        };
        self.planner.apply(&batch, &results, &mut self.purse);
        self.follow_up(&batch, &results).map(|()| true)
    }

    fn minimise(&mut self, allowance: Allowance) -> Flow {
        if self.scope != Scope::Beginning {
            self.baseline(false)?;
        }
        self.findings.minimise(&self.subject, allowance, false);
        self.prove()
    }

    /// Runs beyond a complete search leave time for the report.
    fn is_late(&self) -> bool {
        let reserve = reserve(self.subject.budget().unwrap_or_default());
        let is_late = |deadline| Instant::now() + reserve >= deadline;
        self.planner.is_finished() && self.subject.deadlines.current.is_some_and(is_late)
    }

    /// Does an item that belongs to no search.
    fn run_alone(&mut self, item: Item) -> Flow {
        if !self.purse.affords(self.first.1.counts.plain_cost()) {
            return Ok(());
        }
        let batch = Batch {
            items: vec![item],
            limit: self.purse.left(),
            is_proof: false,
            is_optional: false,
        };
        let results = self.execute(&batch)?;
        results.iter().for_each(|result| self.purse.pay_for(result));
        self.follow_up(&batch, &results)
    }

    /// Returns the results of the items that were done, which are the first ones.
    fn execute(&mut self, batch: &Batch) -> Result<Vec<Observation>, Halt> {
        self.go_on(false, activity(&batch.items[0]))?;
        if let Item::Try { .. } = batch.items[0] {
            let cost = self.baseline(false)?;
            self.purse.pay(if batch.is_proof { 0 } else { cost });
            let Findings { phase, races, .. } = &mut self.findings;
            return Ok(races.direct(&self.subject, phase, batch));
        }
        if let (Item::Execute(_), Some(executions)) = (&batch.items[0], self.planner.executions()) {
            self.subject.progress.executions(&executions, self.subject.stage.runs());
        }
        let begun = Instant::now();
        let results = self.runs.make(&self.subject, &mut self.findings, batch);
        match batch.items[0] {
            Item::Detect { scope, .. } => {
                (self.scope, self.times.detecting) = (scope, self.times.detecting + begun.elapsed())
            }
            Item::Execute(_) => self.times.detecting += begun.elapsed(),
            Item::Random(_) => self.times.random += begun.elapsed(),
            _ => {}
        }
        Ok(results)
    }

    /// Proves what a batch has shown. If it was not finished, the hunt ends after that.
    fn follow_up(&mut self, batch: &Batch, results: &[Observation]) -> Flow {
        self.prove()?;
        (results.len() == batch.items.len()).then_some(()).ok_or(Halt::Stopped)
    }

    /// Decides whether the checks that have failed after a long stall need one. That belongs to their proof.
    fn examine_stalls(&mut self) -> Flow {
        while self.subject.directs() && self.findings.has_new_stalls(&self.subject) {
            self.baseline(false)?;
            self.go_on(false, "minimising")?;
            // A failure in the beginning of a long run is sought there.
            let (scope, first) = match self.planner.first() {
                (Scope::Beginning, first) => (Scope::Beginning, first.clone()),
                _ => (Scope::Whole, summary::of(&self.subject.baseline.run)),
            };
            let cost = first.counts.plain_cost();
            let allowance = self.subject.stall_allowance(cost, self.settings.allowance(cost));
            let still_long = self.findings.shorten_new_stalls(&self.subject, allowance);
            if !still_long.is_empty() && self.subject.options.extent == Extent::Hunt {
                // With a price, a sample decides. The test's share pays for any further search, which repeats each stalled failure too.
                let allowance = match self.purse.left() {
                    Some(_) => Allowance::Limited(allowance.runs().min(SAMPLE)),
                    None => allowance,
                };
                self.search_without_stalls(scope, &first, allowance)?;
            }
            self.go_on(false, "minimising")?;
            self.subject.end_stall_search(&still_long);
            self.prove()?;
        }
        Ok(())
    }

    fn search_without_stalls(&mut self, scope: Scope, first: &RunSummary, allowance: Allowance) -> Flow {
        let (settings, traits, mut search) = (self.settings.clone(), self.findings.traits(&self.subject), None);
        loop {
            let context = Context {
                settings: &settings,
                traits,
                found: &self.findings.found(&self.subject),
                scope,
                first,
                allowance,
                edge_tests: &[],
                recorded: &[],
                other_runs: 0,
            };
            let search = search.get_or_insert_with(|| RandomSearch::new(&context, true));
            let batch = Batch {
                items: search.next(&context),
                limit: None,
                is_proof: true,
                is_optional: false,
            };
            if batch.items.is_empty() {
                return Ok(());
            }
            let results = self.execute(&batch)?;
            let done = batch.items.iter().zip(&results);
            done.for_each(|(item, result)| search.apply(&settings, item, result));
            self.follow_up(&batch, &results)?;
        }
    }
}

/// What the progress line calls an item.
fn activity(item: &Item) -> &'static str {
    match item {
        Item::Detect { .. } | Item::FreedUses(..) | Item::Execute(_) => "detecting",
        Item::Try { .. } => "confirming",
        Item::Random(_) => "random schedules",
        Item::StaleReads { .. } => "reading stale values",
    }
}
