//! Decides whether a failure is attributed to a race.
//!
//! A failure is attributed only if a run that reverses this race and keeps the rest of the schedule passes (`cause.rs`). If that run cannot
//! be made, or reorders other conflicting events too, the race stays real and the failure is a finding of its own.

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
    /// Whether the run's failure goes away if only the occurrence of the race with this `number` is reversed. False if that could not be
    /// shown.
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

    /// Attributes a failing run to the race of `case` and makes it the proof, if the run can be reproduced. `other` is the run that passes
    /// with the accesses of the race's occurrence `meeting` in the opposite order.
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

    /// Decides whether a run's failure is attributed to the racing pair: it is if the order at the race's last occurrence, or else at its
    /// first, causes the failure.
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
