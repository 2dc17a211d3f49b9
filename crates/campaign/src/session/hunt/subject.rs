//! The program of a hunt, how its runs are made and judged, and where results go. Searches and proofs keep their own state.

use super::first_runs::{Basis, FirstRuns};
use super::suppressed::Suppressed;
use crate::findings::bad_end;
use crate::findings::describe::Names;
use crate::options::{Extent, HuntError, Options};
use crate::predict::candidate::Candidate;
use crate::predict::phase_one::PhaseOne;
use crate::program::input::Input;
use crate::progress::Progress;
use crate::session::collector::Collector;
use crate::store::Store;
use deadheat_confirm::candidate::{BadRun, Rules};
use deadheat_confirm::judge::Judge;
use deadheat_confirm::{Baseline, Executor, Stage};
use deadheat_model::Verdict;
use deadheat_planner::{Cost, Effort};
use deadheat_report::{Finding, Notice, Trouble};
use std::borrow::Borrow;
use std::cell::{Cell, RefCell};
use std::collections::HashSet;
use std::time::{Duration, Instant};

/// See the module.
pub(super) struct Subject<'a> {
    pub options: &'a Options,
    /// Receives each finding as soon as it is proven.
    pub collector: &'a Collector,
    pub store: &'a Store,
    pub input: &'a Input,
    pub progress: Progress,
    pub stage: Stage,
    pub baseline: Baseline,
    pub rules: Rules,
    pub first_runs: FirstRuns,
    /// No baseline run ended, so only the beginnings of runs are examined. If they show nothing, this is the result.
    pub endless: Option<HuntError>,
    pub deadlines: Deadlines,
    pub suppressed: RefCell<Suppressed>,
    /// The fingerprints of the findings that other tests have explained.
    pub known: RefCell<HashSet<String>>,
    /// One of those is proven here too.
    pub shows_known: Cell<bool>,
    /// The hunt's share of a price.
    pub share: Option<Cost>,
    pub log: Log,
}

/// When the runs of a hunt must stop.
#[derive(Debug, Default)]
pub(super) struct Deadlines {
    /// When the hunt's own budget began. In a suite, that is after the first run and its proofs.
    pub begun: Option<Instant>,
    /// The end of a suite's total budget.
    pub total: Option<Instant>,
    /// The deadline of the current work.
    pub current: Option<Instant>,
    pub is_in_suite: bool,
}

/// What the report is to say beside the findings.
#[derive(Debug, Default)]
pub(super) struct Log {
    pub notices: RefCell<Vec<Notice>>,
    pub trouble: RefCell<Option<Trouble>>,
    /// Runs without detection that a limit stopped.
    pub stopped_runs: Cell<u32>,
    /// When the first real finding of a suite's test was proven.
    pub first_proof: Cell<Option<Instant>>,
}

impl<'a> Subject<'a> {
    pub fn executor(&self) -> Executor<'_> {
        self.stage.executor()
    }

    pub fn judge(&self) -> Judge<'_> {
        Judge {
            executor: self.executor(),
            baseline: &self.baseline,
            rules: &self.rules,
        }
    }

    /// Whether the baseline runs were made. Until then, the baseline is assumed from the first run.
    pub fn has_baseline(&self) -> bool {
        self.first_runs.basis == Basis::BaselineRuns
    }

    /// Whether the hunt goes on from detection to proofs.
    pub fn directs(&self) -> bool {
        self.options.extent != Extent::Detect && self.endless.is_none()
    }

    /// Whether the hunt looks beyond its first run.
    pub fn searches(&self) -> bool {
        self.options.extent == Extent::Hunt && self.options.effort != Effort::Quick && !self.options.has_lead()
    }

    /// The hunt's own budget.
    pub fn budget(&self) -> Option<Duration> {
        self.options.budget.filter(|_| self.options.runs.is_none())
    }

    /// Sets the deadline of the next runs. A test's own budget does not stop the `urgent` ones: its first run, and proofs.
    pub fn set_deadline(&mut self, is_urgent: bool) {
        let budget = self.budget().filter(|_| !(is_urgent && self.deadlines.is_in_suite));
        let deadlines = &mut self.deadlines;
        let own = budget.and_then(|budget| deadlines.begun.get_or_insert_with(Instant::now).checked_add(budget));
        deadlines.current = own.into_iter().chain(deadlines.total).min();
        self.stage.set_deadline(deadlines.current);
    }

    /// Whether no further run is wanted.
    pub fn stop(&self) -> bool {
        self.stopper()()
    }

    /// Asks the same from any thread.
    pub fn stopper(&self) -> impl Fn() -> bool + Sync + use<'_> {
        let (stage, collector) = (&self.stage, self.collector);
        move || stage.stopped() || collector.has_enough()
    }

    /// Whether what was found ends the hunt.
    pub fn has_enough(&self) -> bool {
        self.collector.has_enough()
    }

    pub fn interrupted(&self) -> bool {
        self.stage.interrupted()
    }

    pub fn note(&self, notice: Notice) {
        self.log.notices.borrow_mut().push(notice);
    }

    pub fn note_all(&self, notices: impl IntoIterator<Item = Notice>) {
        notices.into_iter().for_each(|notice| self.note(notice));
    }

    pub fn note_once(&self, notice: Notice) {
        if !self.log.notices.borrow().contains(&notice) {
            self.note(notice);
        }
    }

    pub fn note_stopped_run(&self) {
        self.log.stopped_runs.update(|count| count + 1);
    }

    /// Keeps the first error. It ends the hunt, whose findings are still reported.
    pub fn note_trouble(&self, trouble: Trouble) {
        self.log.trouble.borrow_mut().get_or_insert(trouble);
    }

    pub fn note_error(&self, error: impl std::fmt::Display) {
        self.note_trouble(Trouble::of(error));
    }

    /// The value of a result, or the default after its error is noted.
    pub fn or_note<T: Default>(&self, result: Result<T, impl std::fmt::Display>) -> T {
        result.map_err(|error| self.note_error(error)).unwrap_or_default()
    }

    pub fn trouble(&self) -> Option<Trouble> {
        self.log.trouble.borrow().clone()
    }

    /// Hands newly proven findings to the session.
    pub fn found<F: Borrow<Finding>>(&self, findings: impl IntoIterator<Item = F>) {
        let is_reported =
            |f: &Finding| !self.suppressed.borrow().may_explain(f) && self.options.suppressions.suppresses(f).is_none();
        let note_if_known = |f: &Finding| {
            let mut known = self.known.borrow_mut();
            if f.verdict >= Verdict::Real && f.known_as().any(|key| known.contains(&key)) {
                known.insert(f.fingerprint.clone());
                self.shows_known.set(true);
            }
        };
        let mut findings = (findings.into_iter())
            .filter(|finding| is_reported(finding.borrow()))
            .inspect(|finding| note_if_known(finding.borrow()))
            .inspect(|finding| self.note_if_first(finding.borrow()));
        self.collector.proven(&mut findings, &self.progress);
        let awaits_first = || self.deadlines.is_in_suite && self.log.first_proof.get().is_none();
        while (awaits_first() || !RefCell::borrow(&self.known).is_empty()) && findings.next().is_some() {}
    }

    fn note_if_first(&self, finding: &Finding) {
        if finding.verdict >= Verdict::Real {
            self.log.first_proof.update(|first| first.or(Some(Instant::now())));
        }
    }

    /// Whether another test has explained this race, or the channel that its data passes through.
    pub fn is_known(&self, candidate: &Candidate) -> bool {
        let known = RefCell::borrow(&self.known);
        !known.is_empty() && known.contains(&candidate.fingerprint())
    }

    /// The same for failures.
    pub fn found_ends(&self, ends: &[BadRun], phase: &PhaseOne) {
        let mut names = Names::new(&phase.sites);
        self.found(ends.iter().map(|end| bad_end::finding(&mut names, end)));
    }
}
