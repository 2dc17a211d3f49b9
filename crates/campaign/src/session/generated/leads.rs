//! Decides which possible bugs (leads) of a generated test are examined at once, which later, and which not at all.
//!
//! One bug shows in many scenarios, and examining each would use up the search. A symptom of the same kind as a finding is therefore
//! deferred. A violation has no statement by which to tell two bugs apart, so one that resembles a finding counts as its duplicate.

use super::lead::{Lead, Sign, Urgency};
use deadheat_api::protocol::scenario::Scenario;
use deadheat_planner::scenarios::has_calls_of;

/// The possible bugs (leads) that were found in one generated test, by their state.
#[derive(Debug, Default)]
pub(super) struct Leads {
    /// The symptoms that a hunt has already examined, each with its scenario.
    dismissed: Vec<(Sign, Scenario)>,
    /// The shrunk leads that were proven.
    proven: Vec<Lead>,
    /// For each deferred symptom, its best example: one with a plainly wrong result if possible, and then with the fewest calls.
    deferred: Vec<Lead>,
    /// The leads from panics in probes, the serial trial runs of candidate scenarios.
    probed: Vec<Lead>,
}

impl Leads {
    /// Whether a symptom was already examined. Different bugs can make the same result wrong, so a violation counts as examined only if its
    /// scenario has the same concurrent calls.
    pub fn is_dismissed(&self, sign: &Sign, scenario: &Scenario) -> bool {
        let is_violation = matches!(sign, Sign::Violation(..));
        let mut same = self.dismissed.iter().filter(|(other, _)| other.is_same(sign));
        same.any(|(_, other)| !is_violation || has_calls_of(scenario, other))
    }

    pub fn urgency(&self, sign: &Sign, scenario: &Scenario) -> Urgency {
        let has_resemblance = self.proven.iter().any(|lead| lead.resembles(sign, scenario));
        match sign {
            _ if self.is_dismissed(sign, scenario) => Urgency::Known,
            Sign::Violation(..) | Sign::NotAtomic(..) if has_resemblance => Urgency::Assumed,
            _ if self.dismissed.iter().any(|(other, _)| other.is_same(sign)) => Urgency::Later,
            _ if self.proven_like(sign) > 0 || sign.is_minor() => Urgency::Later,
            _ => Urgency::Now,
        }
    }

    fn proven_like(&self, sign: &Sign) -> usize {
        self.proven.iter().filter(|lead| lead.sign.is_of_kind(sign)).count()
    }

    pub fn dismiss(&mut self, signs: impl IntoIterator<Item = Sign>, scenario: &Scenario) {
        self.dismissed
            .extend(signs.into_iter().map(|sign| (sign, scenario.clone())));
    }

    /// The scenarios in which a bug was proven.
    pub fn proven(&self) -> Vec<&Scenario> {
        self.proven.iter().map(|lead| &lead.scenario).collect()
    }

    pub fn add_probed(&mut self, leads: impl IntoIterator<Item = Lead>) {
        self.probed.extend(leads);
    }

    /// Takes the lead from the probe (serial trial runs) of this scenario, ignoring its suffix calls. With `None`, takes that of any probe.
    pub fn take_probed(&mut self, scenario: Option<&Scenario>) -> Option<Lead> {
        let is_probed = |probed: &Scenario, own: &Scenario| {
            (probed.constructor, &probed.parts[0], probed.threads()) == (own.constructor, &own.parts[0], own.threads())
        };
        let fits = |lead: &Lead| scenario.is_none_or(|own| is_probed(&lead.scenario, own));
        Some(self.probed.remove(self.probed.iter().position(fits)?))
    }

    /// Whether any examined or deferred symptom is a failure of a run.
    pub fn has_failure(&self) -> bool {
        let signs = self.dismissed.iter().map(|(sign, _)| sign);
        signs
            .chain(self.deferred.iter().map(|lead| &lead.sign))
            .any(|sign| matches!(sign, Sign::Failure(_)))
    }

    pub fn add_proven(&mut self, lead: Lead) {
        self.proven.push(lead);
    }

    pub fn defer(&mut self, lead: &Lead) {
        let rank = |lead: &Lead| (!lead.sign.is_plain(), lead.scenario.calls().count());
        match self.deferred.iter_mut().find(|known| known.sign.is_same(&lead.sign)) {
            Some(known) if rank(lead) < rank(known) => *known = lead.clone(),
            Some(_) => {}
            None => self.deferred.push(lead.clone()),
        }
    }

    /// Takes the next deferred lead that is still worth examining, preferring the kind with the fewest findings. Results that are merely
    /// not atomic wait until the search `is_over`, and come last.
    pub fn next_deferred(&mut self, is_over: bool) -> Option<Lead> {
        let mut deferred = std::mem::take(&mut self.deferred);
        deferred.retain(|lead| self.urgency(&lead.sign, &lead.scenario) <= Urgency::Later);
        let is_familiar = |lead: &Lead| self.proven.iter().any(|own| own.resembles(&lead.sign, &lead.scenario));
        deferred.sort_by_key(|lead| {
            let is_related = self
                .dismissed
                .iter()
                .any(|(other, _)| other.shares_statement(&lead.sign));
            (
                lead.sign.is_minor(),
                is_familiar(lead),
                is_related,
                self.proven_like(&lead.sign),
            )
        });
        let is_due = |lead: &Lead| is_over || !lead.sign.is_minor() && !is_familiar(lead);
        let next = deferred.first().is_some_and(is_due).then(|| deferred.remove(0));
        self.deferred = deferred;
        next
    }
}
