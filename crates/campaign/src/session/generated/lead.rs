//! The symptoms of bugs that runs of a generated test's scenario show, and the runs that show them (*leads*), which a full search may then
//! prove.

use crate::findings::scenario::{
    are_results_wrong_in_isolation, attribute_violation, non_atomic_operations, violation_of_run,
};
use crate::predict::detection::Detection;
use crate::program::site_index::SiteIndex;
use deadheat_api::protocol::scenario::Scenario;
use deadheat_confirm::{BadEnd, Executed, Outcome, Run, Stage};
use deadheat_model::{MisuseKind, SiteId};
use deadheat_planner::scenarios::{SerialProbe, has_all_calls_of};
use deadheat_report::scenario::Violation;
use deadheat_wire::plan::Plan;
use std::mem::discriminant;

/// A symptom of a bug that a run has shown, described so that it can be compared across scenarios.
#[derive(Clone, Debug)]
pub(super) enum ScenarioSymptom {
    /// Unordered accesses at these statements.
    Race([SiteId; 2]),
    /// A behaviour that no serial run of the same calls explains, and the operations to which it is attributed.
    Violation(Violation, Vec<String>),
    /// These operations returned results that are not atomic, and nothing else is wrong. The flag says whether no serial order gives these
    /// results, whatever the other calls return.
    NotAtomic(Vec<String>, bool),
    Failure(BadEnd),
    Misuse(MisuseKind),
    /// An access to a freed heap block, by the instruction at this address.
    FreedUse(u64),
    /// A call panicked with this message while another call was blocked, in a trial run that starts the scenario's calls one at a time.
    SerialPanic(String),
}

/// When a symptom found in a scenario is to be examined by a hunt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ExaminationUrgency {
    Now,
    /// The symptom is deferred until the search has had more runs, or is over.
    Later,
    /// The symptom is never examined, because it is assumed to be a duplicate of a finding that it resembles.
    Assumed,
    /// The symptom is not examined again, because a hunt has already done that.
    Known,
}

/// A run of a scenario that has shown a symptom of a bug, which a hunt may prove.
#[derive(Clone, Debug)]
pub(super) struct SuspiciousRun {
    pub scenario: Scenario,
    /// The plan that repeats the run. `None` for a failure under the default schedule or in a serial trial run, which gets a full search
    /// instead, so that a passing run can explain it.
    pub plan: Option<Plan>,
    pub sign: ScenarioSymptom,
    /// The number of runs of the scenario before this one.
    pub runs: u64,
    /// All races that the run showed, which are proven together with its main symptom.
    pub races: Vec<ScenarioSymptom>,
    /// Whether the run's memory behaviour is possible on x86-64.
    pub is_on_x86: bool,
}

impl SuspiciousRun {
    /// The possible bug in `probe`, the serial trial runs of a scenario, if a call panicked in them; otherwise `None`.
    pub fn from_serial_trial_panic(probe: &SerialProbe) -> Option<SuspiciousRun> {
        let (_, message) = probe.runs.iter().find_map(|(run, _)| run.panic())?;
        Some(SuspiciousRun {
            scenario: probe.scenario.clone(),
            plan: None,
            sign: ScenarioSymptom::SerialPanic(message.into()),
            runs: 0,
            races: Vec::new(),
            is_on_x86: true,
        })
    }

    /// Whether the symptom `sign` probably has the same cause as this run, whose scenario has been shrunk: it is of a like kind, and its
    /// scenario makes all of this run's concurrent calls too.
    pub fn has_likely_same_cause(&self, sign: &ScenarioSymptom, scenario: &Scenario) -> bool {
        let is_wrong_result = matches!(self.sign, ScenarioSymptom::Violation(Violation::NotLinearizable, _));
        let is_like = if sign.is_only_non_atomic_result() {
            is_wrong_result
        } else {
            self.sign.is_same_kind(sign)
        };
        is_like && has_all_calls_of(scenario, &self.scenario)
    }
}

impl ScenarioSymptom {
    /// Whether the symptom is only a result that is not atomic.
    pub fn is_only_non_atomic_result(&self) -> bool {
        matches!(self, ScenarioSymptom::NotAtomic(..))
    }

    /// Whether the symptom is a non-atomic result that no serial order gives, whatever the other calls return.
    pub fn is_wrong_in_any_serial_order(&self) -> bool {
        matches!(self, ScenarioSymptom::NotAtomic(_, true))
    }

    /// The symptoms in the detection runs under one schedule. A race is listed before the failure that it may have caused.
    pub fn symptoms_in_detection_runs(stage: &Stage, sites: &SiteIndex, detection: &Detection) -> Vec<ScenarioSymptom> {
        let (run, records) = (&detection.first, &detection.first.records);
        let pairs = detection.listings.iter().flat_map(|listing| &listing.run.records.pairs);
        let mut signs = Vec::from_iter(pairs.filter(|pair| pair.precise).map(|pair| {
            let sites =
                [pair.first.access.site, pair.second.access.site].map(|site| sites.first_copy(site).unwrap_or(site));
            ScenarioSymptom::Race([sites[0].min(sites[1]), sites[0].max(sites[1])])
        }));
        let misuses = records.misuses.iter().map(|misuse| misuse.record.kind);
        signs.extend(misuses.filter(|kind| !kind.is_hazard()).map(ScenarioSymptom::Misuse));
        match violation_of_run(run)
            .and_then(|violation| Some((violation, Executed::from_run(run, &detection.plan.values)?)))
        {
            Some((violation, executed)) => {
                let operations = (violation != Violation::Leak).then(|| non_atomic_operations(stage, &executed));
                signs.push(match operations.flatten() {
                    Some(operations) => {
                        let is_plain = are_results_wrong_in_isolation(stage, &executed, &operations);
                        ScenarioSymptom::NotAtomic(operations, is_plain)
                    }
                    None => ScenarioSymptom::Violation(violation, attribute_violation(stage, &executed, violation).0),
                })
            }
            None if records.freed_twice || !records.ended_early && Outcome::of(run).as_harm().is_some() => {
                signs.push(ScenarioSymptom::Failure(BadEnd::of(run)))
            }
            None => {}
        }
        signs
    }

    /// The use-after-free symptoms in a run that has listed the accesses to freed blocks.
    pub fn use_after_free_symptoms(run: &Run) -> Vec<ScenarioSymptom> {
        run.records
            .freed_uses
            .iter()
            .filter_map(|used| Some(ScenarioSymptom::FreedUse(*used.stack.first()?)))
            .collect()
    }

    pub fn is_same_kind(&self, other: &ScenarioSymptom) -> bool {
        match (self, other) {
            (ScenarioSymptom::Violation(a, _), ScenarioSymptom::Violation(b, _)) => a == b,
            _ => discriminant(self) == discriminant(other),
        }
    }

    /// Whether this symptom and `other` are both races, and have a statement in common.
    pub fn shares_racing_statement(&self, other: &ScenarioSymptom) -> bool {
        matches!((self, other), (ScenarioSymptom::Race(own), ScenarioSymptom::Race(others)) if own.iter().any(|site| others.contains(site)))
    }

    pub fn is_same_symptom(&self, other: &ScenarioSymptom) -> bool {
        match (self, other) {
            (ScenarioSymptom::Race(a), ScenarioSymptom::Race(b)) => a == b,
            (ScenarioSymptom::Violation(a, own), ScenarioSymptom::Violation(b, others)) => (a, own) == (b, others),
            (ScenarioSymptom::NotAtomic(own, _), ScenarioSymptom::NotAtomic(others, _)) => {
                others.iter().any(|other| own.contains(other))
            }
            (ScenarioSymptom::Failure(a), ScenarioSymptom::Failure(b)) => a.same(b),
            (ScenarioSymptom::Misuse(a), ScenarioSymptom::Misuse(b)) => a == b,
            (ScenarioSymptom::SerialPanic(a), ScenarioSymptom::SerialPanic(b)) => a == b,
            (ScenarioSymptom::FreedUse(a), ScenarioSymptom::FreedUse(b)) => a == b,
            _ => false,
        }
    }

    /// Whether a smaller scenario with this symptom can replace a scenario with the `other` symptom during shrinking.
    pub fn is_equivalent_for_shrinking(&self, other: &ScenarioSymptom) -> bool {
        match (self, other) {
            (ScenarioSymptom::Violation(a, _), ScenarioSymptom::Violation(b, _)) => a == b,
            (ScenarioSymptom::NotAtomic(own, a), ScenarioSymptom::NotAtomic(others, b)) => own == others && a >= b,
            _ => self.is_same_symptom(other),
        }
    }
}
