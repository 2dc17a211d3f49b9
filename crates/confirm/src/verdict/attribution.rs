//! Decides whether a failure is attributed to a race.
//!
//! It is attributed only if a run that reverses this race and holds the rest of the schedule ends cleanly (`cause.rs`). If
//! that run cannot be made or drifts, the race stays real and the failure is a finding of its own.

use crate::outcome::Outcome;
use crate::run::{Run, RunError};
use crate::verdict::candidate::{Case, meetings};
use crate::verdict::cause::{self, Asked};
use crate::verdict::failure::happened;
use crate::verdict::judge::Judge;
use crate::verdict::orders;
use deadheat_model::{Evidence, Harm};
use deadheat_wire::plan::Plan;

impl Judge<'_> {
    /// Whether reversing this meeting alone removes the failure of a run. False if that could not be shown.
    pub(super) fn decides(&self, case: &Case, plan: &Plan, run: &Run, number: u32) -> Result<bool, RunError> {
        let Some(meeting) = meetings(&case.targets, run).find(|m| m.number == number) else {
            return Ok(false);
        };
        let failure = Outcome::of(run);
        // A failure that every baseline run has is no harm by itself, but it has not been removed if it recurs.
        let ends_badly = |run: &Run| {
            let outcome = Outcome::of(run);
            outcome.inconclusive() || outcome.alike(&failure) || self.baseline.harm(&outcome).is_some()
        };
        let asked = Asked {
            ends_badly: &ends_badly,
            suspicious: &case.suspicious,
        };
        let reversed = cause::swapped(self.executor, plan, &case.targets, run, meeting, Some(&asked))?;
        Ok(reversed.is_some_and(|reversed| !ends_badly(&reversed)))
    }

    /// Makes a failing run the case's execution, if it repeats. `other` passes with the other order of this meeting.
    pub(super) fn attribute(
        &self,
        case: &mut Case,
        (plan, run): (&Plan, &Run),
        other: &Run,
        meeting: u32,
        harm: Harm,
    ) -> Result<bool, RunError> {
        let Some(mut shown) = happened(self.executor, plan, run)?.filter(|proof| !proof.varies) else {
            case.unrepeated += 1;
            return Ok(false);
        };
        (shown.evidence, shown.meeting, shown.other) = (Evidence::Created, Some(meeting), Some(other.clone()));
        (case.shown, case.harm) = (Some(shown), Some(harm));
        Ok(true)
    }

    /// Decides whether a bad run is laid to the pair: the last meeting, or else the first, decided it.
    pub(super) fn weigh(&self, case: &mut Case, plan: &Plan, run: &Run, harm: Harm) -> Result<(), RunError> {
        let ends: Vec<u32> = orders::ends(&case.targets, run).iter().map(|m| m.number).collect();
        for number in ends.into_iter().rev() {
            let Some(other) = self.other_order(&case.targets, plan, run, number)? else {
                continue;
            };
            let end = Outcome::of(&other);
            if end.inconclusive() || self.baseline.harm(&end).is_some() || !self.decides(case, plan, run, number)? {
                continue;
            }
            return self.attribute(case, (plan, run), &other, number, harm).map(drop);
        }
        self.submit(plan, run)
    }
}
