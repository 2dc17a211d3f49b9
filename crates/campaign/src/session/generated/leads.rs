//! Decides which leads of a generated test are followed at once, which later, and which not at all.
//!
//! One bug shows in many scenarios, and following each would use up the search. A sign of the same kind as a finding therefore
//! waits for its turn. A violation has no statement by which to tell two bugs apart, so one that resembles a finding is taken for it.

use super::lead::{Lead, Sign, Urgency};
use deadheat_api::protocol::scenario::Scenario;
use deadheat_planner::scenarios::has_calls_of;

/// The leads of one test.
#[derive(Debug, Default)]
pub(super) struct Leads {
    /// The signs that have had their hunt, each with its scenario.
    dismissed: Vec<(Sign, Scenario)>,
    /// The shrunk leads that were proven.
    proven: Vec<Lead>,
    /// The plainest and smallest lead of each sign that waits.
    deferred: Vec<Lead>,
    /// The leads of probes.
    probed: Vec<Lead>,
}

impl Leads {
    /// Different bugs can make the same result wrong, so a violation counts as known only beside the same calls.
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

    /// The scenarios of the findings.
    pub fn proven(&self) -> Vec<&Scenario> {
        self.proven.iter().map(|lead| &lead.scenario).collect()
    }

    pub fn add_probed(&mut self, leads: impl IntoIterator<Item = Lead>) {
        self.probed.extend(leads);
    }

    /// Takes the lead of this scenario's probe, which had no suffix, or of any probe.
    pub fn take_probed(&mut self, scenario: Option<&Scenario>) -> Option<Lead> {
        let is_probed = |probed: &Scenario, own: &Scenario| {
            (probed.constructor, &probed.parts[0], probed.threads()) == (own.constructor, &own.parts[0], own.threads())
        };
        let fits = |lead: &Lead| scenario.is_none_or(|own| is_probed(&lead.scenario, own));
        Some(self.probed.remove(self.probed.iter().position(fits)?))
    }

    /// Whether a run of a search has failed.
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

    /// Takes the next lead that has waited and is still wanted, of the kind with the fewest findings. Results that are only not atomic
    /// wait until the search `is_over`, and come last.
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
