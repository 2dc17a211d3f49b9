//! Suppressed findings are neither tried nor reported, and are counted by the rule that matched. A suppressed race is
//! tried only if the hunt has a failure that it may have caused.

use deadheat_confirm::limits::MAX_EXAMINED;
use super::results::Found;
use super::subject::Subject;
use crate::findings::bad_end;
use crate::findings::describe::Names;
use crate::predict::candidate::Candidate;
use crate::predict::phase_one::PhaseOne;
use crate::predict::waiting_cycle::WaitingCycle;
use crate::program::exemptions;
use deadheat_confirm::Case;
use deadheat_confirm::deadlock::CycleCase;
use deadheat_model::{FindingKind, Verdict};
use deadheat_report::{Finding, Notice, cause};
use std::collections::{BTreeMap, BTreeSet};

/// What the suppressions of a hunt have matched.
#[derive(Debug, Default)]
pub(super) struct Suppressed {
    /// The entries that each rule left out, by fingerprint.
    by_rule: BTreeMap<String, BTreeSet<String>>,
    /// The suppressed candidates with their rules, by fingerprint.
    candidates: BTreeMap<String, (Candidate, String)>,
    /// The suppressed races that are proven, with their rules.
    races: Vec<(Finding, String)>,
}

impl Suppressed {
    /// How many different entries.
    pub(super) fn count(&self) -> u32 {
        self.by_rule.values().map(|findings| findings.len() as u32).sum()
    }

    /// The rules, with how much each left out.
    pub(super) fn told(&self) -> impl Iterator<Item = Notice> {
        self.by_rule.iter().map(|(line, findings)| Notice::Suppressed {
            rule: line.clone(),
            findings: findings.len(),
        })
    }

    /// The candidates that were left out.
    pub(super) fn candidates(&self) -> impl Iterator<Item = &Candidate> {
        self.candidates.values().map(|(candidate, _)| candidate)
    }

    /// Whether this is a failure that a suppressed race may turn out to cause.
    pub(super) fn may_explain(&self, finding: &Finding) -> bool {
        !self.candidates.is_empty() && bad_end::is_mere_end(finding)
    }

    /// Whether this is a failure that a suppressed race causes. It is then counted under that race's rule.
    pub(super) fn explains(&mut self, failure: &Finding) -> bool {
        let causes = |(race, _): &&(Finding, String)| {
            // An exit status says nothing about its cause. A lost update needs a switch inside the racing statement,
            // which no run made while the race was suppressed, and a gap between two locks is a bug of its own.
            let is_other_bug =
                failure.kind == FindingKind::AtomicityViolation || race.orders.first().is_some_and(|order| order.torn);
            cause::explains(race, failure) || !is_other_bug && bad_end::is_laid(failure, std::slice::from_ref(race))
        };
        let race = self.races.iter().find(causes).filter(|_| bad_end::is_mere_end(failure));
        let rule = race.map(|(_, rule)| rule.clone());
        rule.map(|rule| self.note(rule, failure)).is_some()
    }

    fn note(&mut self, rule: String, finding: &Finding) {
        if finding.verdict > Verdict::Suspected && !finding.accesses.is_empty() {
            self.races.push((finding.clone(), rule.clone()));
        }
        self.by_rule
            .entry(rule)
            .or_default()
            .insert(finding.fingerprint.clone());
    }
}

impl Subject<'_> {
    /// Takes out the candidates and cycles that are suppressed, before anything is tried.
    pub(super) fn suppress(&self, candidates: &mut Vec<Candidate>, cycles: &mut Vec<WaitingCycle>, phase: &PhaseOne) {
        if self.options.suppressions.is_empty() {
            return;
        }
        let mut names = Names::new(&phase.sites);
        candidates.retain(|candidate| {
            let race = names.race(candidate, &Case::new(candidate.targets.clone()));
            let Some(rule) = self.options.suppressions.suppresses(&race) else {
                return true;
            };
            self.suppressed.borrow_mut().note(rule.clone(), &race);
            self.suppressed
                .borrow_mut()
                .candidates
                .insert(race.fingerprint, (candidate.clone(), rule));
            false
        });
        cycles.retain(|c| !self.suppresses(&c.suspected(&mut names, &CycleCase::new(c.places.clone()))));
    }

    /// Takes out the findings that are suppressed, since a run may show other stacks than were predicted, and the failures
    /// that a suppressed race causes. Notes the functions that the compiler exempted.
    pub(super) fn suppress_found(&self, found: &mut Vec<Found>, names: &mut Names<'_>, phase: &PhaseOne) {
        self.note_all(exemptions::notice(&self.baseline.run.records.modules));
        if self.options.suppressions.is_empty() {
            return;
        }
        found.retain(|(finding, _)| !self.suppresses(finding));
        if found
            .iter()
            .any(|(finding, _)| self.suppressed.borrow_mut().may_explain(finding))
        {
            self.try_suppressed(names, phase);
        }
        found.retain(|(finding, _)| !self.suppressed.borrow_mut().explains(finding));
    }

    /// Directs runs at the suppressed races, to learn which failures they cause. Nothing is stored.
    fn try_suppressed(&self, names: &mut Names<'_>, phase: &PhaseOne) {
        let mut all: Vec<_> = self.suppressed.borrow_mut().candidates.values().cloned().collect();
        all.sort_by_key(|(candidate, _)| (!candidate.precise, candidate.is_ordered));
        let (candidates, rules): (Vec<Candidate>, Vec<String>) = all.into_iter().take(MAX_EXAMINED).unzip();
        let case = |candidate: &Candidate| {
            let mut case = Case::new(candidate.targets.clone());
            case.targets.unordered = phase.sites.unordered_proves();
            case
        };
        let mut cases: Vec<Case> = candidates.iter().map(case).collect();
        let (judge, stop) = (self.judge(), self.stopper());
        let results = judge
            .executor
            .map(self.options.jobs, cases.iter_mut().collect(), &stop, |case| {
                judge.advance(case, judge.rules.tries, &stop)
            });
        results
            .into_iter()
            .filter_map(Result::err)
            .for_each(|error| self.note_error(error));
        for ((candidate, case), rule) in candidates.iter().zip(&cases).zip(rules) {
            self.suppressed.borrow_mut().note(rule, &names.race(candidate, case));
        }
    }

    /// Whether a finding is suppressed, which is counted.
    pub(super) fn suppresses(&self, finding: &Finding) -> bool {
        let rule = self.options.suppressions.suppresses(finding);
        rule.map(|rule| self.suppressed.borrow_mut().note(rule, finding))
            .is_some()
    }
}
