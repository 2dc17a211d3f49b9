//! Decides which possible bugs (leads) of a generated test are examined at once, which later, and which not at all.
//!
//! One bug shows in many scenarios, and examining each would use up the search. A symptom of the same kind as a finding is therefore
//! deferred. A violation, such as a result that is not linearizable, has no statement by which to tell two bugs apart, so one that
//! resembles a finding counts as its duplicate.

use super::lead::{ExaminationUrgency, ScenarioSymptom, SuspiciousRun};
use deadheat_api::protocol::scenario::Scenario;
use deadheat_planner::scenarios::has_all_calls_of;

/// The possible bugs (leads) that were found in one generated test, by their state.
#[derive(Debug, Default)]
pub(super) struct SuspiciousRunQueue {
    /// The symptoms that a hunt has already examined, each with its scenario.
    examined: Vec<(ScenarioSymptom, Scenario)>,
    /// The possible bugs that were proven, each with its shrunk scenario.
    proven: Vec<SuspiciousRun>,
    /// For each deferred symptom, its best example: if possible one whose result no serial order gives, whatever the other calls return,
    /// and then the one with the fewest calls.
    deferred: Vec<SuspiciousRun>,
    /// The possible bugs from panics in the serial trial runs of candidate scenarios.
    serial_trial_panics: Vec<SuspiciousRun>,
}

impl SuspiciousRunQueue {
    /// Whether a symptom was already examined. Different bugs can make the same result wrong, so a violation counts as examined only if its
    /// scenario has the same concurrent calls.
    pub fn was_already_examined(&self, sign: &ScenarioSymptom, scenario: &Scenario) -> bool {
        let is_violation = matches!(sign, ScenarioSymptom::Violation(..));
        let mut same = self.examined.iter().filter(|(other, _)| other.is_same_symptom(sign));
        same.any(|(_, other)| !is_violation || has_all_calls_of(scenario, other))
    }

    pub fn examination_urgency(&self, sign: &ScenarioSymptom, scenario: &Scenario) -> ExaminationUrgency {
        let has_resemblance = self
            .proven
            .iter()
            .any(|lead| lead.has_likely_same_cause(sign, scenario));
        match sign {
            _ if self.was_already_examined(sign, scenario) => ExaminationUrgency::Known,
            ScenarioSymptom::Violation(..) | ScenarioSymptom::NotAtomic(..) if has_resemblance => {
                ExaminationUrgency::Assumed
            }
            _ if self.examined.iter().any(|(other, _)| other.is_same_symptom(sign)) => ExaminationUrgency::Later,
            _ if self.count_proven_of_same_kind(sign) > 0 || sign.is_only_non_atomic_result() => {
                ExaminationUrgency::Later
            }
            _ => ExaminationUrgency::Now,
        }
    }

    fn count_proven_of_same_kind(&self, sign: &ScenarioSymptom) -> usize {
        self.proven.iter().filter(|lead| lead.sign.is_same_kind(sign)).count()
    }

    pub fn mark_as_examined(&mut self, signs: impl IntoIterator<Item = ScenarioSymptom>, scenario: &Scenario) {
        self.examined
            .extend(signs.into_iter().map(|sign| (sign, scenario.clone())));
    }

    /// The scenarios in which a bug was proven.
    pub fn scenarios_with_proven_bug(&self) -> Vec<&Scenario> {
        self.proven.iter().map(|lead| &lead.scenario).collect()
    }

    pub fn add_serial_trial_panics(&mut self, leads: impl IntoIterator<Item = SuspiciousRun>) {
        self.serial_trial_panics.extend(leads);
    }

    /// Takes the possible bug from a panic in the serial trial runs of this scenario, ignoring the calls that follow its concurrent part.
    /// With `None`, takes that of any scenario.
    pub fn take_serial_trial_panic(&mut self, scenario: Option<&Scenario>) -> Option<SuspiciousRun> {
        let is_probed = |probed: &Scenario, own: &Scenario| {
            (probed.constructor, &probed.parts[0], probed.threads()) == (own.constructor, &own.parts[0], own.threads())
        };
        let fits = |lead: &SuspiciousRun| scenario.is_none_or(|own| is_probed(&lead.scenario, own));
        Some(
            self.serial_trial_panics
                .remove(self.serial_trial_panics.iter().position(fits)?),
        )
    }

    /// Whether any examined or deferred symptom is a failure of a run.
    pub fn has_seen_failure(&self) -> bool {
        let signs = self.examined.iter().map(|(sign, _)| sign);
        signs
            .chain(self.deferred.iter().map(|lead| &lead.sign))
            .any(|sign| matches!(sign, ScenarioSymptom::Failure(_)))
    }

    pub fn record_proven_bug(&mut self, lead: SuspiciousRun) {
        self.proven.push(lead);
    }

    pub fn defer_examination(&mut self, lead: &SuspiciousRun) {
        let rank = |lead: &SuspiciousRun| (!lead.sign.is_wrong_in_any_serial_order(), lead.scenario.calls().count());
        match self
            .deferred
            .iter_mut()
            .find(|known| known.sign.is_same_symptom(&lead.sign))
        {
            Some(known) if rank(lead) < rank(known) => *known = lead.clone(),
            Some(_) => {}
            None => self.deferred.push(lead.clone()),
        }
    }

    /// Takes the next deferred possible bug that is still worth examining, preferring the kind with the fewest findings. Results that are
    /// merely not atomic wait until the search `is_over`, and come last.
    pub fn take_next_deferred(&mut self, is_over: bool) -> Option<SuspiciousRun> {
        let mut deferred = std::mem::take(&mut self.deferred);
        deferred.retain(|lead| self.examination_urgency(&lead.sign, &lead.scenario) <= ExaminationUrgency::Later);
        let is_familiar = |lead: &SuspiciousRun| {
            self.proven
                .iter()
                .any(|own| own.has_likely_same_cause(&lead.sign, &lead.scenario))
        };
        deferred.sort_by_key(|lead| {
            let is_related = self
                .examined
                .iter()
                .any(|(other, _)| other.shares_racing_statement(&lead.sign));
            (
                lead.sign.is_only_non_atomic_result(),
                is_familiar(lead),
                is_related,
                self.count_proven_of_same_kind(&lead.sign),
            )
        });
        let is_due = |lead: &SuspiciousRun| is_over || !lead.sign.is_only_non_atomic_result() && !is_familiar(lead);
        let next = deferred.first().is_some_and(is_due).then(|| deferred.remove(0));
        self.deferred = deferred;
        next
    }
}
