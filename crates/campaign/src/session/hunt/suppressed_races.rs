//! Takes the suppressed entries out of a report, with the failures that a suppressed race causes.
//!
//! A suppressed race gets directed runs only here, and only if the hunt has a failure that the race may have caused.

use super::archive::FindingWithRun;
use super::claim::{BugProofState, DismissalReason};
use super::hunter::HuntState;
use crate::findings::bad_end;
use crate::findings::describe::Names;
use crate::predict::candidate::Candidate;
use deadheat_confirm::Case;
use deadheat_confirm::judge::Judge;
use deadheat_confirm::limits::MAX_EXAMINED_ITEMS_PER_KIND;
use deadheat_model::Verdict;
use deadheat_report::{Finding, cause};

/// The suppressed races that are proven, each with the suppression rule that matches it.
#[derive(Default)]
pub(super) struct SuppressedRaces(Vec<(Finding, String)>);

/// The race candidates that a suppression rule has excluded from proofs.
pub(super) fn suppressed_candidates<'h>(hunter: &'h HuntState<'_>) -> Vec<&'h Candidate> {
    let excused = (hunter.ledger.races.iter())
        .filter(|claim| claim.decided == Some(BugProofState::Excused(DismissalReason::Suppressed)));
    let mut races = Vec::from_iter(excused.map(|claim| &claim.about));
    races.sort_by_key(|race| (!race.candidate.precise, race.candidate.is_ordered, &race.fingerprint));
    races.into_iter().map(|race| &race.candidate).collect()
}

impl SuppressedRaces {
    /// Removes the suppressed entries from `entries`. A proof may have other stacks than were predicted, so each is matched again.
    pub fn extract_from(
        hunter: &mut HuntState<'_>,
        names: &mut Names<'_>,
        entries: &mut Vec<FindingWithRun>,
    ) -> SuppressedRaces {
        let mut races = SuppressedRaces::default();
        entries.retain(|(finding, _)| !races.record_if_suppressed(hunter, finding));
        if (entries.iter()).any(|(finding, _)| hunter.ledger.may_follow_suppressed_race(finding)) {
            races.prove_suppressed_races(hunter, names);
        }
        entries.retain(|(finding, _)| !races.attribute_failure(hunter, finding));
        races
    }

    /// Whether a suppression rule matches `finding`. If it is a proven race, it is also added to this list.
    pub fn record_if_suppressed(&mut self, hunter: &mut HuntState<'_>, finding: &Finding) -> bool {
        let rule = hunter.ledger.apply_suppressions(finding);
        let is_race = finding.verdict > Verdict::Suspected && !finding.accesses.is_empty();
        (self.0).extend(
            rule.iter()
                .filter(|_| is_race)
                .map(|rule| (finding.clone(), rule.clone())),
        );
        rule.is_some()
    }

    /// Whether one of the suppressed races causes this failure. If so, the failure is counted under that race's suppression rule.
    pub fn attribute_failure(&self, hunter: &mut HuntState<'_>, failure: &Finding) -> bool {
        let causes = |(race, _): &&(Finding, String)| {
            // An exit status says nothing about its cause. A lost update needs a switch inside the racing statement,
            // which no run made while the race was suppressed.
            let is_other_bug = race.orders.first().is_some_and(|order| order.torn);
            cause::explains(race, failure) || !is_other_bug && bad_end::is_laid(failure, std::slice::from_ref(race))
        };
        let race = self.0.iter().find(causes).filter(|_| bad_end::is_mere_end(failure));
        race.map(|(_, rule)| hunter.ledger.count_suppressed(rule, failure))
            .is_some()
    }

    /// Directs runs at the suppressed races, to learn which failures they cause. Nothing is stored, and the user has accepted what
    /// else these races do, so the runs have no log.
    fn prove_suppressed_races(&mut self, hunter: &HuntState<'_>, names: &mut Names<'_>) {
        let (runner, mut candidates) = (&hunter.runner, suppressed_candidates(hunter));
        candidates.truncate(MAX_EXAMINED_ITEMS_PER_KIND);
        let unordered = hunter.phase.sites.unordered_proves();
        let (judge, stop) = (runner.judge(), runner.stop_checker());
        let tried = (runner.stage.executor()).map(hunter.options.jobs, candidates, &stop, |executor, candidate| {
            let mut case = Case::new(candidate.targets.clone());
            case.targets.unordered = unordered;
            let result = Judge { executor, ..judge }.advance(&mut case, judge.rules.tries, &stop);
            (candidate, case, result)
        });
        for (candidate, case, result) in tried {
            hunter.notes.ok_or_record(result);
            let predicted = names.build_race_finding(candidate, &Case::new(candidate.targets.clone()));
            let rule = (hunter.options.suppressions.suppresses(&predicted)).filter(|_| case.shown.is_some());
            self.0
                .extend(rule.map(|rule| (names.build_race_finding(candidate, &case), rule)));
        }
    }
}
