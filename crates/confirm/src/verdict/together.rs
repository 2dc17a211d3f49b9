//! Tries that are directed at several candidates at once.
//!
//! The race-directed policy takes any set of statements on either side, so one run can look for many pairs; the
//! runtime's meetings and unordered pairs name their sites, and so the candidate. Nothing is weaker in what
//! such a run shows: it is repeated and kept like any other. What it is worse at is directing: a thread stands
//! at the first of the statements that it comes to. So it serves to find, among thousands that are
//! unlikely, those that deserve tries of their own; harm is left to these.

use crate::outcome::Outcome;
use crate::run::{Run, RunError};
use crate::verdict::candidate::Case;
use crate::verdict::judge::Judge;
use deadheat_model::{SiteId, ThreadId};
use deadheat_wire::plan::{Plan, Policy, Targets};

impl Judge<'_> {
    /// Tries the cases together until each was shown, is settled or had `until` tries, or `stop` says so.
    pub fn advance_together(
        &self,
        cases: &mut [&mut Case],
        until: u32,
        stop: &dyn Fn() -> bool,
    ) -> Result<(), RunError> {
        while !stop() {
            let waiting = |c: &&&mut Case| c.settled.is_none() && c.hits == 0 && c.tries < until;
            let Some(number) = cases.iter().filter(waiting).map(|c| c.tries).min() else {
                break;
            };
            let mut turn: Vec<&mut Case> = cases
                .iter_mut()
                .map(|c| &mut **c)
                .filter(|c| c.settled.is_none() && c.hits == 0 && c.tries == number)
                .collect();
            self.attempt_together(&mut turn, number)?;
            turn.iter_mut().for_each(|case| case.settle(self.rules));
        }
        Ok(())
    }

    /// One run for proofs alone. Where all threads wait at statements, `held` stays at its own while the others pass theirs.
    pub fn prove_together(&self, cases: &mut [&mut Case], held: ThreadId) -> Result<(), RunError> {
        let mut plan = self.rules.directed(&joined(cases), 0);
        if let Policy::RaceDirected { last, .. } = &mut plan.policy {
            *last = Some(held);
        }
        plan.extension.third.first_patience = cases.first().map_or(0, |case| case.run_steps);
        self.run_for_proofs(cases, &plan).map(drop)
    }

    /// The first tries of a case for a proof alone, with plans that `restrict` may shorten.
    pub fn prove_in_tries(&self, case: &mut Case, tries: u32, restrict: impl Fn(Plan) -> Plan) -> Result<(), RunError> {
        let mut tried = case.clone();
        while tried.tries < tries && case.shown.is_none() {
            let plan = restrict(self.rules.try_plan(&tried));
            if let Some(run) = self.run_for_proofs(&mut [case], &plan)? {
                tried.note_directed(&plan, (&run, &self.baseline.run), false, false);
            }
            tried.tries += 1;
        }
        Ok(())
    }

    /// From the fourth try on, follows every other one with a run that is also directed at [`Case::may_follow`]. If one access happens only because of that
    /// race, the pair cannot meet. It is unordered just when its thread was paused there, since it then enters no library in between.
    pub(super) fn prove_after_other_race(&self, case: &mut Case) -> Result<(), RunError> {
        let is_due = case.hits == 0 && case.tries > 2 && case.tries.is_multiple_of(2);
        let Some(other) = case.may_follow.clone().filter(|_| is_due) else {
            return Ok(());
        };
        let mut both = joined(&[&mut Case::new(case.targets.clone()), &mut Case::new(other)]);
        both.first.append(&mut both.second);
        both.first.sort_unstable();
        both.first.dedup();
        (both.second, both.unordered) = (both.first.clone(), true);
        let plan = self.rules.directed(&both, case.tries);
        self.run_for_proofs(&mut [case], &plan).map(drop)
    }

    /// The run counts as a try only of the cases that it shows, so it resolves none.
    fn run_for_proofs(&self, cases: &mut [&mut Case], plan: &Plan) -> Result<Option<Run>, RunError> {
        let Some(run) = self.executor.try_run(plan)?.filter(|run| !Outcome::of(run).inconclusive()) else {
            return Ok(None);
        };
        let is_shared = cases.len() > 1;
        for case in cases {
            if self.credit(case, plan, &run)? {
                (case.tries, case.together, case.reached) = (case.tries + 1, case.together + u32::from(is_shared), true);
            }
        }
        Ok(Some(run))
    }

    fn attempt_together(&self, cases: &mut [&mut Case], number: u32) -> Result<(), RunError> {
        let plan = self.rules.directed_or_walk(&joined(cases), number);
        let run = self.executor.try_run(&plan)?;
        let outcome = run.as_ref().map(Outcome::of).filter(|o| !o.inconclusive());
        let reached = run.as_ref().is_some_and(|run| {
            let ended = run.records.ended.as_ref();
            ended.is_none_or(|e| e.target_hits > 0) || !run.records.meetings.is_empty()
        });
        for case in cases.iter_mut() {
            case.tries += 1;
            case.together += 1;
            case.reached |= reached;
            case.inconclusive += u32::from(outcome.is_none());
        }
        let (Some(run), Some(outcome)) = (run, outcome) else {
            return Ok(());
        };
        let nobody_met = run.records.meetings.is_empty();
        if nobody_met && self.baseline.harm(&outcome).is_some() {
            self.submit(&plan, &run)?;
        }
        for case in cases.iter_mut() {
            self.credit(case, &plan, &run)?;
        }
        Ok(())
    }
}

/// The statements of all cases, each side sorted.
pub(super) fn joined(cases: &[&mut Case]) -> Targets {
    let side = |of: fn(&Targets) -> &Vec<SiteId>| {
        let mut sites: Vec<SiteId> = cases.iter().flat_map(|c| of(&c.targets)).copied().collect();
        sites.sort_unstable();
        sites.dedup();
        sites
    };
    Targets {
        first: side(|t| &t.first),
        second: side(|t| &t.second),
        atomics: cases.iter().any(|c| c.targets.atomics),
        unordered: cases.iter().any(|c| c.targets.unordered),
        ..Targets::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn case(first: &[u32], second: &[u32]) -> Case {
        let sites = |numbers: &[u32]| {
            numbers
                .iter()
                .map(|index| SiteId {
                    module: 0,
                    index: *index,
                })
                .collect()
        };
        Case::new(Targets {
            first: sites(first),
            second: sites(second),
            atomics: true,
            ..Targets::default()
        })
    }

    #[test]
    fn a_run_is_directed_at_all_and_credited_to_one() {
        let (mut a, mut b) = (case(&[3], &[1, 9]), case(&[2], &[2]));
        let targets = joined(&[&mut a, &mut b]);
        let numbers = |sites: &[SiteId]| sites.iter().map(|s| s.index).collect::<Vec<_>>();
        assert_eq!(
            (numbers(&targets.first), numbers(&targets.second)),
            (vec![2, 3], vec![1, 2, 9])
        );
        let site = |index| SiteId { module: 0, index };
        assert!(
            a.targets.is_pair(site(9), site(3))
                && !a.targets.is_pair(site(2), site(9))
                && !a.targets.is_pair(site(1), site(9))
        );
        assert!(b.targets.is_pair(site(2), site(2)));
    }
}
